//! Metrics of retention.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;

/// The metrics of retention. Clones share their values.
#[derive(Clone, Debug, Default)]
pub struct RetentionMetrics {
    pub(super) deleted: Counter,
    pub(super) failed_exports: Counter,
    pub(super) paused: Gauge,
    pub(super) held: Gauge,
}

impl Collector for RetentionMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), std::fmt::Error> {
        let metrics: [(&str, &str, &dyn EncodeMetric); 4] = [
            ("held", "Whether the cluster is in maintenance mode after a restore or a recovery", &self.held),
            ("retention_paused", "Whether deletion is paused until an operator resumes it", &self.paused),
            ("runs_deleted", "Runs deleted after their retention time", &self.deleted),
            (
                "run_exports_failed",
                "Failed attempts to store the record of a run before its deletion",
                &self.failed_exports,
            ),
        ];
        for (name, help, metric) in metrics {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        Ok(())
    }
}
