//! How old the backup of the groups is that this node leads, for metrics and readiness.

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
use quorate_proto::GroupId;
use quorate_raft::raft::RaftGroups;

use super::storage::folder;

/// A backup is overdue after this many intervals.
const OVERDUE_INTERVALS: u32 = 5;
/// A backup that is younger is never overdue.
const OVERDUE_MIN: Duration = Duration::from_mins(5);

/// Clones share their values.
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
    /// The last error, until everything is stored again.
    error: Option<String>,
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
        if let Some(groups) = &self.groups {
            let (led, now) = (groups.stats().into_iter().filter(|stats| stats.leads), self.clock.now());
            // A time in the future is from a clock that was ahead. The backup would never be overdue.
            let since = |group| state.stored.get(&group).map_or(now, |known| now.min(*known));
            state.stored = led.map(|led| (led.group, since(led.group))).collect();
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

    /// Reports an error. Logs it once.
    pub(super) fn failed(&self, error: &str) {
        self.errors.inc();
        let mut state = self.state();
        if state.error.as_deref() != Some(error) {
            tracing::warn!(error, "the backup failed; trying again");
            state.error = Some(error.to_owned());
        }
    }

    pub(super) fn succeeded(&self) {
        if self.state().error.take().is_some() {
            tracing::info!("the backup works again");
        }
    }

    /// What is wrong, for `/readyz`.
    pub fn problem(&self) -> Option<String> {
        let (now, state) = (self.clock.now(), self.state());
        let (group, since) = state.stored.iter().min_by_key(|(_, through)| **through)?;
        if age(now, *since) <= self.overdue_after {
            return None;
        }
        let (group, error) = (folder(*group), state.error.as_deref().unwrap_or("it is slower than the interval"));
        Some(format!("the backup of {group} has had no new data since {since}: {error}"))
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
        let help = "Age of the backup of a group that this node leads, in seconds";
        let mut ages = encoder.encode_descriptor("backup_age_seconds", help, None, MetricType::Gauge)?;
        let now = self.clock.now();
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
}
