//! The timers of a run.

use agentprocess::time::Timestamp;

use super::head::{Head, StepHead, StepState};

/// What happens when a timer fires. Timers of one step with the same time fire in this order. Keys contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKind {
    /// A lease ends (LEASE-EDGE).
    Lease = 0,
    /// A wait ends, or a `wait_for` times out.
    Wait = 1,
    /// A step becomes overdue, and people are notified (DUE-NOTIFY).
    Due = 2,
    /// The pause of a ready step ends.
    Pause = 3,
}

impl TimerKind {
    pub(crate) const ALL: [Self; 4] = [Self::Lease, Self::Wait, Self::Due, Self::Pause];
}

/// A timer of a run. The timers of a run fire in the order of these values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timer {
    /// The timer is due from this time on.
    pub at: Timestamp,
    /// Position of the step in the process.
    pub position: u32,
    pub kind: TimerKind,
}

/// All timers of a run, in no order.
pub fn timers(head: &Head) -> impl Iterator<Item = Timer> {
    (0..).zip(&head.steps).flat_map(|step| timers_of_step(head, step))
}

/// A test run notifies nobody, so it has no [`TimerKind::Due`] (§3.3).
pub(crate) fn timers_of_step(head: &Head, (position, step): (u32, &StepHead)) -> impl Iterator<Item = Timer> + use<> {
    let timers = step.is_open().then(|| {
        let lease = step.claim_end().map(|at| (at, TimerKind::Lease));
        let wait = step.fires.filter(|_| step.state == Some(StepState::Waiting)).map(|at| (at, TimerKind::Wait));
        let due = step.due.filter(|_| !step.overdue_notified && !head.test).map(|at| (at, TimerKind::Due));
        let pause = step.paused_until().map(|at| (at, TimerKind::Pause));
        [lease, wait, due, pause]
    });
    timers.unwrap_or_default().into_iter().flatten().map(move |(at, kind)| Timer { at, position, kind })
}

/// The first timer of a run that is due at `now`.
pub fn first_due(head: &Head, now: Timestamp) -> Option<Timer> {
    timers(head).filter(|t| t.at <= now).min()
}
