//! Metrics of the webhooks in the shards that this node leads. They come from the rows, so a failover hides no loss.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_env::clock::Clock;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::shard::webhooks::{counts, queue};
use quorate_statemachine::store::{Fatal, Read};

use super::backlog_metrics::age_s;
use super::metrics::saturate;

/// Maximum number of series of each metric. Only the highest values are kept.
const SERIES_MAX: usize = 100;
/// How long a webhook shows its dropped messages after the last one.
const DROPPED_SHOWN_S: i64 = 3600;
/// How long a webhook's last refusal stays in the metrics, so that the alert of a removed webhook ends.
const REFUSED_SHOWN_S: i64 = 24 * 3600;

/// The values of a metric, by process and webhook.
type Series = BTreeMap<(String, String), i64>;

#[derive(Default)]
struct Gauges {
    waiting: Series,
    oldest_s: Series,
    dropped: Series,
    ignored: Series,
    refused: Series,
}

impl Gauges {
    fn add_shard(&mut self, shard: &dyn Read, now: Timestamp) -> Result<(), Fatal> {
        for (webhook, counts) in counts::all(shard)? {
            let labels = (webhook.process, webhook.name);
            if counts.refused_in_a_row > 0 && age_s(counts.last_refused, now) < REFUSED_SHOWN_S {
                *self.refused.entry(labels.clone()).or_default() += saturate(counts.refused_in_a_row);
            }
            *self.ignored.entry(labels).or_default() += saturate(counts.ignored);
        }
        for (webhook, counters) in queue::all_counters(shard)? {
            let labels = || (webhook.process.clone(), webhook.name.clone());
            if counters.waiting() > 0 {
                *self.waiting.entry(labels()).or_default() += saturate(counters.waiting());
                let since = queue::waiting(shard, &webhook, 0, 1)?.pop().map(|(_, oldest)| oldest.at);
                let oldest_s = self.oldest_s.entry(labels()).or_default();
                *oldest_s = age_s(since, now).max(*oldest_s);
            }
            if counters.dropped > 0 && age_s(counters.last_dropped, now) < DROPPED_SHOWN_S {
                *self.dropped.entry(labels()).or_default() += saturate(counters.dropped);
            }
        }
        Ok(())
    }
}

pub(super) struct WebhookMetrics {
    pub(super) groups: Arc<RaftGroups>,
    pub(super) clock: Arc<Clock>,
}

impl fmt::Debug for WebhookMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WebhookMetrics")
    }
}

impl Collector for WebhookMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let mut gauges = Gauges::default();
        for group in self.groups.shards().groups().filter(|group| self.groups.leads(*group)) {
            let Ok(state) = self.groups.local_state(group) else { continue };
            if let Err(error) = gauges.add_shard(&state, self.clock.now()) {
                tracing::debug!(?group, %error, "cannot count the messages of webhooks");
            }
        }
        for (name, help, series) in [
            ("webhook_messages_waiting", "Messages that their receiver has not accepted yet", gauges.waiting),
            ("webhook_oldest_age_seconds", "Age of the oldest waiting message", gauges.oldest_s),
            ("webhook_messages_dropped", "All dropped messages, for an hour after the last one", gauges.dropped),
            ("webhook_deliveries_ignored", "All deliveries that the bindings have ignored", gauges.ignored),
            ("webhook_refusals_in_a_row", "Refused requests since the last accepted one", gauges.refused),
        ] {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            let mut series: Vec<_> = series.into_iter().collect();
            series.sort_by_key(|(_, value)| Reverse(*value));
            for ((process, webhook), value) in series.into_iter().take(SERIES_MAX) {
                let labels = [("process", process.as_str()), ("webhook", webhook.as_str())];
                ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
