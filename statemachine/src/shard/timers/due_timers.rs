//! Lists of a shard that has more due timers than a read can wait for (TIMER-LATE, LEASE-EDGE).
//!
//! The timers of the runs on the page fire in a copy of the state, which is dropped afterwards. So no row shows a wait or a claim
//! that has ended. Runs and steps that a timer adds to the list appear once it has fired in the shard.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::{Page, Query, QueryAnswer, RunId};

use super::tick::fire_timers_of;
use crate::shard::query;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::ranges::timer_range;
use crate::store::{Fatal, Overlay, Read};

/// How many timers are due at `at`. Counts no further than `limit`.
pub fn count(state: &dyn Read, at: Timestamp, limit: usize) -> Result<usize, Fatal> {
    Ok(state.scan(timer_range(at), false, limit)?.len())
}

/// Answers a query like [`query::answer`], as if the due timers of the listed runs had fired.
pub fn answer(state: &dyn Read, definitions: &Definitions, at: Timestamp, query: &Query) -> Result<QueryAnswer, Fatal> {
    let before = query::answer(state, definitions, at, query)?;
    let (mut copy, mut fired) = (Overlay::new(state), 0);
    for run in listed_runs(&before) {
        fired += fire_timers_of(&mut copy, definitions, run, at)?;
    }
    if fired == 0 {
        return Ok(before);
    }
    let mut after = query::answer(&copy, definitions, at, query)?;
    if let (QueryAnswer::Runs(before), QueryAnswer::Runs(after)) = (&before, &mut after) {
        end_at(after, before.more);
    }
    if let (QueryAnswer::Work(before), QueryAnswer::Work(after)) = (&before, &mut after) {
        end_at(after, before.more);
    }
    Ok(after)
}

fn listed_runs(answer: &QueryAnswer) -> BTreeSet<RunId> {
    let mut runs = BTreeSet::new();
    if let QueryAnswer::Runs(page) = answer {
        runs.extend(page.rows.iter().map(|(key, _)| key.run));
    }
    if let QueryAnswer::Work(page) = answer {
        runs.extend(page.rows.iter().map(|(key, _)| key.run));
    }
    runs
}

/// Rows that left the page made room for later ones, whose timers have not fired.
fn end_at<K: Copy + Ord, T>(page: &mut Page<K, T>, end: Option<K>) {
    if let Some(end) = end {
        page.rows.retain(|(key, _)| *key <= end);
        page.more = Some(page.more.map_or(end, |more| more.min(end)));
    }
}
