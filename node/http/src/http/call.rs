//! Runs tool calls and writes their responses.
//!
//! They do not go through the SDK's service loop, which takes about a tenth of the processor time of a write.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::body::{Body, Bytes};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::OptionFuture;
use quorate_env::backoff::Backoff;
use quorate_proto::Caller;
use quorate_service::api::envelope::{Envelope, refused, retry};
use quorate_service::api::{Tool, is_empty_answer};
use rmcp::model::{ErrorData, JsonRpcError};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

use super::accept::McpCall;
use super::bearer::UsedKey;
use super::body::BodyReader;
use super::memory_budget::{CALLS_MAX, MemoryPermit, SMALL_BYTES};
use super::observe::{HttpRequestId, Metrics, ToolOutcome};
use super::tools::Tools;
use super::{json_rpc, transfer};

pub enum Arguments {
    /// The arguments as they were sent, with the memory reserved for the body.
    Complete(Bytes, MemoryPermit),
    TooLarge,
}

/// The authenticated client of a request.
pub struct Sender {
    pub caller: Arc<Caller>,
    pub key: Option<UsedKey>,
    /// Ends the waits of its request.
    pub stopping: CancellationToken,
}

/// MCP and plain HTTP share it, and so all limits and metrics.
#[derive(Clone)]
pub struct Calls {
    pub tools: Arc<dyn Tools>,
    pub metrics: Arc<Metrics>,
    /// A stopping server waits for the calls that this tracks.
    pub tracker: TaskTracker,
    pub bodies: Arc<BodyReader>,
}

/// The least time between the tries of a waiting call. It doubles.
const WAIT_PAUSE: Duration = Duration::from_millis(1);
const WAIT_PAUSE_MAX: Duration = Duration::from_millis(250);

pub const UNREAD_RESPONSES: &str = "your client has not read its earlier large responses yet";

impl Calls {
    /// `start` is when the request arrived.
    pub async fn answer(
        &self,
        call: McpCall,
        arguments: Arguments,
        sender: &Sender,
        request: &HttpRequestId,
        start: Instant,
    ) -> Response {
        let (tool, mut waited) = (call.tool, Duration::ZERO);
        let envelope = match arguments {
            Arguments::TooLarge => Some(self.tools.too_large(tool)),
            Arguments::Complete(arguments, permit) => self.call(tool, sender, (arguments, permit), &mut waited).await,
        };
        let (mut response, outcome) = if let Some(envelope) = envelope {
            let (body, outcome) = self.body(&call, &envelope, &sender.caller);
            (([(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))], body).into_response(), outcome)
        } else {
            let error = ErrorData::internal_error(format!("internal error; request {}", request.as_str()), None);
            let error = Json(JsonRpcError::new(Some(call.id), error));
            ((StatusCode::INTERNAL_SERVER_ERROR, error).into_response(), "internal")
        };
        self.metrics.count_tool_call(tool.name, outcome, start.elapsed().saturating_sub(waited));
        response.extensions_mut().insert(ToolOutcome { tool: tool.name, outcome });
        response
    }

    /// Calls a tool. A call with an empty answer waits here, and not in its task: it holds no permit of a running call, and ends when its client
    /// disconnects or the server stops. Adds that time to `waited`.
    pub async fn call(
        &self,
        tool: &'static Tool,
        Sender { caller, key, stopping }: &Sender,
        (arguments, permit): (Bytes, MemoryPermit),
        waited: &mut Duration,
    ) -> Option<Envelope> {
        let once = |arguments, permit| {
            let (tools, own_caller) = (Arc::clone(&self.tools), Arc::clone(caller));
            let work = move |arguments| async move { tools.call(&own_caller, tool.name, arguments).await };
            self.run(tool, caller, arguments, permit, work)
        };
        if !tool.can_wait() || arguments.len() > SMALL_BYTES {
            return once(arguments, permit).await;
        }
        let (start, mut pause) = (tokio::time::Instant::now(), Backoff::new(WAIT_PAUSE, WAIT_PAUSE_MAX));
        loop {
            let answer = once(arguments.clone(), None).await?;
            if !is_empty_answer(&answer) {
                return Some(answer);
            }
            let began = Instant::now();
            let wait = async {
                let is_ready = self.tools.wait_for_answer(caller, tool, &arguments, start).await;
                if is_ready && began.elapsed() < WAIT_PAUSE_MAX {
                    tokio::time::sleep(pause.next_delay().saturating_sub(began.elapsed())).await;
                }
                is_ready && OptionFuture::from(key.as_ref().map(UsedKey::is_accepted)).await.unwrap_or(true)
            };
            let is_ready = stopping.run_until_cancelled(Box::pin(wait)).await;
            *waited += began.elapsed();
            if is_ready != Some(true) {
                return Some(answer);
            }
        }
    }

    /// Waits until the caller may run this call. Returns why not if that takes too long.
    async fn reserve(&self, caller: &Caller, arguments: &[u8]) -> Result<[MemoryPermit; 2], String> {
        let memory = &self.bodies.memory;
        let running = memory.start_call(caller).await.map_err(|_| {
            self.metrics.count_limit_refusal("running_calls");
            let (caller_max, organization_max) = (CALLS_MAX / 4, CALLS_MAX / 2);
            format!(
                "too many calls are running: a node runs {caller_max} of a caller, {organization_max} of an organization, \
                 and {CALLS_MAX} in all"
            )
        })?;
        let reserved = memory.reserve_call(caller, arguments).await;
        Ok([running, reserved.map_err(|_| "this node has no free memory for requests")?])
    }

    /// The body of a response, and the outcome of the call.
    fn body(&self, call: &McpCall, envelope: &Envelope, caller: &Caller) -> (Body, &'static str) {
        let text = |envelope: &Envelope| json_rpc::tool_result(&call.id, call.has_result_type, &envelope.text);
        if let Some(body) = transfer::text(text(envelope), &self.bodies, caller) {
            return (body, envelope.code());
        }
        let refused = refused(&retry(UNREAD_RESPONSES));
        (text(&refused).into(), refused.code())
    }

    /// Runs a call in its own task: it continues when the client disconnects or the time limit has passed, so that no write
    /// stops half-way. Returns `None` if the task panicked.
    pub async fn run<F: Future<Output = Option<Envelope>> + Send + 'static>(
        &self,
        tool: &'static Tool,
        caller: &Caller,
        arguments: Bytes,
        body_permit: MemoryPermit,
        work: impl FnOnce(Bytes) -> F,
    ) -> Option<Envelope> {
        let permits = match self.reserve(caller, &arguments).await {
            Ok([running, memory]) => [body_permit, running, memory],
            Err(why) => return Some(refused(&retry(&why))),
        };
        let work = work(arguments);
        let call = async move {
            let envelope = work.await;
            drop(permits);
            envelope
        };
        let call = self.tracker.spawn(call.in_current_span());
        match tokio::time::timeout(tool.time_limit, call).await {
            Ok(Ok(envelope)) => envelope,
            Ok(Err(error)) => {
                tracing::error!(tool = tool.name, %error, "a tool call panicked");
                None
            }
            Err(_) => {
                tracing::warn!(tool = tool.name, "a tool call exceeded its time limit and continues");
                Some(refused(&retry(&format!("it took longer than {} s", tool.time_limit.as_secs()))))
            }
        }
    }
}
