//! An MCP tool server on standard input and output, for the tests of `--mcp-config`. `book` appends a line to the file
//! that the variable `LEDGER` names, and `read` returns the file.

use std::io::{self, Write};

use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, ListToolsResult, PaginatedRequestParams,
    Tool,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use serde_json::json;

struct Ledger(String);

impl Ledger {
    fn execute(&self, call: &CallToolRequestParams) -> io::Result<String> {
        if call.name == "book" {
            let line = call.arguments.as_ref().and_then(|arguments| arguments.get("line")?.as_str());
            let line = line.ok_or(io::Error::other("line is missing"))?;
            writeln!(std::fs::File::options().append(true).open(&self.0)?, "{line}")?;
        }
        std::fs::read_to_string(&self.0)
    }
}

impl ServerHandler for Ledger {
    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let schema = |properties| rmcp::model::object(json!({ "type": "object", "properties": properties }));
        Ok(ListToolsResult::with_all_items(vec![
            Tool::new("book", "Adds a line", schema(json!({ "line": { "type": "string" } }))),
            Tool::new("read", "Returns all lines", schema(json!({}))),
        ]))
    }

    async fn call_tool(
        &self,
        call: CallToolRequestParams,
        _: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        Ok(CallToolResponse::Complete(match self.execute(&call) {
            Ok(lines) => CallToolResult::success(vec![ContentBlock::text(lines)]),
            Err(error) => CallToolResult::error(vec![ContentBlock::text(error.to_string())]),
        }))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    Ledger(std::env::var("LEDGER")?).serve((tokio::io::stdin(), tokio::io::stdout())).await?.waiting().await?;
    Ok(())
}
