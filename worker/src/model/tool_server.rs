//! Starts a tool server, or connects to it.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use rmcp::ServiceExt;
use rmcp::model::Tool;
use rmcp::transport::streamable_http_client::StreamableHttpClientTransportConfig;
use tokio::time::timeout;

use super::tool_filter::ToolFilter;
use crate::child::{self, Child, Children, Exit};
use crate::transport::{self, Mcp};

const CONNECT_TIMEOUT: Duration = Duration::from_mins(2);

/// An entry of `mcp.json`.
pub struct ToolServer {
    pub command: Option<String>,
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub cwd: Option<PathBuf>,
    pub url: Option<String>,
    pub headers: BTreeMap<String, String>,
    pub filter: ToolFilter,
    pub call_timeout: Duration,
}

/// Dropping it stops a server that the worker has started.
pub struct ToolConnection {
    pub mcp: Mcp,
    pub call_timeout: Duration,
    _process: Option<Exit>,
}

impl ToolServer {
    /// Also returns all tools of the server, forbidden ones included.
    pub async fn connect(
        &self,
        name: &str,
        http: &reqwest::Client,
        children: &Children,
    ) -> Result<(ToolConnection, Vec<Tool>), String> {
        let connect = async {
            let (mcp, process) = self.start(name, http, children).await?;
            let tools = mcp.list_all_tools().await?;
            anyhow::Ok((ToolConnection { mcp, call_timeout: self.call_timeout, _process: process }, tools))
        };
        let connected = timeout(CONNECT_TIMEOUT, Box::pin(connect)).await.context("no answer").flatten();
        connected.map_err(|error| {
            format!("tool server {name}: {}; repair it, or disable it in --mcp-config", transport::explain(&error))
        })
    }

    async fn start(
        &self,
        name: &str,
        http: &reqwest::Client,
        children: &Children,
    ) -> anyhow::Result<(Mcp, Option<Exit>)> {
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
                Ok((Box::pin(().serve((stdout, stdin))).await?, Some(exit)))
            }
            (None, Some(url)) => {
                crate::args::url(url).map_err(|error| anyhow!("url: {error}"))?;
                let mut headers = HashMap::new();
                for (name, value) in &self.headers {
                    let error = || format!("the header {name} is invalid");
                    headers.insert(name.parse().with_context(error)?, value.parse().with_context(error)?);
                }
                let config = StreamableHttpClientTransportConfig::with_uri(url.as_str()).custom_headers(headers);
                Ok((transport::connect(http, config).await?, None))
            }
            (Some(_), Some(_)) | (None, None) => bail!("set either command or url"),
        }
    }
}
