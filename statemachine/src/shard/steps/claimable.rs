//! Whether a step can be claimed. The leader reads this before it proposes a claim, so that a lost claim needs no log entry
//! (`docs/contributors/adr/request-ids.md`).

use agentprocess::{Process, StepIndex, StepKind};
use quorate_proto::bindings::Access;
use quorate_proto::released_texts::STEP_CHANGED;
use quorate_proto::{Caller, Code, Refusal, RunId};

use crate::rights::{self, Denied};
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, StepState};
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::{access, refuse};
use crate::store::{Fatal, Read};

/// A claim is outdated once its run has changed this often since the proposer read it.
const ROWS_MAX: u64 = 64;

/// What a shard's state says about a claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preview {
    /// The run's revision, or 0 if there is no such run.
    pub revision: u64,
    /// The refusal, if the step is not ready and this shard does not know the request id.
    pub lost: Option<Refusal>,
}

pub fn preview(
    store: &dyn Read,
    definitions: &Definitions,
    (caller, request): (&Caller, &str),
    (run, step): (RunId, &str),
) -> Result<Preview, Fatal> {
    let unknown = Preview { revision: 0, lost: None };
    let Some(head) = read::head(store, &caller.org, run)? else { return Ok(unknown) };
    let definition = definitions.of(store, &head)?;
    let process = &definition.process;
    let refusal = if head.ended.is_some() {
        Some(refuse::run_ended())
    } else {
        ready_step(&head, (process, &Access::default()), caller, step).err()
    };
    let mut lost = refusal.filter(|refusal| refusal.code == Code::Conflict);
    // Only a refusal needs the rules. The shard checks a claim that is proposed.
    if lost.is_some() {
        let access = access::of_run(store, &head)?;
        if access::right(store, caller, &head, &access)?.is_err() {
            return Ok(unknown);
        }
        lost = lost.filter(|_| head.ended.is_some() || rights::work(caller, &head.process, step, &access).is_ok());
    }
    if lost.is_some() && read::request(store, &caller.org, request)?.is_some() {
        lost = None;
    }
    Ok(Preview { revision: head.revision, lost })
}

/// The step that the caller can claim in an open run. Refusals come in the order of CLAIM-ERRORS.
pub(crate) fn ready_step(
    head: &Head,
    (process, access): (&Process, &Access),
    caller: &Caller,
    step: &str,
) -> Result<StepIndex, Refusal> {
    let right = rights::work(caller, &head.process, step, access);
    if let Err(denied @ (Denied::NotAgent | Denied::OtherProcess)) = right {
        return Err(denied.into());
    }
    let index = process.step_index(step).ok_or_else(step_not_found)?;
    if !matches!(process.steps[index].kind, StepKind::Agent(_)) {
        return Err(refuse::forbidden("This is not an agent step. See get_work for steps to claim."));
    }
    right?;
    let state = &head.steps[index];
    match &state.claim {
        Some(claim) if claim.holder == caller.id => {
            let message = format!(
                "You hold this step already. Use the token of your last claim or renew. To get it again, repeat that last call \
                 with its requestId. Otherwise, claim again when the lease ends at {}.",
                claim.expires
            );
            Err(refuse::conflict("claimed_by_you", &message))
        }
        Some(_) => {
            Err(refuse::conflict("claimed_by_other", "Another caller holds this step. Find other work with get_work."))
        }
        None if state.state == Some(StepState::Ready) => Ok(index),
        None => Err(refuse::conflict("not_ready", "This step is not ready. Find ready steps with get_work.")),
    }
}

pub(crate) fn step_not_found() -> Refusal {
    Refusal::new(Code::NotFound, "No such step in this run. See get_run for its steps.")
}

/// Whether a step that is ready now has been ready since the revision `seen`.
pub(crate) fn is_ready_since(journal: &Journal, head: &Head, position: u32, seen: u64) -> Result<bool, Fatal> {
    if head.revision.saturating_sub(seen) > ROWS_MAX {
        return Ok(false);
    }
    let makes_ready = |event: &Event| {
        matches!(
            event,
            Event::Reached { step, .. }
            | Event::LeaseEnded { step }
            | Event::Returned { step, .. }
            | Event::GivenBack { step, .. }
            | Event::ClaimEnded { step, .. } if *step == position
        )
    };
    for before in seen..head.revision {
        if journal.row(before + 1)?.events.iter().any(makes_ready) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The step became ready after the proposer read it. A proposer that still waits reads it again.
pub fn outdated() -> Refusal {
    Refusal::new(Code::Retry, STEP_CHANGED)
}
