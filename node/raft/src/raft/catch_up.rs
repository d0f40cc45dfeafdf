//! Logs the progress of replicas that catch up, on their own node and on the leader.
//!
//! Under load, each replica lacks some entries. It counts as behind only if it lacks one that was committed at the previous check.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_proto::GroupId;

use super::group::Group;
use super::groups::RaftGroups;
use super::type_config::{LogId, name};

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct CatchUpLog {
    checked_at: Option<Instant>,
    /// The progress tracker of each replica, by group and node.
    replicas: BTreeMap<(GroupId, u64), Tracker>,
}

impl CatchUpLog {
    /// Does nothing until the next check is due.
    pub fn check(&mut self, groups: &RaftGroups) {
        if self.checked_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL) {
            return;
        }
        self.checked_at = Some(Instant::now());
        let mut before = std::mem::take(&mut self.replicas);
        for group in groups.all() {
            for (node, progress) in group.progress() {
                let mut tracker = before.remove(&(group.id, node)).unwrap_or_default();
                match tracker.update(progress) {
                    Some(Event::Advanced) => tracing::info!(
                        group = %name(group.id),
                        node,
                        entries_left = progress.committed.saturating_sub(progress.index),
                        snapshot_mib = progress.snapshot_bytes.map(|bytes| bytes >> 20),
                        "a replica is catching up"
                    ),
                    Some(Event::CaughtUp) => tracing::info!(group = %name(group.id), node, "a replica has caught up"),
                    None => {}
                }
                self.replicas.insert((group.id, node), tracker);
            }
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// The last entry that the replica has applied. For another node: that it has stored.
    pub(super) index: u64,
    /// The last entry that the group has committed.
    pub(super) committed: u64,
    /// How much of a snapshot the replica has received.
    pub(super) snapshot_bytes: Option<u64>,
}

impl Group {
    /// Returns the progress of this replica, and of the others if it leads, by node.
    pub(super) fn progress(&self) -> BTreeMap<u64, Progress> {
        let metrics = self.raft().metrics().borrow_watched().clone();
        let index = |log: Option<LogId>| log.map_or(0, |log| log.index());
        let committed = index(metrics.cluster_committed);
        let progress = |last, snapshot_bytes| Progress { index: index(last), committed, snapshot_bytes };
        let mut replicas = BTreeMap::new();
        for (node, matching) in metrics.replication.iter().flatten() {
            replicas.insert(*node, progress(*matching, self.shared.outgoing_snapshot.sent_bytes(*node)));
        }
        replicas.insert(metrics.id, progress(metrics.last_applied, self.incoming_snapshot.received_bytes()));
        replicas
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Event {
    Advanced,
    CaughtUp,
}

#[derive(Default)]
struct Tracker {
    previous: Progress,
    is_behind: bool,
}

impl Tracker {
    fn update(&mut self, now: Progress) -> Option<Event> {
        let previous = std::mem::replace(&mut self.previous, now);
        let receives = now.snapshot_bytes.is_some() && now.snapshot_bytes != previous.snapshot_bytes;
        if receives || now.index < previous.committed {
            self.is_behind = true;
            return (receives || now.index > previous.index).then_some(Event::Advanced);
        }
        // Without a new entry, the replica was deleted or its transfer has stalled.
        (now.index > previous.index && std::mem::take(&mut self.is_behind)).then_some(Event::CaughtUp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_progress_and_the_end_are_logged() {
        let mut tracker = Tracker::default();
        for (case, index, committed, snapshot_bytes, event) in [
            ("first check", 10, 20, None, None),
            ("under load", 100, 200, None, None),
            ("down", 100, 300, None, None),
            ("snapshot", 100, 400, Some(1), Some(Event::Advanced)),
            ("stalled", 100, 400, Some(1), None),
            ("resumed", 100, 400, Some(2), Some(Event::Advanced)),
            ("log", 350, 500, None, Some(Event::Advanced)),
            ("end", 590, 600, None, Some(Event::CaughtUp)),
            ("after the end", 600, 600, None, None),
            ("deleted", 0, 0, None, None),
            ("still deleted", 0, 0, None, None),
        ] {
            assert_eq!(tracker.update(Progress { index, committed, snapshot_bytes }), event, "{case}");
        }
    }
}
