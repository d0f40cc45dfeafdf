//! Where the parts of a node register their metrics.

use prometheus_client::collector::Collector;

use crate::limit_metrics::LimitMetrics;

pub trait MetricsRegistry: Send + Sync {
    /// Adds metrics that are collected at each scrape.
    fn register(&self, collector: Box<dyn Collector>);

    fn limits(&self) -> &LimitMetrics;

    /// Counts a call that was refused because of this limit.
    fn count_limit_refusal(&self, limit: &'static str);
}
