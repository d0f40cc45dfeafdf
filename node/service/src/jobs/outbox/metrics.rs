//! Counters of notifications.

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::Counter;

/// The metrics of the outbox. Clones share their values.
#[derive(Clone, Debug, Default)]
pub struct OutboxMetrics {
    pub(super) sent: Counter,
    pub(super) failed: Counter,
    pub(super) dropped: Counter,
}

impl Collector for OutboxMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), std::fmt::Error> {
        let metrics: [(&str, &str, &dyn EncodeMetric); 3] = [
            ("notifications_sent", "Operator alerts that the receiver accepted", &self.sent),
            ("notifications_failed", "Failed attempts to send an operator alert", &self.failed),
            (
                "notifications_dropped",
                "Operator alerts only written to the log because the outbox was full",
                &self.dropped,
            ),
        ];
        for (name, help, metric) in metrics {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        Ok(())
    }
}
