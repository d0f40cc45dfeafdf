//! Sends spans to an OpenTelemetry collector (OTLP over HTTP). Calls never wait for it: spans that it does not take in time
//! are dropped and counted. The batch processor of the SDK does not tell how many it drops, so the queue is ours.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig as _, WithHttpConfig as _};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Span, SpanData, SpanExporter as _, SpanProcessor};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use tokio::sync::mpsc;

use crate::http_client::client;

/// How many spans can wait for the collector. A span takes less than a kilobyte.
const WAITING_MAX: usize = 8192;
const BATCH_MAX: usize = 512;
/// A smaller batch waits this long for more spans.
const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(5);

/// Spans by what became of them. Clones share their values.
#[derive(Clone, Debug, Default)]
pub struct TraceMetrics(Family<[(&'static str, &'static str); 1], Counter>);

impl TraceMetrics {
    fn count(&self, result: &'static str, spans: usize) {
        self.0.get_or_create(&[("result", result)]).inc_by(spans as u64);
    }
}

impl Collector for TraceMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), fmt::Error> {
        let help =
            "Spans of traces by result: sent to the collector, failed to send, or dropped because too many waited";
        self.0.encode(encoder.encode_descriptor("trace_spans", help, None, self.0.metric_type())?)
    }
}

/// Starts a task that sends spans, and returns its queue.
pub(super) fn start(endpoint: &str, resource: &Resource) -> anyhow::Result<(Queue, TraceMetrics)> {
    let mut exporter = SpanExporter::builder()
        .with_http()
        .with_http_client(client(TIMEOUT).context("cannot create the client for traces")?)
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(format!("{}/v1/traces", endpoint.trim_end_matches('/')))
        .with_timeout(TIMEOUT)
        .build()
        .context("cannot export traces")?;
    exporter.set_resource(resource);
    let (sender, spans) = mpsc::channel(WAITING_MAX);
    let metrics = TraceMetrics::default();
    tokio::spawn(export(exporter, spans, metrics.clone()));
    Ok((Queue { sender, metrics: metrics.clone() }, metrics))
}

#[derive(Debug)]
pub(super) struct Queue {
    sender: mpsc::Sender<SpanData>,
    metrics: TraceMetrics,
}

impl SpanProcessor for Queue {
    fn on_start(&self, _: &mut Span, _: &opentelemetry::Context) {}

    fn on_end(&self, span: SpanData) {
        if span.span_context.is_sampled() && self.sender.try_send(span).is_err() {
            self.metrics.count("dropped", 1);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

async fn export(exporter: SpanExporter, mut spans: mpsc::Receiver<SpanData>, metrics: TraceMetrics) {
    let (mut batch, mut failing) = (Vec::new(), false);
    while spans.recv_many(&mut batch, BATCH_MAX).await > 0 {
        let count = batch.len();
        let sent = exporter.export(std::mem::take(&mut batch)).await;
        metrics.count(if sent.is_ok() { "sent" } else { "failed" }, count);
        if let Err(error) = &sent
            && !failing
        {
            tracing::warn!(%error, "cannot send traces to the collector; calls are not affected");
        }
        failing = sent.is_err();
        if failing || count < BATCH_MAX {
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
