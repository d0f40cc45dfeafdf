//! `escalate` (§3.3, ESC-WHERE).

use agentprocess::StepIndex;
use agentprocess::json::Object;
use quorate_proto::question::Answer;
use quorate_proto::shard::Token;
use quorate_proto::{RunId, WorkItemId};

use super::return_step::{self, Calling};
use super::{CommandResult, WriteCall};
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::refuse;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::head::{StepState, position};
use crate::shard::run::notices::Receivers;
use crate::shard::steps::claimable::step_not_found;
use crate::shard::steps::repeated_leases;
use crate::shard::storage::rows::InstalledVersion;

/// Gives the step to the escalation group. The token is stale from now on; `due` stays.
pub(super) fn execute(call: &WriteCall, token: &Token, note: &str, may_have_members: bool) -> CommandResult {
    let (change, step) = call.open_token(token)?;
    give_to_people(call, change, step, note, may_have_members)
}

/// Escalates for an operator, without a token: a ready step, or a claimed one whose lease keeps ending (LEASE-REPEATED).
pub(super) fn execute_for_operator(call: &WriteCall, (run, step): (RunId, &str), note: &str) -> CommandResult {
    let change = call.open(run)?;
    if !call.manages(&change.head)? {
        return Err(refuse::forbidden("Only an operator escalates a step without its token.").into());
    }
    let step = change.process().step_index(step).ok_or_else(step_not_found)?;
    let state = &change.head.steps[step];
    if let Some(claim) = &state.claim {
        if repeated_leases::count(call.store, &change.head, step)? < repeated_leases::limit(call.store)? {
            let message =
                format!("An agent holds this step until {}. Try again when its lease has ended.", claim.expires);
            return Err(refuse::conflict("claimed_by_other", &message).into());
        }
        call.check_evaluation(state)?;
    } else if state.state != Some(StepState::Ready) {
        return Err(
            refuse::conflict("not_ready", "This step does not wait for an agent. See the run for its state.").into()
        );
    }
    // The operators know of this escalation, so they need no notification if the group is empty.
    give_to_people(call, change, step, note, true)
}

/// Returns one of many escalated steps. An operator needs no membership for it, since an operator could also reassign the item, and
/// such a return accepts no work and releases no call.
pub(super) fn return_for_operator(call: &WriteCall, item: WorkItemId, note: &str) -> CommandResult {
    let mut change = call.open(item.run)?;
    let (step, open) = change.head.open_item(item.number).ok_or_else(refuse::item_not_open)?;
    if open.escalation.is_none() {
        return Err(refuse::conflict("not_escalated", "Only an escalated step can be returned.").into());
    }
    let pending = PendingQuestion::of_item(&change, step)?;
    let respondent = Respondent::new(&change, call.rules(&change.head.process)?, &pending, call.caller())?;
    let permit = respondent.permit(Answer::ReturnSeveral)?;
    call.check_evaluation(&change.head.steps[step])?;
    permit.record(&mut change, note)?;
    return_step::execute(&mut change, permit, step, &call.caller().id, note.to_owned(), Calling::Anew)?;
    call.catch_up_and_finish(change)
}

fn give_to_people(
    call: &WriteCall,
    mut change: Change,
    step: StepIndex,
    note: &str,
    may_have_members: bool,
) -> CommandResult {
    let version = change.version()?;
    let by = call.caller().id.clone();
    let group = version.escalations.clone();
    change.emit(Event::Escalated { step: position(step)?, by, note: note.to_owned(), group })?;
    if !may_have_members {
        notify_unattended(&mut change, step, version);
    }
    call.catch_up_and_finish(change)
}

/// Notifies the operators of a step whose escalation group has no known member, since nobody else would see it.
pub(super) fn notify_unattended(change: &mut Change, step: StepIndex, version: InstalledVersion) {
    let mut details = Object::new();
    details.set("group", version.escalations);
    change.notify("escalation_unattended", step, Receivers::default().and_group(version.operators), details);
}
