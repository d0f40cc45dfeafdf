//! The `mcpServers` file, as assistants and editors write it.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use rmcp::ServiceExt;
use rmcp::transport::streamable_http_client::StreamableHttpClientTransportConfig;
use serde::Deserialize;

use crate::child::{self, Child, Children, Exit};
use crate::transport::{self, Mcp};

#[derive(Deserialize)]
struct File {
    #[serde(rename = "mcpServers", alias = "servers")]
    servers: BTreeMap<String, ToolServer>,
}

/// Ignores unknown fields, since other programs share the file.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ToolServer {
    r#type: String,
    disabled: bool,
    command: Option<String>,
    args: Vec<String>,
    env: BTreeMap<String, String>,
    cwd: Option<PathBuf>,
    url: Option<String>,
    headers: BTreeMap<String, String>,
}

/// Dropping it stops a server that the worker has started.
pub struct ToolConnection {
    pub mcp: Mcp,
    _process: Option<Exit>,
}

pub fn read(file: &Path) -> anyhow::Result<BTreeMap<String, ToolServer>> {
    let File { mut servers } = serde_json::from_str(&std::fs::read_to_string(file)?)?;
    servers.retain(|_, server| !server.disabled);
    for (name, server) in &mut servers {
        ensure!(server.r#type != "sse", "{name}: the transport sse is not supported; use its Streamable HTTP endpoint");
        let texts = server.command.iter_mut().chain(&mut server.args).chain(&mut server.url);
        for text in texts.chain(server.env.values_mut()).chain(server.headers.values_mut()) {
            *text = expand(text).with_context(|| name.clone())?;
        }
    }
    Ok(servers)
}

/// Replaces `${NAME}`, `${env:NAME}` and `${NAME:-default}`.
fn expand(mut text: &str) -> anyhow::Result<String> {
    let mut expanded = String::new();
    while let Some((before, rest)) = text.split_once("${") {
        let (reference, after) = rest.split_once('}').context("a variable lacks its closing brace")?;
        let (name, default) = reference.split_once(":-").map_or((reference, None), |(name, text)| (name, Some(text)));
        let value = std::env::var(name.trim_start_matches("env:")).ok();
        expanded.push_str(before);
        expanded.push_str(value.as_deref().or(default).with_context(|| format!("the variable {name} is not set"))?);
        text = after;
    }
    Ok(expanded + text)
}

impl ToolServer {
    pub async fn connect(
        &self,
        name: &str,
        http: &reqwest::Client,
        children: &Children,
    ) -> anyhow::Result<ToolConnection> {
        match (&self.command, &self.url) {
            (Some(program), None) => {
                let mut command = child::command(&child::find_program(program.as_ref())?, None);
                command.args(&self.args).env_remove("OPENAI_API_KEY").envs(&self.env);
                if let Some(folder) = &self.cwd {
                    command.current_dir(folder);
                }
                let Child { stdin, stdout, stderr, exit } = children.spawn(command)?;
                children.log(name, stderr);
                // Starts with `initialize`: some servers exit at any other first request.
                Ok(ToolConnection { mcp: Box::pin(().serve((stdout, stdin))).await?, _process: Some(exit) })
            }
            (None, Some(url)) => {
                crate::args::url(url).map_err(|error| anyhow!("url: {error}"))?;
                let mut headers = HashMap::new();
                for (name, value) in &self.headers {
                    let error = || format!("the header {name} is invalid");
                    headers.insert(name.parse().with_context(error)?, value.parse().with_context(error)?);
                }
                let config = StreamableHttpClientTransportConfig::with_uri(url.as_str()).custom_headers(headers);
                Ok(ToolConnection { mcp: transport::connect(http, config).await?, _process: None })
            }
            (Some(_), Some(_)) | (None, None) => bail!("set either command or url"),
        }
    }
}
