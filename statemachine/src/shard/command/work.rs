//! Accepts the work of an agent or a person. If its step has a check, an evaluator answers questions about the work
//! first (profile-check §3).
//!
//! The first proposal of a write has no evaluation. If the work meets all requirements, the reply asks the proposer for
//! one. The second proposal contains it. All rules are checked again, since the run may have changed.

use agentprocess::json::Object;
use agentprocess::{StepIndex, Work};
use quorate_proto::shard::Submission;
use quorate_proto::{CallerKind, Evaluation, Reply};

use super::escalate::notify_unattended;
use super::{CommandResult, WriteCall};
use crate::shard::finish::finish;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::change::Change;
use crate::shard::run::data;
use crate::shard::run::event::{CheckEscalation, Event};
use crate::shard::run::head::position;
use crate::shard::submission::accept::{SubmittedWork, accept, complete, work_record};
use crate::shard::submission::verdict::{CheckResult, Verdict, judge};
use crate::store::Fatal;

/// A person decides about an agent's work after this many calls without an answer of the evaluator (CHK-ERROR).
const UNANSWERED_MAX: u32 = 3;

/// Completes the step of the submitted work, unless its check prevents that.
pub(super) fn submit(
    call: &WriteCall,
    mut change: Change,
    step: StepIndex,
    work: &Work,
    submission: &Submission,
) -> CommandResult {
    let evaluated = work.check.as_ref().zip(call.write.evaluation.as_ref());
    let verdict = evaluated.map(|(check, evaluation)| (judge(check, evaluation, call.at), evaluation));
    let submitted = SubmittedWork {
        by: &call.caller().id,
        is_person: call.caller().kind == CallerKind::Human,
        submission,
        check: verdict.as_ref().map(|(verdict, _)| &verdict.record),
    };
    let accepted = accept(&change, step, work, &submitted, call.context().run_data_bytes_max)?;
    match (&work.check, verdict) {
        (Some(_), None) => start_evaluation(call, change, step),
        (Some(check), Some((verdict, evaluation))) if verdict.result != CheckResult::Pass && !check.advisory => {
            block(call, change, step, (work, submission), verdict, evaluation)
        }
        (Some(_) | None, _) => {
            complete(&mut change, step, accepted)?;
            call.catch_up_and_finish(change)
        }
    }
}

/// Holds the step for this call until its evaluation arrives, for a limited time.
fn start_evaluation(call: &WriteCall, mut change: Change, step: StepIndex) -> CommandResult {
    let state = &change.head.steps[step];
    let until = match &state.check.running {
        // A repeated call prolongs the evaluation only during the lease. So the claim ends in any case (CHK-LEASE).
        Some(running) if state.claim.as_ref().is_some_and(|claim| claim.expires <= call.at) => running.until,
        Some(_) | None => call.at.plus(call.context().check_time),
    };
    let step = position(step)?;
    change.emit(Event::EvaluationStarted { step, call: call.write.fingerprint, until })?;
    let reply = Reply::NeedsEvaluation { revision: change.run_revision(), step };
    Ok((finish(change, &call.caller().id)?, reply))
}

/// Refuses work that has failed its check, or lets a person decide.
fn block(
    call: &WriteCall,
    mut change: Change,
    step: StepIndex,
    (work, submission): (&Work, &Submission),
    verdict: Verdict,
    evaluation: &Evaluation,
) -> CommandResult {
    let (run, step_number, state) = (change.head.run, position(step)?, &change.head.steps[step]);
    let is_last_try = state.claim.is_some() && state.check.unanswered + 1 >= UNANSWERED_MAX;
    let Verdict { result, issues, record } = verdict;
    match result {
        CheckResult::Pass => return Err(Fatal(format!("run {run}: a passed check blocks a step")).into()),
        CheckResult::Fail => {
            let event = Event::CheckFailed { step: step_number, issues: issues.clone(), verdict: record };
            return Err(CommandError::Recorded { run, events: vec![event], refusal: refuse::not_accepted(issues) });
        }
        CheckResult::Error if !is_last_try => {
            let event = Event::EvaluationEnded { step: step_number, failed: true };
            return Err(CommandError::Recorded { run, events: vec![event], refusal: refuse::not_evaluated() });
        }
        CheckResult::Unsure | CheckResult::Error => {}
    }
    let version = change.version()?;
    let mut shown = Object::new();
    shown.set("check", record.clone());
    change.emit(Event::CheckEscalated(Box::new(CheckEscalation {
        step: step_number,
        by: call.caller().id.clone(),
        candidate: work_record(work, submission, None),
        issues,
        verdict: record,
        group: version.escalations.clone(),
        bytes: data::value_bytes(&shown.into()),
    })))?;
    if !evaluation.may_have_members {
        notify_unattended(&mut change, step, version);
    }
    call.catch_up_and_finish(change)
}
