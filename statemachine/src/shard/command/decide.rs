//! `decide` (§3.4). Refusals come in the order of DECIDE-ORDER.

use std::sync::Arc;

use agentprocess::{StepIndex, StepKind, Work};
use quorate_proto::shard::{Decide, Decision, Submission};
use quorate_proto::{Code, Grant, Refusal, WorkItemId};

use super::{Call, CommandResult, take, work};
use crate::shard::actions::plan::Plan;
use crate::shard::actions::skip;
use crate::shard::limits::verdict;
use crate::shard::people::assignee::is_assignee;
use crate::shard::people::four_eyes;
use crate::shard::refuse;
use crate::shard::refuse::CommandError;
use crate::shard::run::advance::{complete, end, fail_step, follow, position};
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, Record, WorkRecord};
use crate::shard::run::gates::Facts;
use crate::shard::run::head::ItemHead;
use crate::shard::run::{data, rework};
use crate::shard::steps::item;
use crate::shard::submission::accept::{self, Submitted};
use crate::store::Fatal;

/// Executes a person's decision on an open work item.
pub(super) fn execute(call: &Call, decide: &Decide) -> CommandResult {
    let mut change = call.open(decide.run)?;
    let (step, item) = open_item(&change, decide)?;
    let run_data = data::run_data(&change.head, change.process(), &change.journal)?;
    if data::snapshot(&run_data) != decide.snapshot {
        let message = "The run's data changed since you read it. Read it with get_run and decide again.";
        return Err(Refusal::new(Code::Stale, message).into());
    }
    if !is_assignee(call.store, call.caller(), &change.head, step)? {
        let message = "Only the people this work item is assigned to decide it, never an agent.";
        return Err(refuse::forbidden(message).into());
    }
    take::check_assignee(call, &change, step)?;
    call.check_evaluation(&change.head.steps[step])?;
    let definition = Arc::clone(&change.definition);
    let kind = &definition.process.steps[step].kind;
    let offered = item::decisions(kind, item.escalation.is_some());
    if !offered.contains(&decision_name(&decide.decision)) {
        return Err(refuse::invalid(vec![format!("decision: one of {}", offered.join(", "))]).into());
    }
    if matches!(decide.decision, Decision::Approved { .. } | Decision::ApprovedAmong { .. })
        && !call.caller().has(Grant::Actions)
        && Plan::of(Facts::of(&change))?.shown(&change.journal, item.number)?.is_some_and(|shown| shown.text.is_none())
    {
        let message =
            "This client cannot show all actions that you would approve. Decide on the page of the work item.";
        return Err(refuse::forbidden(message).into());
    }
    four_eyes::record_rule(&mut change, step, call.caller())?;
    let by = &call.caller().id;
    match (&decide.decision, kind) {
        (Decision::Failed { note }, _) => fail_step(&mut change, step, by, note)?,
        (Decision::Completed(submission), StepKind::Agent(work) | StepKind::Task { work, .. }) => {
            if item.escalation.is_none() {
                return work::submit(call, change, step, work, submission);
            }
            complete_escalated(call, &mut change, step, work, submission)?;
        }
        (Decision::Returned { note }, StepKind::Agent(_) | StepKind::Task { .. }) => {
            super::confirm::check_return(call, &change, step)?;
            verdict::answer(&mut change, step, call.caller())?;
            change.emit(Event::Returned { step: position(step)?, by: by.clone(), note: note.clone() })?;
        }
        (Decision::Skipped { note }, StepKind::Agent(_) | StepKind::Task { .. }) => {
            super::confirm::check_return(call, &change, step)?;
            verdict::check_approver(&change, step, call.caller(), "Skipping an action changes what was approved.")?;
            four_eyes::check_protection(&change, call.caller(), "Ask another person to skip the action.")?;
            skip::decide(&mut change, step, call.caller(), note)?;
        }
        (Decision::Approved { note }, StepKind::Approve { next, .. }) => {
            let note = note.clone().filter(|n| !n.trim().is_empty());
            complete(&mut change, step, by, Record::Approved { note })?;
            follow(&mut change, step, *next)?;
        }
        (Decision::ApprovedAmong { count }, StepKind::Approve { next, .. }) => {
            if call.rules(&change.head.process)?.controls.one_by_one.contains(&definition.process.steps[step].id) {
                return Err(refuse::forbidden("The bindings want this approval to be given one by one.").into());
            }
            complete(&mut change, step, by, Record::Approved { note: None })?;
            change.emit(Event::OneOfSeveral { step: position(step)?, count: *count })?;
            follow(&mut change, step, *next)?;
        }
        (Decision::Rejected { note }, StepKind::Approve { on_reject, .. }) => {
            reject(&mut change, step, *on_reject, by, note)?;
        }
        (
            Decision::Completed(_)
            | Decision::Approved { .. }
            | Decision::ApprovedAmong { .. }
            | Decision::Rejected { .. }
            | Decision::Returned { .. }
            | Decision::Skipped { .. },
            _,
        ) => {
            return Err(Fatal("a work item offers a decision that its step does not support".to_owned()).into());
        }
    }
    call.settle_and_finish(change)
}

/// The open work item and the position of its step. Refuses an unknown item, then a decided one (ITEM-ID).
fn open_item(change: &Change, decide: &Decide) -> Result<(StepIndex, ItemHead), Refusal> {
    let id = decide.work_item.parse::<WorkItemId>().ok().filter(|id| id.run == change.head.run);
    let known = id.filter(|id| (1..=change.head.items).contains(&id.number));
    let Some(id) = known else {
        let message = "No such work item on this run. See get_run for its open work items.";
        return Err(Refusal::new(Code::NotFound, message));
    };
    match change.head.open_item(id.number) {
        Some((step, item)) => Ok((step, item.clone())),
        None => Err(refuse::conflict("already_decided", "This work item is decided. Read the run with get_run.")),
    }
}

/// Completes an escalated step. The work must meet the same requirements (ESC-COMPLETE), but is not checked again. Without
/// an output, the submitted work is used that the check was unsure about (CHK-CANDIDATE).
fn complete_escalated(
    call: &Call,
    change: &mut Change,
    step: StepIndex,
    work: &Work,
    given: &Submission,
) -> Result<(), CommandError> {
    let escalated = change.head.steps[step].check.escalated;
    let escalation = escalated.map(|check| data::escalation(check.at, &change.journal)).transpose()?;
    let with_candidate =
        escalation.as_ref().filter(|_| given.output.is_none()).map(|e| complement(given, &e.candidate));
    let submitted = Submitted {
        by: &call.caller().id,
        is_person: true,
        submission: with_candidate.as_ref().unwrap_or(given),
        check: escalation.as_ref().map(|escalation| &escalation.verdict),
    };
    let accepted = accept::accept(change, step, work, &submitted, call.context().run_data_bytes_max)?;
    Ok(accept::complete(change, step, accepted)?)
}

/// Adds the parts of the candidate that the person has not given. The proposer has added its evidence.
fn complement(given: &Submission, candidate: &WorkRecord) -> Submission {
    Submission {
        output: Some(candidate.output.clone()),
        evidence: given.evidence.clone(),
        summary: given.summary.clone().or_else(|| candidate.summary.clone()),
        next: given.next.clone().or_else(|| candidate.next.clone()),
        reason: given.reason.clone().or_else(|| candidate.reason.clone()),
    }
}

/// Sends the run back to `on_reject`, or ends it (§3.4).
fn reject(
    change: &mut Change,
    step: StepIndex,
    on_reject: Option<StepIndex>,
    by: &str,
    note: &str,
) -> Result<(), Fatal> {
    // If `on_reject` is a finish step, the run ends, and this approval never completes again (END-STATES).
    let finishes = |target: StepIndex| matches!(change.process().steps[target].kind, StepKind::Finish { .. });
    let kept = on_reject.is_some_and(|target| !finishes(target));
    complete(change, step, by, Record::Rejected { note: note.to_owned(), kept })?;
    match on_reject {
        Some(target) => rework::send_back(change, step, target),
        None => end(change, Some("rejected".to_owned()), by, Some(note.to_owned())),
    }
}

fn decision_name(decision: &Decision) -> &'static str {
    match decision {
        Decision::Completed(_) => "completed",
        Decision::Approved { .. } | Decision::ApprovedAmong { .. } => "approved",
        Decision::Rejected { .. } => "rejected",
        Decision::Returned { .. } | Decision::Skipped { .. } => "returned",
        Decision::Failed { .. } => "failed",
    }
}
