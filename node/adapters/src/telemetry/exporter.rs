//! Sends spans to an OpenTelemetry collector (OTLP over HTTP). Calls never wait for it: spans that it does not take in time
//! are dropped and counted.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::transform::common::tonic::ResourceAttributesWithSchema;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Span, SpanData, SpanProcessor};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prost::Message as _;
use reqwest::Client;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use tokio::sync::mpsc;

use crate::http_client::{client, rejection, root_cause};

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
pub(super) fn start(
    endpoint: &str,
    mut headers: HeaderMap,
    resource: &Resource,
) -> anyhow::Result<(Queue, TraceMetrics)> {
    let (sender, spans) = mpsc::channel(WAITING_MAX);
    let metrics = TraceMetrics::default();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
    let exporter = Exporter {
        headers,
        url: format!("{}/v1/traces", endpoint.trim_end_matches('/')),
        http: client(TIMEOUT).context("cannot create the client for traces")?,
        resource: resource.into(),
        metrics: metrics.clone(),
    };
    tokio::spawn(exporter.run(spans));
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

struct Exporter {
    url: String,
    http: Client,
    headers: HeaderMap,
    resource: ResourceAttributesWithSchema,
    metrics: TraceMetrics,
}

impl Exporter {
    async fn run(self, mut spans: mpsc::Receiver<SpanData>) {
        let (mut batch, mut failing) = (Vec::new(), false);
        while spans.recv_many(&mut batch, BATCH_MAX).await > 0 {
            let count = batch.len();
            let sent = self.send(std::mem::take(&mut batch)).await;
            self.metrics.count(if sent.is_ok() { "sent" } else { "failed" }, count);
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

    async fn send(&self, spans: Vec<SpanData>) -> Result<(), String> {
        let resource_spans = group_spans_by_resource_and_scope(spans, &self.resource);
        let body = ExportTraceServiceRequest { resource_spans }.encode_to_vec();
        let request = self.http.post(&self.url).headers(self.headers.clone()).body(body);
        let response = request.send().await.map_err(|error| root_cause(&error.without_url()))?;
        if response.status().is_success() {
            return Ok(());
        }
        let mut rejection = rejection(response, None).await;
        // A collector can repeat the key that it refuses.
        let keys = self.headers.values().filter(|value| value.is_sensitive());
        for key in keys.filter_map(|value| value.to_str().ok()?.split_whitespace().next_back()) {
            rejection.reason = rejection.reason.replace(key, "***");
        }
        Err(rejection.to_string())
    }
}
