//! The journal of tool calls (TOOL-JOURNAL, `docs/contributors/adr/tool-calls.md`).
//!
//! An agent records a call that may write before it makes the call, and the outcome afterwards. Both are events of the run. Each step
//! with such calls also has one row that lists them, so that a count reads no journal.
//!
//! For example, a worker records a refund, pays, and is killed. Its lease ends while the call has no outcome, so a person gets the
//! step. She finds the payment, and says that it happened. The next worker asks for the refund again, and gets her reference as its result.

pub mod conceal;
pub(crate) mod for_people;
pub mod masking;
pub mod receipts;
pub(crate) mod required;
pub mod sent;
pub(crate) mod size;
pub mod success;
pub(crate) mod timeline;
pub(crate) mod twice;
pub mod unreconciled;
pub mod view;

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use quorate_proto::bindings::RunRules;
use quorate_proto::question::Question;
use quorate_proto::tools::ToolRules;
use quorate_proto::{Caller, Grant, codec};
use quorate_views::texts::OR_ESCALATE;

use super::effects::calls::{Calls, Round};
use super::questions::ask::ask;
use super::refuse::{self, CommandError};
pub(crate) use super::rules::tools as rules;
use super::run::change::Change;
use super::run::event::{Event, ToolEvent};
use super::run::head::{Head, StepState};
use super::storage::keys::{Key, Tag};
use crate::key_bytes::range;
use crate::replay;
use crate::store::{Fatal, Read, Store};

/// Follows each change of a run, so that no way to end a claim or a run forgets a call.
pub(crate) fn after_change(change: &mut Change, before: &Head) -> Result<(), Fatal> {
    if !replay::OUTCOMES.applies(change.store)? {
        return Ok(());
    }
    let has_moved = |step: &usize| before.steps[*step].state != change.head.steps[*step].state;
    let mut steps: BTreeSet<_> = (0..before.steps.len()).filter(has_moved).collect();
    let mut bytes = 0;
    for event in change.journal.pending.iter().flat_map(|(_, row)| &row.events) {
        if let Event::Tool { step, event } = event
            && !matches!(**event, ToolEvent::TokensUsed { .. })
        {
            steps.insert(*step as usize);
            bytes += codec::encoded_len(event);
        }
    }
    if bytes > 0 {
        size::add(change, bytes)?;
    }
    for step in steps {
        let mut calls = Calls::in_change(change, step)?;
        if calls.rows.is_empty() {
            continue;
        }
        let stored = calls.rows.clone();
        if before.steps[step].claim.is_none() || change.head.steps[step].claim.is_none() {
            for row in &mut calls.rows {
                row.is_of_claim = false;
                row.details.seen_in = None;
            }
        }
        unreconciled::update(change, &mut calls)?;
        if calls.rows != stored {
            calls.store(change);
        }
    }
    Ok(())
}

/// Handles the calls of a step that is ready again because its claim has ended. Returns whether it goes to people instead.
pub(crate) fn after_claim(change: &mut Change, step: StepIndex) -> Result<bool, Fatal> {
    debug_assert_eq!(change.head.steps[step].state, Some(StepState::Ready), "the claim has not ended");
    let mut calls = Calls::in_change(change, step)?;
    if calls.rows.iter().all(|row| !row.is_of_claim) {
        return Ok(false);
    }
    let unknown = calls.first_unknown(&change.head.steps[step]);
    for row in &mut calls.rows {
        row.is_of_claim = false;
    }
    calls.store(change);
    let Some((call, tool)) = unknown else { return Ok(false) };
    ask(change, step, Question::UnknownCall { call, tool }).map(|()| true)
}

/// Handles a step whose gate has reopened. The block dropped its escalation and its [`Round`], so agents would repeat the calls that
/// it has made since its last completion. If there are any, a person gets the step.
pub(crate) fn after_block(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    if !replay::REOPENED_CALLS.applies(change.store)? {
        return Ok(());
    }
    let calls = Calls::in_change(change, step)?;
    let completions = Round::of(&change.head.steps[step]).completions;
    if calls.rows.iter().all(|row| row.round.completions != completions) {
        return Ok(());
    }
    ask(change, step, Question::CallsBeforeBlock {})
}

/// Refuses submitted work while a call has no outcome.
pub(crate) fn check_outcomes_are_known(change: &Change, step: StepIndex) -> Result<(), CommandError> {
    let calls = Calls::in_change(change, step)?;
    let Some((number, tool)) = calls.first_unknown(&change.head.steps[step]) else { return Ok(()) };
    let message = format!("Call {number}, of {tool}, has no outcome. Record it with quorate_end_call{OR_ESCALATE}");
    Err(refuse::conflict("call_running", &message).into())
}

/// Why an agent gets no step of a process with these rules.
pub(crate) fn lack_of_agent(caller: &Caller, rules: &ToolRules) -> Option<&'static str> {
    if !rules.steps.is_empty() && !caller.has(Grant::Journal) {
        return Some(
            "The bindings limit the tools of this process, so its steps need an agent that records its tool calls. \
             Upgrade quorate worker, or implement the profile quorate-tools-1.",
        );
    }
    (rules.actions().next().is_some() && !caller.has(Grant::Actions)).then_some(
        "The bindings of this process have actions, so its steps need an agent that proposes and makes them. \
         Upgrade quorate worker, or implement the profile quorate-actions-1.",
    )
}

/// The process and the id of each step whose tools may write.
pub(crate) fn writing_steps(store: &dyn Read, org: &str) -> Result<Vec<(String, String)>, Fatal> {
    let mut found = Vec::new();
    for (key, row) in store.scan(range(Tag::ToolRules.prefix().text(org), None), false, usize::MAX)? {
        let Some(Key::ToolRules { process, .. }) = Key::decode(&key) else { continue };
        let rules: ToolRules = codec::decode(&row)?;
        let steps = rules.steps.keys().chain(rules.receipts.keys()).filter(|step| rules.may_write(step));
        found.extend(steps.map(|step| (process.clone(), step.clone())));
    }
    Ok(found)
}

/// Follows the same function of the readers, which also keeps the row `Limited`.
pub(super) fn rules_changed(store: &mut dyn Store, org: &str, process: &str, old: &RunRules, new: &RunRules) {
    if old.controls.tools.is_empty() && new.controls.tools.is_empty() {
        return;
    }
    let mut set = |key: Key, value: Option<Vec<u8>>| match value {
        Some(value) => store.put(key.encode(), value),
        None => store.delete(key.encode()),
    };
    let (tools, access) = (&new.controls.tools, &new.access);
    let is_limited = !tools.steps.is_empty() || access.readers.is_some() || !access.agents.is_empty();
    let [org, process] = [org, process].map(str::to_owned);
    set(
        Key::ToolRules { org: org.clone(), process: process.clone() },
        (!tools.is_empty()).then(|| codec::encode(tools)),
    );
    set(Key::Limited { org, process }, is_limited.then(|| codec::encode(access)));
}
