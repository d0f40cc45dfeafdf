//! The MCP tools that the options give a worker or a gateway.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};
use serde_json::Value;

use super::connections::Connections;
use super::filter::{matches, matches_any};
use super::rules::Rules;
use super::schema;
use super::servers::{Servers, Tool, ToolServer};
use crate::args::ModelArgs;
use crate::child::Children;
use crate::log::log;

pub struct Toolbox {
    pub(super) servers: Servers,
    /// Patterns of `SERVER/TOOL`.
    pub live: Vec<String>,
    /// Patterns of the writing tools that need no rule.
    pub granted: Vec<String>,
    /// Patterns of the tools that a test run may call.
    pub test: Vec<String>,
    /// The tools of live runs, as they were at the start.
    pub offered: Vec<Tool>,
}

impl Toolbox {
    pub async fn new(args: &ModelArgs, ca_file: Option<&Path>) -> anyhow::Result<Self> {
        ensure!(
            args.name.is_none() || args.test_tool.is_empty() || args.mcp_config.is_some(),
            "with --model, --test-tool needs --mcp-config"
        );
        let live = if args.tool.is_empty() { vec!["*/*".to_owned()] } else { args.tool.clone() };
        let mut toolbox = Self {
            servers: Servers::default(),
            live,
            granted: args.tool.clone(),
            test: args.test_tool.clone(),
            offered: Vec::new(),
        };
        if let Some(file) = &args.mcp_config {
            let in_file = || format!("cannot use --mcp-config {}", file.display());
            toolbox.servers = Servers::new(file, ca_file).with_context(in_file)?;
            if let Some((name, mistake)) = toolbox.left_out().pop_first() {
                bail!("{}: {name}: {mistake}", in_file());
            }
            toolbox.offered = Box::pin(toolbox.check(args)).await.with_context(in_file)?;
        }
        Ok(toolbox)
    }

    /// All tools of the file, without connecting to any server.
    pub fn of_file(file: &Path, ca_file: Option<&Path>, test: Vec<String>) -> anyhow::Result<Self> {
        let servers =
            Servers::new(file, ca_file).with_context(|| format!("cannot use --mcp-config {}", file.display()))?;
        Ok(Self { servers, live: vec!["*/*".to_owned()], granted: Vec::new(), test, offered: Vec::new() })
    }

    /// The servers whose entries in the file are invalid, each with its mistake.
    pub fn left_out(&self) -> BTreeMap<String, String> {
        self.servers.left_out()
    }

    pub fn server_names(&self) -> anyhow::Result<Vec<String>> {
        Ok(self.servers.current()?.into_keys().collect())
    }

    /// Refuses the arguments of a write that have the placeholder of a hidden credential.
    pub fn refusal_of_placeholder(&self, arguments: &Value) -> Option<String> {
        self.servers.refusal_of_placeholder(arguments)
    }

    /// Returns a tool server as the configuration file describes it now.
    pub fn server(&self, name: &str) -> anyhow::Result<Option<Arc<ToolServer>>> {
        Ok(self.servers.current().context("cannot use --mcp-config")?.remove(name))
    }

    /// Checks that the names of tools in the options exist. Returns the tools of live runs.
    async fn check(&self, args: &ModelArgs) -> anyhow::Result<Vec<Tool>> {
        let all = [self.live.as_slice(), &self.test].concat();
        let mut tools = self.list(&all).await.map_err(|reason| anyhow!(reason))?;
        let permitted: Vec<_> = tools.iter().map(Tool::path).collect();
        // A script can also make calls with its own programs.
        let test_tools = if args.name.is_some() { args.test_tool.as_slice() } else { &[] };
        for (option, patterns) in [("--tool", args.tool.as_slice()), ("--test-tool", test_tools)] {
            if let Some(pattern) = patterns.iter().find(|pattern| !permitted.iter().any(|path| matches(pattern, path)))
            {
                let servers = self.servers.current()?.into_keys().map(|name| format!("{name}/*"));
                let choices = if permitted.is_empty() { servers.collect() } else { permitted };
                bail!("{option} {pattern}: no such tool, or the file forbids it; choose from {}", choices.join(", "));
            }
        }
        tools.retain(|tool| matches_any(&self.live, &tool.path()));
        log!("tools: {}", tools.iter().map(Tool::path).collect::<Vec<_>>().join(", "));
        for warning in tools.iter().filter_map(schema::warning) {
            log!("{warning}");
        }
        Ok(tools)
    }

    /// All present tools of the servers that these patterns name.
    pub async fn list(&self, patterns: &[String]) -> Result<Vec<Tool>, String> {
        let children = Children::for_check("--mcp-config");
        let tools = Connections::new(self).open(patterns, &Rules::default(), &children).await;
        children.wait().await;
        tools.map_err(|unreachable| unreachable.reason)
    }
}
