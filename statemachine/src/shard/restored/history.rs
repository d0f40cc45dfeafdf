//! Reads what the backup knows of one run beyond its restored state.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use agentprocess::{Process, StepKind};
use quorate_proto::tools::{CallOutcome, ToolCall, ToolRules};

use super::{Doubt, is_with_agents};
use crate::shard::effects::calls::Calls;
use crate::shard::run::change::SERVER;
use crate::shard::run::event::{Event, JournalRow, Record, ToolEvent};
use crate::shard::run::head::{Head, StepState};
use crate::shard::{audit, timeline, tools};
use crate::store::{Fatal, Read};
use crate::undone::UndoneKind;

/// What a run did after the restored time. Its texts have no data of the run, and say nothing of legal holds.
#[derive(Default)]
pub(super) struct History {
    /// One line for each act that is undone.
    pub(super) acts: Vec<String>,
    /// The items for the restore's list of undone changes.
    pub(super) items: Vec<(UndoneKind, Timestamp, String)>,
    /// Why a step needs a check, by its id.
    pub(super) reasons: BTreeMap<String, Vec<String>>,
    /// The writing steps that may have acted after the end of the backup.
    open: Vec<String>,
}

pub(super) struct Sources<'a> {
    pub(super) restored: &'a dyn Read,
    pub(super) later: &'a dyn Read,
    /// The run at the end of the backup.
    pub(super) head: &'a Head,
    pub(super) process: &'a Process,
}

impl History {
    /// Reads what a run did in `rows`, the journal rows that the restored run lacks.
    pub(super) fn read(
        sources: &Sources,
        rows: &[JournalRow],
        may_write: impl Fn(&str) -> bool,
    ) -> Result<Self, Fatal> {
        let Sources { later, head, process, .. } = *sources;
        let rules = tools::rules(later, &head.org, &head.process)?;
        let mut history = Self::default();
        for row in rows {
            for event in &row.events {
                if let Event::Tool { step, event } = event {
                    history.add_call(sources, row, *step, event)?;
                } else {
                    history.add_act(process, row, event);
                    history.add_receipt(process, &rules, row.at, event);
                }
            }
        }
        for (step, state) in process.steps.iter().zip(&head.steps) {
            if state.state == Some(StepState::Claimed) && rules.receipts.contains_key(&step.id) {
                history.doubt(&step.id, "had a receipt at the end of the backup");
            } else if is_with_agents(state) && may_write(&step.id) {
                history.open.push(format!("{}: was open at the end of the backup, so it may have been done", step.id));
            }
        }
        Ok(history)
    }

    pub(super) fn doubt(&mut self, step: &str, why: &str) {
        self.reasons.entry(step.to_owned()).or_default().push(format!("{step}: {why}"));
    }

    pub(super) fn doubt_of(&self, step: &str) -> Doubt {
        let reasons = self.reasons.get(step).map_or(&[][..], Vec::as_slice);
        Doubt::new(!reasons.is_empty(), reasons.iter().chain(&self.open).chain(&self.acts).map(String::as_str))
    }

    /// `about` starts the facts, which leave out the run's other acts. Its repeat can have an effect in another step than it had,
    /// and finds no intent record if it has another request id. So each step gets the reasons of all, its own first.
    pub(super) fn doubt_of_lost_run(&self, step: &str, about: &str) -> Doubt {
        let others = self.reasons.iter().filter(|(other, _)| *other != step).map(|(_, reasons)| reasons);
        let facts = self.reasons.get(step).into_iter().chain(others).flatten().chain(&self.open);
        Doubt::new(!self.reasons.is_empty(), [about].into_iter().chain(facts.map(String::as_str)))
    }

    fn add_act(&mut self, process: &Process, row: &JournalRow, event: &Event) {
        let JournalRow { at, by, .. } = row;
        if let Event::Ended { outcome: Some(outcome), .. } = event {
            self.acts.push(format!("ended as {outcome} at {at}"));
        }
        let is_protection =
            matches!(event, Event::HoldSet { .. } | Event::HoldReleased { .. } | Event::ReaderRemoved { .. });
        let Some((what, step)) = audit::act(event).filter(|_| !is_protection) else { return };
        let step = step.and_then(|step| timeline::step_id(process, step)).map_or_default(|id| format!("{id}: "));
        let text = format!("{step}{} by {by}", what.as_str().replace('_', " "));
        self.acts.push(format!("{text} at {at}"));
        if is_decision(process, event) {
            self.items.push((UndoneKind::Decision, *at, text));
        }
    }

    fn add_receipt(&mut self, process: &Process, rules: &ToolRules, at: Timestamp, event: &Event) {
        let (Event::Claimed { step, .. } | Event::Completed { step, .. }) = event else { return };
        let id = &process.steps[*step as usize].id;
        if rules.receipts.contains_key(id) {
            let what = if matches!(event, Event::Claimed { .. }) { "got a receipt" } else { "was completed" };
            self.doubt(id, &format!("{what} at {at}"));
        }
    }

    fn add_call(&mut self, sources: &Sources, row: &JournalRow, step: u32, event: &ToolEvent) -> Result<(), Fatal> {
        let (JournalRow { at, by, .. }, id) = (row, &sources.process.steps[step as usize].id);
        let call =
            |store, number| Calls::of_call(store, sources.head.run, step, number).map(|of| of.get(number).cloned());
        if let ToolEvent::Begun { number, call: ToolCall { tool, .. }, key, .. } = event
            && call(sources.later, *number)?.is_none_or(|row| row.outcome() != CallOutcome::NotExecuted)
        {
            let called = format!("called {tool} at {at}, with the idempotency key {key}");
            self.items.push((UndoneKind::ToolCall, *at, format!("{id}: {tool}, idempotency key {key}")));
            self.acts.push(format!("{id}: {called}"));
            self.doubt(id, &called);
        }
        if let ToolEvent::ExecutedByHand { call: ToolCall { tool, .. }, .. } = event {
            let text = format!("an action of {tool} was made by hand by {by}");
            self.items.push((UndoneKind::Decision, *at, format!("{id}: {text}")));
            self.acts.push(format!("{id}: {text} at {at}"));
            self.doubt(id, &format!("{text} at {at}"));
        }
        if let ToolEvent::Reconciled { number, reconciliation, .. } = event {
            let text = format!("{id}: call {number}: {}, by {by}", reconciliation.answer.as_str());
            self.acts.push(format!("{text} at {at}"));
            self.items.push((UndoneKind::Decision, *at, text));
        }
        if let ToolEvent::Skipped { action, .. } = event {
            let text = format!("{id}: action {action} skipped by {by}");
            self.acts.push(format!("{text} at {at}"));
            self.items.push((UndoneKind::Decision, *at, text));
        }
        if let ToolEvent::Amended(amendment) = event {
            let text = format!("{id}: {} by {by}", amendment.act().as_str().replace('_', " "));
            self.acts.push(format!("{text} at {at}"));
            self.items.push((UndoneKind::Decision, *at, text));
        }
        // The restored run would make this call again.
        if let ToolEvent::Reconciled { number, tool, .. } | ToolEvent::Ended { number, tool, .. } = event
            && call(sources.restored, *number)?.is_some_and(|row| !row.counts())
            && call(sources.later, *number)?.is_some_and(|row| row.counts())
        {
            self.doubt(id, &format!("made call {number}, of {tool}, as was reported at {at}"));
        }
        Ok(())
    }
}

/// Whether a person has to repeat this act.
fn is_decision(process: &Process, event: &Event) -> bool {
    let Event::Completed { step, record, by, .. } = event else {
        return matches!(event, Event::Ended { outcome: None, .. });
    };
    match record {
        Record::Approved { .. } | Record::Rejected { .. } => true,
        Record::Failed { .. } => by != SERVER,
        Record::Work(_) => matches!(process.steps[*step as usize].kind, StepKind::Task { .. }),
        Record::Waited | Record::Delivered(_) => false,
    }
}
