//! `decide` (§3.4). Refusals come in the order of DECIDE-ORDER.

use std::sync::Arc;

use agentprocess::{EvidenceKind, Next, StepIndex, StepKind, Work};
use quorate_proto::question::{Answer, Question};
use quorate_proto::shard::{Decide, Decision, Submission};
use quorate_proto::{Code, Refusal, WorkItemId};

use super::return_step::{self, Calling};
use super::{CommandResult, WriteCall, work};
use crate::replay;
use crate::shard::actions::amend::AmendableApproval;
use crate::shard::actions::{by_hand, skip};
use crate::shard::effects::waivers;
use crate::shard::limits::{forecast, late};
use crate::shard::people::{choosers, four_eyes};
use crate::shard::questions::ask::ask;
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::{Permit, Respondent};
use crate::shard::questions::table::Ruling;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::advance::{complete, end, fail_step, follow};
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, Record, WorkRecord};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{ItemHead, position};
use crate::shard::run::{data, rework};
use crate::shard::steps::item;
use crate::shard::submission::accept::{self, SubmittedWork};
use crate::store::Fatal;

/// Executes a person's decision on an open work item.
pub(super) fn execute(call: &WriteCall, decide: &Decide) -> CommandResult {
    let mut change = call.open(decide.run)?;
    let (step, item) = open_item(&change, decide)?;
    let run_data = data::run_data(&change.head, change.process(), &change.journal)?;
    if data::snapshot(&run_data) != decide.snapshot {
        let message = "The run's data changed since you read it. Read it with get_run and decide again.";
        return Err(Refusal::new(Code::Stale, message).into());
    }
    let pending = PendingQuestion::of_item(&change, step)?;
    let respondent = Respondent::new(&change, call.rules(&change.head.process)?, &pending, call.caller())?;
    // Whoever may decide the item at all may end the run.
    respondent.permit(Answer::Fail)?;
    call.check_evaluation(&change.head.steps[step])?;
    let definition = Arc::clone(&change.definition);
    let kind = &definition.process.steps[step].kind;
    let offered = item::decisions(kind, item.escalation.is_some());
    if !offered.contains(&decision_name(&decide.decision)) {
        return Err(refuse::invalid(vec![format!("decision: one of {}", offered.join(", "))]).into());
    }
    let answer = answer(&decide.decision);
    if !pending.is_possible(&change, answer)? {
        return Err(no_action(&decide.decision).into());
    }
    let permit = respondent.permit(answer)?;

    let by = &call.caller().id;
    let action = pending.question.as_ref().and_then(Question::stopped_action);
    if let Some((action, reference)) = action.zip(reference(&decide.decision, kind))
        && respondent.ruling(Answer::ExecutedByHand) == Ruling::Allowed
        && pending.is_possible(&change, Answer::ExecutedByHand)?
    {
        by_hand::record(&mut change, action, by, reference, pending.question.as_ref())?;
        late::count_by_hand(&mut change, step, action)?;
    }
    four_eyes::record_rule(&mut change, step, call.caller())?;
    permit.record(&mut change, note(&decide.decision))?;
    match (&decide.decision, kind, action) {
        (Decision::Failed { note }, ..) => fail_step(&mut change, step, by, note)?,
        (Decision::Completed(submission), StepKind::Agent(work) | StepKind::Task { work, .. }, _) => {
            if item.escalation.is_none() {
                return work::submit(call, change, step, work, submission);
            }
            late::count_open_actions(&mut change, step)?;
            complete_escalated(call, &mut change, step, work, submission)?;
        }
        (Decision::Returned { note }, StepKind::Agent(_) | StepKind::Task { .. }, _) => {
            return_or_ask_again(call, &mut change, &pending, permit, note)?;
        }
        (Decision::Skipped { note }, _, Some(action)) => {
            skip::record(&mut change, step, action, note)?;
            let note = format!("Action {action} is skipped. Continue after it.");
            return_step::execute(&mut change, permit, step, by, note, Calling::Anew)?;
        }
        (Decision::ExecutedByHand { .. }, _, Some(action)) => {
            let note = format!("Action {action} was made by hand. Continue after it.");
            return_step::execute(&mut change, permit, step, by, note, Calling::Anew)?;
        }
        (Decision::Approved { note }, StepKind::Approve { next, .. }, _) => {
            let rules = call.rules(&change.head.process)?;
            forecast::accept_seen(&mut change, rules, item.number, call.caller())?;
            let note = note.clone().filter(|n| !n.trim().is_empty());
            complete(&mut change, step, by, Record::Approved { note })?;
            follow(&mut change, step, *next)?;
        }
        (Decision::ApprovedAmong { count }, StepKind::Approve { next, .. }, _) => {
            complete(&mut change, step, by, Record::Approved { note: None })?;
            change.emit(Event::OneOfSeveral { step: position(step)?, count: *count })?;
            follow(&mut change, step, *next)?;
        }
        (Decision::LeftOut { actions, note }, StepKind::Approve { next, .. }, _) => {
            if amendable(&change, step)?.leave_out(&mut change, actions, note)? {
                let note = Some(note.clone()).filter(|note| !note.is_empty());
                complete(&mut change, step, by, Record::Approved { note })?;
                follow(&mut change, step, *next)?;
            }
        }
        (Decision::Corrected { action, pointer, value, note }, StepKind::Approve { .. }, _) => {
            amendable(&change, step)?.correct(&mut change, *action, pointer, value, note)?;
        }
        (Decision::Rejected { note }, StepKind::Approve { on_reject, .. }, _) => {
            reject(&mut change, step, *on_reject, by, note)?;
        }
        _ => return Err(Fatal("a work item offers a decision that its step does not support".to_owned()).into()),
    }
    call.catch_up_and_finish(change)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other decisions are always possible")]
fn no_action(decision: &Decision) -> Refusal {
    let verb = match decision {
        Decision::Skipped { .. } => "skip",
        Decision::LeftOut { .. } => "leave out",
        Decision::Corrected { .. } => "correct",
        _ => "record as made by hand",
    };
    refuse::conflict(
        "no_action",
        &format!("This work item has no action that you can {verb}. Choose another decision."),
    )
}

fn amendable(change: &Change, step: StepIndex) -> Result<AmendableApproval, Fatal> {
    AmendableApproval::of(Facts::of(change), step)?.ok_or_else(|| Fatal("an amendment without actions".to_owned()))
}

/// The first of two people closes her work item, and the second one gets a new item with the same question.
fn return_or_ask_again(
    call: &WriteCall,
    change: &mut Change,
    pending: &PendingQuestion,
    permit: Permit<'_>,
    note: &str,
) -> Result<(), Fatal> {
    let (caller, step) = (call.caller(), pending.step);
    match pending.question.clone() {
        Some(Question::StoppedCall(mut stopped)) if permit.needs_second_person => {
            stopped.first_person = caller.own_names().map(str::to_owned).collect();
            let names_limits = replay::WAIVERS_BY_LIMIT.applies(change.store)?;
            stopped.first_limits = names_limits.then(|| permit.limits().to_vec());
            // The new item stays in the group that they have chosen.
            let choosers = choosers::get(change.store, &change.head, change.process(), step)?;
            ask(change, step, Question::StoppedCall(stopped))?;
            return if choosers.is_empty() { Ok(()) } else { choosers::replace(change, step, &choosers) };
        }
        Some(question) => waivers::grant(change, step, &question, &caller.id, permit.limits())?,
        None => {}
    }
    return_step::execute(change, permit, step, &caller.id, note.to_owned(), Calling::Anew)
}

/// The reference of an action that the person has executed by hand. A client of the protocol completes the step, and cites a document. Another
/// route could mean that the action was not executed.
fn reference<'a>(decision: &'a Decision, step: &StepKind) -> Option<&'a str> {
    if let Decision::ExecutedByHand { reference } = decision {
        return Some(reference);
    }
    let (Decision::Completed(work), StepKind::Agent(Work { next: Next::One(_), .. })) = (decision, step) else {
        return None;
    };
    work.evidence.iter().flatten().find(|item| item.kind == EvidenceKind::Link).map(|item| item.reference.as_str())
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
    call: &WriteCall,
    change: &mut Change,
    step: StepIndex,
    work: &Work,
    given: &Submission,
) -> Result<(), CommandError> {
    let escalated = change.head.steps[step].check.escalated;
    let escalation = escalated.map(|check| data::escalation(check.at, &change.journal)).transpose()?;
    let with_candidate =
        escalation.as_ref().filter(|_| given.output.is_none()).map(|e| complement(given, &e.candidate));
    let submitted = SubmittedWork {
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
        Decision::Approved { .. }
        | Decision::ApprovedAmong { .. }
        | Decision::LeftOut { .. }
        | Decision::Corrected { .. } => "approved",
        Decision::Rejected { .. } => "rejected",
        Decision::Returned { .. } | Decision::Skipped { .. } | Decision::ExecutedByHand { .. } => "returned",
        Decision::Failed { .. } => "failed",
    }
}

fn answer(decision: &Decision) -> Answer {
    match decision {
        Decision::Completed(_) => Answer::Complete,
        Decision::Approved { .. } => Answer::Approve,
        Decision::ApprovedAmong { .. } => Answer::ApproveSeveral,
        Decision::Rejected { .. } => Answer::Reject,
        Decision::Returned { .. } => Answer::Return,
        Decision::Skipped { .. } => Answer::Skip,
        Decision::ExecutedByHand { .. } => Answer::ExecutedByHand,
        Decision::Failed { .. } => Answer::Fail,
        Decision::LeftOut { .. } => Answer::LeaveOut,
        Decision::Corrected { .. } => Answer::Correct,
    }
}

fn note(decision: &Decision) -> &str {
    match decision {
        Decision::Rejected { note }
        | Decision::Returned { note }
        | Decision::Skipped { note }
        | Decision::Failed { note }
        | Decision::LeftOut { note, .. }
        | Decision::Corrected { note, .. }
        | Decision::ExecutedByHand { reference: note } => note,
        Decision::Approved { note } => note.as_deref().unwrap_or_default(),
        Decision::Completed(_) | Decision::ApprovedAmong { .. } => "",
    }
}
