//! Finds the oldest step that an agent can take (WORK-TAKE).
//!
//! The index of ready steps has their process, but neither their id nor their mode. So a search may have to pass over other steps. A
//! read does that for many pages, and tells the write where to start, which then needs only a few.

use quorate_proto::released_texts::NO_WORK;
use quorate_proto::take::{OldestStep, StepFilter};
use quorate_proto::{Caller, Refusal, WorkKey};

use super::work::step_keys;
use crate::shard::lists::list::listed_head;
use crate::shard::refuse;
use crate::shard::storage::definitions::Definitions;
use crate::store::{Fatal, Read};

/// How many pages a write searches. Each passes over at most 10,000 other steps.
pub const PAGES_OF_WRITE: usize = 2;
pub(crate) const PAGES_OF_READ: usize = 22;
/// The first page has one step, which usually fits.
const PAGE_GROWTH: usize = 32;
const PAGE_STEPS_MAX: usize = 512;

/// The refusal of a take without a step. It fences this attempt, so that a late proposal of it takes nothing. The id stays free.
pub fn no_work() -> Refusal {
    refuse::conflict("no_work", NO_WORK)
}

pub fn find(
    store: &dyn Read,
    definitions: &Definitions,
    (caller, filter): (&Caller, &StepFilter),
    start: Option<WorkKey>,
    pages: usize,
) -> Result<OldestStep, Fatal> {
    let named = filter.processes.iter().map(|process| Some(process.as_str()));
    let (mut oldest, mut passed) = (None::<WorkKey>, Vec::new());
    'processes: for process in named.chain(filter.processes.is_empty().then_some(None)) {
        let (mut after, mut limit) = (start, 1);
        for page in 0..pages {
            passed.extend(after.filter(|_| page >= PAGES_OF_WRITE));
            let (keys, end) = step_keys(store, definitions, caller, (process, &filter.steps), after.as_ref(), limit)?;
            for key in keys {
                if filter.test.is_none() || filter.test == Some(listed_head(store, key.run)?.test) {
                    oldest = Some(oldest.map_or(key, |oldest| oldest.min(key)));
                    continue 'processes;
                }
                passed.extend((page >= PAGES_OF_WRITE).then_some(key));
            }
            if end.is_none() {
                break;
            }
            (after, limit) = (end, (limit * PAGE_GROWTH).min(PAGE_STEPS_MAX));
        }
    }
    let after = passed.into_iter().filter(|key| oldest.is_none_or(|oldest| *key < oldest)).max();
    Ok(OldestStep { step: oldest, after })
}
