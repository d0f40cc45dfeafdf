//! No agent follows a call of unknown outcome before a person has seen it, and no later try repeats a call that has succeeded. A call
//! gets a new key exactly if somebody means a second effect (TOOL-JOURNAL).
//!
//! These rules depend on the order of claims and outcomes, which the [bank](super::bank) does not know.

use std::collections::BTreeMap;
use std::time::Duration;

use agentprocess::json::Object;
use quorate_proto::RunId;
use quorate_proto::tools::{CallOutcome, ToolCall};
use quorate_statemachine::shard::event::{Event, ToolEvent};
use quorate_statemachine::shard::tools::conceal::digest;
use serde_json::Value;

use super::bank::{BALANCE, Origin};
use crate::record::Run;
use crate::rules::{self, Rules};
use crate::world::elapsed;

#[derive(Debug)]
struct Recorded<'a> {
    tool: &'a str,
    /// The hashes of the arguments that tell two payments apart.
    arguments: BTreeMap<&'a str, String>,
    key: &'a str,
    claim: u32,
    round: u32,
    outcome: CallOutcome,
    is_repeatable: bool,
    is_freed: bool,
}

#[derive(Default)]
struct Step<'a> {
    calls: Vec<Recorded<'a>>,
    claim: u32,
    /// Rises when the step is completed or returned.
    round: u32,
}

#[expect(clippy::wildcard_enum_match_arm, reason = "calls do not depend on other events")]
pub fn check(run: &Run) {
    let mut steps = BTreeMap::<u32, Step>::new();
    for (row, event) in run.events() {
        match event {
            Event::Claimed { step, .. } => {
                let step = steps.entry(*step).or_default();
                step.check_outcomes_are_known(run.id);
                step.claim += 1;
            }
            Event::Completed { step, .. } | Event::Returned { step, .. } => {
                let step = steps.entry(*step).or_default();
                if row.by.starts_with("agent") {
                    step.check_outcomes_are_known(run.id);
                }
                step.round += 1;
            }
            Event::Tool { step, event } => steps.entry(*step).or_default().add(run.id, event),
            _ => {}
        }
    }
}

/// A worker learns from its claim which calls it must record.
pub fn check_claim(origin: &Origin, claim: &Value, asked: Duration) {
    let shown = &claim["extensions"]["tools"];
    let names: Vec<_> = shown["only"].as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
    let fits = |rules: &Rules| {
        let own = rules.tools.get(origin.step).into_iter().flat_map(BTreeMap::keys);
        shown.is_null() == rules.tools.is_empty() && own.eq(&names)
    };
    let possible = rules::possible(origin.process, asked, elapsed());
    require!(possible.into_iter().any(fits), "a claim of {} in {} shows the tools {shown}", origin.step, origin.run);
}

impl<'a> Step<'a> {
    fn check_outcomes_are_known(&self, run: RunId) {
        for call in self.calls.iter().filter(|call| call.round == self.round && !call.is_repeatable) {
            require!(call.outcome != CallOutcome::Unknown, "{run} goes on without a person after {call:?}");
        }
    }

    fn add(&mut self, run: RunId, event: &'a ToolEvent) {
        match event {
            ToolEvent::Begun { call, key, rule, .. } => {
                let has = |field| rule.as_ref().is_some_and(|rule| rule.get(field).is_some());
                require!(!has("hash_only") || call.arguments.is_empty(), "{run} keeps the secrets of {call:?}");
                let call = Recorded {
                    tool: &call.tool,
                    arguments: significant_arguments(run, call, rule.as_ref()),
                    key,
                    claim: self.claim,
                    round: self.round,
                    outcome: CallOutcome::Unknown,
                    is_repeatable: has("repeatable") || call.tool == BALANCE,
                    is_freed: false,
                };
                self.check_repeat(run, &call);
                self.calls.push(call);
            }
            ToolEvent::Ended { number, result, .. } => self.calls[*number as usize - 1].outcome = result.outcome,
            ToolEvent::Freed { number, .. } => self.calls[*number as usize - 1].is_freed = true,
            ToolEvent::Refused { .. } | ToolEvent::Read { .. } | ToolEvent::TokensUsed { .. } => {}
        }
    }

    fn check_repeat(&self, run: RunId, call: &Recorded) {
        let same = || self.calls.iter().filter(|old| old.tool == call.tool && old.arguments == call.arguments);
        for old in same().filter(|old| old.round == call.round && old.claim != call.claim && !old.is_freed) {
            require!(call.is_repeatable || old.outcome != CallOutcome::Done, "a later try of {run} repeats {old:?}");
        }
        let repeated = same().next_back().filter(|old| match old.outcome {
            CallOutcome::Done => !old.is_freed && old.claim != call.claim,
            CallOutcome::Failed => !old.is_freed,
            CallOutcome::Unknown => true,
        });
        match repeated {
            Some(old) => require!(old.key == call.key, "{run} repeats {old:?} with a new key: {call:?}"),
            None => require!(self.calls.iter().all(|old| old.key != call.key), "{run} gives an old key to {call:?}"),
        }
    }
}

/// The bound arguments, or all if the rule binds none.
fn significant_arguments<'a>(run: RunId, call: &'a ToolCall, rule: Option<&Object>) -> BTreeMap<&'a str, String> {
    let bound = rule.and_then(|rule| rule.get("arguments")?.as_object());
    let plain = call.arguments.iter().map(|(name, value)| (name, digest(run, value)));
    let all = plain.chain(call.hashed.iter().map(|(name, hash)| (name.as_str(), hash.clone())));
    all.filter(|(name, _)| bound.is_none_or(|bound| bound.get(name).is_some())).collect()
}
