//! What a run says about the next call of an action.

use quorate_proto::question::Question;
use quorate_proto::tools::CallOutcome;

use super::Verdict;
use crate::shard::effects::calls::{CALLS_MAX, CallRow};
use crate::shard::effects::candidate::{Candidate, ProposedCall};
use crate::shard::effects::comparison::ToolChange;
use crate::shard::effects::expiry::Validity;
use crate::shard::effects::ledger::Turn;

/// `None` if the run has nothing against it.
pub(super) fn verdict(candidate: &Candidate<'_>, proposed: &ProposedCall) -> Option<Verdict> {
    let action = proposed.number;
    let impossible = |why| Some(Verdict::Ask(Question::ImpossibleAction { action, why }));
    let out_of_turn = |why: &str| Some(Verdict::OutOfTurn(why.to_owned()));
    if proposed.is_test {
        return out_of_turn("A test run makes no action. Submit the step.");
    }
    // Once.
    if proposed.state.is_finished() {
        return Some(Verdict::Finished);
    }
    // Approved.
    if let Some(approval) = &candidate.request.lacking_approval {
        return impossible(format!("The step needs the approval {approval} now."));
    }
    match &proposed.turn {
        Turn::Impossible(why) => return impossible(why.clone()),
        Turn::AllFinished => return Some(Verdict::Finished),
        Turn::Of(next) if *next != action => {
            return out_of_turn(&format!("Action {next} comes before action {action}, and is not done."));
        }
        Turn::Of(_) => {}
    }
    if proposed.has_running_call {
        return out_of_turn("A call of the step has no outcome. Record it with quorate_end_call.");
    }
    let question = open_call(candidate, proposed)
        // This comes before the other doubts, since each of their questions lets a person execute the action by hand.
        .or_else(|| earlier_effects(candidate, proposed))
        .or_else(|| doubt(candidate, proposed));
    question.map(Verdict::Ask)
}

/// Once: an earlier call that may have had an effect. It is one of this action, or one of unknown outcome that a rework has left behind.
fn open_call(candidate: &Candidate<'_>, proposed: &ProposedCall) -> Option<Question> {
    let (calls, action) = (&candidate.new.calls, proposed.number);
    let about = |call, row: &CallRow| {
        let tool = row.tool.clone();
        if row.outcome() == CallOutcome::Failed {
            Question::FailedAction { call, tool }
        } else {
            Question::UnknownCall { call, tool }
        }
    };
    if let Some(call) = proposed.state.call()
        && !(call.row.is_repeatable && candidate.rule().is_some_and(|rule| rule.repeatable))
    {
        return Some(about(call.number, &call.row));
    }
    if calls.action() == Some(action) {
        let why = format!("It was tried {CALLS_MAX} times.");
        return (calls.of_action(Some(action)).count() >= CALLS_MAX)
            .then_some(Question::ImpossibleAction { action, why });
    }
    let is_done = |row: &CallRow| row.counts() && row.outcome() == CallOutcome::Done;
    let is_repeated = |row: &CallRow| calls.rows.iter().any(|it| is_done(it) && it.key_parts() == row.key_parts());
    let is_unknown = |row: &CallRow| row.counts() && row.outcome() == CallOutcome::Unknown && !is_repeated(row);
    let (number, row) = calls.numbered().find(|(_, row)| row.details.is_unreconciled || is_unknown(row))?;
    Some(about(number, row))
}

/// Explained: the effects of a lost run, or of this one.
fn earlier_effects(candidate: &Candidate<'_>, proposed: &ProposedCall) -> Option<Question> {
    let of_lost_run = proposed.lost_run.clone().map(|facts| Question::Restored { needs_check: true, facts });
    of_lost_run.or_else(|| candidate.question_about(&candidate.earlier.effects, &candidate.earlier.of_later_actions))
}

/// As shown: the tool, the time or the arguments are no longer what people have seen.
fn doubt(candidate: &Candidate<'_>, proposed: &ProposedCall) -> Option<Question> {
    let (action, can_skip, tool) = (proposed.number, proposed.can_skip, || candidate.new.call.tool.clone());
    let changed = proposed.tool_change.as_ref().map(|ToolChange { schema, definition, moved }| {
        let (schema, definition, moved) = (schema.clone(), *definition, moved.clone());
        Question::ChangedTool { action, tool: tool(), schema, can_skip, definition, moved }
    });
    let passed_over =
        proposed.was_passed_over.then(|| Question::PassedOverAction { action, tool: tool(), can_skip, earlier: None });
    let mut waivable = changed.into_iter().chain(passed_over);
    if let Some(question) = waivable.find(|question| !candidate.waivers.answer(question, candidate.place)) {
        return Some(question);
    }
    let expired = proposed.validities.iter().find(|validity| validity.is_over(candidate.new.row.details.at));
    if let Some(&Validity { ref approval, allowed_at: given_at, valid_for }) = expired {
        let approval = approval.clone();
        return Some(Question::ExpiredApproval { action, tool: tool(), approval, given_at, valid_for, can_skip });
    }
    proposed.missing_result.clone().map(|why| Question::MissingResult { action, why, can_skip })
}
