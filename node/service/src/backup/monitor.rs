//! How old the backup of each group is, for metrics and readiness.
//!
//! Each node also watches the groups that it does not lead. Their leader may have no backup in its settings, another key or another
//! store, and would then find nothing wrong.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agentprocess::time::Timestamp;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use quorate_env::clock::Clock;
use quorate_env::repeated_messages::RepeatedMessages;
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use super::storage::{GroupProgress, folder};

/// A backup is overdue after this many intervals.
const OVERDUE_INTERVALS: u32 = 5;
/// The age below which a backup is never overdue.
const OVERDUE_MIN: Duration = Duration::from_mins(5);

/// The state of the backup, for metrics and status. Clones share their values.
#[derive(Clone)]
pub struct BackupMonitor {
    clock: Arc<Clock>,
    overdue_after: Duration,
    /// Tells which groups this node leads, even if the backup never gets an answer of its store.
    groups: Option<Arc<RaftGroups>>,
    state: Arc<Mutex<State>>,
    pub(super) bytes: Counter,
    pub(super) errors: Counter,
}

#[derive(Default)]
struct State {
    /// Each group that this node leads, with the time up to which it is stored. Without a backup: since when this node has
    /// led it.
    stored: BTreeMap<GroupId, Timestamp>,
    /// The time up to which each group that other nodes lead is stored, as far as this node can read it in the store.
    found: BTreeMap<GroupId, Timestamp>,
    /// The last error, until everything is stored again.
    error: Option<String>,
    logged: RepeatedMessages,
}

impl BackupMonitor {
    pub fn new(clock: Arc<Clock>, interval: Duration) -> Self {
        let overdue_after = (interval * OVERDUE_INTERVALS).max(OVERDUE_MIN);
        Self {
            clock,
            overdue_after,
            groups: None,
            state: Arc::default(),
            bytes: Counter::default(),
            errors: Counter::default(),
        }
    }

    /// Reports exactly the groups that this node leads.
    #[must_use]
    pub fn with_groups(self, groups: Arc<RaftGroups>) -> Self {
        Self { groups: Some(groups), ..self }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if self.groups.as_ref().is_some_and(|groups| crate::standing::is_copy(&**groups)) {
            *state = State::default();
        } else if let Some(groups) = &self.groups {
            let (led, now) = (groups.stats().into_iter().filter(|stats| stats.leads), self.clock.now());
            // A time in the future is from a clock that was ahead. The backup would never be overdue.
            let since = |group| state.stored.get(&group).map_or(now, |known| now.min(*known));
            state.stored = led.map(|led| (led.group, since(led.group))).collect();
            let others = std::iter::once(GroupId::Catalog).chain(groups.shards().groups());
            let others = others.filter(|group| !state.stored.contains_key(group) && !groups.is_refused());
            let since = |group| state.found.get(&group).map_or(now, |known| now.min(*known));
            state.found = others.map(|group| (group, since(group))).collect();
        }
        state
    }

    /// Sets up to when groups are stored. `None`: without a backup.
    pub(super) fn set_stored(&self, stored: impl Iterator<Item = (GroupId, Option<Timestamp>)>) {
        let (now, mut state) = (self.clock.now(), self.state());
        for (group, through) in stored {
            let known = state.stored.entry(group).or_insert(now);
            *known = through.filter(|through| *through <= now).unwrap_or(*known);
        }
    }

    /// Sets what this node has read in the store.
    pub(super) fn set_found(&self, progress: &[GroupProgress]) {
        for (group, known) in &mut self.state().found {
            let found = progress.iter().find(|progress| progress.group == folder(*group));
            *known = found.map_or(*known, |found| found.through.max(*known));
        }
    }

    /// Reports an error. A lasting one is logged every few minutes.
    pub(super) fn failed(&self, error: &str) {
        self.errors.inc();
        let mut state = self.state();
        if state.logged.is_new_error(error) {
            tracing::warn!(error, "the backup failed; trying again");
        }
        state.error = Some(error.to_owned());
    }

    pub(super) fn succeeded(&self) {
        let mut state = self.state();
        if state.error.take().is_some() {
            state.logged = RepeatedMessages::default();
            tracing::info!("the backup works again");
        }
    }

    /// What is wrong, for `/readyz`.
    pub fn problem(&self) -> Option<String> {
        let (now, state) = (self.clock.now(), self.state());
        let oldest = |groups: &BTreeMap<GroupId, Timestamp>| {
            let oldest = groups.iter().map(|(group, since)| (*group, *since)).min_by_key(|(_, since)| *since);
            oldest.filter(|(_, since)| age(now, *since) > self.overdue_after)
        };
        if let Some((group, since)) = oldest(&state.stored) {
            let (group, error) = (folder(group), state.error.as_deref().unwrap_or("it is slower than the interval"));
            return Some(format!("the backup of {group} has had no new data since {since}: {error}"));
        }
        let (group, since) = oldest(&state.found)?;
        let why = state.error.as_deref().unwrap_or("its leader does not store it, or uses another key or store");
        Some(format!("it finds no backup of {} that can be restored beyond {since}: {why}", folder(group)))
    }
}

fn age(now: Timestamp, since: Timestamp) -> Duration {
    Duration::from_millis(u64::try_from(now.0 - since.0).unwrap_or(0))
}

impl fmt::Debug for BackupMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupMonitor")
    }
}

impl Collector for BackupMonitor {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let counters: [(&str, &str, &dyn EncodeMetric); 2] = [
            ("backup_bytes", "Bytes that this node has written to the backup", &self.bytes),
            ("backup_errors", "Failed attempts to write to the backup", &self.errors),
        ];
        for (name, help, metric) in counters {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)?;
        }
        let now = self.clock.now();
        let oldest = {
            let state = self.state();
            state.stored.values().chain(state.found.values()).min().map_or(Duration::ZERO, |since| age(now, *since))
        };
        let help = "Age of the oldest backup of any group, as far as this node can restore it, in seconds";
        let oldest = ConstGauge::new(oldest.as_secs_f64());
        oldest.encode(encoder.encode_descriptor("backup_oldest_age_seconds", help, None, MetricType::Gauge)?)?;
        let help = "Age of the backup of a group that this node leads, in seconds";
        let mut ages = encoder.encode_descriptor("backup_age_seconds", help, None, MetricType::Gauge)?;
        for (group, through) in &self.state().stored {
            let age = ConstGauge::new(age(now, *through).as_secs_f64());
            let name = folder(*group);
            // As in the other metrics.
            age.encode(ages.encode_family(&[("group", name.trim_start_matches("shard-"))])?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::tests::logs::log_of;
    use agentprocess::time::Span;

    #[test]
    fn an_old_backup_is_a_problem_until_it_works_again() {
        let clock = Arc::new(Clock::test(Timestamp(0)));
        let monitor = BackupMonitor::new(Arc::clone(&clock), Duration::from_mins(2));
        let (shard, catalog) = (GroupId::Shard(0), GroupId::Catalog);
        monitor.set_stored([(shard, None), (catalog, Some(clock.now()))].into_iter());
        clock.advance(Span(10 * 60_000));
        assert_eq!(monitor.problem(), None);
        monitor.failed("no space");
        monitor.set_stored([(shard, None), (catalog, Some(clock.now()))].into_iter());
        clock.advance(Span(1));
        let problem = "the backup of shard-0 has had no new data since 1970-01-01T00:00:00.000Z: no space";
        assert_eq!(monitor.problem().as_deref(), Some(problem));
        monitor.set_stored([(shard, Some(clock.now())), (catalog, Some(clock.now()))].into_iter());
        assert_eq!(monitor.problem(), None);
    }

    #[tokio::test]
    async fn each_outage_logs_its_causes_once_and_then_its_end() {
        let monitor = BackupMonitor::new(Arc::new(Clock::test(Timestamp(0))), Duration::from_mins(2));
        let causes = ["503 Service Unavailable", "403 Forbidden"];
        let outage = async || {
            for (number, cause) in (0..100).zip(causes.iter().cycle()) {
                monitor.failed(&format!("Error performing PUT http://store/log/{number} in 2.{number}s - {cause}"));
            }
            monitor.succeeded();
        };
        for log in [log_of(outage()).await, log_of(outage()).await] {
            for part in causes.into_iter().chain(["works again"]) {
                assert_eq!(log.matches(part).count(), 1, "{log}");
            }
        }
    }
}
