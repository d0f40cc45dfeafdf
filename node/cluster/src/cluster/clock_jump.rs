//! Decides when a node follows a jump of its system clock. Until then it keeps its own time, so a wrong clock fires no timer.
//!
//! For example, the clocks of all nodes are a year ahead for eight seconds. No node follows, and a wait of one minute lasts one minute.
//! If a virtual machine was really paused for a night, its timers are late until an operator confirms the time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorate_env::clock::JUMP_MAX;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::GroupId;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::catalog::read::deletion;

/// A jump of up to [`JUMP_MAX`] counts once it has lasted this long.
const SETTLING_TIME: Duration = Duration::from_mins(5);
/// A larger change of the ignored jump is another jump.
const DRIFT_MS_MAX: u64 = 500;

/// A jump with which the system clocks of a majority agree.
#[derive(Clone, Copy)]
pub(super) struct Jump {
    /// The time that the node keeps.
    pub from: Timestamp,
    pub to: Timestamp,
    pub lasted: Duration,
    /// Whether a majority has ever agreed with the time that the node keeps.
    pub was_agreed: bool,
    pub groups: GroupTimes,
}

impl Jump {
    pub(super) fn counts(self) -> bool {
        let is_nearer = |time: &Timestamp| time.0.abs_diff(self.to.0) < time.0.abs_diff(self.from.0);
        let others_have_followed = self.to > self.from && self.groups.latest.as_ref().is_some_and(is_nearer);
        if !self.was_agreed || others_have_followed {
            return true;
        }
        if self.to.0.abs_diff(self.from.0) <= JUMP_MAX.0 {
            return self.lasted >= SETTLING_TIME;
        }
        self.groups.confirmed.filter(is_nearer).is_some_and(|confirmed| confirmed <= self.to.plus(JUMP_MAX))
    }
}

/// The times that the groups on this node had after the jump.
#[derive(Clone, Copy, Default)]
pub(super) struct GroupTimes {
    /// The time that the catalog's leader or an operator has last confirmed.
    confirmed: Option<Timestamp>,
    latest: Option<Timestamp>,
}

impl GroupTimes {
    /// Reads through the leaders. After a crash, a replica can still have a wrong time that its group has since set back.
    async fn read(groups: Arc<RaftGroups>) -> Self {
        let mut times = Self::default();
        let replicas = groups.stats();
        let states = join_all(replicas.iter().map(|replica| groups.state_at_any_level(replica.group))).await;
        for (replica, state) in replicas.iter().zip(states) {
            let Ok(state) = state else { continue };
            times.latest = times.latest.max(Some(state.at));
            if replica.group == GroupId::Catalog {
                times.confirmed = deletion(&state).ok().and_then(|row| row.confirmed);
            }
        }
        times
    }
}

/// The jump that this node ignores. Another jump starts without its age and its evidence.
pub(super) struct IgnoredJump {
    size_ms: i64,
    since: Instant,
    reading: Option<AbortOnDropHandle<GroupTimes>>,
}

impl IgnoredJump {
    /// Updates `known` with the present difference between the system clock and the node's time.
    pub(super) fn observe(known: &mut Option<Self>, size_ms: i64, now: Instant) {
        known.take_if(|known| size_ms == 0 || known.size_ms.abs_diff(size_ms) > DRIFT_MS_MAX);
        if size_ms != 0 {
            known.get_or_insert(Self { size_ms, since: now, reading: None });
        }
    }

    pub(super) fn lasted(&self, now: Instant) -> Duration {
        now.duration_since(self.since)
    }

    /// The result of the reading that has just ended, if there is one. The control loop must not wait for a leader.
    pub(super) fn poll_group_times(&mut self, groups: &Arc<RaftGroups>) -> GroupTimes {
        let ended = self.reading.take_if(|reading| reading.is_finished());
        self.reading.get_or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(GroupTimes::read(Arc::clone(groups)))));
        ended.and_then(|reading| reading.now_or_never()?.ok()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_counts_only_with_evidence() {
        const YEAR: i64 = 365 * 24 * 60;
        let at = |minutes: i64| Timestamp(1_800_000_000_000 + minutes * 60_000);
        let by = |minutes| Jump {
            from: at(0),
            to: at(minutes),
            lasted: Duration::from_secs(8),
            was_agreed: true,
            groups: GroupTimes { confirmed: Some(at(-5)), latest: Some(at(0)) },
        };
        let confirmed = |minutes| GroupTimes { confirmed: Some(at(minutes)), latest: Some(at(0)) };
        let followed = |minutes| GroupTimes { confirmed: Some(at(-5)), latest: Some(at(minutes)) };
        for (what, jump, counts) in [
            ("a year ahead", by(YEAR), false),
            ("a year ahead for a week", Jump { lasted: Duration::from_hours(168), ..by(YEAR) }, false),
            ("a year ahead, and no leader answers", Jump { groups: GroupTimes::default(), ..by(YEAR) }, false),
            ("a year behind", by(-YEAR), false),
            ("a year ahead, confirmed", Jump { groups: confirmed(YEAR), ..by(YEAR) }, true),
            ("a year behind, confirmed", Jump { groups: confirmed(-YEAR), ..by(-YEAR) }, true),
            ("corrected after a boot with a wrong clock", Jump { groups: confirmed(-YEAR - 90), ..by(-YEAR) }, true),
            ("long before the confirmed time", Jump { groups: confirmed(-YEAR), ..by(-YEAR - 90) }, false),
            ("ten minutes ahead", by(10), false),
            ("ten minutes ahead for long", Jump { lasted: SETTLING_TIME, ..by(10) }, true),
            ("only this machine was paused", Jump { groups: followed(120), ..by(120) }, true),
            ("the node has started with a wrong clock", Jump { was_agreed: false, ..by(-10) }, true),
        ] {
            assert_eq!(jump.counts(), counts, "{what}");
        }
    }

    #[test]
    fn each_jump_has_its_own_age() {
        let start = Instant::now();
        let mut known = None;
        let observed = [(0, 0), (9000, 10), (9001, 20), (60_000, 30), (0, 40), (60_000, 50)];
        let ages = observed.map(|(jump_ms, second)| {
            let now = start + Duration::from_secs(second);
            IgnoredJump::observe(&mut known, jump_ms, now);
            known.as_ref().map(|jump| jump.lasted(now).as_secs())
        });
        assert_eq!(ages, [None, Some(0), Some(10), Some(0), None, Some(0)]);
    }
}
