//! An action as an effect: the call that its tool gets, and what has become of it.

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::call_state::CallState;
use quorate_proto::tools::{CallResult, ToolCall};

use super::calls::{CallRow, Calls};
use super::identity::{CallCopy, identity};
use super::plan::{Action, ActionRow};
use super::{references, results};
use crate::replay;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

pub(crate) struct Effect {
    pub(crate) action: Action,
    pub(crate) state: EffectState,
    /// The proposed call, with results in place of its references.
    pub(crate) call: ToolCall,
    /// Why a reference has stayed as it was proposed.
    pub(crate) missing_result: Option<String>,
    /// Which of several equal calls it is.
    pub(crate) copy: u32,
    /// The copy that its first call must reserve. An action without references has got its own with its proposal.
    pub(super) new_copy: Option<CallCopy>,
}

/// The calls that count decide it, so it cannot contradict the journal.
pub(crate) enum EffectState {
    /// No call of it counts.
    Open,
    Running(Box<CountedCall>),
    /// Its call has failed, or has no known outcome.
    Maybe(Box<CountedCall>),
    Done(Box<CountedCall>),
    Skipped,
}

/// The call that says most about an effect.
pub(crate) struct CountedCall {
    pub(crate) number: u32,
    pub(crate) row: CallRow,
}

impl Effect {
    pub(crate) fn of(facts: Facts<'_>, number: u32) -> Result<Self, Fatal> {
        let action = Action::of(facts, number)?;
        let mut arguments = Value::from(action.call.arguments.clone());
        let has_references = references::has_any(&arguments);
        let missing_result = references::resolve(&mut arguments, &|earlier| {
            let state = EffectState::of_number(facts, earlier)?;
            if state.is_done() { state.result(facts) } else { Ok(None) }
        })?;
        let call = ToolCall { arguments: arguments.as_object().cloned().unwrap_or_default(), ..action.call.clone() };
        let state = EffectState::of(facts, &action.row)?;
        let mut effect = Self { copy: action.copy, new_copy: None, action, state, call, missing_result };
        if has_references && replay::RESOLVED_COPIES.applies(facts.store())? {
            effect.find_copy(facts)?;
        }
        Ok(effect)
    }

    pub(crate) fn step(&self) -> StepIndex {
        self.action.row.executed_in as StepIndex
    }

    /// Its references can resolve to the arguments of another action. It then is a further copy of that call.
    fn find_copy(&mut self, facts: Facts<'_>) -> Result<(), Fatal> {
        let ActionRow { executed_in, call: last, .. } = self.action.row;
        if let Some(last) = last {
            let digest = identity((facts.head.run, executed_in), &self.call, None);
            if let Some(own) =
                Calls::holding(facts, executed_in, last)?.get(last).filter(|own| own.details.digest == digest)
            {
                self.copy = own.effect;
                return Ok(());
            }
        }
        if self.missing_result.is_none() {
            let copy = CallCopy::first_free(facts, executed_in, &self.call, |_| true)?;
            self.copy = copy.number;
            self.new_copy = Some(copy);
        }
        Ok(())
    }
}

impl EffectState {
    pub(crate) fn of(facts: Facts<'_>, row: &ActionRow) -> Result<Self, Fatal> {
        let without_call = if row.is_skipped { Self::Skipped } else { Self::Open };
        let Some(last) = row.call else { return Ok(without_call) };
        let calls = Calls::holding(facts, row.executed_in, last)?;
        let action = calls.get(last).and_then(|call| call.details.action);
        let counted = calls.of_action(action).filter(|(_, call)| call.counts());
        let Some((number, call)) = counted.max_by_key(|(number, call)| (call.state().is_done(), *number)) else {
            return Ok(without_call);
        };
        let counted = Box::new(CountedCall { number, row: call.clone() });
        Ok(if call.state().is_done() {
            Self::Done(counted)
        } else if call.is_running(&facts.head.steps[row.executed_in as StepIndex]) {
            Self::Running(counted)
        } else {
            Self::Maybe(counted)
        })
    }

    pub(crate) fn of_number(facts: Facts<'_>, number: u32) -> Result<Self, Fatal> {
        Self::of(facts, &ActionRow::of(facts, number)?)
    }

    pub(crate) fn call(&self) -> Option<&CountedCall> {
        match self {
            Self::Running(call) | Self::Maybe(call) | Self::Done(call) => Some(call),
            Self::Open | Self::Skipped => None,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self, Self::Done(_))
    }

    /// Whether the next action may follow. That never changes back.
    pub(crate) fn is_finished(&self) -> bool {
        match self {
            Self::Done(_) | Self::Skipped => true,
            Self::Open | Self::Running(_) | Self::Maybe(_) => false,
        }
    }

    pub(crate) fn result(&self, facts: Facts<'_>) -> Result<Option<CallResult>, Fatal> {
        let recorded = self.call().and_then(|call| call.row.recorded());
        recorded.map(|revision| results::result(facts.journal, revision)).transpose()
    }

    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Running(_) => "running",
            Self::Done(call) if call.row.state() == CallState::ExecutedByHand => "made_by_hand",
            Self::Maybe(call) | Self::Done(call) => call.row.outcome().as_str(),
            Self::Skipped => "skipped",
        }
    }
}
