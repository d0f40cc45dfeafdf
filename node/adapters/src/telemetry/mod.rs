//! Traces: they show where the time of a call goes, on all nodes that take part (ADR 0050).
//!
//! The code marks its parts with `tracing::trace_span!`. These spans cost nothing unless the setting `tracing.otlp_endpoint`
//! names an OpenTelemetry collector. A request to another node carries the present span ([`trace_parent`]), and the spans
//! there continue it ([`continue_trace`]).

mod environment;
mod exporter;
mod sampler;

use opentelemetry::propagation::{Extractor, TextMapPropagator as _};
use opentelemetry::trace::{TraceContextExt as _, TracerProvider as _};
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::SdkTracerProvider;
use quorate_env::trace::{PROPAGATOR, Propagator};
use serde::Deserialize;
use tracing::{Level, Metadata, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::{Layer, Registry};

pub use exporter::TraceMetrics;
pub use quorate_env::trace::{continue_trace, trace_parent};

/// The header of W3C Trace Context.
pub const TRACE_PARENT: &str = "traceparent";

/// Gets the spans of the whole process.
pub type TraceLayer = Box<dyn Layer<Registry> + Send + Sync>;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tracing {
    /// URL of an OpenTelemetry collector (OTLP over HTTP), such as `http://127.0.0.1:4318`. `None`: no traces.
    pub otlp_endpoint: Option<String>,
    /// The share of the calls that are traced, from 0 to 1. A caller with a trace decides itself.
    pub sample: f64,
}

impl Default for Tracing {
    fn default() -> Self {
        Self { otlp_endpoint: None, sample: 0.01 }
    }
}

/// Starts to send traces, if the settings name a collector. `address` tells the nodes apart.
pub fn start(settings: &Tracing, address: &str) -> anyhow::Result<Option<(TraceLayer, TraceMetrics)>> {
    let Some(endpoint) = &settings.otlp_endpoint else { return Ok(None) };
    let variable = |name: &str| std::env::var(name).ok();
    let resource = environment::resource(address, variable)?;
    environment::check_headers(variable)?;
    let (queue, metrics) = exporter::start(endpoint, &resource)?;
    let provider = SdkTracerProvider::builder()
        .with_sampler(sampler::sampler(settings.sample))
        .with_resource(resource)
        .with_span_processor(queue)
        .build();
    let layer = tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("quorate"))
        .with_location(false)
        .with_threads(false)
        .with_target(false)
        .with_tracked_inactivity(false);
    PROPAGATOR.get_or_init(|| Propagator { inject, extract });
    Ok(Some((layer.with_filter(filter_fn(is_traced)).boxed(), metrics)))
}

/// All others are for the log.
fn is_traced(metadata: &Metadata<'_>) -> bool {
    metadata.is_span() && *metadata.level() == Level::TRACE && metadata.target().starts_with("quorate")
}

fn inject() -> Option<String> {
    let context = Span::current().context();
    let span = context.span().span_context().clone();
    // Also if the trace is not sampled: the other node must not start one of its own.
    span.is_valid().then(|| format!("00-{}-{}-{:02x}", span.trace_id(), span.span_id(), span.trace_flags().to_u8()))
}

fn extract(span: &Span, trace_parent: &str) {
    if !span.is_disabled() {
        // Fails only if the span was entered before.
        drop(span.set_parent(TraceContextPropagator::new().extract(&TraceParent(trace_parent))));
    }
}

struct TraceParent<'a>(&'a str);

impl Extractor for TraceParent<'_> {
    fn get(&self, name: &str) -> Option<&str> {
        (name == TRACE_PARENT).then_some(self.0)
    }

    fn keys(&self) -> Vec<&str> {
        vec![TRACE_PARENT]
    }
}
