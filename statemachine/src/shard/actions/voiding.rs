//! Asks again each approval that has shown an action which is amended now.
//!
//! For example, a director approves €12,000, and then finance corrects that to €11,000. The run goes back to the director as after a
//! rejection, but keeps its actions. In parallel branches, each branch goes back to its first such approval.

use std::collections::BTreeSet;

use agentprocess::{StepIndex, StepKind};

use crate::gates::following;
use crate::shard::effects::calls::{CallKind, Calls};
use crate::shard::effects::plan::Plan;
use crate::shard::people::choosers;
use crate::shard::people::four_eyes::is_approval;
use crate::shard::run::advance::reach;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{StepState, position};
use crate::store::Fatal;

pub(super) struct VoidedApprovals {
    /// The approvals that have shown one of the actions, and count.
    pub(super) given: Vec<StepIndex>,
    /// The approvals that are open, and follow none of the given ones.
    pub(super) open: Vec<StepIndex>,
    /// The given approvals, and all steps after them.
    undone: BTreeSet<StepIndex>,
}

impl VoidedApprovals {
    pub(super) fn of(facts: Facts<'_>, plan: &Plan, actions: &BTreeSet<u32>) -> Result<Self, Fatal> {
        let mut given = Vec::new();
        let mut open = Vec::new();
        for step in (0..facts.head.steps.len()).filter(|step| is_approval(facts.process, *step)) {
            let Some(item) = plan.items_of(step).next() else { continue };
            let list = if facts.head.open_item(item).is_some() {
                &mut open
            } else if facts.counts(step)? {
                &mut given
            } else {
                continue;
            };
            let shown = plan.shown(facts.journal, item)?.map_or_default(|shown| shown.actions);
            list.extend(shown.iter().any(|action| actions.contains(action)).then_some(step));
        }
        let undone = following(facts.process, given.iter().copied(), None);
        open.retain(|step| !undone.contains(step));
        Ok(Self { given, open, undone })
    }

    /// The given approvals that lead to this step.
    pub(super) fn before(&self, facts: Facts<'_>, step: StepIndex) -> Vec<StepIndex> {
        let leads_there =
            |other: &StepIndex| *other != step && following(facts.process, [*other], None).contains(&step);
        self.given.iter().copied().filter(leads_there).collect()
    }

    /// A step in another branch whose work would be lost.
    pub(super) fn busy_step(&self, facts: Facts<'_>) -> Option<StepIndex> {
        let does_work = |step: StepIndex| !is_approval(facts.process, step) && !facts.process.steps[step].is_parallel();
        self.undone.iter().copied().find(|step| facts.head.steps[*step].is_open() && does_work(*step))
    }

    /// A completed step that would wait for a second event, write again, or replace its proposals.
    pub(super) fn unrepeatable_step(&self, facts: Facts<'_>, plan: &Plan) -> Result<Option<StepIndex>, Fatal> {
        for step in self.undone.iter().copied().filter(|step| facts.head.steps[*step].state == Some(StepState::Done)) {
            let calls = Calls::with_written(facts, position(step)?)?;
            if matches!(facts.process.steps[step].kind, StepKind::WaitFor { .. })
                || calls.rows.iter().any(|row| row.details.kind != CallKind::Read)
                || plan.lists.contains_key(&position(step)?)
            {
                return Ok(Some(step));
            }
        }
        Ok(None)
    }

    pub(super) fn apply(&self, change: &mut Change) -> Result<(), Fatal> {
        for step in &self.open {
            replace_item(change, *step)?;
        }
        if self.given.is_empty() {
            return Ok(());
        }
        let facts = Facts::of(change);
        let starts: Vec<_> = self.given.iter().copied().filter(|step| self.before(facts, *step).is_empty()).collect();
        let mut branches = Vec::new();
        for branch in starts.iter().filter_map(|step| facts.process.steps[*step].branch) {
            branches.push((position(branch.parallel)?, position(branch.entry)?));
        }
        let in_state = |is_wanted: fn(StepState) -> bool| {
            let steps = self.undone.iter().copied().filter(|step| facts.head.steps[*step].state.is_some_and(is_wanted));
            steps.map(position).collect::<Result<Vec<_>, _>>()
        };
        let closed = in_state(StepState::is_open)?;
        let completed = in_state(|state| state == StepState::Done)?;
        change.emit(Event::ApprovalsVoided { steps: closed, branches })?;
        change.emit(Event::Rewound { steps: completed })?;
        starts.into_iter().try_for_each(|step| reach(change, step))
    }
}

/// A work item never changes what it shows. The new one keeps the assignee, the due date and the excluded people.
fn replace_item(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    let item = change.head.steps[step].item.clone().ok_or_else(|| Fatal("an open approval has no item".to_owned()))?;
    let choosers = choosers::get(change.store, &change.head, change.process(), step)?;
    change.emit(Event::ItemOpened { step: position(step)?, assigned: item.assigned })?;
    choosers::replace(change, step, &choosers)
}
