//! Counts how often a step was given back (CLAIM-GIVE-BACK), so that workers need no state of their own to make pauses grow.
//!
//! The counts are a row of the stuck steps. It exists from the first give-back until the step leaves the agents.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::{Pauses, StuckCause, WorkKey, codec};
use serde::{Deserialize, Serialize};

use crate::shard::run::change::WriteBatch;
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, StepHead, StepState};
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// A step is given back at most this often in a row, so that its journal stays bounded.
pub const COUNT_MAX: u32 = 10_000;
/// Short outages are normal. Operators see a step once it was paused this often.
const STUCK_PAUSES_MIN: u32 = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GiveBacks {
    /// The number of give-backs, with and without a pause.
    pub count: u32,
    pub pauses: Option<Pauses>,
}

impl GiveBacks {
    pub(crate) fn is_stuck(self) -> bool {
        self.pauses.is_some_and(|pauses| pauses.count >= STUCK_PAUSES_MIN)
    }

    /// The counts after one more give-back at `at`.
    pub(crate) fn plus(self, at: Timestamp, pause: Span) -> Self {
        let before = self.pauses.unwrap_or(Pauses { count: 0, since: at, total: Span(0) });
        let total = Span(before.total.0.saturating_add(pause.0));
        let after = Pauses { count: before.count.saturating_add(1), since: before.since, total };
        Self { count: self.count.saturating_add(1), pauses: if pause.0 == 0 { self.pauses } else { Some(after) } }
    }
}

fn key(head: &Head, (position, step): (u32, &StepHead)) -> Key {
    let place = WorkKey { since: step.ready_since, run: head.run, position };
    Key::Stuck { org: head.org.clone(), cause: StuckCause::GivenBack, place }
}

/// The key and the value of a step's counts.
pub(crate) fn of_step(store: &dyn Read, head: &Head, position: u32) -> Result<(Key, GiveBacks), Fatal> {
    let step = head.steps.get(position as usize);
    let key = key(head, (position, step.ok_or_else(|| Fatal(format!("run {} has no step {position}", head.run)))?));
    let counts = if head.claims == 0 { None } else { read::row(store, &key)? };
    Ok((key, counts.unwrap_or_default()))
}

/// Deletes the counts of steps that have left the agents, or have started a new attempt.
pub(crate) fn delete_outdated(
    store: &dyn Read,
    (before, after): (&Head, &Head),
    events: &[Event],
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    let is_with_agents = |step: &StepHead| matches!(step.state, Some(StepState::Ready | StepState::Claimed));
    for (position, (old, new)) in (0..).zip(before.steps.iter().zip(&after.steps)) {
        let is_reached = |event: &Event| matches!(event, Event::Reached { step, .. } if *step == position);
        if before.claims > 0 && is_with_agents(old) && (!is_with_agents(new) || events.iter().any(is_reached)) {
            let key = key(before, (position, old));
            if store.get(&key.encode())?.is_some() {
                writes.delete(&key);
            }
        }
    }
    Ok(())
}

pub(crate) fn decode(value: &[u8]) -> Result<GiveBacks, Fatal> {
    Ok(codec::decode(value)?)
}
