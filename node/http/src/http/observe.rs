//! Metrics, request ids, and log lines of requests.

use std::borrow::Cow;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::extract::{MatchedPath, Request, State};
use axum::http::StatusCode;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use quorate_adapters::telemetry::TRACE_PARENT;
use quorate_env::metrics::MetricsRegistry;
use quorate_env::trace::continue_trace;
use quorate_service::api::ToolId;
use tracing::field::Empty;
use tracing::{Instrument, Span};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use super::limit_metrics::LimitMetrics;
use crate::auth::AuthError;

static REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const REQUEST_ID_BYTES_MAX: usize = 128;
/// The `Retry-After` value for responses that state no other time.
const RETRY_AFTER_S: HeaderValue = HeaderValue::from_static("1");
const SLOW: Duration = Duration::from_secs(1);
const BUCKETS_SECONDS: [f64; 13] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// The names of all metrics start with this, except those of the process, which have the usual names.
const PREFIX: &str = "quorate";

pub struct Metrics {
    registry: Mutex<Registry>,
    /// The number of calls, by tool and outcome.
    calls: Family<Labels<2>, Counter>,
    /// The durations of calls, by tool.
    durations: Family<Labels<1>, Histogram, fn() -> Histogram>,
    requests: Family<RequestLabels, Counter>,
    /// The number of refusals, by reason.
    refusals: Family<Labels<1>, Counter>,
    /// The number of requests that a limit refused, by limit.
    limit_refusals: Family<Labels<1>, Counter>,
    pub connections: Gauge,
    /// The number of evicted connections. See [`super::connections`].
    pub evicted_connections: Counter,
    pub limits: LimitMetrics,
}

type Labels<const N: usize> = [(&'static str, &'static str); N];

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    route: Cow<'static, str>,
    status: u16,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut root = Registry::default();
        let registry = root.sub_registry_with_prefix(PREFIX);
        let calls = Family::default();
        let durations = Family::new_with_constructor((|| Histogram::new(BUCKETS_SECONDS)) as fn() -> Histogram);
        let (requests, refusals, connections) = (Family::default(), Family::default(), Gauge::default());
        registry.register("tool_calls", "Tool calls by tool and outcome (ok, an error code, internal)", calls.clone());
        let help = "Time from a tool call's arrival to its answer";
        registry.register_with_unit("tool_call_duration", help, Unit::Seconds, durations.clone());
        registry.register("http_requests", "HTTP requests by route and status", requests.clone());
        registry.register("auth_refusals", "Requests refused by authentication, by reason", refusals.clone());
        registry.register("http_connections", "Open HTTP connections", connections.clone());
        let limit_refusals: Family<Labels<1>, Counter> = Family::default();
        // Alerts need the value 0, too.
        for limit in ["open_runs", "stored_bytes", "caller_rate", "organization_rate", "running_calls"] {
            drop(limit_refusals.get_or_create(&[("limit", limit)]));
        }
        let help = "Requests refused because a caller or organization has reached a limit, by limit";
        registry.register("limit_refusals", help, limit_refusals.clone());
        let evicted_connections = Counter::default();
        let help = "HTTP connections closed or refused because their client had too many";
        registry.register("http_connections_evicted", help, evicted_connections.clone());
        let limits = LimitMetrics::default();
        registry.register_collector(Box::new(limits.clone()));
        Self {
            registry: Mutex::new(root),
            calls,
            durations,
            requests,
            refusals,
            limit_refusals,
            connections,
            evicted_connections,
            limits,
        }
    }
}

impl Metrics {
    /// Adds metrics that are collected at each scrape, such as those of the Raft groups.
    pub fn register(&self, collector: Box<dyn Collector>) {
        self.register_with_prefix(PREFIX, collector);
    }

    pub fn register_with_prefix(&self, prefix: &str, collector: Box<dyn Collector>) {
        let mut registry = self.registry.lock().unwrap_or_else(PoisonError::into_inner);
        registry.sub_registry_with_prefix(prefix).register_collector(collector);
    }

    /// Starts the counters that alerts use at 0. Prometheus does not count the first value of a series as an increase.
    pub(super) fn init_failure_counters(&self, tools: impl Iterator<Item = &'static str>) {
        for tool in tools {
            for outcome in ["retry", "internal"] {
                drop(self.calls.get_or_create(&[("tool", tool), ("outcome", outcome)]));
            }
        }
        drop(self.refusals.get_or_create(&[("reason", AuthError::Unavailable.reason())]));
    }

    /// `outcome` is `ok`, an error code, or `internal`. Names are static, so that callers cannot add time series.
    pub fn count_tool_call(&self, tool: &'static str, outcome: &'static str, duration: Duration) {
        self.calls.get_or_create(&[("tool", tool), ("outcome", outcome)]).inc();
        self.durations.get_or_create(&[("tool", tool)]).observe(duration.as_secs_f64());
    }

    pub fn count_auth_refusal(&self, reason: &'static str) {
        self.refusals.get_or_create(&[("reason", reason)]).inc();
    }

    pub fn count_limit_refusal(&self, limit: &'static str) {
        self.limit_refusals.get_or_create(&[("limit", limit)]).inc();
    }

    /// The response to `GET /metrics`, in `OpenMetrics` text.
    pub fn scrape(&self) -> Response {
        let mut text = String::new();
        let registry = self.registry.lock().unwrap_or_else(PoisonError::into_inner);
        // Only a collector can fail here.
        if let Err(error) = prometheus_client::encoding::text::encode(&mut text, &registry) {
            tracing::error!(%error, "cannot write metrics");
        }
        let content_type = HeaderValue::from_static("application/openmetrics-text; version=1.0.0; charset=utf-8");
        ([(header::CONTENT_TYPE, content_type)], text).into_response()
    }
}

impl MetricsRegistry for Metrics {
    fn register(&self, collector: Box<dyn Collector>) {
        Self::register(self, collector);
    }

    fn limits(&self) -> &LimitMetrics {
        &self.limits
    }

    fn count_limit_refusal(&self, limit: &'static str) {
        Self::count_limit_refusal(self, limit);
    }
}

/// The id of an HTTP request, in its log lines and in `X-Request-Id`.
#[derive(Clone)]
pub struct HttpRequestId(HeaderValue);

impl HttpRequestId {
    /// The client's own id if it is short and plain, else a new one.
    pub(super) fn of(request: &Request) -> Self {
        let is_plain = |id: &&HeaderValue| {
            (1..=REQUEST_ID_BYTES_MAX).contains(&id.len())
                && id.as_bytes().iter().all(|b| b.is_ascii_alphanumeric() || b"-_.:".contains(b))
        };
        if let Some(sent) = request.headers().get(&REQUEST_ID).filter(is_plain) {
            return Self(sent.clone());
        }
        let mut text = [0; Hyphenated::LENGTH];
        Uuid::new_v4().hyphenated().encode_lower(&mut text);
        Self(HeaderValue::from_maybe_shared(Bytes::from_owner(text)).expect("a UUID is a valid header value"))
    }

    pub fn as_str(&self) -> &str {
        self.0.to_str().unwrap_or_default()
    }
}

/// Tells the log about a tool call. In the extensions of the response.
#[derive(Clone, Copy, Debug)]
pub struct ToolOutcome {
    pub tool: &'static str,
    /// `ok`, an error code, or `internal`.
    pub outcome: &'static str,
}

/// The paths that get no traces, since probes and scrapers call them all the time.
const NOT_TRACED: [&str; 4] = ["/livez", "/readyz", "/gatez", "/metrics"];

/// The span of a request in its trace. It continues that of the client, if it has one.
fn trace_span(request: &Request, route: &str) -> Span {
    if NOT_TRACED.contains(&route) {
        return Span::none();
    }
    let method = request.method();
    let span = tracing::trace_span!(
        "request", otel.kind = "server", otel.name = format!("{method} {route}"),
        http.request.method = %method, http.route = route,
        http.response.status_code = Empty, tool = Empty, outcome = Empty
    );
    if let Some(trace_parent) = request.headers().get(TRACE_PARENT).and_then(|header| header.to_str().ok()) {
        continue_trace(&span, trace_parent);
    }
    span
}

/// [`observe`] as a layer of a router.
pub async fn layer(State(metrics): State<Arc<Metrics>>, request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map_or("none", MatchedPath::as_str).to_owned();
    observe(&metrics, route.into(), request, |request, _| next.run(request)).await
}

/// Gives each request an id and a span, counts it, and logs it: failures as warnings, slow requests as info. Tells clients that have
/// to try again when to do so.
pub async fn observe<F: Future<Output = Response>>(
    metrics: &Metrics,
    route: Cow<'static, str>,
    request: Request,
    next: impl FnOnce(Request, HttpRequestId) -> F,
) -> Response {
    let start = Instant::now();
    let id = HttpRequestId::of(&request);
    let span = tracing::info_span!("request", id = id.as_str(), method = %request.method(), route = &*route);
    let trace_span = trace_span(&request, &route);
    let mut response = next(request, id.clone()).instrument(trace_span.clone()).instrument(span.clone()).await;
    span.in_scope(|| log_response(&response, start.elapsed()));
    trace_span.record("http.response.status_code", response.status().as_u16());
    if let Some(call) = response.extensions().get::<ToolOutcome>() {
        trace_span.record("tool", call.tool).record("outcome", call.outcome);
    }
    metrics.requests.get_or_create(&RequestLabels { route, status: response.status().as_u16() }).inc();
    if matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        response.headers_mut().entry(header::RETRY_AFTER).or_insert(RETRY_AFTER_S);
    }
    response.headers_mut().insert(REQUEST_ID.clone(), id.0);
    response
}

fn log_response(response: &Response, duration: Duration) {
    let (status, took_ms) = (response.status().as_u16(), duration.as_secs_f64() * 1e3);
    let call = response.extensions().get::<ToolOutcome>();
    let (tool, outcome) = (call.map(|call| call.tool), call.map(|call| call.outcome));
    if response.status() == StatusCode::INTERNAL_SERVER_ERROR {
        tracing::warn!(status, tool, outcome, took_ms, "request failed");
    } else if duration > SLOW && tool != Some(ToolId::Take.tool().name) {
        tracing::info!(status, tool, outcome, took_ms, "slow request");
    } else {
        tracing::debug!(status, tool, outcome, took_ms, "request");
    }
}
