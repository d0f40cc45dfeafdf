//! Tests the public routes over a real socket, with fake tools.
#![expect(clippy::unwrap_used, reason = "tests")]

mod access;
mod batches;
mod conformance;
mod limits;
mod listen;
mod mcp;
mod sdk;
mod shutdown;
mod smuggling;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use agentprocess::json::{Object, Value, parse};
use axum::Router;
use axum::body::Bytes;
use futures_util::stream;
use quorate_env::live::Live;
use quorate_proto::{Caller, CallerKind, Code, Refusal};
use quorate_raft::groups::async_trait;
use quorate_service::api::envelope::{self, Envelope};
use quorate_service::api::subscriptions::Subscriptions;
use quorate_service::api::{DEPTH_MAX, FileBody, FileError, Subscription, Tool, ToolId};
use quorate_statemachine::shard::topics::Topic;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use tokio::sync::{Notify, oneshot};
use tokio_util::task::TaskTracker;

use super::guard::Guard;
use super::observe::Metrics;
use super::rate_limit::{FairSharing, RateLimit};
use super::serve::{ConnectionLimits, Listener, Routes, serve};
use super::tools::Tools;
use super::{PublicListenerParts, public};
use crate::auth::Authenticator;
use crate::auth::config::IssuerConfig;
use crate::auth::dev::{DevIdentity, DevIssuer, DevToken};

/// With these settings, limits do not depend on the load of the machine.
const ALWAYS_BUSY: FairSharing =
    FairSharing { busy_percent: 0, busy_bytes_per_s: 0, hold_s: 30, requests_per_s: 200, yield_ms: 1000, wait_s: 1 };

const PUBLIC_URL: &str = "https://quorate.example.com";
const UPLOAD_BYTES_MAX: u64 = 3000;

#[derive(Default)]
struct FakeTools {
    started: Notify,
    slow: AtomicUsize,
    proceed: Notify,
    finished: AtomicUsize,
    large_file: Arc<limits::LargeFile>,
    subscriptions: Arc<Subscriptions>,
}

/// Of all resources.
const TOPIC: Topic = Topic(1);

fn file(name: &str, content_type: &str, bytes: Vec<u8>) -> FileBody {
    let (file_name, content_type, length) = (name.to_owned(), content_type.to_owned(), bytes.len() as u64);
    FileBody { file_name, content_type, length, parts: Box::pin(stream::iter([Ok(bytes)])) }
}

const fn fake_tool(name: &'static str, writes: bool, time_limit: Duration) -> Tool {
    let schema = include_str!("../../../../../schemas/tools/get_run.arguments.json");
    let mut tool = Tool::new(ToolId::GetRun, name, "For tests.", schema, writes);
    tool.time_limit = time_limit;
    tool
}

static FAKE_TOOLS: [Tool; 6] = [
    fake_tool("echo", false, Duration::from_mins(1)),
    fake_tool("who", false, Duration::from_mins(1)),
    fake_tool("slow", true, Duration::from_mins(1)),
    fake_tool("late", true, Duration::from_millis(200)),
    fake_tool("panic", true, Duration::from_mins(1)),
    fake_tool("refuse", true, Duration::from_mins(1)),
];

#[async_trait]
impl Tools for FakeTools {
    fn tools(&self) -> &'static [Tool] {
        &FAKE_TOOLS
    }

    fn too_large(&self, tool: &Tool) -> Envelope {
        envelope::refused(&envelope::invalid(vec![format!("{}: too large", tool.name)]))
    }

    async fn call(&self, caller: &Caller, tool: &str, arguments: Bytes) -> Option<Envelope> {
        let mut data = Object::new();
        match tool {
            "echo" => match parse(&arguments, DEPTH_MAX) {
                Ok(arguments) => data = arguments.as_object().cloned().unwrap_or_default(),
                Err(e) => return Some(envelope::refused(&envelope::invalid(vec![e.message]))),
            },
            "who" => {
                let kind = if caller.kind == CallerKind::Human { "human" } else { "agent" };
                data.set("id", caller.id.as_str()).set("org", caller.org.as_str()).set("kind", kind);
            }
            "slow" | "late" => {
                self.slow.fetch_add(1, Ordering::SeqCst);
                self.started.notify_one();
                self.proceed.notified().await;
                self.finished.fetch_add(1, Ordering::SeqCst);
            }
            "panic" => panic!("a secret in a panic"),
            "refuse" => return Some(envelope::refused(&Refusal::new(Code::Stale, "m"))),
            _ => return None,
        }
        Some(envelope::ok(&data.into()))
    }

    async fn read_resource(&self, _caller: &Caller, uri: &str) -> Option<Envelope> {
        match uri {
            "work://ready" => Some(envelope::ok(&parse(br#"{"items":[1.0]}"#, DEPTH_MAX).unwrap())),
            "run://refused" => Some(envelope::refused(&Refusal::new(Code::NotFound, "m"))),
            "run://retry" => Some(envelope::refused(&Refusal::new(Code::Retry, "m"))),
            _ => None,
        }
    }

    async fn subscribe(&self, caller: &Caller, uris: BTreeSet<String>) -> Result<Subscription, Refusal> {
        let known = uris.into_iter().filter(|uri| uri.starts_with("work://"));
        let resources = known.map(|uri| (uri, [TOPIC].into())).collect();
        self.subscriptions.add(caller, resources)
    }

    async fn file(self: Arc<Self>, id: &str, query: &str) -> Result<FileBody, FileError> {
        match (id, query) {
            ("f_1", "s=1") => Ok(file("päge.html", "text/html", b"<script>1</script>".to_vec())),
            ("f_2", "s=1") => Ok(file("x", "text/html\r\nx: y", vec![0, 255])),
            ("large", "s=1") => Ok(self.large_file.open()),
            ("f_3", "s=1") => Err(FileError::Expired),
            ("f_4", "s=1") => Err(FileError::Missing),
            ("f_5", "s=1") => Err(FileError::Damaged),
            ("f_6", "s=1") => Err(FileError::Unavailable("disk /var/secret".to_owned())),
            _ => Err(FileError::NotSigned),
        }
    }
}

struct Server {
    base: String,
    tools: Arc<FakeTools>,
    metrics: Arc<Metrics>,
    issuer: DevIssuer,
    client: reqwest::Client,
    stop: Option<oneshot::Sender<()>>,
    ended: tokio::task::JoinHandle<()>,
}

impl Server {
    async fn start() -> Self {
        Self::start_with(ConnectionLimits { stop_timeout: Duration::from_secs(5), ..ConnectionLimits::default() }).await
    }

    async fn start_with(limits: ConnectionLimits) -> Self {
        Self::start_as(limits, Guard::loopback(), UPLOAD_BYTES_MAX).await
    }

    async fn start_as(limits: ConnectionLimits, guard: Guard, upload_bytes_max: u64) -> Self {
        Self::start_router(limits, guard, upload_bytes_max, |parts, _| public(parts)).await
    }

    async fn start_router(
        limits: ConnectionLimits,
        guard: Guard,
        upload_bytes_max: u64,
        router: impl FnOnce(PublicListenerParts, &DevIssuer) -> Routes,
    ) -> Self {
        let dir = std::env::temp_dir().join(format!("quorate-http-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir(&dir).unwrap();
        let issuer = DevIssuer::open(&dir).unwrap();
        std::fs::remove_dir_all(&dir).unwrap();
        let (tools, metrics) = (Arc::new(FakeTools::default()), Arc::new(Metrics::default()));
        let tracker = TaskTracker::new();
        let mut auth = issuer.config();
        auth.scopes = vec!["processes".to_owned(), "files".to_owned()];
        auth.issuers.push(IssuerConfig { issuer: "https://login.example.com/".to_owned(), ..auth.issuers[0].clone() });
        let parts = PublicListenerParts {
            rest: Router::new().route("/api/v1/runs", axum::routing::get(async || "")),
            tools: Arc::clone(&tools) as _,
            authenticator: Live::fixed(Authenticator::new(&auth).unwrap()),
            public_url: PUBLIC_URL.to_owned(),
            guard: Live::fixed(guard),
            upload_bytes_max,
            limits,
            rate_limit: Arc::new(RateLimit::new(ALWAYS_BUSY)),
            pages: Router::new(),
            probes: Router::new(),
            metrics: Arc::clone(&metrics),
            tracker: tracker.clone(),
        };
        let router = router(parts, &issuer);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let (stop, stopped) = oneshot::channel::<()>();
        let stopped = Box::pin(async move { drop(stopped.await) });
        let ended =
            tokio::spawn(serve(Listener::plain(listener), router, limits, Arc::clone(&metrics), tracker, stopped));
        let client = super::client::client(Duration::from_secs(10)).unwrap();
        Self { base, tools, metrics, issuer, client, stop: Some(stop), ended }
    }

    fn token(&self, who: DevIdentity) -> String {
        self.token_in("demo", who)
    }

    fn token_in(&self, organization: &str, who: DevIdentity) -> String {
        token(&self.issuer, organization, who)
    }

    fn agent(&self) -> String {
        self.token(DevIdentity::Agent("a1".to_owned()))
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, format!("{}{path}", self.base))
    }

    /// A POST to `/mcp` like that of an official client.
    fn post(&self, version: &str, body: impl Into<String>) -> RequestBuilder {
        self.request(Method::POST, "/mcp")
            .bearer_auth(self.agent())
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream")
            .header("mcp-protocol-version", version)
            .body(body.into())
    }

    async fn send(&self, version: &str, body: impl Into<String>) -> (StatusCode, Value) {
        read(self.post(version, body).send().await.unwrap()).await
    }

    fn metrics(&self) -> String {
        let body = self.metrics.scrape().into_body();
        let bytes = run_now(axum::body::to_bytes(body, 1 << 20)).unwrap();
        String::from_utf8(bytes.to_vec()).unwrap()
    }
}

fn token(issuer: &DevIssuer, organization: &str, who: DevIdentity) -> String {
    let (organization, groups) = (organization.to_owned(), vec![]);
    let ttl = Duration::from_hours(1);
    issuer.token(&DevToken { who, organization, groups, operator: false, ttl }).unwrap()
}

/// Runs a future that never waits.
fn run_now<T>(future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    match future.as_mut().poll(&mut context) {
        std::task::Poll::Ready(value) => value,
        std::task::Poll::Pending => panic!("not ready"),
    }
}

async fn read(response: Response) -> (StatusCode, Value) {
    let status = response.status();
    let text = response.bytes().await.unwrap();
    (status, parse(&text, 100).unwrap_or_else(|_| String::from_utf8_lossy(&text).into_owned().into()))
}

/// The value at a dotted path of keys and list indexes.
fn at<'a>(value: &'a Value, path: &str) -> &'a Value {
    static NULL: Value = Value::Null;
    path.split('.').fold(value, |value, part| match value {
        Value::Object(object) => object.get(part).unwrap_or(&NULL),
        Value::Array(list) => part.parse::<usize>().ok().and_then(|n| list.get(n)).unwrap_or(&NULL),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => &NULL,
    })
}
