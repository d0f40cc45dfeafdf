//! Where the parts of a node register their metrics.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::limit_metrics::LimitMetrics;

pub trait MetricsRegistry: Send + Sync {
    /// Adds metrics that are collected at each scrape.
    fn register(&self, collector: Box<dyn Collector>);

    fn limits(&self) -> &LimitMetrics;

    /// Counts a call that was refused because of this limit.
    fn count_limit_refusal(&self, limit: &'static str);
}

pub fn encode_gauges(
    encoder: &mut DescriptorEncoder,
    name: &str,
    help: &str,
    label: &str,
    values: impl IntoIterator<Item = (String, i64)>,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (label_value, value) in values {
        ConstGauge::new(value).encode(family.encode_family(&[(label, label_value.as_str())])?)?;
    }
    Ok(())
}
