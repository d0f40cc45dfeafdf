//! The rules of 0.6.0 that feature level 8 has replaced.

mod bindings;

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::condition::at_mut;

pub(super) use self::bindings::close_bindings;
use crate::shard::effects::context::Context;
use crate::shard::effects::earlier::{self, Earlier};
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::plan::{Action, ActionRow};
use crate::shard::effects::takeovers::{self, Takeover};
use crate::shard::effects::waivers::{Waiver, Waivers};
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// Finds only the effects of the action's own step and tool.
pub(crate) fn earlier_effects(ledger: &Ledger<'_>, waivers: &Waivers, action: &Action) -> Result<Earlier, Fatal> {
    let (facts, step) = (ledger.facts, action.row.executed_in as StepIndex);
    let queue = BTreeSet::from_iter(ledger.queue(step));
    let takeovers = Takeover::all(facts, step)?;
    let by_action = takeovers::by_action(&takeovers);
    let completed = |number| by_action.get(&number).map(|takeover| takeover.of_action(number));
    // An earlier release has asked about the action's own completion.
    let answered = Waiver::PassedOver { step: action.row.executed_in, attempt: facts.head.steps[step].history.len() };
    let mut effects = Vec::from_iter(completed(action.number).filter(|_| waivers.get(&answered).is_none()));
    for number in (1..=ledger.plan.last).filter(|number| !queue.contains(number)) {
        let row = ActionRow::of(facts, number)?;
        let effect = earlier::of_action(number, &EffectState::of(facts, &row)?, completed(number));
        if effect.is_some()
            && row.executed_in == action.row.executed_in
            && Action::of(facts, number)?.call.tool == action.call.tool
        {
            effects.extend(effect);
        }
    }
    Ok(Earlier { effects, of_later_actions: Vec::new() })
}

/// Puts the agent's values back into the arguments of an action, for the name of its intent record.
/// If it was replaced, returns which copy the agent's proposal was.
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
