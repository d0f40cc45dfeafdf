//! Reads how long the open steps of a process have waited, and which are overdue.

use agentprocess::time::Timestamp;
use quorate_proto::RunState;
use quorate_proto::figures::{Counter, FigureScope, OpenWork, StepCounter, Tally, bucket};

use super::listed_run;
use super::tally::elapsed_ms;
use crate::shard::run::head::{Head, StepHead};
use crate::shard::steps::item::overdue;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Facet;
use crate::shard::storage::ranges::runs_range;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// A query reads this many active runs at most, and as many waiting ones.
pub(super) const RUNS_MAX: usize = 1000;

/// Counts the open work of the versions from `oldest` to the scope's. It reads the `limit` oldest runs of each state: they are the first to
/// become overdue.
pub fn read(
    store: &dyn Read,
    definitions: &Definitions,
    scope: &FigureScope,
    oldest: u32,
    at: Timestamp,
    limit: usize,
) -> Result<OpenWork, Fatal> {
    let mut work = OpenWork::default();
    for state in [RunState::Active, RunState::Waiting] {
        let list = runs_range(&scope.org, &Facet::ProcessState(scope.process.clone(), state), None);
        let rows = store.scan(list, true, limit + 1)?;
        work.is_cut |= rows.len() > limit;
        for row in rows.iter().take(limit) {
            let head = read::any_head(store, listed_run(row)?.run)?;
            let Some(head) = head.filter(|head| !head.test && (oldest..=scope.version).contains(&head.version)) else {
                continue;
            };
            work.overdue_runs += u64::from(head.steps.iter().any(|step| is_overdue(step, at)));
            let definition = definitions.of(store, &head)?;
            let steps = definition.process.steps.iter().zip(&head.steps);
            for (step, attempt) in steps.filter(|(step, attempt)| attempt.is_open() && !step.is_parallel()) {
                let attempts = work.steps.entry(step.id.clone()).or_default();
                *attempts.ages.entry(bucket(elapsed_ms(attempt.ready_since, at))).or_default() += 1;
                attempts.overdue += u64::from(is_overdue(attempt, at));
            }
        }
    }
    Ok(work)
}

/// The counters of open runs and steps to which a run adds, if only its overdue steps count.
pub(super) fn overdue_tally(head: &Head, at: Timestamp) -> Tally {
    let steps = (0..).zip(&head.steps).filter(|(_, step)| !head.test && is_overdue(step, at));
    steps.flat_map(|(position, _)| [(Counter::Open, 1), (Counter::Step(position, StepCounter::Open), 1)]).collect()
}

fn is_overdue(step: &StepHead, at: Timestamp) -> bool {
    step.is_open() && overdue(step.due, at)
}
