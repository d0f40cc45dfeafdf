//! Limits across runs (`docs/contributors/adr/action-limits.md`).
//!
//! For example, action 1 pays 99 under a limit of 2,000 a day. The node that leads the run's shard tries the beginning of the call
//! without proposing it, and so learns its [needs](super::effects::admit): 99 in the counter, and an object in the backup's store. It reserves the
//! amount in the [counter's shard](counters), creates the object, and proposes the beginning together with what it has found. Later, the
//! counter's shard asks for the [fate](fate) of the reservation, and keeps or deletes it.

pub mod counters;
mod earlier;
mod fate;
pub mod forecast;
pub mod late;
pub mod recount;
pub mod restore;
mod usage;

use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_proto::codec::Named;
use quorate_proto::counters::{CounterAnswer, CounterCommand, CounterQuery};
use quorate_proto::tools::ToolRules;
use quorate_proto::{Outcome, Reply, RunId};

use super::rules;
use super::storage::definitions::Definitions;
use super::storage::read;
use crate::store::{Fatal, Read, Store};

pub(crate) fn apply(store: &mut dyn Store, at: Timestamp, command: &CounterCommand) -> Result<Outcome, Fatal> {
    let is_exact = counters::sweep(store, at)?;
    match command {
        CounterCommand::Reserve(wanted) => counters::reserve(store, at, wanted, is_exact),
        CounterCommand::Resolve(fates) => counters::resolve(store, fates),
        CounterCommand::Count(Named(late)) => counters::count(store, at, late),
        CounterCommand::Counted(ids) => {
            late::forget(store, ids);
            Ok(Ok(Reply::Done))
        }
        CounterCommand::Recount(Named(command)) => recount::apply(store, at, command),
    }
}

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
            CounterAnswer::Usage(usage::of_limits(store, at, org, process, limits)?)
        }
        CounterQuery::Late => CounterAnswer::Late(late::pending(store)?),
        CounterQuery::Recount(Named(query)) => {
            CounterAnswer::Recount(Named(recount::answer(store, definitions, at, query)?))
        }
        CounterQuery::Probes { reader, items } => {
            let probes = items.iter().map(|item| forecast::of_item(store, definitions, at, reader, *item));
            CounterAnswer::Probes(Named(probes.collect::<Result<Vec<_>, _>>()?.concat()))
        }
        CounterQuery::Used(wanted) => CounterAnswer::Used(usage::of_counters(store, at, wanted)?),
    })
}

/// The process of a run, and its rules for calls. They tell a proposer whether a call can have needs.
pub fn rules_of_run(store: &dyn Read, org: &str, run: RunId) -> Result<Option<(String, Arc<ToolRules>)>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let rules = rules::tools(store, org, &head.process)?;
    Ok(Some((head.process, rules)))
}
