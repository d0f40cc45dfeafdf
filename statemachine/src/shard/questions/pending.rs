//! What a person answers: an open work item, a recorded call, or the confirmation of a restored run.

use agentprocess::StepIndex;
use quorate_proto::question::{Answer, Question, QuestionKind};
use quorate_proto::tools::CallOutcome;

use super::ask;
use super::table::{self, Check};
use crate::replay;
use crate::shard::actions::amend::AmendableApproval;
use crate::shard::actions::by_hand;
use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::plan::Plan;
use crate::shard::people::four_eyes::is_approval;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

pub(crate) struct PendingQuestion {
    pub(crate) step: StepIndex,
    pub(crate) kinds: Vec<QuestionKind>,
    /// The question, if the server has asked it.
    pub(crate) question: Option<Question>,
    /// The number of the work item.
    pub(crate) item: Option<u32>,
    pub(crate) call: Option<u32>,
    /// The names of the first of two people, once she has answered.
    pub(super) first_person: Vec<String>,
}

impl PendingQuestion {
    pub(super) fn new(step: StepIndex, kind: QuestionKind) -> Self {
        Self { step, kinds: vec![kind], question: None, item: None, call: None, first_person: Vec::new() }
    }

    /// Returns the pending question of a step with an open work item.
    pub(crate) fn of_item(change: &Change, step: StepIndex) -> Result<Self, Fatal> {
        let item = change.head.steps[step].item.as_ref().map(|item| item.number);
        let Some(question) = ask::open(Facts::of(change), step)? else {
            return Ok(Self { item, ..Self::new(step, kind_of_item(change, step)?) });
        };
        let first_person =
            if let Question::StoppedCall(stopped) = &question { stopped.first_person.clone() } else { Vec::new() };
        Ok(Self { step, kinds: question.kinds(), question: Some(question), item, call: None, first_person })
    }

    pub(crate) fn of_call(step: StepIndex, number: u32, row: &CallRow) -> Self {
        Self { call: Some(number), first_person: row.details.asked_by.clone(), ..Self::new(step, kind_of_call(row)) }
    }

    /// Returns the question of a step that waits after a restore. The run may not have reached it.
    pub(crate) fn of_restored_step(step: StepIndex) -> Self {
        Self::new(step, QuestionKind::RestoredRun)
    }

    /// The action, if an answer is about that one alone.
    pub(super) fn only_action(&self, change: &Change) -> Result<Option<u32>, Fatal> {
        let call = match &self.question {
            Some(Question::UnknownCall { call, .. } | Question::FailedAction { call, .. }) => Some(*call),
            Some(question @ (Question::StoppedCall(_) | Question::MissingResult { .. })) => {
                return Ok(question.stopped_action());
            }
            Some(_) | None => self.call,
        };
        let Some(call) = call else { return Ok(None) };
        let calls = Calls::in_change(change, self.step)?.or_past(change.store, call)?;
        Ok(calls.get(call).and_then(|row| row.details.action))
    }

    /// Whether `second_person` keeps the person who reassigns the work item from returning its step.
    pub(crate) fn excludes_choosers(&self, change: &Change) -> Result<bool, Fatal> {
        let is_checked = table::return_needs(&self.kinds, Check::NotChooser);
        Ok(is_checked && replay::QUESTIONS.applies(change.store)?)
    }

    /// Whether the state of the run allows this decision about the work item. The outcome of an earlier call can arrive after the question.
    pub(crate) fn is_possible(&self, change: &Change, answer: Answer) -> Result<bool, Fatal> {
        let action = self.question.as_ref().and_then(Question::stopped_action);
        let amendable = || AmendableApproval::of(Facts::of(change), self.step);
        match (answer, action) {
            (Answer::Skip, Some(action)) => Ok(self.question.as_ref().is_some_and(Question::can_skip)
                && Ledger::of(Facts::of(change))?.can_skip(self.step, action)?),
            (Answer::ExecutedByHand, Some(action)) => by_hand::is_possible(change, self.step, action),
            (Answer::LeaveOut, _) => Ok(amendable()?.is_some_and(|item| item.can_leave_out())),
            (Answer::Correct, _) => amendable()?.map_or(Ok(false), |item| item.can_correct(Facts::of(change))),
            _ => Ok(!matches!(answer, Answer::Skip | Answer::ExecutedByHand)),
        }
    }
}

fn kind_of_call(row: &CallRow) -> QuestionKind {
    match row.outcome() {
        CallOutcome::Done => QuestionKind::DoneCall,
        CallOutcome::Failed => QuestionKind::FailedCall,
        CallOutcome::Unknown | CallOutcome::NotExecuted => QuestionKind::UnknownCall,
    }
}

/// An agent can escalate its step before the server does. A return then has the same effect, so it is the same question.
fn kind_of_item(change: &Change, step: StepIndex) -> Result<QuestionKind, Fatal> {
    let (facts, state) = (Facts::of(change), &change.head.steps[step]);
    if state.item.as_ref().is_none_or(|item| item.escalation.is_none()) {
        return Ok(if is_approval(change.process(), step) { QuestionKind::Approval } else { QuestionKind::Task });
    }
    if state.check.escalated.is_some() {
        return Ok(QuestionKind::UnsureCheck);
    }
    let calls = Calls::in_change(change, step)?;
    let mut unreconciled = calls.rows.iter().filter(|row| row.details.is_unreconciled).map(kind_of_call);
    if let Some(kind) = unreconciled.find(|kind| *kind != QuestionKind::DoneCall) {
        return Ok(kind);
    }
    let mut queue = if change.head.test { Vec::new() } else { Plan::of(facts)?.queue(facts, step) };
    if !replay::ANY_OPEN_ACTION.applies(change.store)? {
        // 0.5.0 looks only at the last action, which can be done before the others after a rework.
        queue = Vec::from_iter(queue.pop());
    }
    // The last action is nearly always the last to finish.
    for number in queue.into_iter().rev() {
        if !EffectState::of_number(facts, number)?.is_finished() {
            return Ok(QuestionKind::EscalatedActions);
        }
    }
    Ok(QuestionKind::Escalation)
}
