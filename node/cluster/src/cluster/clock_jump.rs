//! Decides when a node follows a jump of its system clock. Until then it keeps its own time, so a wrong clock fires no timer.
//!
//! For example, the clocks of all nodes are a year ahead for eight seconds. No node follows, and a wait of one minute lasts one minute.
//! If a virtual machine was really paused for a night, its timers are late until an operator confirms the time.

use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use quorate_env::clock::JUMP_MAX;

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
    /// The time that the catalog's leader or an operator has last confirmed.
    pub confirmed: Option<Timestamp>,
    /// The latest time of the groups on this node.
    pub latest: Option<Timestamp>,
}

impl Jump {
    pub(super) fn counts(self) -> bool {
        let is_nearer = |time: &Timestamp| time.0.abs_diff(self.to.0) < time.0.abs_diff(self.from.0);
        let others_have_followed = self.to > self.from && self.latest.as_ref().is_some_and(is_nearer);
        if !self.was_agreed || others_have_followed {
            return true;
        }
        if self.to.0.abs_diff(self.from.0) <= JUMP_MAX.0 {
            return self.lasted >= SETTLING_TIME;
        }
        self.confirmed.filter(is_nearer).is_some_and(|confirmed| confirmed <= self.to.plus(JUMP_MAX))
    }
}

/// The size of the ignored jump, and since when it has that size.
#[derive(Default)]
pub(super) struct JumpAge(Option<(i64, Instant)>);

impl JumpAge {
    pub(super) fn observe(&mut self, jump_ms: i64, now: Instant) -> Duration {
        self.0.take_if(|(known_ms, _)| jump_ms == 0 || known_ms.abs_diff(jump_ms) > DRIFT_MS_MAX);
        now.duration_since(self.0.get_or_insert((jump_ms, now)).1)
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
            confirmed: Some(at(-5)),
            latest: Some(at(0)),
        };
        for (what, jump, counts) in [
            ("a year ahead", by(YEAR), false),
            ("a year ahead for a week", Jump { lasted: Duration::from_hours(168), ..by(YEAR) }, false),
            ("a year behind", by(-YEAR), false),
            ("a year ahead, confirmed", Jump { confirmed: Some(at(YEAR)), ..by(YEAR) }, true),
            ("a year behind, confirmed", Jump { confirmed: Some(at(-YEAR)), ..by(-YEAR) }, true),
            ("corrected after a boot with a wrong clock", Jump { confirmed: Some(at(-YEAR - 90)), ..by(-YEAR) }, true),
            ("long before the confirmed time", Jump { confirmed: Some(at(-YEAR)), ..by(-YEAR - 90) }, false),
            ("ten minutes ahead", by(10), false),
            ("ten minutes ahead for long", Jump { lasted: SETTLING_TIME, ..by(10) }, true),
            ("only this machine was paused", Jump { latest: Some(at(120)), ..by(120) }, true),
            ("the node has started with a wrong clock", Jump { was_agreed: false, ..by(-10) }, true),
        ] {
            assert_eq!(jump.counts(), counts, "{what}");
        }
    }

    #[test]
    fn each_jump_has_its_own_age() {
        let start = Instant::now();
        let mut age = JumpAge::default();
        let observed = [(0, 0), (9000, 10), (9001, 20), (60_000, 30), (0, 40), (60_000, 50)];
        let ages =
            observed.map(|(jump_ms, second)| age.observe(jump_ms, start + Duration::from_secs(second)).as_secs());
        assert_eq!(ages, [0, 0, 10, 0, 0, 0]);
    }
}
