//! Metrics of the work that waits for the background tasks of a shard's leader.
//!
//! Each scrape reads them from the rows, so they also grow while a task is stuck.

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
use quorate_statemachine::shard::ranges::{notices_range, outbox_range};
use quorate_statemachine::shard::{read, restored, retention};
use quorate_statemachine::store::{Fatal, Read};

use super::metrics::{encode_gauges, group_name, saturate};
use crate::jobs::notices::unsent_since;

/// Maximum number of rows that a scrape counts.
const ROWS_MAX: usize = 10_000;
/// Maximum number of restored runs that a scrape counts. It is lower, since each of them is opened.
const RESTORED_RUNS_MAX: usize = 100;

/// Name, help text, and the value for a shard at a time.
type ShardGauge = (&'static str, &'static str, fn(&dyn Read, Timestamp) -> Result<i64, Fatal>);

const GAUGES: [ShardGauge; 7] = [
    ("outbox_rows", "Operator alerts waiting to be sent, by shard that this node leads", |shard, _| {
        Ok(saturate(shard.scan(outbox_range(0), false, ROWS_MAX)?.len() as u64))
    }),
    ("outbox_oldest_age_seconds", "Age of the oldest waiting operator alert", |shard, now| {
        Ok(age_s(read::outbox(shard, 0, 1)?.pop().map(|(_, oldest)| oldest.at), now))
    }),
    (
        "notices_waiting",
        "Notifications that have not reached all receivers, by shard that this node leads",
        |shard, _| Ok(saturate(shard.scan(notices_range(0), false, ROWS_MAX)?.len() as u64)),
    ),
    ("notices_unsent_age_seconds", "Age of the oldest message to people that was not accepted", |shard, now| {
        Ok(age_s(unsent_since(shard)?, now))
    }),
    (
        "runs_oldest_end_age_seconds",
        "Time since the first end of a run that still exists, by shard that this node leads",
        |shard, now| Ok(age_s(retention::processes_with_ended_runs(shard)?.iter().map(|(.., at)| *at).min(), now)),
    ),
    ("runs_with_legal_hold", "Runs with a legal hold, by shard that this node leads", |shard, _| {
        Ok(saturate(retention::legal_holds(shard, ROWS_MAX)? as u64))
    }),
    ("restored_runs", "Runs that wait for an owner after a restore, by shard that this node leads", |shard, now| {
        Ok(saturate(restored::count_waiting(shard, RESTORED_RUNS_MAX, now)? as u64))
    }),
];

pub(super) fn age_s(since: Option<Timestamp>, now: Timestamp) -> i64 {
    since.map_or(0, |since| now.0.saturating_sub(since.0).max(0) / 1000)
}

pub(super) struct BacklogMetrics {
    pub(super) groups: Arc<RaftGroups>,
    pub(super) clock: Arc<Clock>,
}

impl fmt::Debug for BacklogMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BacklogMetrics")
    }
}

impl Collector for BacklogMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let (groups, now) = (&self.groups, self.clock.now());
        let led = groups.shards().groups().filter(|group| groups.leads(*group));
        let shards: Vec<_> = led.filter_map(|group| Some((group, groups.local_state(group).ok()?))).collect();
        for (name, help, value) in GAUGES {
            let values = shards.iter().filter_map(|(group, state)| Some((group_name(*group), value(state, now).ok()?)));
            encode_gauges(&mut encoder, name, help, "group", values)?;
        }
        let help = "The jump of the system clock that this node ignores, in milliseconds";
        ConstGauge::new(self.clock.set_by_ms()).encode(encoder.encode_descriptor(
            "clock_jump_ms",
            help,
            None,
            MetricType::Gauge,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use agentprocess::json::Value;
    use quorate_proto::shard::Notification;
    use quorate_proto::{RunId, ShardedId, codec};
    use quorate_statemachine::shard::keys::Key;
    use quorate_statemachine::store::{MemoryStore, Store as _};

    use super::*;

    #[test]
    fn waiting_work_gets_older_without_its_task() {
        let values = |shard: &MemoryStore, s: i64| GAUGES.map(|(.., value)| value(shard, Timestamp(s * 1000)));
        let mut shard = MemoryStore::default();
        assert_eq!(values(&shard, 60), [0; 7].map(Ok));
        let (run, at) = (RunId(ShardedId { shard: 0, random: [1; 10] }), Timestamp(0));
        let [kind, org, process, step] = ["overdue", "demo", "p", "s"].map(str::to_owned);
        shard.put(Key::Ended { org: org.clone(), process: process.clone(), at, run }.encode(), Vec::new());
        shard.put(Key::LegalHold { run }.encode(), Vec::new());
        let row =
            Notification { kind, at, org, run, process, step, groups: vec![], people: vec![], details: Value::Null };
        for key in [Key::Outbox { sequence: 0 }, Key::Outbox { sequence: 1 }, Key::Notice { sequence: 2 }] {
            shard.put(key.encode(), codec::encode(&row));
        }
        assert_eq!(values(&shard, 60), [2, 60, 1, 0, 60, 1, 0].map(Ok), "a notice may wait for the quiet time");
        assert_eq!(values(&shard, 1000), [2, 1000, 1, 700, 1000, 1, 0].map(Ok));
    }
}
