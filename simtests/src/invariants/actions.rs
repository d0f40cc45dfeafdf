//! A completion fixes only what its own claim has proposed, and a rework voids that. An approval shows exactly the fixed actions,
//! as people have amended them. Their step makes them in order, makes no other call, and completes only after all of them (ACTIONS).
//!
//! These rules depend on the order of events, which the [bank](super::payouts) does not know.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::StepKind;
use quorate_proto::tools::{CallAnswer, CallOutcome, ToolCall};
use quorate_statemachine::shard::event::{Event, JournalRow, Record, ToolEvent};
use serde_json::Value;

use super::payouts;
use super::tool_calls::action_of;
use crate::clients::payments::shown::to_json;
use crate::notes::Question;
use crate::record::{Run, server_note};
use crate::report;
use crate::rules::{self, ActionRule, PAY, Rules};
use crate::swarm::way::{Method, Route};
use crate::world::elapsed;

#[derive(Clone, Debug, PartialEq)]
struct Proposal {
    tool: String,
    arguments: Value,
    executed_in: String,
    copy: u32,
}

impl Proposal {
    fn new(call: &ToolCall, executed_in: &str, copy: u32) -> Self {
        Self {
            tool: call.tool.clone(),
            arguments: to_json(call.arguments.clone()),
            executed_in: executed_in.to_owned(),
            copy,
        }
    }
}

/// The actions of a run, as its journal tells them. Steps are positions.
#[derive(Clone, Debug, Default)]
pub(super) struct Actions {
    proposals: BTreeMap<u32, Proposal>,
    /// What the last claim of each step has proposed, and not withdrawn.
    drafts: BTreeMap<u32, BTreeSet<u32>>,
    /// The list of each current completion, the oldest first.
    fixed: Vec<(u32, Vec<u32>)>,
    /// The action of each call, by the step and the number of the call.
    calls: BTreeMap<(u32, u32), u32>,
    /// The calls that did not happen.
    not_executed: BTreeSet<(u32, u32)>,
    done: BTreeSet<u32>,
    skipped: BTreeSet<u32>,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "actions do not depend on other events")]
pub fn check(run: &Run) {
    let process = &run.document.process;
    if process.step_index(PAY).is_none() {
        return;
    }
    // The paying step on the route of this one.
    let paying = |step: u32| process.step_index(&Route::of_step(&process.steps[step as usize].id).step(PAY));
    let id = |step: u32| process.steps[step as usize].id.as_str();
    let is_approval = |step: u32| matches!(process.steps[step as usize].kind, StepKind::Approve { .. });
    let mut actions = Actions::default();
    // The open work item of each approval, and the approved items whose lists are still fixed.
    let (mut open, mut approved) = (BTreeMap::new(), Vec::new());
    for (row, event) in run.events() {
        match event {
            Event::Tool { step, event } => {
                let is_before_payment = Some(*step as usize) < paying(*step);
                // A question shows calls, too.
                if let ToolEvent::Shown(shown) = &**event
                    && is_approval(*step)
                {
                    open.insert(*step, shown.item);
                    let expected = if is_before_payment { actions.queue() } else { Vec::new() };
                    require!(shown.actions == expected, "{} shows {:?} after {actions:?}", run.id, shown.actions);
                }
                let is_right = actions.allows(row, *step, id(*step), event);
                require!(is_right, "{} has {event:?} after {actions:?}", run.id);
            }
            Event::Completed { step, record: Record::Approved { .. }, .. } => approved.extend(open.remove(step)),
            Event::Completed { step, by, .. }
                if executes_actions(id(*step)) && by.starts_with("agent") && !run.started.test =>
            {
                require!(
                    actions.next(id(*step)).is_none(),
                    "an agent completes the payment of {} after {actions:?}",
                    run.id
                );
                for item in &approved {
                    payouts::check_are_paid(&run.id.to_string(), *item);
                }
            }
            _ => {}
        }
        let lists = actions.fixed.len();
        actions.add(row, event);
        if actions.fixed.len() < lists || event.amendment().is_some() {
            approved.clear();
        }
    }
}

fn executes_actions(step: &str) -> bool {
    Method::of_step(step).is_some_and(|method| Method::OF_ACTIONS.contains(&method))
}

/// A page offers the answers to the question that its note asks, also if an earlier release has stored only the note.
pub fn check_kind(note: &str, kinds: &[Value]) {
    let known = [
        (Question::Limit, "limit"),
        (Question::ChangedTool, "changed_tool"),
        (Question::UnknownCall, "unknown_call"),
        (Question::FailedCall, "failed_call"),
    ];
    if let Some((_, kind)) = known.into_iter().find(|(question, _)| Question::of_note(note) == Some(*question)) {
        require!(kinds.iter().any(|offered| offered == kind), "a page asks {kinds:?}, and its note says {note:?}");
    }
}

/// For a payment that a person has just completed. If the rules require an action and none was fixed, the record says that it is missing.
pub fn check_completion(run: &str, asked: Duration) {
    let run = run.parse().ok().and_then(Run::get).expect("a run with a work item");
    let requires_action = |rules: &&Rules| rules.actions.values().any(|rule| rule.call.required);
    let possible = rules::possible(&run.started.process, asked, elapsed());
    let (mut actions, mut is_overlooked) = (Actions::default(), false);
    for (row, event) in run.events() {
        if matches!(event, Event::Completed { step, .. } if run.document.process.steps[*step as usize].id == PAY) {
            let is_omission = |event: &Event| matches!(event, Event::Tool { event, .. } if matches!(**event, ToolEvent::Omitted { .. }));
            is_overlooked = actions.queue().is_empty() && !row.events.iter().any(is_omission);
        }
        actions.add(row, event);
    }
    let is_required = !possible.is_empty() && possible.iter().all(requires_action) && !run.started.test;
    require!(!is_required || !is_overlooked, "{} is paid without its required action, and does not say so", run.id);
}

/// For an action that the cluster has just let an agent begin with this schema.
pub fn check_schema(run: &str, action: u32, schema: &str) {
    let run = run.parse().ok().and_then(Run::get).expect("a run with a claim");
    let (mut proposed, mut was_asked) = (None, false);
    for (_, event) in run.events() {
        was_asked |=
            server_note(event).is_some_and(|(_, note)| Question::of_note(&note) == Some(Question::ChangedTool));
        if let Event::Tool { event, .. } = event
            && let ToolEvent::Proposed { action: number, schema, .. } = &**event
            && *number == action
        {
            proposed = schema.as_deref();
        }
    }
    if proposed.is_some_and(|proposed| proposed != schema) {
        require!(was_asked, "{} makes action {action} with another schema, and has asked nobody", run.id);
        report::count("event", "ChangedSchema");
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "actions do not depend on other events")]
impl Actions {
    /// The fixed actions in their order. Two steps can propose the same one.
    fn queue(&self) -> Vec<u32> {
        let mut seen = BTreeSet::new();
        self.fixed.iter().flat_map(|(_, list)| list).copied().filter(|number| seen.insert(*number)).collect()
    }

    /// The action whose turn it is in the step with this id.
    fn next(&self, step: &str) -> Option<u32> {
        let mut of_step = self.queue().into_iter().filter(|number| self.proposals[number].executed_in == step);
        of_step.find(|number| !self.done.contains(number) && !self.skipped.contains(number))
    }

    /// Whether the queue has actions of a tool that need their approval. Those that may have happened before a rework count for the sum.
    pub(super) fn need_approval(&self, tool: &str, rule: &ActionRule, was_decided: bool) -> bool {
        let queue = self.queue();
        let begun = self.calls.iter().filter(|(call, _)| !self.not_executed.contains(call)).map(|(_, action)| action);
        let counted: BTreeSet<_> = queue.iter().chain(begun).collect();
        let of_tool = counted.into_iter().map(|number| &self.proposals[number]).filter(|it| it.tool == tool);
        let is_small =
            rule.sum(of_tool.map(|it| &it.arguments)).zip(rule.threshold).is_some_and(|(sum, max)| sum <= max);
        queue.iter().any(|number| self.proposals[number].tool == tool) && (was_decided || !is_small)
    }

    fn allows(&self, row: &JournalRow, step: u32, id: &str, event: &ToolEvent) -> bool {
        match event {
            ToolEvent::Proposed { action, call, copy, executed_in, .. } => {
                let new = Proposal::new(call, executed_in, *copy);
                self.proposals.iter().all(|(number, old)| (number == action) == (*old == new))
            }
            ToolEvent::Fixed { actions } => {
                let is_proposed = |number| self.drafts.get(&step).is_some_and(|draft| draft.contains(number));
                row.by.starts_with("agent") && actions.iter().all(is_proposed)
            }
            ToolEvent::Begun { rule, .. } => match action_of(rule.as_ref()) {
                // A person can skip one call of an action while a later one still counts.
                Some(action) if self.skipped.contains(&action) => {
                    self.queue().contains(&action) && self.calls.values().any(|called| *called == action)
                }
                Some(action) => self.next(id) == Some(action),
                None => !executes_actions(id) || (self.fixed.is_empty() && self.calls.is_empty()),
            },
            ToolEvent::Amended(amendment) => {
                amendment.old_actions().all(|action| self.queue().contains(&action) && !self.done.contains(&action))
            }
            ToolEvent::Skipped { action, .. } => !row.by.starts_with("agent") && self.next(id) == Some(*action),
            ToolEvent::ExecutedByHand { rule, .. } => {
                !row.by.starts_with("agent") && self.next(id) == action_of(rule.as_ref())
            }
            _ => true,
        }
    }

    pub(super) fn add(&mut self, row: &JournalRow, event: &Event) {
        match event {
            Event::Claimed { step, .. } => _ = self.drafts.remove(step),
            Event::Reached { step, .. } | Event::Blocked { step, .. } => self.fixed.retain(|(own, _)| own != step),
            Event::Rewound { steps } => self.fixed.retain(|(own, _)| !steps.contains(own)),
            // Gates judge a completion together with its list, which follows it in the row.
            Event::Completed { step, .. } => {
                for later in &row.events {
                    if let Event::Tool { step: own, event } = later
                        && let ToolEvent::Fixed { actions } = &**event
                        && own == step
                    {
                        self.fixed.push((*step, actions.clone()));
                    }
                }
            }
            Event::Tool { step, event } => self.add_call(*step, event),
            _ => {}
        }
    }

    /// An answer also covers the earlier calls of the same action.
    fn deny(&mut self, call: (u32, u32)) {
        let action = self.calls.get(&call);
        self.not_executed
            .extend(self.calls.range(..=call).filter(|(_, own)| Some(*own) == action).map(|(call, _)| *call));
    }

    fn confirm(&mut self, call: (u32, u32)) {
        self.not_executed.remove(&call);
        self.done.extend(self.calls.get(&call));
    }

    fn add_call(&mut self, step: u32, event: &ToolEvent) {
        match event {
            ToolEvent::Proposed { action, call, copy, executed_in, .. } => {
                self.proposals.insert(*action, Proposal::new(call, executed_in, *copy));
                self.drafts.entry(step).or_default().insert(*action);
            }
            ToolEvent::Amended(amendment) => {
                let replaced: BTreeMap<_, _> = amendment.replaced.iter().copied().collect();
                for (_, list) in &mut self.fixed {
                    let kept = list.iter().filter(|number| !amendment.left_out.contains(number));
                    *list = kept.map(|number| *replaced.get(number).unwrap_or(number)).collect();
                }
            }
            ToolEvent::Withdrawn { actions } => {
                self.drafts.entry(step).or_default().retain(|number| !actions.contains(number));
            }
            ToolEvent::Begun { number, rule, .. } => {
                self.calls.extend(action_of(rule.as_ref()).map(|action| ((step, *number), action)));
            }
            ToolEvent::ExecutedByHand { number, rule, .. } => {
                let action = action_of(rule.as_ref());
                self.calls.extend(action.map(|action| ((step, *number), action)));
                self.done.extend(action);
            }
            ToolEvent::Ended { number, result, .. } => match result.outcome {
                CallOutcome::Done => self.confirm((step, *number)),
                CallOutcome::NotExecuted => _ = self.not_executed.insert((step, *number)),
                CallOutcome::Failed | CallOutcome::Unknown => {}
            },
            ToolEvent::Skipped { action, .. } => _ = self.skipped.insert(*action),
            ToolEvent::Freed { number, .. } => self.deny((step, *number)),
            ToolEvent::Reconciled { number, reconciliation, .. } => match reconciliation.answer {
                CallAnswer::Happened => self.confirm((step, *number)),
                CallAnswer::Skip => {
                    self.skipped.extend(self.calls.get(&(step, *number)));
                    self.deny((step, *number));
                }
                CallAnswer::NotHappened => self.deny((step, *number)),
                CallAnswer::Again => {}
            },
            _ => {}
        }
    }
}
