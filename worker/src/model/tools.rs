//! Offers the tools of MCP servers to a model as functions.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::mcp_config::{ToolConnection, ToolServer};
use crate::child::Children;
use crate::log::shorten;
use crate::transport;

const CONNECT_TIMEOUT: Duration = Duration::from_mins(2);
const CALL_TIMEOUT: Duration = Duration::from_mins(5);
const RESULT_CHARS: usize = 50_000;
/// Providers allow 64 characters. The rest is for a suffix that makes the name unique.
const NAME_CHARS: usize = 58;

/// Each step has its own connections, so that a tool server keeps no state from another run.
#[derive(Default)]
pub struct Tools {
    connections: BTreeMap<String, ToolConnection>,
    /// By the name that the model uses.
    functions: BTreeMap<String, Function>,
}

struct Function {
    server: String,
    tool: rmcp::model::Tool,
}

impl Function {
    /// As `--test-tool` names it.
    fn path(&self) -> String {
        format!("{}/{}", self.server, self.tool.name)
    }
}

impl Tools {
    /// With `only`, other tools are left out, and their servers are not started.
    pub async fn connect(
        servers: &BTreeMap<String, ToolServer>,
        only: Option<&[String]>,
        http: &reqwest::Client,
        children: &Children,
    ) -> anyhow::Result<Self> {
        let mut tools = Self::default();
        for (name, server) in servers {
            if only.is_some_and(|paths| !paths.iter().any(|path| path.starts_with(&format!("{name}/")))) {
                continue;
            }
            let connect = async {
                let connection = server.connect(name, http, children).await?;
                anyhow::Ok((connection.mcp.list_all_tools().await?, connection))
            };
            let connected = timeout(CONNECT_TIMEOUT, connect).await.context("no answer").flatten();
            let (offered, connection) =
                connected.map_err(|error| anyhow!("tool server {name}: {}", transport::explain(&error)))?;
            tools.connections.insert(name.clone(), connection);
            for tool in offered {
                let function = Function { server: name.clone(), tool };
                if only.is_none_or(|paths| paths.contains(&function.path())) {
                    tools.add(function);
                }
            }
        }
        Ok(tools)
    }

    fn add(&mut self, function: Function) {
        let name = format!("{}__{}", function.server, function.tool.name);
        let mut name = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '-', "_");
        name.truncate(NAME_CHARS);
        while self.functions.contains_key(&name) {
            name = format!("{name}_{}", self.functions.len());
        }
        self.functions.insert(name, function);
    }

    pub fn paths(&self) -> Vec<String> {
        self.functions.values().map(Function::path).collect()
    }

    /// The `tools` of a chat request.
    pub fn definitions(&self) -> Vec<Value> {
        let define = |(name, Function { tool, .. }): (&String, &Function)| {
            let mut parameters = (*tool.input_schema).clone();
            parameters.entry("properties").or_insert(json!({}));
            let description = tool.description.as_deref().unwrap_or_default();
            json!({ "type": "function", "function": { "name": name, "description": description, "parameters": parameters } })
        };
        self.functions.iter().map(define).collect()
    }

    /// The model also gets errors as text, so that it can correct its call or escalate.
    pub async fn call(&self, name: &str, arguments: &Value) -> String {
        let result = self.try_call(name, arguments).await;
        let text = result.unwrap_or_else(|error| format!("Error: {}", transport::explain(&error)));
        let short = shorten(&text, RESULT_CHARS);
        if short == text { text } else { format!("{short}\n[The result is cut off after {RESULT_CHARS} characters.]") }
    }

    async fn try_call(&self, name: &str, arguments: &Value) -> anyhow::Result<String> {
        let function = self.functions.get(name).with_context(|| format!("there is no tool {name}"))?;
        // Some servers send an object instead of its text.
        let arguments = match arguments.as_str().map(str::trim) {
            Some("") => json!({}),
            Some(text) => serde_json::from_str(text).context("the arguments are not JSON")?,
            None => arguments.clone(),
        };
        ensure!(arguments.is_object(), "the arguments must be a JSON object");
        let call = transport::call_tool(&self.connections[&function.server].mcp, &function.tool.name, &arguments);
        let result = timeout(CALL_TIMEOUT, call).await.context("no answer; the call may have taken effect")??;
        let mut parts: Vec<_> = result.content.iter().map(|block| text_of(&json!(block))).collect();
        if parts.is_empty() {
            parts.extend(result.structured_content.map(|content| content.to_string()));
        }
        ensure!(result.is_error != Some(true), parts.join("\n"));
        Ok(parts.join("\n"))
    }
}

fn text_of(block: &Value) -> String {
    let text = ["/text", "/resource/text", "/uri"].into_iter().find_map(|pointer| block.pointer(pointer)?.as_str());
    text.map_or_else(|| format!("[Content of type {} cannot be shown.]", block["type"]), str::to_owned)
}
