//! What has become of an action. A call that counts decides that, so it cannot contradict the journal.

use agentprocess::StepIndex;
use quorate_proto::call_state::CallState;
use quorate_proto::tools::CallResult;

use super::plan::ActionRow;
use crate::shard::run::gates::Facts;
use crate::shard::tools::{CallRow, Calls, view};
use crate::store::Fatal;

pub(crate) enum State {
    /// No call of it counts.
    Open,
    Skipped,
    /// The call that says most about it, with its number.
    Called(u32, Box<CallRow>),
}

impl State {
    pub(crate) fn of(facts: Facts<'_>, row: &ActionRow) -> Result<Self, Fatal> {
        let Some(last) = row.call else { return Ok(if row.is_skipped { Self::Skipped } else { Self::Open }) };
        let mut calls = Calls::of_call(facts.store(), facts.head.run, row.made_in, last)?;
        if calls.get(last).is_none() {
            // The present change has recorded it.
            calls = Calls::with_written(facts, row.made_in)?;
        }
        let action = calls.get(last).and_then(|call| call.details.action);
        let counted = calls.of_action(action).filter(|(_, call)| call.counts());
        Ok(match counted.max_by_key(|(number, call)| (call.state().is_done(), *number)) {
            Some((number, call)) => Self::Called(number, Box::new(call.clone())),
            None if row.is_skipped => Self::Skipped,
            None => Self::Open,
        })
    }

    pub(crate) fn of_number(facts: Facts<'_>, number: u32) -> Result<Self, Fatal> {
        Self::of(facts, &ActionRow::of(facts, number)?)
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self, Self::Called(_, call) if call.state().is_done())
    }

    /// Whether the next action may follow. That never changes back.
    pub(crate) fn is_finished(&self) -> bool {
        self.is_done() || matches!(self, Self::Skipped)
    }

    pub(super) fn result(&self, facts: Facts<'_>) -> Result<Option<CallResult>, Fatal> {
        let Self::Called(_, call) = self else { return Ok(None) };
        call.recorded().map(|revision| view::result(facts.journal, revision)).transpose()
    }

    pub(super) fn name(&self, facts: Facts<'_>, row: &ActionRow) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Skipped => "skipped",
            Self::Called(_, call) if call.is_running(&facts.head.steps[row.made_in as StepIndex]) => "running",
            Self::Called(_, call) if call.state() == CallState::MadeByHand => "made_by_hand",
            Self::Called(_, call) => call.outcome().as_str(),
        }
    }
}

pub(super) fn unfinished(facts: Facts<'_>, queue: &[u32]) -> Result<Vec<u32>, Fatal> {
    let mut open = Vec::new();
    for number in queue {
        if !State::of_number(facts, *number)?.is_finished() {
            open.push(*number);
        }
    }
    Ok(open)
}
