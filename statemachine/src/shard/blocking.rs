//! Blocks open steps while their gates are closed (GATES).

use super::run::advance::reach;
use super::run::change::Change;
use super::run::event::Event;
use super::run::gates::lacking_at;
use super::run::head::{StepState, position};
use super::tools;
use crate::store::Fatal;

/// Blocks one open step whose gate has closed, or opens one whose gate is open again. Returns whether there was one.
///
/// A claim runs on, since its agent may have paid already. So does a parallel step.
pub(crate) fn enforce(change: &mut Change) -> Result<bool, Fatal> {
    let gates = change.gates()?;
    if gates.is_empty() && change.head.steps.iter().all(|step| step.state != Some(StepState::Blocked)) {
        return Ok(false);
    }
    for (index, (step, state)) in change.process().steps.iter().zip(&change.head.steps).enumerate() {
        let is_blocked = state.state == Some(StepState::Blocked);
        if !state.is_open() || state.claim.is_some() || (step.is_parallel() && !is_blocked) {
            continue;
        }
        let lacking = lacking_at(change, index)?;
        if is_blocked && lacking.is_empty() {
            reach(change, index)?;
            debug_assert_ne!(change.head.steps[index].state, Some(StepState::Blocked), "a closed gate was opened");
            return tools::after_block(change, index).map(|()| true);
        }
        if !is_blocked && !lacking.is_empty() {
            debug_assert!(
                matches!(state.state, Some(StepState::Ready | StepState::Waiting)),
                "a gate blocks a step that is {:?}",
                state.state
            );
            return change.emit(Event::Blocked { step: position(index)?, lacking }).map(|()| true);
        }
    }
    Ok(false)
}
