//! Prometheus metrics.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Context;
use axum::http::{StatusCode, header};
use axum::routing::get;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::Registry;

use crate::health::Health;
use crate::log::log;

pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub struct Metrics {
    pub steps: Family<[(&'static str, &'static str); 1], Counter>,
    pub step_seconds: Histogram,
    pub running: Gauge,
    pub slots: Gauge,
    pub broken: Gauge,
    pub failed_tries: Counter,
    pub failed_calls: Counter,
    pub model_tokens: Counter,
}

impl Metrics {
    pub fn new() -> Self {
        let steps = Family::default();
        // A series that starts at 1 has no rate.
        for outcome in ["accepted", "escalated", "given_back", "stopped"] {
            drop(steps.get_or_create(&[("outcome", outcome)]));
        }
        Self {
            steps,
            step_seconds: Histogram::new(exponential_buckets(0.01, 4.0, 10)),
            running: Gauge::default(),
            slots: Gauge::default(),
            broken: Gauge::default(),
            failed_tries: Counter::default(),
            failed_calls: Counter::default(),
            model_tokens: Counter::default(),
        }
    }

    /// Serves the metrics in the background.
    pub async fn serve(&self, address: SocketAddr, health: Arc<Health>) -> anyhow::Result<()> {
        let mut registry = Registry::with_prefix("quorate_worker");
        registry.register("steps", "Claimed steps by outcome", self.steps.clone());
        registry.register("step_seconds", "Time from a claim to its outcome", self.step_seconds.clone());
        registry.register("running_steps", "Steps in progress", self.running.clone());
        registry.register("slots", "The value of --concurrency", self.slots.clone());
        registry.register("broken", "1 while failures keep the worker from claiming steps", self.broken.clone());
        registry.register(
            "failed_tries",
            "Attempts that failed or whose result was refused",
            self.failed_tries.clone(),
        );
        registry.register("failed_calls", "Requests to the server without a usable answer", self.failed_calls.clone());
        registry.register("model_tokens", "Input and output tokens of --model", self.model_tokens.clone());
        let registry = Arc::new(registry);
        let metrics = move || async move {
            let mut text = String::new();
            encode(&mut text, &registry).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
            Ok::<_, StatusCode>(([(header::CONTENT_TYPE, CONTENT_TYPE)], text))
        };
        let ready = move || async move {
            health.problem().map_or(Ok("ok\n"), |problem| Err((StatusCode::SERVICE_UNAVAILABLE, problem + "\n")))
        };
        // A restart repairs no broken worker, so /livez does not show it.
        let routes = axum::Router::new().route("/metrics", get(metrics)).route("/livez", get(async || "ok\n"));
        let routes = routes.route("/readyz", get(ready));
        // A kernel without IPv6 refuses `[::]`.
        let ipv4 = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
        let addresses = if address.ip().is_unspecified() { vec![address, ipv4] } else { vec![address] };
        let listener = tokio::net::TcpListener::bind(addresses.as_slice()).await;
        let listener = listener.with_context(|| format!("cannot listen at --metrics-listen {address}"))?;
        log!("metrics are at http://{}/metrics", listener.local_addr()?);
        tokio::spawn(axum::serve(listener, routes).into_future());
        Ok(())
    }
}
