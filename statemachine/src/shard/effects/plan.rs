//! The rows of a run's actions. The journal has their arguments.
//!
//! Each proposing step has one **list**. It is a draft while the step is open, and fixed while the step's next completion is its
//! current one. So a rework voids it without a write. The fixed actions of one executing step are its **queue**.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{StepIndex, StepKind};
use quorate_proto::released_texts::{HEADING, QUESTION_HEADING, TOO_LONG};
use quorate_proto::tools::ToolCall;
use quorate_proto::{RunId, codec};
use serde::{Deserialize, Serialize};

use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, Shown, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{Head, Pointer, StepHead};
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read::for_each;
use crate::store::{Fatal, Read};

/// Maximum size of the arguments of all proposals in a run, including those that were withdrawn or repeated.
pub(crate) const BYTES_MAX: u64 = 4 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The number of the last new action.
    pub(crate) last: u32,
    pub(crate) bytes: u64,
    /// The lists of actions, by the position of the proposing step.
    pub(crate) lists: BTreeMap<u32, List>,
    /// The position of each work item's step and the place of its [`Shown`], by the item's number.
    pub(crate) shown: BTreeMap<u32, (u32, Pointer)>,
    /// The progress of making actions, by the position of the executing step.
    pub(crate) progress: BTreeMap<u32, Progress>,
    /// Only [`subjects`](crate::replay::questions::subjects) uses this and the next field.
    pub(crate) questions: BTreeMap<String, u64>,
    pub(crate) allowed_by: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct List {
    /// How often the step had completed before.
    pub(crate) round: usize,
    pub(crate) try_number: u32,
    /// The number of each action, and the position of the step that makes it.
    pub(crate) actions: Vec<(u32, u32)>,
}

/// Saves each action of a queue from judging all the others again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The other fields hold while the rules and the run's data have this digest.
    pub(crate) basis: [u8; 16],
    /// The approvals that the queue needs.
    pub(crate) needs: BTreeSet<String>,
    /// The number of finished actions at the start of the queue.
    pub(crate) finished: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionRow {
    pub(crate) proposed_in: u32,
    pub(crate) executed_in: u32,
    /// The place of its latest proposal.
    pub(crate) proposed: Pointer,
    /// The number of its last call in the executing step.
    pub(crate) call: Option<u32>,
    pub(crate) is_skipped: bool,
}

/// An action with the content of its proposal.
pub(crate) struct Action {
    pub(crate) number: u32,
    pub(crate) row: ActionRow,
    pub(crate) call: ToolCall,
    pub(crate) copy: u32,
    pub(crate) schema: Option<String>,
}

impl ActionRow {
    pub(crate) fn of(facts: Facts<'_>, number: u32) -> Result<Self, Fatal> {
        Self::find(facts, number)?.ok_or_else(|| Fatal(format!("run {} has lost action {number}", facts.head.run)))
    }

    pub(crate) fn find(facts: Facts<'_>, number: u32) -> Result<Option<Self>, Fatal> {
        facts.row(&Key::Action { run: facts.head.run, number })
    }

    pub(crate) fn store(&self, change: &mut Change, number: u32) {
        change.rows.put(&Key::Action { run: change.head.run, number }, codec::encode(self));
    }
}

impl Action {
    pub(crate) fn of(facts: Facts<'_>, number: u32) -> Result<Self, Fatal> {
        let row = ActionRow::of(facts, number)?;
        facts.journal.find(row.proposed, |event, _| {
            let Event::Tool { event, .. } = event else { return None };
            let ToolEvent::Proposed { action, call, copy, schema, .. } = &**event else { return None };
            (*action == number).then(|| Self { number, row, call: call.clone(), copy: *copy, schema: schema.clone() })
        })
    }
}

pub(crate) fn completions(step: &StepHead) -> usize {
    step.history.len() + usize::from(step.current.is_some())
}

impl List {
    pub(crate) fn is_draft(&self, step: &StepHead) -> bool {
        completions(step) == self.round
    }

    fn is_fixed(&self, step: &StepHead) -> bool {
        step.current.is_some() && step.history.len() == self.round
    }

    pub(crate) fn numbers(&self) -> impl Iterator<Item = u32> {
        self.actions.iter().map(|(number, _)| *number)
    }
}

impl Plan {
    pub(crate) fn of(facts: Facts<'_>) -> Result<Self, Fatal> {
        Ok(facts.row(&Key::Plan { run: facts.head.run })?.unwrap_or_default())
    }

    pub(crate) fn store(&self, change: &mut Change) {
        debug_assert!(self.lists.values().flat_map(List::numbers).all(|number| (1..=self.last).contains(&number)));
        change.rows.put(&Key::Plan { run: change.head.run }, codec::encode(self));
    }

    /// Visits each run of the shard that has a plan.
    pub(crate) fn for_each_run(
        store: &dyn Read,
        mut visit: impl FnMut(RunId) -> Result<(), Fatal>,
    ) -> Result<(), Fatal> {
        for_each(store, Tag::Plan.all(), |key, _| {
            let Some(Key::Plan { run }) = Key::decode(key) else { return Ok(()) };
            visit(run)
        })
    }

    /// Lets the next call judge its queue again, since the sums have changed.
    pub(crate) fn forget_judgements(change: &mut Change) -> Result<(), Fatal> {
        Self { progress: BTreeMap::new(), ..Self::of(Facts::of(change))? }.store(change);
        Ok(())
    }

    pub(crate) fn draft(&self, head: &Head, position: u32) -> Option<&List> {
        self.lists.get(&position).filter(|list| list.is_draft(&head.steps[position as StepIndex]))
    }

    /// The lists that are fixed or being submitted, each with its step, in the order of their completions.
    pub(crate) fn fixed(&self, facts: Facts<'_>) -> Vec<(StepIndex, &List)> {
        let is_submitted = |step| facts.submitted.is_some_and(|(own, _)| own == step);
        let lists = self.lists.iter().map(|(position, list)| (*position as StepIndex, list));
        let is_fixed = |(step, list): &(StepIndex, &List)| {
            let state = &facts.head.steps[*step];
            list.is_fixed(state) || (is_submitted(*step) && list.is_draft(state))
        };
        let mut fixed: Vec<_> = lists.filter(is_fixed).collect();
        fixed.sort_by_key(|(step, _)| facts.head.steps[*step].current.map_or(u64::MAX, |current| current.order));
        fixed
    }

    /// The fixed actions whose executing step passes the test, in their order.
    pub(crate) fn fixed_for(&self, facts: Facts<'_>, is_wanted: impl Fn(StepIndex) -> bool) -> Vec<u32> {
        let lists = self.fixed(facts);
        let actions = lists.iter().flat_map(|(_, list)| &list.actions);
        let mut numbers: Vec<_> = actions
            .filter(|(_, executed_in)| is_wanted(*executed_in as StepIndex))
            .map(|(number, _)| *number)
            .collect();
        // Two steps can propose the same call.
        if lists.len() > 1 {
            let mut seen = BTreeSet::new();
            numbers.retain(|number| seen.insert(*number));
        }
        numbers
    }

    pub(crate) fn queue(&self, facts: Facts<'_>, executed_in: StepIndex) -> Vec<u32> {
        self.fixed_for(facts, |step| step == executed_in)
    }

    /// A draft ends with its claim, unless it was submitted and a person judges it for a check. Returns whether one has ended.
    pub(crate) fn drop_abandoned_drafts(&mut self, head: &Head) -> bool {
        let before = self.lists.len();
        self.lists.retain(|position, list| {
            let step = &head.steps[*position as StepIndex];
            !list.is_draft(step) || step.claim.is_some() || step.check.escalated.is_some()
        });
        self.lists.len() < before
    }

    pub(crate) fn shown(&self, journal: &Journal, item: u32) -> Result<Option<Shown>, Fatal> {
        let Some((_, place)) = self.shown.get(&item) else { return Ok(None) };
        journal.find(*place, |event, _| {
            let Event::Tool { event, .. } = event else { return None };
            if let ToolEvent::Shown(shown) = &**event { Some(Some(shown.clone())) } else { None }
        })
    }

    /// The work items of an approval that have a [`Shown`], the latest first.
    pub(crate) fn items_of(&self, approval: StepIndex) -> impl Iterator<Item = u32> {
        let entries = self.shown.iter().rev();
        entries.filter(move |(_, (position, _))| *position as StepIndex == approval).map(|(item, _)| *item)
    }

    /// Like [`gates::weight`](crate::shard::run::gates::weight), for the arguments that gates may read.
    pub(crate) fn weight(&self, runs_max: usize) -> usize {
        usize::try_from(self.bytes * runs_max as u64 / BYTES_MAX).unwrap_or(runs_max)
    }
}

/// What the text of a work item gets at its end, for clients that know only the protocol.
pub(crate) fn text_of_item(facts: Facts<'_>, step: StepIndex, item: u32) -> Result<String, Fatal> {
    let heading = if matches!(facts.process.steps[step].kind, StepKind::Approve { .. }) {
        HEADING
    } else if facts.head.steps[step].item.as_ref().is_some_and(|item| item.escalation.is_some()) {
        QUESTION_HEADING
    } else {
        return Ok(String::new());
    };
    let Some(shown) = Plan::of(facts)?.shown(facts.journal, item)? else { return Ok(String::new()) };
    let too_long = || format!("{heading}{TOO_LONG} Decide on the page of this work item.");
    Ok(shown.text.unwrap_or_else(too_long))
}
