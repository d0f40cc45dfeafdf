//! One request of an authenticated client: its parameters, its body, and the calls for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::json::{Object, Value};
use agentprocess::truncate_for_issue;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, Path, Query};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_proto::{Caller, Refusal};
use quorate_service::api::envelope::{Envelope, refused, retry};
use quorate_service::api::{Api, ToolId};

use super::failure::Failure;
use crate::http::body::RequestBody;
use crate::http::call::{Calls, Sender, UNREAD_RESPONSES};
use crate::http::memory_budget::MemoryPermit;
use crate::http::observe::ToolOutcome;
use crate::http::serve::Stopping;
use crate::http::transfer;

/// Maximum length of an idempotency key, as for the `requestId` of a tool.
const KEY_LENGTH_MAX: usize = 128;

/// Boxed, so that the code around it is compiled once.
type Work = Box<dyn FnOnce(Bytes) -> BoxFuture<'static, Option<Envelope>> + Send>;

pub(super) struct Client {
    pub(super) api: Arc<Api>,
    pub(super) sender: Sender,
    pub(super) headers: HeaderMap,
    calls: Calls,
    path: BTreeMap<String, String>,
    query: Vec<(String, String)>,
    /// The memory of the body. The last call for the request keeps it until it ends.
    body_permit: MemoryPermit,
}

impl FromRequestParts<Arc<Api>> for Client {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Failure> {
        let unreadable = || Failure::issue("URL: percent-encode its parts as UTF-8");
        let Path(path) = Path::from_request_parts(parts, api).await.map_err(|_| unreadable())?;
        let Query(query) = Query::try_from_uri(&parts.uri).map_err(|_| unreadable())?;
        let sender = Sender {
            caller: parts.extensions.remove().ok_or_else(Failure::internal)?,
            key: parts.extensions.remove(),
            stopping: parts.extensions.remove::<Stopping>().unwrap_or_default().0,
        };
        Ok(Self {
            api: Arc::clone(api),
            sender,
            calls: parts.extensions.remove().ok_or_else(Failure::internal)?,
            headers: std::mem::take(&mut parts.headers),
            path,
            query,
            body_permit: None,
        })
    }
}

impl Client {
    pub(super) fn path(&self, name: &str) -> String {
        self.path.get(name).cloned().unwrap_or_default()
    }

    /// The query as arguments. Refuses other parameters: a misspelt `mode=test` must not start a live run.
    pub(super) fn query(&self, known: &[&str]) -> Result<Object, Failure> {
        let mut arguments = Object::new();
        for (name, text) in &self.query {
            if !known.contains(&name.as_str()) {
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                return Err(Failure::issue(format!(
                    "{}: unknown parameter; this route takes {known}",
                    truncate_for_issue(name)
                )));
            }
            if arguments.get(name).is_some() {
                return Err(Failure::issue(format!("{name}: set twice; remove one")));
            }
            let number = text.parse::<u64>().ok().filter(|_| matches!(name.as_str(), "limit" | "version"));
            arguments.set(name.as_str(), number.map_or_else(|| Value::from(text.as_str()), Value::from));
        }
        Ok(arguments)
    }

    /// The header `Idempotency-Key`, or a new id.
    pub(super) fn request_id(&self) -> Result<String, Failure> {
        let mut keys = self.headers.get_all("idempotency-key").iter();
        let Some(key) = keys.next() else { return Ok(uuid::Uuid::new_v4().to_string()) };
        let key = key.to_str().ok().filter(|key| (1..=KEY_LENGTH_MAX).contains(&key.len()) && keys.next().is_none());
        let issue =
            || format!("Idempotency-Key: send one, with 1 to {KEY_LENGTH_MAX} ASCII characters, such as a UUID");
        key.map(str::to_owned).ok_or_else(|| Failure::issue(issue()))
    }

    pub(super) async fn read(&mut self, body: Body, tool: ToolId) -> Result<Bytes, Failure> {
        let start = Instant::now();
        refuse_encoded(&self.headers)?;
        match self.calls.bodies.read(body, &self.sender.caller).await {
            Ok(RequestBody::Complete(bytes, permit)) => {
                self.body_permit = permit;
                Ok(bytes)
            }
            Ok(RequestBody::WithoutArguments(_) | RequestBody::TooLarge) => {
                self.calls.metrics.count_tool_call(tool.tool().name, "invalid", start.elapsed());
                let max = self.calls.bodies.bytes_max;
                let message = format!("The body has over {max} bytes. Send smaller files, or upload them one by one.");
                Err(Failure::http(StatusCode::PAYLOAD_TOO_LARGE, &message))
            }
            Err(StatusCode::SERVICE_UNAVAILABLE) => Err(retry("this node has no free memory for requests").into()),
            Err(status) => Err(Failure::http(status, "The body did not arrive completely. Retry the request.")),
        }
    }

    /// Refuses an oversized text before it is converted for a tool, since the conversion takes much more memory.
    pub(super) fn check_length(&self, bytes: usize) -> Result<(), Failure> {
        let max = self.api.argument_bytes_max();
        if bytes as u64 > max { Err(Failure::issue(format!("body: over {max} bytes"))) } else { Ok(()) }
    }

    /// Calls a tool before the one that answers the request.
    pub(super) async fn call(&self, tool: ToolId, arguments: String) -> Result<Envelope, Failure> {
        self.run(tool, arguments.into(), None, None).await
    }

    pub(super) async fn answer(self, status: StatusCode, tool: ToolId, arguments: String) -> Result<Response, Failure> {
        self.respond(status, tool, arguments.into(), None).await
    }

    /// Answers with other work, which counts as a call of the tool and has its limits.
    pub(super) async fn answer_with<F: Future<Output = Result<Envelope, Refusal>> + Send + 'static>(
        self,
        status: StatusCode,
        tool: ToolId,
        body: Bytes,
        work: impl FnOnce(Arc<Api>, Arc<Caller>, Bytes) -> F + Send + 'static,
    ) -> Result<Response, Failure> {
        let api = Arc::clone(&self.api);
        let caller = Arc::clone(&self.sender.caller);
        let work: Work = Box::new(move |body| {
            work(api, caller, body).map(|answer| Some(answer.unwrap_or_else(|refusal| refused(&refusal)))).boxed()
        });
        self.respond(status, tool, body, Some(work)).await
    }

    async fn respond(
        mut self,
        status: StatusCode,
        tool: ToolId,
        arguments: Bytes,
        work: Option<Work>,
    ) -> Result<Response, Failure> {
        let permit = self.body_permit.take();
        let answer = self.run(tool, arguments, permit, work).await?;
        let text = format!("{}\n", answer.data()).into_bytes();
        let body =
            transfer::text(text, &self.calls.bodies, &self.sender.caller).ok_or_else(|| retry(UNREAD_RESPONSES))?;
        let headers = [(header::CONTENT_TYPE, "application/json"), (header::CACHE_CONTROL, "no-store")];
        let mut response = (status, headers, body).into_response();
        response.extensions_mut().insert(ToolOutcome { tool: tool.tool().name, outcome: answer.code() });
        Ok(response)
    }

    /// Runs `work` as a call of this tool. Without `work`, calls the tool itself.
    async fn run(
        &self,
        tool: ToolId,
        arguments: Bytes,
        permit: MemoryPermit,
        work: Option<Work>,
    ) -> Result<Envelope, Failure> {
        let tool = tool.tool();
        let (start, mut waited) = (Instant::now(), Duration::ZERO);
        let answer = match work {
            Some(work) => self.calls.run(tool, &self.sender.caller, arguments, permit, work).await,
            None => self.calls.call(tool, &self.sender, (arguments, permit), &mut waited).await,
        };
        let outcome = answer.as_ref().map_or("internal", Envelope::code);
        self.calls.metrics.count_tool_call(tool.name, outcome, start.elapsed().saturating_sub(waited));
        let failure = match answer {
            Some(answer) if answer.error_code.is_none() => return Ok(answer),
            other => other.and_then(|answer| answer.refusal()).map_or_else(Failure::internal, Failure::from),
        };
        Err(Failure { call: Some(ToolOutcome { tool: tool.name, outcome }), ..failure })
    }
}

/// A compressed file would be stored as it is, under the type of its content.
pub(super) fn refuse_encoded(headers: &HeaderMap) -> Result<(), Failure> {
    let plain = ["identity", "binary", "7bit", "8bit"];
    let mut encodings =
        ["content-encoding", "content-transfer-encoding"].into_iter().flat_map(|name| headers.get_all(name));
    if encodings.all(|encoding| plain.iter().any(|plain| encoding.as_bytes().eq_ignore_ascii_case(plain.as_bytes()))) {
        return Ok(());
    }
    let message =
        "The body is compressed or encoded. Send it as it is, without Content-Encoding and Content-Transfer-Encoding.";
    Err(Failure::http(StatusCode::UNSUPPORTED_MEDIA_TYPE, message))
}
