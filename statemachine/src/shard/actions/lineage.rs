//! A corrected action and the agent's proposal are one effect, although they have two numbers.
//!
//! For example, Kim corrects 48 to 40, and that is paid. After a restore or a rework, the run has the proposal of 48 again. It must not be paid, too.

use std::collections::BTreeMap;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::condition::at_mut;

use super::context::Context;
use super::plan::{Action, ActionRow};
use super::state::State;
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// Puts the agent's values back into the arguments of an action. If it was replaced, returns which copy the agent's proposal was.
pub(crate) fn undo_corrections(facts: Facts<'_>, action: u32, arguments: &mut Value) -> Result<Option<u32>, Fatal> {
    let amendments = Context::of(facts)?.recorded_amendments(facts)?;
    let proposer = &facts.head.steps[ActionRow::of(facts, action)?.proposed_in as StepIndex];
    let since = proposer.current.map_or(0, |completion| completion.at.revision);
    let mut number = action;
    for amendment in amendments.iter().rev().filter(|it| it.revision > since).map(|it| &it.amendment) {
        let Some((old, _)) = amendment.replaced.iter().find(|(_, new)| *new == number) else { continue };
        if let Some(correction) = amendment.correction.as_ref().filter(|correction| correction.action == *old)
            && let Some(value) = at_mut(arguments, &correction.pointer)
        {
            value.clone_from(&correction.from);
        }
        number = *old;
    }
    (number != action).then(|| Ok(Action::of(facts, number)?.copy)).transpose()
}

/// Maps each replaced action to the one that took its place, if a call of that one counts.
pub(super) fn called_successors(facts: Facts<'_>) -> Result<BTreeMap<u32, u32>, Fatal> {
    let mut last = BTreeMap::new();
    for recorded in Context::of(facts)?.recorded_amendments(facts)?.iter().rev() {
        for (old, new) in &recorded.amendment.replaced {
            let successor = last.get(new).copied().unwrap_or(*new);
            last.entry(*old).or_insert(successor);
        }
    }
    let is_called = |number| Ok::<_, Fatal>(matches!(State::of_number(facts, number)?, State::Called(..)));
    let mut called = BTreeMap::new();
    for (old, new) in last {
        if is_called(new)? && !is_called(old)? {
            called.insert(old, new);
        }
    }
    Ok(called)
}
