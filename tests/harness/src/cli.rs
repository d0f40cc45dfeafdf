use std::path::PathBuf;

use serde_json::Value;

use crate::Error;
use crate::client::Client;
use crate::command;
use crate::test_process::{NAME, TestProcess};

/// The organization of an attacker. All others belong to the default one.
pub const OTHER_ORGANIZATION: &str = "other";

/// The `quorate` command line: issues tokens and publishes processes.
#[derive(Clone)]
pub struct QuorateCli {
    pub binary: PathBuf,
    /// Holds the key of the development token issuer.
    pub data: PathBuf,
}

impl QuorateCli {
    /// One client for each of `count` agents, spread over the nodes at `urls`.
    pub fn agents(&self, http: &reqwest::Client, urls: &[String], count: usize) -> Result<Vec<Client>, Error> {
        let client = |n| Ok(Client::new(http.clone(), urls.to_vec(), n, self.agent_token(&format!("load-{n}"))?));
        (0..count).map(client).collect()
    }

    pub fn agent_token(&self, id: &str) -> Result<String, Error> {
        self.token(&["--agent", id])
    }

    /// A token of an agent in another organization than that of all other tokens.
    pub fn foreign_token(&self, id: &str) -> Result<String, Error> {
        self.token(&["--agent", id, "--org", OTHER_ORGANIZATION])
    }

    pub fn operator_token(&self) -> Result<String, Error> {
        self.token(&["--human", "ops@example.com", "--operator"])
    }

    pub fn person_token(&self, email: &str, group: &str) -> Result<String, Error> {
        self.token(&["--human", email, "--groups", group])
    }

    /// Server settings that accept these tokens.
    pub fn auth_settings(&self) -> Result<Value, Error> {
        Ok(serde_json::from_str(&self.token(&["--auth"])?)?)
    }

    /// Imports and publishes a process at a server's administration URL.
    pub fn publish(&self, admin_url: &str, process: &TestProcess) -> Result<(), Error> {
        self.publish_as(&self.operator_token()?, admin_url, process)
    }

    /// The same in another organization.
    pub fn publish_in(&self, organization: &str, admin_url: &str, process: &TestProcess) -> Result<(), Error> {
        let token = self.token(&["--human", "ops@example.com", "--operator", "--org", organization])?;
        self.publish_as(&token, admin_url, process)
    }

    fn publish_as(&self, token: &str, admin_url: &str, process: &TestProcess) -> Result<(), Error> {
        let file = self.data.join("load-test.md");
        std::fs::write(&file, process.text)?;
        let roles: Vec<_> = process.roles.iter().flat_map(|role| ["--role", role]).collect();
        self.operate_as(token, admin_url, &["process", "import", &file.to_string_lossy()])?;
        self.operate_as(token, admin_url, &[&["process", "publish", NAME], &roles[..]].concat())?;
        Ok(())
    }

    /// Runs a command of an operator for a server, and returns its output.
    pub fn operate(&self, admin_url: &str, command: &[&str]) -> Result<String, Error> {
        self.operate_as(&self.operator_token()?, admin_url, command)
    }

    fn operate_as(&self, token: &str, admin_url: &str, command: &[&str]) -> Result<String, Error> {
        let token_file = self.data.join("ops.token");
        std::fs::write(&token_file, token)?;
        let server = ["--server", admin_url, "--token-file", &token_file.to_string_lossy()];
        command::run(&self.binary, &[command, &server].concat())
    }

    fn token(&self, identity: &[&str]) -> Result<String, Error> {
        let data = self.data.to_string_lossy();
        command::run(&self.binary, &[&["token", "--data", &data], identity].concat())
    }
}
