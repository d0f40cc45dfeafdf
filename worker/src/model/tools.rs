//! Offers the tools of MCP servers to a model as functions.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail, ensure};
use rmcp::ServiceError;
use rmcp::model::CallToolResult;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::tool_filter::matches;
use super::tool_server::{ToolConnection, ToolServer};
use crate::child::Children;
use crate::log::shorten;
use crate::transport;

const RESULT_CHARS: usize = 50_000;
/// Providers allow 64 characters. The rest is for a suffix that makes the name unique.
const NAME_CHARS: usize = 58;

/// Each step has its own connections, so that a tool server keeps no state from another run.
#[derive(Default)]
pub struct Tools {
    connections: BTreeMap<String, ToolConnection>,
    /// The servers whose connection has failed.
    lost: BTreeSet<String>,
    /// By the name that the model uses. Only these can be called.
    functions: BTreeMap<String, Function>,
    /// The names of all tools of each server, forbidden ones included.
    pub offered: BTreeMap<String, Vec<String>>,
    /// The number of calls of each `SERVER/TOOL`.
    pub calls: BTreeMap<String, u32>,
}

struct Function {
    server: String,
    tool: rmcp::model::Tool,
}

impl Function {
    /// As `--tool` names it.
    fn path(&self) -> String {
        format!("{}/{}", self.server, self.tool.name)
    }
}

impl Tools {
    /// Leaves out the tools that match no pattern of `only`, and does not start their servers.
    pub async fn connect(
        servers: &BTreeMap<String, ToolServer>,
        only: &[String],
        http: &reqwest::Client,
        children: &Children,
    ) -> Result<Self, String> {
        let mut tools = Self::default();
        for (name, server) in servers {
            // The name of a server can contain a slash.
            let names_server =
                |pattern: &String| pattern.match_indices('/').any(|(slash, _)| matches(&pattern[..slash], name));
            if !only.iter().any(names_server) {
                continue;
            }
            let (connection, offered) = server.connect(name, http, children).await?;
            tools.connections.insert(name.clone(), connection);
            tools.offered.insert(name.clone(), offered.iter().map(|tool| tool.name.to_string()).collect());
            for tool in offered.into_iter().filter(|tool| server.filter.permits(&tool.name)) {
                tools.add(Function { server: name.clone(), tool });
            }
        }
        tools.keep(only);
        Ok(tools)
    }

    /// Connects again to the servers whose connection has failed.
    pub async fn reconnect(
        &mut self,
        servers: &BTreeMap<String, ToolServer>,
        http: &reqwest::Client,
        children: &Children,
    ) -> Result<(), String> {
        while let Some(name) = self.lost.first().cloned() {
            self.connections.remove(&name);
            let (connection, _) = servers[&name].connect(&name, http, children).await?;
            self.lost.remove(&name);
            self.connections.insert(name, connection);
        }
        Ok(())
    }

    /// Stops the servers, and keeps the lists.
    pub fn close(mut self) -> Self {
        self.connections.clear();
        self
    }

    pub fn keep(&mut self, only: &[String]) {
        self.functions.retain(|_, function| only.iter().any(|pattern| matches(pattern, &function.path())));
    }

    fn add(&mut self, function: Function) {
        let name = format!("{}__{}", function.server, function.tool.name);
        let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        // Gemini takes no other start.
        if !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            name.insert(0, '_');
        }
        name.truncate(NAME_CHARS);
        while self.functions.contains_key(&name) {
            name = format!("{name}_{}", self.functions.len());
        }
        self.functions.insert(name, function);
    }

    pub fn is_empty(&self) -> bool {
        self.functions.is_empty()
    }

    pub fn paths(&self) -> Vec<String> {
        self.functions.values().map(Function::path).collect()
    }

    /// The paths of all tools that the file permits, as far as their servers were started.
    pub fn permitted(&self, servers: &BTreeMap<String, ToolServer>) -> Vec<String> {
        let all = self.offered.iter().flat_map(|(server, tools)| tools.iter().map(move |tool| (server, tool)));
        let permitted = all.filter(|(server, tool)| servers[*server].filter.permits(tool));
        permitted.map(|(server, tool)| format!("{server}/{tool}")).collect()
    }

    /// The `tools` of a chat request.
    pub fn definitions(&self) -> Vec<Value> {
        let define = |(name, Function { tool, .. }): (&String, &Function)| {
            let mut parameters = (*tool.input_schema).clone();
            parameters.entry("type").or_insert(json!("object"));
            parameters.entry("properties").or_insert(json!({}));
            // Gemini refuses it.
            parameters.remove("$schema");
            let description = tool.description.as_deref().unwrap_or_default();
            json!({ "type": "function", "function": { "name": name, "description": description, "parameters": parameters } })
        };
        self.functions.iter().map(define).collect()
    }

    /// The model also gets errors as text, so that it can correct its call or escalate.
    pub async fn call(&mut self, name: &str, arguments: &Value) -> String {
        let result = self.try_call(name, arguments).await;
        let text = result.unwrap_or_else(|error| format!("Error: {}", transport::explain(&error)));
        let short = shorten(&text, RESULT_CHARS);
        if short == text { text } else { format!("{short}\n[The result is cut off after {RESULT_CHARS} characters.]") }
    }

    async fn try_call(&mut self, name: &str, arguments: &Value) -> anyhow::Result<String> {
        let function = self.functions.get(name).with_context(|| format!("there is no tool {name}"))?;
        // Some servers send an object instead of its text.
        let arguments = match arguments.as_str().map(str::trim) {
            Some("") => json!({}),
            Some(text) => serde_json::from_str(text).context("the arguments are not JSON")?,
            None if arguments.is_null() => json!({}),
            None => arguments.clone(),
        };
        ensure!(arguments.is_object(), "the arguments must be a JSON object");
        let connection = self.connections.get(&function.server).context("the tool server is not connected")?;
        *self.calls.entry(function.path()).or_default() += 1;
        let call = transport::call_tool(&connection.mcp, &function.tool.name, &arguments);
        let result = timeout(connection.call_timeout, call).await;
        let result = match result.context("no answer; the call may have taken effect")? {
            Ok(result) => result,
            Err(error) if matches!(error.downcast_ref(), Some(ServiceError::McpError(_))) => return Err(error),
            Err(error) => {
                self.lost.insert(function.server.clone());
                let cause = transport::explain(&error);
                bail!("the tool server has failed ({cause}), and has lost its state; the call may have taken effect");
            }
        };
        let text = result_text(&result);
        ensure!(result.is_error != Some(true), text);
        Ok(text)
    }
}

fn result_text(result: &CallToolResult) -> String {
    let mut parts: Vec<_> = result.content.iter().map(|block| text_of(&json!(block))).collect();
    if let Some(data) = &result.structured_content {
        // Most servers repeat the data in the text, and some wrap a plain text as `result`.
        let repeats = |part: &String| {
            serde_json::from_str::<Value>(part).is_ok_and(|value| value == *data) || *data == json!({ "result": part })
        };
        if !parts.iter().any(repeats) {
            parts.push(data.to_string());
        }
    }
    // Some providers refuse an empty message.
    Some(parts.join("\n")).filter(|text| !text.is_empty()).unwrap_or_else(|| "[The result is empty.]".to_owned())
}

fn text_of(block: &Value) -> String {
    let text = ["/text", "/resource/text", "/uri"].into_iter().find_map(|pointer| block.pointer(pointer)?.as_str());
    text.map_or_else(|| format!("[Content of type {} cannot be shown.]", block["type"]), str::to_owned)
}
