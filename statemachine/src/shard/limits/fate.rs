//! Tells a counter what has become of a reservation.
//!
//! A reservation is good only for the claim that made it, and a claim that has ended never returns. So no clock and no fence is needed:
//! once this says that the call was not executed, only a person or a late outcome changes that. It then counts as a [late use](super::late).

use agentprocess::StepIndex;
use quorate_proto::call_state::CallState;
use quorate_proto::limits::{Fate, Hold};

use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::plan::ActionRow;
use crate::shard::run::facts::Facts;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

pub(super) fn of(store: &dyn Read, definitions: &Definitions, hold: Hold) -> Result<Fate, Fatal> {
    let Hold { run, action: number, claim } = hold;
    // The run is deleted, so nobody can show that its call was not executed.
    let Some(head) = read::any_head(store, run)? else { return Ok(Fate::Counts) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, run));
    let facts = Facts::stored(&definition.process, &head, &journal);
    let Some(action) = ActionRow::find(facts, number)? else { return Ok(Fate::Counts) };
    let has_ended = head.ended.is_some();
    if let Some(call) = EffectState::of(facts, &action)?.call() {
        return Ok(match call.row.state() {
            CallState::Done | CallState::Happened | CallState::WrittenOff => Fate::Counts,
            CallState::Failed if has_ended => Fate::Counts,
            CallState::Failed | CallState::Unknown => Fate::Open,
            // What a person has executed by hand has a use of its own.
            CallState::ExecutedByHand | CallState::NotExecuted | CallState::Denied => Fate::NotExecuted,
        });
    }
    let present = head.steps[action.executed_in as StepIndex].claim.as_ref();
    let can_begin = !has_ended && present.is_some_and(|present| present.number == claim);
    // A person has said that it did not happen, but its agent can still report that it did.
    let calls = action.call.map(|last| Calls::of_call(store, run, action.executed_in, last)).transpose()?;
    let is_retried = !has_ended && !action.is_skipped && calls.is_some_and(|of| of.rows.iter().any(CallRow::is_freed));
    Ok(if can_begin || is_retried { Fate::Open } else { Fate::NotExecuted })
}
