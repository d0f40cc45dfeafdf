//! Reads `mcp.json`, as assistants and editors write it.
//!
//! Other programs share the file, so it can have keys that the worker does not know. A key that limits something must never
//! be ignored. So an unknown key is refused if its name suggests a limit, such as `sandboxEnabled` or `permissions`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentprocess::json::{self, Object};
use anyhow::{Context, anyhow, bail, ensure};
use dotenv::{EnvLoader, EnvSequence};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::filter::ToolFilter;
use crate::args::ClientAuth;
use crate::credentials::{Grant, Secret};

const CALL_TIMEOUT: Duration = Duration::from_mins(5);
/// Parts of the names of keys that limit something, in lower case.
const LIMITING: &str = "tool allow deny denied block forbid exclu includ disable enable active sandbox permi restrict only \
    filter polic approv confirm limit max timeout root whitelist blacklist hook";
/// Settings of other MCP clients that only spare a person a question. They are ignored, since the worker asks nobody.
const GRANTING: [&str; 3] = ["autoApprove", "alwaysAllow", "trust"];

/// An entry of the file, with the values of its variables.
#[derive(PartialEq)]
pub struct ServerConfig {
    /// The URL, or the command and its arguments, without the values of variables.
    pub written: Vec<String>,
    pub command: Option<String>,
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub cwd: Option<PathBuf>,
    pub url: Option<String>,
    pub headers: BTreeMap<String, String>,
    pub grant: Option<Grant>,
    pub filter: ToolFilter,
    pub call_timeout: Duration,
    /// The owner says that no call depends on the session of an earlier one.
    pub is_stateless: bool,
    /// The keys that have no effect.
    pub ignored: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "an object")]
struct GrantEntry {
    token_url: String,
    client_id: String,
    client_secret: String,
    #[serde(default)]
    client_auth: ClientAuth,
    #[serde(default)]
    parameters: BTreeMap<String, String>,
}

impl GrantEntry {
    fn expand(self, variables: &Variables) -> anyhow::Result<Grant> {
        let url = crate::args::url(&variables.expand(&self.token_url)?);
        let parameters = self.parameters.into_iter().map(|(name, value)| Ok((name, variables.expand(&value)?)));
        Ok(Grant {
            url: url.map_err(|error| anyhow!("clientCredentials.tokenUrl: {error}"))?,
            id: variables.expand(&self.client_id)?,
            secret: Secret::Fixed(variables.expand(&self.client_secret)?),
            method: self.client_auth,
            parameters: parameters.collect::<anyhow::Result<_>>()?,
        })
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Entry {
    #[serde(alias = "transportType")]
    r#type: String,
    command: Option<String>,
    args: Vec<String>,
    env_file: Option<String>,
    cwd: Option<String>,
    #[serde(alias = "httpUrl", alias = "serverUrl")]
    url: Option<String>,
    headers: BTreeMap<String, String>,
    client_credentials: Option<GrantEntry>,
    timeout: Option<Value>,
    stateless: bool,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// A mistake in the entry of one server does not affect the others.
pub fn read(file: &Path) -> anyhow::Result<BTreeMap<String, anyhow::Result<ServerConfig>>> {
    let mut root = parse(crate::read_text(file)?)?;
    let mut nested = root.remove("mcp").and_then(|mcp| mcp.as_object().cloned()).unwrap_or_default();
    let lists = [root.remove("mcpServers"), root.remove("servers"), nested.remove("servers")];
    ensure!(lists.iter().any(Option::is_some), "it has neither mcpServers nor servers");
    refuse_limits(&loose(&root)?)?;
    refuse_limits(&loose(&nested)?).context("mcp")?;
    let variables = Variables::new(file)?;
    let (mut servers, mut names) = (BTreeMap::new(), Vec::new());
    let invalid = "the servers must be an object with an object for each name";
    for list in lists.iter().flatten() {
        for (name, entry) in list.as_object().context(invalid)?.iter() {
            ensure!(!names.contains(&name), "{name}: there are two servers with this name");
            names.push(name);
            if let Some(server) = server(entry.as_object().context(invalid)?.clone(), &variables).transpose() {
                servers.insert(name.to_owned(), server);
            }
        }
    }
    Ok(servers)
}

/// Refuses a key that occurs twice, since the second could lift the limit of the first.
fn parse(mut text: String) -> anyhow::Result<Object> {
    // Editors allow comments and trailing commas. They become blanks, so errors keep their line.
    json_strip_comments::strip(&mut text)?;
    let root = json::parse(text.as_bytes(), json::DEPTH_MAX).map_err(|error| {
        let line = text[..text.floor_char_boundary(error.offset)].split('\n').count();
        anyhow!("line {line}: {}", error.message)
    })?;
    root.as_object().cloned().context("it must be an object")
}

/// The same object for serde, which rounds numbers.
fn loose(object: &Object) -> serde_json::Result<Map<String, Value>> {
    serde_json::from_str(&object.to_string())
}

/// Reads a tool server's entry, or returns `None` if it is switched off.
fn server(mut entry: Object, variables: &Variables) -> anyhow::Result<Option<ServerConfig>> {
    // A variable can be a number, and keeps all its digits.
    let own_env = entry.remove("env").filter(|env| !env.is_null()).unwrap_or_else(|| Object::new().into());
    let mut entry = loose(&entry)?;
    entry.retain(|key, value| !value.is_null() && !GRANTING.contains(&key.as_str()));
    for (key, off) in [("disabled", true), ("enabled", false), ("isActive", false)] {
        if let Some(value) = entry.remove(key)
            && value.as_bool().with_context(|| format!("{key} must be true or false"))? == off
        {
            return Ok(None);
        }
    }
    let filter = ToolFilter::take(&mut entry)?;
    let entry: Entry = serde_path_to_error::deserialize(Value::Object(entry))?;
    ensure!(entry.r#type != "sse", "the transport sse is not supported; use its Streamable HTTP endpoint");
    refuse_limits(&entry.unknown)?;
    if entry.client_credentials.is_some() {
        ensure!(entry.url.is_some(), "clientCredentials needs a url");
        let has_token = entry.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
        ensure!(!has_token, "set either clientCredentials or the header Authorization");
    }
    let expand = |text: &Option<String>| text.as_deref().map(|text| variables.expand(text)).transpose();
    let mut env = BTreeMap::new();
    if let Some(file) = expand(&entry.env_file)? {
        env = read_env_file(&file).with_context(|| format!("envFile {file}"))?;
    }
    let own_env = own_env.as_object().context("env must be an object with a value for each name")?;
    for (name, value) in own_env.iter().filter(|(_, value)| !value.is_null()) {
        let value = value.as_str().map_or_else(|| Ok(value.to_string()), |text| variables.expand(text))?;
        env.insert(name.to_owned(), value);
    }
    let headers = entry.headers.into_iter().map(|(name, value)| Ok((name, variables.expand(&value)?)));
    Ok(Some(ServerConfig {
        written: entry.url.iter().chain(&entry.command).chain(&entry.args).cloned().collect(),
        command: expand(&entry.command)?,
        args: entry.args.iter().map(|text| variables.expand(text)).collect::<anyhow::Result<_>>()?,
        env,
        cwd: expand(&entry.cwd)?.map(PathBuf::from),
        url: expand(&entry.url)?,
        headers: headers.collect::<anyhow::Result<_>>()?,
        grant: entry.client_credentials.map(|grant| grant.expand(variables)).transpose()?,
        filter,
        is_stateless: entry.stateless,
        ignored: entry.unknown.keys().cloned().collect(),
        call_timeout: entry.timeout.as_ref().map_or(Ok(CALL_TIMEOUT), call_timeout)?,
    }))
}

/// Some editors count seconds, and others milliseconds.
fn call_timeout(value: &Value) -> anyhow::Result<Duration> {
    Ok(match value.as_u64().context("timeout must be a whole number without quotes, such as 120")? {
        0 => CALL_TIMEOUT,
        seconds @ ..=3600 => Duration::from_secs(seconds),
        milliseconds => Duration::from_millis(milliseconds),
    })
}

fn refuse_limits(unknown: &Map<String, Value>) -> anyhow::Result<()> {
    for (key, value) in unknown {
        let lower = key.to_lowercase();
        let is_off = value.is_null() || (lower.starts_with("sandbox") && *value == false);
        if !is_off && LIMITING.split_whitespace().any(|part| lower.contains(part)) {
            bail!(
                "the key {key} seems to set a limit, which the worker cannot enforce; remove it, and limit the tools with \
                 includeTools, excludeTools or --tool"
            );
        }
    }
    Ok(())
}

fn read_env_file(file: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let text = crate::read_text(file)?;
    match EnvLoader::with_reader(text.as_bytes()).sequence(EnvSequence::InputOnly).load() {
        // The whole error quotes the line, which can hold a secret.
        Err(dotenv::Error::Parse(error, _)) => bail!("line {}: {}", error.line(), error.kind()),
        variables => Ok(variables?.into_iter().collect()),
    }
}

struct Variables {
    /// The folder of the file, or the one above `.vscode` and the like.
    workspace: String,
}

impl Variables {
    fn new(file: &Path) -> anyhow::Result<Self> {
        let mut folder = std::path::absolute(file)?;
        folder.pop();
        if folder.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".")) {
            folder.pop();
        }
        Ok(Self { workspace: folder.display().to_string() })
    }

    /// Replaces `${NAME}`, `${env:NAME}`, `${NAME:-default}` and the variables of editors.
    fn expand(&self, mut text: &str) -> anyhow::Result<String> {
        let mut expanded = String::new();
        while let Some((before, rest)) = text.split_once("${") {
            let (reference, after) = rest.split_once('}').context("a variable lacks its closing brace")?;
            let (name, default) =
                reference.split_once(":-").map_or((reference, None), |(name, text)| (name, Some(text)));
            let value = std::env::var(name.trim_start_matches("env:")).ok().or_else(|| match name {
                "workspaceFolder" => Some(self.workspace.clone()),
                "userHome" => std::env::var("HOME").ok(),
                "pathSeparator" | "/" => Some("/".to_owned()),
                _ => None,
            });
            let unset = || match name.strip_prefix("input:") {
                Some(_) => format!("the worker cannot ask for ${{{name}}}; use a variable, as in ${{env:NAME}}"),
                None => format!("the variable {name} is not set"),
            };
            expanded.push_str(before);
            expanded.push_str(value.as_deref().or(default).with_context(unset)?);
            text = after;
        }
        Ok(expanded + text)
    }
}
