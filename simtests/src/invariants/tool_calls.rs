//! No agent follows a call of unknown outcome before a person has seen it. A call keeps its key until it is done.
//! Each receipt is on the record (TOOL-JOURNAL, RECEIPT).
//!
//! These rules depend on the order of claims and outcomes, which the [bank](super::bank) does not know.

use std::collections::BTreeMap;
use std::time::Duration;

use agentprocess::json::Object;
use quorate_proto::RunId;
use quorate_proto::tools::{CallAnswer, CallOutcome, ToolCall};
use quorate_statemachine::shard::effects::identity::digest;
use quorate_statemachine::shard::event::{Event, ToolEvent};
use serde_json::Value;

use super::ledger;
use crate::clients::payments::order::{BALANCE, Origin};
use crate::record::{Run, server_note};
use crate::rules::{self, PAY, Rules};
use crate::world::elapsed;

/// A call, as the journal tells it.
#[derive(Clone, Debug)]
pub struct Recorded {
    pub step: &'static str,
    pub number: u32,
    pub tool: String,
    pub key: String,
    pub outcome: CallOutcome,
    pub is_freed: bool,
    /// A person has made it, so the bank has no order of it.
    pub is_by_hand: bool,
    /// The number of the action that it makes.
    pub action: Option<u32>,
    /// Their hashes.
    arguments: BTreeMap<String, String>,
    /// The number of its claim, until its agent reports an outcome.
    pub(super) running_in: Option<usize>,
    round: u32,
    pub(super) is_repeatable: bool,
}

impl Recorded {
    pub fn is_unknown(&self) -> bool {
        self.outcome == CallOutcome::Unknown && !self.is_freed && self.tool != BALANCE
    }

    /// Later actions wait until a person settles it.
    pub fn is_failed_action(&self) -> bool {
        self.action.is_some() && self.outcome == CallOutcome::Failed && !self.is_freed
    }

    pub fn counts(&self) -> bool {
        !self.is_freed && self.outcome != CallOutcome::NotExecuted
    }
}

#[derive(Default)]
pub(super) struct Step {
    id: &'static str,
    pub(super) calls: Vec<Recorded>,
    /// The holder and the round of each claim.
    pub(super) claims: Vec<(String, u32)>,
    /// Rises when the step is completed, or returned other than by an answer about a call.
    round: u32,
}

pub fn check(run: &Run) {
    // The swarm has its own bank.
    let is_in_ledger = run.started.process != crate::swarm::policy::PROCESS;
    for step in replay(run).iter().filter(|step| is_in_ledger && !step.claims.is_empty()) {
        ledger::check_record(&run.id.to_string(), step.id, &step.calls);
    }
}

/// What a person reads in the run's record.
pub fn calls_of(run: &str) -> Vec<Recorded> {
    steps_of(run).into_iter().flat_map(|step| step.calls).collect()
}

/// The round in which this agent has claimed a step. Operators return whole groups of steps, so only the journal knows it.
pub fn round_of(run: &str, agent: &str) -> u32 {
    let mut claims = steps_of(run).into_iter().flat_map(|step| step.claims);
    claims.find(|(holder, _)| holder == agent).map_or(0, |(_, round)| round)
}

fn steps_of(run: &str) -> Vec<Step> {
    run.parse().ok().and_then(Run::get).map_or_else(Vec::new, |run| replay(&run))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "calls do not depend on other events")]
pub(super) fn replay(run: &Run) -> Vec<Step> {
    let mut steps: Vec<_> =
        run.document.process.steps.iter().map(|step| Step { id: &step.id, ..Step::default() }).collect();
    for (row, event) in run.events() {
        if let Some((step, note)) = server_note(event) {
            steps[step as usize].check_question(run.id, &note);
        }
        match event {
            Event::Claimed { step, holder, .. } => {
                let step = &mut steps[*step as usize];
                step.check_outcomes_are_known(run.id);
                step.claims.push((holder.clone(), step.round));
            }
            Event::Returned { .. } if matches!(&row.events[0], Event::Tool { event, .. } if matches!(**event, ToolEvent::Reconciled { .. })) =>
                {}
            Event::Completed { step, .. } | Event::Returned { step, .. } => {
                let step = &mut steps[*step as usize];
                if row.by.starts_with("agent") {
                    step.check_outcomes_are_known(run.id);
                }
                step.round += 1;
            }
            Event::Tool { step, event } => steps[*step as usize].add(run.id, event),
            _ => {}
        }
    }
    steps
}

/// A worker learns from its claim which calls it must record.
pub fn check_claim(origin: &Origin, claim: &Value, asked: Duration) {
    let shown = &claim["extensions"]["tools"];
    let names: Vec<_> = shown["only"].as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
    let fits = |rules: &Rules| {
        let own = rules.tools.get(origin.step).into_iter().flat_map(BTreeMap::keys);
        let of_actions = rules.actions.keys().filter(|_| origin.step == PAY);
        shown.is_null() != rules.has_tools() && own.chain(of_actions).eq(&names)
    };
    let possible = rules::possible(origin.process, asked, elapsed());
    require!(possible.into_iter().any(fits), "a claim of {} in {} shows the tools {shown}", origin.step, origin.run);
}

/// For a receipt that the agent has just got.
pub fn check_receipt_is_recorded(origin: &Origin) {
    let run = origin.run.parse().ok().and_then(Run::get).expect("a run with a claim");
    let is_recorded = run.events().any(|(row, event)| {
        let Event::Tool { event, .. } = event else { return false };
        let ToolEvent::ReceiptIssued { expires } = **event else { return false };
        row.by == origin.agent && origin.lease_end.is_none_or(|end| end == expires)
    });
    require!(is_recorded, "the journal lacks the receipt of {origin:?}");
}

impl Step {
    pub(super) fn with_key(&self, key: &str) -> impl Iterator<Item = &Recorded> {
        self.calls.iter().filter(move |call| call.key == key)
    }

    fn check_outcomes_are_known(&self, run: RunId) {
        for call in self.calls.iter().filter(|call| call.round == self.round && !call.is_repeatable) {
            require!(!call.is_unknown(), "{run} goes on without a person after {call:?}");
        }
    }

    /// Nobody is asked about an action that was safe to repeat, and whose repeat is done.
    fn check_question(&self, run: RunId, note: &str) {
        let is_asked = |call: &&Recorded| note.contains(&format!("whether call {} ", call.number));
        if let Some(call) = self.calls.iter().find(is_asked).filter(|call| call.is_repeatable && call.action.is_some())
        {
            let is_done = self.with_key(&call.key).any(|it| it.outcome == CallOutcome::Done && it.counts());
            require!(!is_done, "{run} asks about {call:?}, although its repeat is done");
        }
    }

    fn add(&mut self, run: RunId, event: &ToolEvent) {
        match event {
            ToolEvent::Begun { number, call, key, rule }
            | ToolEvent::ExecutedByHand { number, call, key, rule, .. } => {
                let is_by_hand = matches!(event, ToolEvent::ExecutedByHand { .. });
                let has = |field| rule.as_ref().is_some_and(|rule| rule.get(field).is_some());
                require!(!has("hash_only") || call.arguments.is_empty(), "{run} keeps the secrets of {call:?}");
                let call = Recorded {
                    step: self.id,
                    number: *number,
                    tool: call.tool.clone(),
                    key: key.clone(),
                    outcome: if is_by_hand { CallOutcome::Done } else { CallOutcome::Unknown },
                    is_freed: false,
                    is_by_hand,
                    action: action_of(rule.as_ref()),
                    arguments: hashes(run, call),
                    running_in: (!is_by_hand).then_some(self.claims.len()),
                    round: self.round,
                    is_repeatable: has("repeatable"),
                };
                if call.action.is_some() {
                    self.check_key_of_action(run, &call);
                } else if call.tool != BALANCE {
                    self.check_key(run, &call);
                }
                self.calls.push(call);
            }
            ToolEvent::Ended { number, result, .. } => self.learn(*number, result.outcome),
            ToolEvent::Reconciled { number, reconciliation, needs_second_person: false, .. } => {
                let call = &self.calls[*number as usize - 1];
                if reconciliation.answer == CallAnswer::Happened {
                    return self.learn(*number, CallOutcome::Done);
                }
                let is_done = call.outcome == CallOutcome::Done;
                let is_for_other_calls = if call.action.is_some() { CallAnswer::Again } else { CallAnswer::Skip };
                require!(
                    is_done == (reconciliation.answer == CallAnswer::Again)
                        && reconciliation.answer != is_for_other_calls,
                    "{run} accepts {reconciliation:?} for {call:?}"
                );
                self.free(*number);
            }
            ToolEvent::Freed { number, .. } => {
                let call = &self.calls[*number as usize - 1];
                require!(call.action.is_none() || call.outcome != CallOutcome::Done, "{run} frees {call:?}");
                self.free(*number);
            }
            ToolEvent::Reconciled { .. }
            | ToolEvent::Repeated { .. }
            | ToolEvent::Omitted { .. }
            | ToolEvent::ReceiptIssued { .. }
            | ToolEvent::Refused { .. }
            | ToolEvent::Read { .. }
            | ToolEvent::Proposed { .. }
            | ToolEvent::Withdrawn { .. }
            | ToolEvent::Fixed { .. }
            | ToolEvent::Skipped { .. }
            | ToolEvent::Shown(_)
            | ToolEvent::Amended(_)
            | ToolEvent::Described { .. }
            | ToolEvent::Explained { .. }
            | ToolEvent::TokensUsed { .. } => {}
        }
    }

    /// Done is final, and wins over a person who has not found the call.
    fn learn(&mut self, number: u32, outcome: CallOutcome) {
        let call = &mut self.calls[number as usize - 1];
        call.running_in = None;
        if call.outcome != CallOutcome::Done {
            call.outcome = outcome;
            call.is_freed &= outcome != CallOutcome::Done;
        }
    }

    fn free(&mut self, number: u32) {
        let freed = self.calls[number as usize - 1].clone();
        for call in self.calls[..number as usize].iter_mut().filter(|call| call.key == freed.key) {
            call.is_freed |= call.outcome != CallOutcome::Done || freed.outcome == CallOutcome::Done;
        }
    }

    /// Each action has one key of its own.
    fn check_key_of_action(&self, run: RunId, call: &Recorded) {
        for old in self.calls.iter().filter(|old| old.action.is_some()) {
            require!(
                (old.action == call.action) == (old.key == call.key),
                "{run} has the keys of {old:?} and {call:?}"
            );
        }
    }

    fn check_key(&self, run: RunId, call: &Recorded) {
        if self.with_key(&call.key).next().is_some() {
            let is_ended = self.with_key(&call.key).any(|old| old.outcome == CallOutcome::Done);
            let is_in_use = self.with_key(&call.key).any(Recorded::counts);
            require!(!is_ended || is_in_use, "{run} gives a second effect the key of the first: {call:?}");
            return;
        }
        let uses_up =
            |old: &Recorded| old.outcome == CallOutcome::Done || (old.counts() && old.arguments != call.arguments);
        for old in self.calls.iter().filter(|old| old.tool == call.tool && old.arguments == call.arguments) {
            require!(self.with_key(&old.key).any(uses_up), "{run} repeats {old:?} with a new key: {call:?}");
        }
    }
}

/// `rule` is the one with which a call began.
pub fn action_of(rule: Option<&Object>) -> Option<u32> {
    u32::try_from(rule?.get("action")?.as_u64()?).ok()
}

fn hashes(run: RunId, call: &ToolCall) -> BTreeMap<String, String> {
    let plain = call.arguments.iter().map(|(name, value)| (name.to_owned(), digest(run, value)));
    plain.chain(call.hashed.clone()).collect()
}
