//! Calls that an agent proposes, a person approves, and a later step makes (ACTIONS, `docs/contributors/adr/actions.md`).
//!
//! For example, the agent of `assess` calls `shop/refund` with 4,800. The shard stores that call as action 1 ([`propose`]), and the
//! accepted submission fixes it ([`completion`]). The gate of `pay` finds it above the threshold, so the run must go through
//! the approval, whose work item records that it shows action 1 ([`shown`]). The agent of `pay` then asks for action 1, and gets the
//! stored arguments if the [ledger](super::effects) admits it. From there on, it is a call like any other in the [journal](super::tools).

pub(crate) mod amend;
pub(crate) mod by_hand;
pub(crate) mod completion;
pub mod correction;
pub(crate) mod decisions;
pub(crate) mod in_claim;
mod names;
pub(crate) mod propose;
pub mod secrets;
pub(crate) mod shown;
pub(crate) mod skip;
pub mod view;
mod voiding;

use agentprocess::StepKind;

use super::effects::context;
use super::effects::plan::Plan;
use super::questions::ask;
use super::run::change::Change;
use super::run::facts::Facts;
use super::run::head::StepState;
use crate::store::Fatal;

/// Follows each change of a run, so that no way to end a claim or to open an approval is forgotten.
pub(crate) fn after_change(change: &mut Change) -> Result<(), Fatal> {
    context::update(change)?;
    let mut plan = Plan::of(Facts::of(change))?;
    let mut has_changed = plan.drop_abandoned_drafts(&change.head);
    let opened_before = change.before.as_ref().map_or(0, |before| before.items);
    for step in (0..change.head.steps.len()).filter(|_| change.head.items > opened_before).collect::<Vec<_>>() {
        let item = change.head.steps[step].item.as_ref().map(|item| item.number);
        let Some(item) = item.filter(|number| *number > opened_before) else { continue };
        if matches!(change.process().steps[step].kind, StepKind::Approve { .. }) {
            has_changed |= shown::record(change, &mut plan, step, item)?;
        } else if let Some(question) = ask::open(Facts::of(change), step)? {
            has_changed |= shown::record_question(change, &mut plan, step, item, &question)?;
        }
    }
    let open_before = change.before.iter().flat_map(|before| before.steps.iter().enumerate());
    let open_before: Vec<_> =
        open_before.filter_map(|(step, state)| Some((step, state.item.as_ref()?.number))).collect();
    for (step, item) in open_before {
        if !plan.shown.contains_key(&item)
            && matches!(change.process().steps[step].kind, StepKind::Approve { .. })
            && change.head.ended.is_none()
            && change.head.steps[step].state == Some(StepState::Done)
        {
            has_changed |= shown::record_late(change, &mut plan, step, item)?;
        }
    }
    if has_changed {
        plan.store(change);
    }
    Ok(())
}
