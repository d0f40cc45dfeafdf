//! The metrics of a simulated node.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use quorate_env::limit_metrics::LimitMetrics;
use quorate_env::metrics::MetricsRegistry;

use crate::shared::Shared;

pub struct Metrics {
    registry: Shared<Registry>,
    limits: LimitMetrics,
}

impl Metrics {
    pub fn new() -> Self {
        let metrics = Self { registry: Shared::default(), limits: LimitMetrics::default() };
        metrics.register(Box::new(metrics.limits.clone()));
        metrics
    }

    pub fn scrape(&self) -> String {
        let mut text = String::new();
        self.registry.with(|registry| encode(&mut text, registry)).expect("no collector fails");
        text
    }
}

impl MetricsRegistry for Metrics {
    fn register(&self, collector: Box<dyn Collector>) {
        self.registry.with(|registry| registry.register_collector(collector));
    }

    fn limits(&self) -> &LimitMetrics {
        &self.limits
    }

    fn count_limit_refusal(&self, _: &'static str) {}
}
