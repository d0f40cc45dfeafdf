//! Sends calls to MCP servers. Each step has its own connections, so that a tool server keeps no state from another run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::OpenAction;
use super::caller::{CallReply, Caller, Request};
use super::connection::{Connection, Liveness};
use super::filter::{matches, matches_any};
use super::outcome::{CallResult, Outcome};
use super::rules::Rules;
use super::servers::{Servers, Tool, ToolServer};
use super::toolbox::Toolbox;
use crate::answer::Failure;
use crate::child::Children;
use crate::log::log;
use crate::transport;

/// Why the worker has no connection to a tool server.
pub struct Unreachable {
    pub reason: String,
    /// The time to wait, if the server is only busy.
    pause: Option<Duration>,
}

impl Unreachable {
    fn in_file(error: &anyhow::Error) -> Self {
        Self { reason: format!("cannot use --mcp-config: {error:#}"), pause: None }
    }

    fn of_server(server: &ToolServer, error: &anyhow::Error) -> Self {
        let is_busy = transport::http_error(error).and_then(transport::status) == Some(429);
        let advice = if is_busy { "" } else { "; repair it, or disable it in --mcp-config" };
        Self {
            reason: format!("tool server {}: {}{advice}", server.name, server.explain(error)),
            pause: is_busy.then(|| transport::retry_after(error).unwrap_or_default()),
        }
    }
}

impl From<Unreachable> for Failure {
    fn from(Unreachable { reason, pause }: Unreachable) -> Self {
        if pause.is_some() { Self::Temporary { note: reason, pause } } else { Self::ToolsDown(reason) }
    }
}

pub struct Connections<'a> {
    servers: &'a Servers,
    open: BTreeMap<String, Connection>,
    /// The tools as each server last listed them, by `SERVER/TOOL`.
    tools: BTreeMap<String, Tool>,
    /// The servers whose connection has failed.
    lost: BTreeSet<String>,
    /// Whether the last call was not executed because its HTTP session had ended. A new session repairs that without a wait.
    has_expired: bool,
}

impl<'a> Connections<'a> {
    pub fn new(toolbox: &'a Toolbox) -> Self {
        Self {
            servers: &toolbox.servers,
            open: BTreeMap::new(),
            tools: BTreeMap::new(),
            lost: BTreeSet::new(),
            has_expired: false,
        }
    }

    /// Connects to the servers that these patterns of `SERVER/TOOL` name. Returns all their tools that the file permits.
    pub async fn open(
        &mut self,
        patterns: &[String],
        rules: &Rules,
        children: &Children,
    ) -> Result<Vec<Tool>, Unreachable> {
        let mut tools = Vec::new();
        for (name, server) in self.servers.current().map_err(|error| Unreachable::in_file(&error))? {
            if rules.name_server(&name) {
                server.expect_tools();
            }
            // The name of a server can contain a slash.
            let names_server =
                |pattern: &String| pattern.match_indices('/').any(|(slash, _)| matches(&pattern[..slash], &name));
            if patterns.iter().any(names_server) {
                tools.extend(self.connect(&server, children).await?);
            }
        }
        Ok(tools)
    }

    async fn connect(&mut self, server: &ToolServer, children: &Children) -> Result<Vec<Tool>, Unreachable> {
        let name = &server.name;
        self.open.remove(name);
        let (connection, tools) =
            server.connect(children).await.map_err(|error| Unreachable::of_server(server, &error))?;
        self.open.insert(name.clone(), connection);
        self.tools.retain(|_, tool| tool.server != *name);
        self.tools.extend(tools.iter().map(|tool| (tool.path(), tool.clone())));
        Ok(tools)
    }

    /// Connects to the tool's server if it has to. `None` unless the options give the worker this MCP tool.
    pub async fn find(
        &mut self,
        path: &str,
        caller: &Caller<'_>,
        children: &Children,
    ) -> Result<Option<Tool>, Failure> {
        // A test run starts no server for a tool that it must not call.
        if !caller.may_reach(path) {
            return Ok(caller.toolbox.offered.iter().find(|tool| tool.path() == path).cloned());
        }
        if caller.is_live() && !matches_any(&caller.toolbox.live, path) {
            return Ok(None);
        }
        let is_own = |server: &String| path.strip_prefix(server.as_str()).is_some_and(|rest| rest.starts_with('/'));
        if !self.open.keys().any(is_own) {
            self.open(&[path.to_owned()], &caller.rules, children).await?;
        }
        Ok(self.tools.get(path).cloned())
    }

    /// Connects again to the servers whose connection has failed, unless the file no longer has them.
    pub async fn restore(&mut self, children: &Children) -> Result<(), Unreachable> {
        while let Some(name) = self.lost.first().cloned() {
            self.open.remove(&name);
            if let Some(server) = self.servers.current().map_err(|error| Unreachable::in_file(&error))?.get(&name) {
                self.connect(server, children).await?;
            }
            self.lost.remove(&name);
        }
        Ok(())
    }

    /// Returns false if the file no longer has the server. This comes before the journal, so that a long outage adds nothing to the record.
    async fn reconnect(&mut self, server: &str, children: &Children) -> Result<bool, Unreachable> {
        if self.open.get(server).is_none_or(Connection::is_closed) {
            self.lost.insert(server.to_owned());
        }
        self.restore(children).await?;
        Ok(self.open.contains_key(server))
    }

    fn should_retry<T>(&mut self, tried: &Result<T, Failure>) -> bool {
        std::mem::take(&mut self.has_expired) && matches!(tried, Err(Failure::Temporary { .. }))
    }

    pub async fn call(
        &mut self,
        tool: &Tool,
        arguments: Value,
        caller: &Caller<'_>,
        children: &Children,
    ) -> Result<CallReply, Failure> {
        let first = self.call_once(tool, arguments.clone(), caller, children).await;
        if self.should_retry(&first) { self.call_once(tool, arguments, caller, children).await } else { first }
    }

    async fn call_once(
        &mut self,
        tool: &Tool,
        arguments: Value,
        caller: &Caller<'_>,
        children: &Children,
    ) -> Result<CallReply, Failure> {
        let (path, rules) = (tool.path(), &caller.rules);
        if caller.may_reach(&path) && !self.reconnect(&tool.server, children).await? {
            return Ok(CallReply::Refused(format!("The tool server {} has been turned off.", tool.server)));
        }
        if let Some(advice) = rules.advice_on_missing_hint(tool, &caller.place.step) {
            log!("{advice}");
        }
        caller.call_listed(tool, arguments, |request| self.send(tool, request, caller)).await
    }

    /// Returns false if the action's tool is no MCP tool of this worker.
    pub async fn execute(
        &mut self,
        open: &OpenAction,
        caller: &Caller<'_>,
        children: &Children,
    ) -> Result<bool, Failure> {
        let first = self.execute_once(open, caller, children).await;
        if self.should_retry(&first) { self.execute_once(open, caller, children).await } else { first }
    }

    async fn execute_once(
        &mut self,
        open: &OpenAction,
        caller: &Caller<'_>,
        children: &Children,
    ) -> Result<bool, Failure> {
        let Some(known) = self.find(&open.tool, caller, children).await? else { return Ok(false) };
        let is_connected = self.reconnect(&known.server, children).await?;
        // A new connection can have another schema.
        let Some(tool) = self.tools.get(&open.tool).filter(|_| is_connected).cloned() else { return Ok(false) };
        children.progress.report(&format!("trying action {} with {}", open.action, open.tool));
        caller.execute(open, Some(&tool), |request| self.send(&tool, request, caller)).await?;
        Ok(true)
    }

    async fn send(&mut self, tool: &Tool, request: Request, caller: &Caller<'_>) -> CallResult {
        let Some(connection) = self.open.get(&tool.server) else {
            return CallResult::new(Outcome::NotExecuted, "the tool server is not connected");
        };
        let may_write = caller.rules.need_permission(tool);
        let (result, liveness) =
            connection.send(tool, &request.arguments, caller.meta(&request), may_write, None).await;
        self.has_expired =
            liveness == Liveness::Ended && result.outcome == Outcome::NotExecuted && !connection.is_closed();
        if liveness != Liveness::Alive {
            self.lost.insert(tool.server.clone());
        }
        result
    }
}
