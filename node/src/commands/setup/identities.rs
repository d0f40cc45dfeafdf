//! The `auth` settings of a new cluster: common rules for an `OpenID` provider, or those of a file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use quorate_cli::client::connection::http;
use quorate_cli::output::terminal::line;
use serde_json::Value;

use super::settings::{list, quote};
use crate::config::read_file;

const PAGES_SECRET: &str = "PAGES_SECRET";

#[derive(Args)]
pub(super) struct Identities {
    /// Issuer URL of your OpenID provider. Its tokens must have the claims azp, sub, email and groups
    #[arg(long, value_name = "URL", required_unless_present = "auth", requires = "organization")]
    issuer: Option<String>,
    /// A short name of your organization, such as acme. With --auth: the one that manages the server
    #[arg(long, value_name = "NAME")]
    organization: Option<String>,
    /// The group at the provider whose members are operators
    #[arg(long, value_name = "GROUP", default_value = "operators", conflicts_with = "auth")]
    operator_group: String,
    /// Client id of an agent at the provider; repeat it for several
    #[arg(long = "agent", value_name = "CLIENT", value_delimiter = ',', conflicts_with = "auth")]
    agents: Vec<String>,
    /// Instead of --issuer: take the section `auth` from this YAML file, and the secrets that it names from the environment
    #[arg(long, value_name = "FILE", conflicts_with = "issuer")]
    auth: Option<PathBuf>,
}

pub(super) struct AuthSettings {
    /// A part of the settings file.
    pub(super) text: String,
    /// The variables that it names.
    pub(super) secrets: BTreeMap<String, String>,
}

impl Identities {
    pub(super) async fn settings(&self, public_url: &str) -> anyhow::Result<AuthSettings> {
        if let Some(file) = &self.auth {
            return self.read(file);
        }
        let (issuer, organization) = self.issuer.as_ref().zip(self.organization.as_ref()).context("set --issuer")?;
        let secrets = secrets(vec![PAGES_SECRET])?;
        let keys = quote(&find_keys(issuer).await?);
        let (issuer, organization, group) = (quote(issuer), quote(organization), quote(&self.operator_group));
        let (mcp_url, agents) = (quote(&format!("{public_url}/mcp")), list(&self.agents));
        let people = format!(
            "operator_group: {group}
auth:
  issuers:
    - issuer: {issuer}
      audience: [quorate, {mcp_url}]
      jwks_url: {keys}
      algorithms: [RS256, PS256, ES256, EdDSA]
      sign_in: {{ client_id: quorate-pages, client_secret_env: {PAGES_SECRET} }}
      identities:
        - name: people
          kind: human
          clients: {{ pointer: /azp, one_of: [quorate-pages, quorate-cli] }}
          organization: {{ value: {organization} }}
          id: {{ pointer: /sub }}
          email: {{ pointer: /email }}
          groups: {{ pointer: /groups }}
          operator_group: {group}
"
        );
        let agents = format!(
            "        - name: agents
          kind: agent
          clients: {{ pointer: /azp, one_of: {agents} }}
          organization: {{ value: {organization} }}
          id: {{ pointer: /azp }}
"
        );
        Ok(AuthSettings { text: if self.agents.is_empty() { people } else { people + &agents }, secrets })
    }

    fn read(&self, file: &Path) -> anyhow::Result<AuthSettings> {
        let settings = read_file(file).map_err(|error| anyhow!("--auth {error}"))?;
        let auth = settings.get("auth").with_context(|| format!("--auth {} has no section auth", file.display()))?;
        let issuers = || auth["issuers"].as_array().into_iter().flatten();
        let mut rules = issuers().filter_map(|issuer| issuer["identities"].as_array()).flatten();
        let group = rules.find_map(|rule| rule["operator_group"].as_str());
        let lines = [
            group.map(|group| format!("operator_group: {}\n", quote(group))),
            self.organization.as_ref().map(|name| format!("operated_by: {}\n", quote(name))),
            // JSON is YAML, too.
            Some(format!("auth:\n  {}\n", serde_json::to_string_pretty(auth)?.replace('\n', "\n  "))),
        ];
        let clients = issuers().flat_map(|issuer| [&issuer["sign_in"], &issuer["introspection"]]);
        let names = clients.filter_map(|client| client["client_secret_env"].as_str()).collect();
        Ok(AuthSettings { text: lines.into_iter().flatten().collect(), secrets: secrets(names)? })
    }
}

/// The values must fit between single quotes, which mean the same to systemd and to a shell.
fn secrets(names: Vec<&str>) -> anyhow::Result<BTreeMap<String, String>> {
    let read = |name: &str| {
        let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let value = std::env::var(name).ok().filter(|value| is_name && !value.is_empty());
        let value =
            value.with_context(|| format!("set the variable {} to the secret of Quorate's client", line(name)))?;
        ensure!(
            !value.contains(|c: char| c == '\'' || c.is_control()),
            "the variable {name} has a single quote or a line break; create another secret at your provider"
        );
        Ok((name.to_owned(), value))
    };
    names.into_iter().map(read).collect()
}

/// The URL of the issuer's keys, from its metadata.
async fn find_keys(issuer: &str) -> anyhow::Result<String> {
    let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
    let http = http(None)?;
    let read = async { http.get(&url).send().await?.error_for_status()?.json::<Value>().await };
    let metadata = read
        .await
        .map_err(reqwest::Error::without_url)
        .with_context(|| format!("cannot read {url}; check --issuer, or write the settings yourself and use --auth"))?;
    let named = metadata["issuer"].as_str().unwrap_or_default();
    ensure!(named == issuer, "the provider's tokens have the issuer {named:?}; use exactly that as --issuer");
    Ok(metadata["jwks_uri"].as_str().with_context(|| format!("{url} has no jwks_uri"))?.to_owned())
}
