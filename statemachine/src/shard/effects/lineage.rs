//! A corrected action and the agent's proposal are one effect, although they have two numbers.
//!
//! For example, Kim corrects 48 to 40, and that is paid. After a restore or a rework, the run has the proposal of 48 again.
//! It must not be paid, too. But if the agent then proposes both 48 and 40, those are two effects.

use std::collections::BTreeMap;

use super::context::Context;
use super::effect::EffectState;
use super::plan::List;
use crate::replay;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// Whether an approver has corrected the action, or one that it refers to.
pub(super) fn is_corrected(facts: Facts<'_>, action: u32) -> Result<bool, Fatal> {
    let amendments = Context::of(facts)?.recorded_amendments(facts)?;
    Ok(amendments.iter().flat_map(|recorded| &recorded.amendment.replaced).any(|(_, new)| *new == action))
}

/// The corrected actions that are in a list in place of the agent's proposal.
pub(super) fn stand_ins(facts: Facts<'_>) -> Result<impl Iterator<Item = u32>, Fatal> {
    Ok(Context::of(facts)?.stand_ins.into_keys())
}

/// Which action a proposal stands for in one draft.
pub(crate) struct StandIns {
    /// See [`called_successors`].
    successors: BTreeMap<u32, u32>,
    /// The actions of the draft. Each has the proposal for which it stands, unless the agent has proposed it itself.
    drafted: BTreeMap<u32, Option<u32>>,
}

impl StandIns {
    pub(crate) fn of(facts: Facts<'_>, draft: &List) -> Result<Self, Fatal> {
        let successors = called_successors(facts)?;
        let mut drafted = BTreeMap::new();
        if !successors.is_empty() && replay::STAND_INS.applies(facts.store())? {
            let noted = Context::of(facts)?.stand_ins;
            drafted.extend(draft.numbers().map(|number| (number, noted.get(&number).copied())));
        }
        Ok(Self { successors, drafted })
    }

    /// The corrected call that has taken the place of a proposal, or that proposal itself. One call stands for only one proposal.
    pub(crate) fn present(&self, proposed: u32) -> u32 {
        let is_free = |successor: &u32| self.drafted.get(successor).is_none_or(|original| *original == Some(proposed));
        self.successors.get(&proposed).copied().filter(is_free).unwrap_or(proposed)
    }

    /// The proposal in whose place the draft has this action.
    pub(crate) fn original(&self, action: u32) -> Option<u32> {
        self.drafted.get(&action).copied().flatten()
    }

    /// Notes that the draft gets `action` for a proposal.
    pub(crate) fn note(&self, change: &mut Change, proposed: u32, action: u32) -> Result<(), Fatal> {
        if self.successors.values().all(|successor| *successor != action) || !replay::STAND_INS.applies(change.store)? {
            return Ok(());
        }
        let mut context = Context::of(Facts::of(change))?;
        context.stand_ins.remove(&action);
        context.stand_ins.extend((proposed != action).then_some((action, proposed)));
        context.store(change);
        Ok(())
    }
}

/// Maps each replaced action to the one that took its place, if a call of that one counts.
fn called_successors(facts: Facts<'_>) -> Result<BTreeMap<u32, u32>, Fatal> {
    let mut last = BTreeMap::new();
    for recorded in Context::of(facts)?.recorded_amendments(facts)?.iter().rev() {
        for (old, new) in &recorded.amendment.replaced {
            let successor = last.get(new).copied().unwrap_or(*new);
            last.entry(*old).or_insert(successor);
        }
    }
    let is_called = |number| Ok::<_, Fatal>(EffectState::of_number(facts, number)?.call().is_some());
    let mut called = BTreeMap::new();
    for (old, new) in last {
        if is_called(new)? && !is_called(old)? {
            called.insert(old, new);
        }
    }
    Ok(called)
}
