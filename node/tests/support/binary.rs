//! Runs the `quorate` binary and calls its APIs.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use quorate_load::readiness::Readiness;
use quorate_load::server_process::{ServerProcess, Signal};
use quorate_load::{Error, dev_server};
use serde_json::Value;

pub const BINARY: &str = env!("CARGO_BIN_EXE_quorate");

/// A temporary folder.
pub struct Folder(pub PathBuf);

impl Folder {
    pub fn new() -> Self {
        let folder = std::env::temp_dir().join(format!("quorate-cli-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir_all(&folder).unwrap();
        Self(folder)
    }

    /// Writes a file and returns its path. It does not write the same text again: a server could find the file empty meanwhile.
    pub fn file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        if !std::fs::read(&path).is_ok_and(|present| present == text.as_bytes()) {
            std::fs::write(&path, text).unwrap();
        }
        path
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}

/// Encrypts backups.
const BACKUP_KEY: &str = "a key for tests with 32 characters";

/// The only environment variables of the binary, since others could change its settings.
pub fn environment() -> Vec<(String, String)> {
    store_variables().chain([("BACKUP_KEY".to_owned(), BACKUP_KEY.to_owned())]).collect()
}

/// The variables for the store in `TEST_BACKUP_URL`. Without one, a developer's own credentials reach no test.
pub fn store_variables() -> impl Iterator<Item = (String, String)> {
    let has_store = std::env::var_os("TEST_BACKUP_URL").is_some();
    let prefixes = ["AWS_", "AZURE_", "AZURITE_"];
    std::env::vars().filter(move |(name, _)| has_store && prefixes.iter().any(|prefix| name.starts_with(prefix)))
}

pub fn quorate(arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    command.args(arguments).env_clear().envs(environment()).stdin(Stdio::null());
    command
}

/// Returns the exit status, standard output and standard error.
pub fn run(arguments: &[&str]) -> (i32, String, String) {
    status_and_text(&quorate(arguments).output().unwrap())
}

pub fn status_and_text(output: &Output) -> (i32, String, String) {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    (output.status.code().unwrap_or(-1), text(&output.stdout), text(&output.stderr))
}

/// A server process whose errors fail the test and show its log. Dropping it kills the process.
pub struct Server(pub ServerProcess);

impl Server {
    /// Starts `quorate dev` and waits until it serves.
    pub fn dev(data: &Path, more_arguments: &[&str]) -> Self {
        let mut process = dev_server::process(Path::new(BINARY), data, more_arguments);
        process.set_environment(environment());
        Self(process).start_dev(data)
    }

    /// Starts a server that logs to `folder`.
    pub fn start(folder: &Path, arguments: &[&str]) -> Self {
        Self::new(folder, &quorate(arguments)).spawn()
    }

    /// Does not start it yet. It has only the environment variables that are set in `command`.
    pub fn new(folder: &Path, command: &Command) -> Self {
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let mut process = ServerProcess::new(words, folder.join("server.log"));
        process.set_environment(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        Self(process)
    }

    pub fn spawn(mut self) -> Self {
        self.0.start().unwrap();
        self
    }

    pub fn start_dev(mut self, data: &Path) -> Self {
        let started = dev_server::start(&mut self.0, data);
        self.check(started);
        self
    }

    pub async fn wait_until_ready(&self, admin_url: &str) {
        self.check(Readiness::wait_for(admin_url, |answer| answer.is_ready).await);
    }

    pub fn log(&self) -> String {
        self.0.log().unwrap()
    }

    /// Returns the log once it has this text. A running server can respond before it has written the line about that.
    pub fn wait_for_log(&self, text: &str) -> String {
        let start = Instant::now();
        loop {
            let log = self.log();
            if log.contains(text) {
                return log;
            }
            assert!(start.elapsed() < Duration::from_mins(1), "no {text:?} in\n{log}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub fn signal(&self, signal: Signal) {
        self.check(self.0.signal(signal));
    }

    /// Returns the exit status. `None`: a signal killed the process.
    pub fn wait_for_exit(&mut self) -> Option<i32> {
        let status = self.0.blocking_wait_for_exit();
        self.check(status).code()
    }

    fn check<T>(&self, result: Result<T, Error>) -> T {
        result.unwrap_or_else(|error| panic!("{error}\n{}", self.log()))
    }
}

pub fn dev_json(data: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(data.join("dev.json")).unwrap()).unwrap()
}

/// Returns the status and the body: JSON, or a string.
pub async fn http(method: &str, url: &str, token: &str, body: &str) -> (u16, Value) {
    let client = quorate::http::client::client(Duration::from_secs(30)).unwrap();
    let request = client
        .request(method.parse().unwrap(), url)
        .bearer_auth(token)
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream")
        .body(body.to_owned());
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let text = response.text().await.unwrap();
    (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

/// Calls an MCP tool and returns the envelope.
pub async fn tool(dev: &Value, token: &str, name: &str, arguments: Value) -> Value {
    call_tool(dev["mcp"][0].as_str().unwrap(), token, name, arguments).await
}

pub async fn call_tool(mcp_url: &str, token: &str, name: &str, arguments: Value) -> Value {
    let call = serde_json::json!({
        "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": name, "arguments": arguments },
    });
    let (status, response) = http("POST", mcp_url, token, &call.to_string()).await;
    assert_eq!(status, 200, "{response}");
    response["result"]["structuredContent"].clone()
}
