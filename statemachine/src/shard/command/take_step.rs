//! Finds and claims a step in one entry, alone or after a submission (WORK-TAKE).

use std::cell::OnceCell;

use agentprocess::time::Timestamp;
use quorate_proto::shard::{Write, WriteAction};
use quorate_proto::take::{StepFilter, Take};
use quorate_proto::{Attempt, Reply, Taken, WorkKey};

use super::{CommandResult, WriteCall, claim};
use crate::shard::finish::finish;
use crate::shard::gate_review;
use crate::shard::refuse::CommandError;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::event::WriteInfo;
use crate::shard::steps::claimable::ready_step;
use crate::shard::steps::oldest::{self, PAGES_OF_WRITE};
use crate::shard::steps::{give_backs, repeated_leases};
use crate::shard::storage::definitions::Definitions;
use crate::shard::timers::tick::fire_timers_of;
use crate::store::{Fatal, Store};

/// Maximum number of listed steps that a take tries. One is no longer ready if a timer of its run was due, or a gate has changed.
const STEPS_TRIED_MAX: usize = 8;

/// Continues an accepted write that takes a step. Stores `writes` first, so that it can take the step that they make ready. Returns
/// other writes as they are.
pub(crate) fn after(
    store: &mut dyn Store,
    definitions: &Definitions,
    (write, reserved): (&Write, Option<Attempt>),
    at: Timestamp,
    (writes, reply): (WriteBatch, Reply),
) -> CommandResult {
    let (take, submitted) = match (&write.action, &reply) {
        (WriteAction::TakeStep(take), _) => (take, None),
        (WriteAction::SubmitAndTake { take, .. }, Reply::Run(submitted)) => (take, Some(*submitted)),
        _ => return Ok((writes, reply)),
    };
    writes.apply(store);
    // A request id is freed with its run, so only one run can have it.
    let (request, reserved) = if submitted.is_some() { ("", None) } else { (write.request.as_str(), reserved) };
    let mut after = take.after;
    for _ in 0..STEPS_TRIED_MAX {
        let found = oldest::find(store, definitions, (&write.caller, &take.filter), after, PAGES_OF_WRITE)?;
        let Some(place) = found.step else { break };
        debug_assert!(after < Some(place), "a take tries a step again");
        if gate_review::is_running(store)? {
            gate_review::review_run(store, definitions, place.run, at)?;
        }
        fire_timers_of(store, definitions, place.run, at)?;
        let call =
            WriteCall { store, definitions, write, reserved, at, id_used_by_other: false, rules: OnceCell::new() };
        match claim_at(&call, place, take, request) {
            Ok((writes, taken)) => {
                let submitted = submitted.map(|own| if own.run == place.run { taken.revision } else { own });
                return Ok((writes, Reply::Taken { submitted, taken: Box::new(taken) }));
            }
            Err(fatal @ CommandError::Fatal(_)) => return Err(fatal),
            Err(_) => after = Some(place),
        }
    }
    if submitted.is_some() { Ok((WriteBatch::default(), reply)) } else { Err(oldest::no_work().into()) }
}

/// Claims the step at this place in the work list, with all checks of `claim`.
fn claim_at(call: &WriteCall, place: WorkKey, take: &Take, request: &str) -> Result<(WriteBatch, Taken), CommandError> {
    let mut change = call.open(place.run)?;
    let step = change.process().steps.get(place.position as usize);
    let step = step.ok_or_else(|| Fatal(format!("run {}: a work row without its work", place.run)))?;
    let access = &call.rules(&change.head.process)?.access;
    let index = ready_step(&change.head, (change.process(), access), call.caller(), &step.id)?;
    let leases_ended = repeated_leases::count(call.store, &change.head, index)?;
    let (_, given_back) = give_backs::of_step(call.store, &change.head, place.position)?;
    let StepFilter { processes, steps, test } = &take.filter;
    debug_assert!(processes.is_empty() || processes.contains(&change.head.process), "a take gets another process");
    debug_assert!(steps.is_empty() || steps.contains(&step.id), "a take gets another step");
    debug_assert!(test.is_none_or(|test| test == change.head.test), "a take gets a run of another mode");
    let claim = claim::grant(call, &mut change, index, take.key)?;
    let taken = Taken {
        revision: change.run_revision(),
        claim,
        leases_ended: (leases_ended >= take.lease_limit).then_some(leases_ended),
        pauses: given_back.pauses,
    };
    let client = call.caller().client.clone();
    change.write = Some(WriteInfo { request: request.to_owned(), reserved: call.reserved, client, snapshot: None });
    let mut writes = finish(change, &call.caller().id)?;
    repeated_leases::store_limit(call.store, take.lease_limit, &mut writes)?;
    Ok((writes, taken))
}
