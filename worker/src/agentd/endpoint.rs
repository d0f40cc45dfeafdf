//! The MCP servers that one run of agentd sees in place of those of `--mcp-config`. They only pass its calls on to the step.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ErrorData, ListToolsResult, PaginatedRequestParams,
    ServerCapabilities, ServerConfig, Tool,
};
use rmcp::service::RequestContext;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};
use rmcp::{RoleServer, ServerHandler};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::{CancellationToken, DropGuard};
use uuid::Uuid;

use crate::exact;

/// The variable from which agentd reads the secret. It refuses a secret in its configuration.
pub const SECRET_VARIABLE: &str = "QUORATE_TOOLS_SECRET";
/// The time to wait for a stop. It is longer than a supervisor lets a program live after SIGTERM.
const STOP_TIME: Duration = Duration::from_secs(5);
const REQUEST_BYTES_MAX: usize = 4 << 20;

pub struct WorkflowCall {
    /// The tool, as `SERVER/TOOL`.
    pub tool: String,
    pub arguments: Value,
    /// agentd's own idempotency key. It is the same for all retries of a step of the workflow.
    pub key: Option<String>,
    pub reply: oneshot::Sender<CallToolResult>,
}

/// Dropping it closes the port.
pub struct Endpoint {
    /// Entries for `mcp.servers` of agentd's configuration.
    pub servers: Vec<Value>,
    /// Each user of the machine can connect.
    pub secret: String,
    pub calls: mpsc::Receiver<WorkflowCall>,
    _stop: DropGuard,
}

impl Endpoint {
    /// `servers` has the tools that each server lists. Without servers, it opens no port.
    pub async fn open(servers: BTreeMap<String, Vec<Tool>>) -> io::Result<Self> {
        let (sender, calls) = mpsc::channel(1);
        let stop = CancellationToken::new();
        let secret = Uuid::new_v4().simple().to_string();
        let mut endpoint = Self { servers: Vec::new(), secret, calls, _stop: stop.clone().drop_guard() };
        if servers.is_empty() {
            return Ok(endpoint);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let authorization = Sha256::digest(format!("Bearer {}", endpoint.secret)).into();
        let mut router = Router::new();
        for (number, (name, tools)) in servers.into_iter().enumerate() {
            endpoint.servers.push(json!({
                "name": name,
                "endpoint": format!("http://{address}/{number}"),
                "headers": { "Authorization": format!("Bearer {{{{secret:{SECRET_VARIABLE}}}}}") },
                // The worker limits the time of a call, by the server's `timeout` in its file.
                "timeout": "24h",
            }));
            let server = Arc::new(Server { name, tools, calls: sender.clone() });
            let config = StreamableHttpServerConfig::default().with_legacy_session_mode(false).with_json_response(true);
            let sdk = StreamableHttpService::new(move || Ok(server.clone()), Arc::default(), config);
            router = router.route(&format!("/{number}"), any(answer).with_state(Route { sdk, authorization }));
        }
        tokio::spawn(axum::serve(listener, router).with_graceful_shutdown(stop.cancelled_owned()).into_future());
        Ok(endpoint)
    }
}

#[derive(Clone)]
struct Route {
    sdk: StreamableHttpService<Arc<Server>, NeverSessionManager>,
    /// The hash of the header, so that the time of a comparison says nothing about the secret.
    authorization: [u8; 32],
}

async fn answer(State(route): State<Route>, request: Request) -> Response {
    if request.headers().get(AUTHORIZATION).is_none_or(|header| Sha256::digest(header)[..] != route.authorization) {
        return StatusCode::UNAUTHORIZED.into_response();
    }
    let (mut head, body) = request.into_parts();
    let Ok(body) = to_bytes(body, REQUEST_BYTES_MAX).await else {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    };
    let marked = str::from_utf8(&body).ok().and_then(|text| exact::mark(text).ok()).map_or(body, Bytes::from);
    head.headers.remove(CONTENT_LENGTH);
    exact::unmark_response(route.sdk.handle(Request::from_parts(head, Body::from(marked))).await.map(Body::new)).await
}

struct Server {
    name: String,
    tools: Vec<Tool>,
    calls: mpsc::Sender<WorkflowCall>,
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
    }

    async fn list_tools(
        &self,
        _page: Option<PaginatedRequestParams>,
        _context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(self.tools.clone()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let (reply, answer) = oneshot::channel();
        let call = WorkflowCall {
            tool: format!("{}/{}", self.name, request.name),
            arguments: request.arguments.unwrap_or_default().into(),
            key: context.meta.get("agent/idempotency_key").and_then(Value::as_str).map(str::to_owned),
            reply,
        };
        drop(self.calls.send(call).await);
        if let Some(Ok(result)) = context.ct.run_until_cancelled(answer).await {
            return Ok(result.into());
        }
        // The worker is about to stop agentd. Until then, an error would let the workflow go on with its `on_error`.
        context.ct.run_until_cancelled(tokio::time::sleep(STOP_TIME)).await;
        Err(ErrorData::internal_error("The work on this step has ended.", None))
    }
}
