//! Limits across runs, and the announcement of calls (`docs/contributors/adr/action-limits.md`).
//!
//! For example, action 1 pays 99 under a limit of 2,000 a day. The node that leads the run's shard tries the beginning of the call
//! without proposing it, and so learns its [needs](admission): 99 in the counter, and an object in the backup's store. It reserves the
//! amount in the [counter's shard](counters), creates the object, and proposes the beginning together with what it has found. Later, the
//! counter's shard asks for the [fate](fate) of the reservation, and keeps or deletes it.

pub mod admission;
pub mod counters;
mod demand;
mod fate;
pub mod late;
pub mod restore;

use agentprocess::time::Timestamp;
use quorate_proto::limits::{CounterAnswer, CounterQuery};

use super::storage::definitions::Definitions;
use crate::store::{Fatal, Read};

pub(crate) fn answer(
    store: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    query: &CounterQuery,
) -> Result<CounterAnswer, Fatal> {
    Ok(match query {
        CounterQuery::Place(counter) => CounterAnswer::Place(counters::place(store, counter)?),
        CounterQuery::Fates(holds) => {
            let fates = holds.iter().map(|hold| fate::of(store, definitions, *hold));
            CounterAnswer::Fates(fates.collect::<Result<_, _>>()?)
        }
        CounterQuery::Usage { org, process, limits } => {
            CounterAnswer::Usage(counters::usage(store, at, org, process, limits)?)
        }
        CounterQuery::Late => CounterAnswer::Late(late::pending(store)?),
    })
}
