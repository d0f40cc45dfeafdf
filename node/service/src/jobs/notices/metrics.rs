//! Metrics of notices.

use agentprocess::time::Timestamp;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use quorate_statemachine::shard::read;
use quorate_statemachine::store::{Fatal, Read};

use super::plan::QUIET_TIME;

/// The metrics of notices. Clones share their values.
#[derive(Clone, Debug, Default)]
pub struct NoticeMetrics {
    pub(super) sent: Counter,
    pub(super) failed: Counter,
    pub(super) abandoned: Counter,
    pub(super) dropped: Counter,
    pub(super) no_receiver: Counter,
}

impl Collector for NoticeMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> Result<(), std::fmt::Error> {
        let metrics: [(&str, &str, &dyn EncodeMetric); 5] = [
            ("notice_messages_sent", "Messages to people that the mail server or channel accepted", &self.sent),
            ("notice_messages_failed", "Failed attempts to send a message to people", &self.failed),
            ("notice_messages_abandoned", "Messages to people that a receiver refused for good", &self.abandoned),
            ("notices_dropped", "Notifications only written to the log because too many waited", &self.dropped),
            ("notices_without_receiver", "Notifications that nobody gets", &self.no_receiver),
        ];
        for (name, help, metric) in metrics {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        Ok(())
    }
}

/// Returns since when a shard's oldest unsent message has been due. A notice counts after the quiet time, even with no planned message.
pub fn unsent_since(shard: &dyn Read) -> Result<Option<Timestamp>, Fatal> {
    let planned =
        read::last_messages(shard)?.into_values().filter(|message| !message.is_sent).map(|message| message.at);
    let oldest = read::notices(shard, 0, 1)?.pop().map(|(_, notice)| notice.at.plus(QUIET_TIME));
    Ok(planned.chain(oldest).min())
}
