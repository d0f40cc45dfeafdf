//! Shows tool calls, their rules and receipts as JSON.

use std::collections::BTreeMap;

use agentprocess::Process;
use agentprocess::json::{Object, Value};
use quorate_proto::shard::Token;
use quorate_proto::tools::{CallResult, ToolCall, ToolRules};
use quorate_proto::{Claim, EventName, RunId};

use super::{CallRow, Calls, check};
use crate::shard::run::data::value_bytes;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::gates::Facts;
use crate::shard::run::head::{Head, Pointer};
use crate::shard::run::journal::Journal;
use crate::shard::steps::item::mode;
use crate::shard::steps::reports;
use crate::shard::storage::definitions::Definitions;
use crate::shard::{gate_review, read};
use crate::store::{Fatal, Read};

/// A claim lists the latest calls of its step, up to about this size.
const LISTED_BYTES_MAX: u64 = 24 * 1024;

pub(crate) fn name(event: &ToolEvent) -> EventName {
    match event {
        ToolEvent::Begun { .. } => EventName::CallBegun,
        ToolEvent::Ended { .. } => EventName::CallEnded,
        ToolEvent::Refused { .. } => EventName::CallRefused,
        ToolEvent::Freed { .. } => EventName::CallFreed,
        ToolEvent::Read { .. } => EventName::ToolRead,
        ToolEvent::TokensUsed { .. } => EventName::TokensUsed,
    }
}

pub(crate) fn add_details(fields: &mut Object, event: &ToolEvent) {
    match event {
        ToolEvent::Begun { number, call, key, rule } => {
            add_call(fields.set("call", u64::from(*number)), call).set("key", key.as_str());
            if let Some(rule) = rule {
                fields.set("rule", rule.clone());
            }
        }
        ToolEvent::Ended { number, tool, result } => {
            add_result(fields.set("call", u64::from(*number)).set("tool", tool.as_str()), result);
        }
        ToolEvent::Refused { call, reason } => _ = add_call(fields, call).set("reason", reason.as_str()),
        ToolEvent::Freed { number, tool, reason } => {
            fields.set("call", u64::from(*number)).set("tool", tool.as_str()).set("reason", reason.as_str());
        }
        ToolEvent::Read { call, result } => add_result(add_call(fields, call), result),
        ToolEvent::TokensUsed { input, output, cost } => {
            fields.set("inputTokens", *input).set("outputTokens", *output).set("costMillionths", *cost);
        }
    }
}

fn add_call<'a>(fields: &'a mut Object, call: &ToolCall) -> &'a mut Object {
    fields.set("tool", call.tool.as_str()).set("arguments", call.arguments.clone());
    if call.hashed.is_empty() { fields } else { fields.set("hashed", object(&call.hashed)) }
}

fn add_result(fields: &mut Object, result: &CallResult) {
    fields.set("outcome", result.outcome.as_str()).set("result", result.text.as_str()).set("resultCut", result.is_cut);
}

fn object<K: AsRef<str>, V: Clone + Into<Value>>(entries: &BTreeMap<K, V>) -> Object {
    let mut object = Object::new();
    for (name, value) in entries {
        object.set(name.as_ref(), value.clone());
    }
    object
}

fn event_at(journal: &Journal, revision: u64) -> Result<ToolEvent, Fatal> {
    let tool = |event: &Event, _| if let Event::Tool { event, .. } = event { Some((**event).clone()) } else { None };
    journal.find(Pointer { revision, index: 0 }, tool)
}

pub(super) fn result(journal: &Journal, row: &CallRow) -> Result<Option<CallResult>, Fatal> {
    let event = row.ended.map(|(_, revision)| event_at(journal, revision)).transpose()?;
    Ok(if let Some(ToolEvent::Ended { result, .. }) = event { Some(result) } else { None })
}

/// Sets `toolCalls` to the number of writing calls of each tool, if the step has any.
pub(crate) fn add_counts(fields: &mut Object, store: &dyn Read, run: RunId, position: u32) -> Result<(), Fatal> {
    let mut counts = BTreeMap::<String, u64>::new();
    for row in Calls::of_step(store, run, position)?.rows.into_iter().filter(|row| row.freed.is_none()) {
        *counts.entry(row.tool).or_default() += 1;
    }
    if !counts.is_empty() {
        fields.set("toolCalls", object(&counts));
    }
    Ok(())
}

/// `head` is the run right after the claim. `receipt` is not signed yet.
pub(crate) fn add_to_claim(
    extensions: &mut Object,
    store: &dyn Read,
    (head, process, journal): (&Head, &Process, &Journal),
    claim: &Claim,
) -> Result<(), Fatal> {
    let id = &process.steps[claim.step as usize].id;
    if head.claims > 1 {
        let mut calls = Calls::of_step(store, head.run, claim.step)?;
        restore_outcomes(&mut calls, claim.step, head.revision, journal)?;
        add_earlier_calls(extensions, &calls, head.revision, journal)?;
        let used = reports::of_earlier_claims(journal, head.revision, claim.step)?;
        if !used.is_empty() {
            extensions.set("used", reports::fields(&used));
        }
    }
    let rules = super::rules(store, &head.org, &head.process)?;
    if !rules.steps.is_empty() {
        let named = rules.steps.values().flat_map(BTreeMap::keys);
        let writes: BTreeMap<_, _> = named.filter_map(|tool| Some((tool, rules.writes(tool)?))).collect();
        let only = rules.steps.get(id).map(|tools| tools.iter().map(|(tool, rule)| (tool, rule.to_json())).collect());
        let mut fields = Object::new();
        fields.set("only", only.as_ref().map(object)).set("writes", object(&writes));
        extensions.set("tools", fields);
    }
    // A repeated claim gets no receipt once the approval is void, so this reads the present state.
    if rules.receipts.contains_key(id)
        && let Some(present) = read::any_head(store, head.run)?
        && let Some(receipt) = statement(store, (&present, process), &rules, (claim.step, &claim.holder))?
    {
        extensions.set("receipt", receipt);
    }
    Ok(())
}

/// A late outcome replaces a recorded `unknown` in the row of its call. For a claim that is repeated after that, this finds the earlier one.
fn restore_outcomes(calls: &mut Calls, position: u32, revision: u64, journal: &Journal) -> Result<(), Fatal> {
    let first = calls.rows.iter().find(|row| row.ended.is_some_and(|(_, ended)| ended >= revision));
    for earlier in first.map_or(revision, |row| row.begun)..revision {
        if let Some(Event::Tool { step, event }) = journal.row(earlier)?.events.first()
            && *step == position
            && let ToolEvent::Ended { number, result, .. } = &**event
            && let Some(row) = calls.get_mut(*number)
        {
            row.ended = Some((result.outcome, earlier));
        }
    }
    Ok(())
}

/// As they were at `revision`, so that a repeated claim gets the same list.
fn add_earlier_calls(extensions: &mut Object, calls: &Calls, revision: u64, journal: &Journal) -> Result<(), Fatal> {
    let earlier: Vec<_> = calls.rows.iter().filter(|row| row.begun < revision).collect();
    let (mut listed, mut bytes) = (Vec::new(), 0);
    for row in earlier.iter().rev() {
        if bytes >= LISTED_BYTES_MAX {
            extensions.set("toolCallsOmitted", (earlier.len() - listed.len()) as u64);
            break;
        }
        let mut fields = Object::new();
        add_details(&mut fields, &event_at(journal, row.begun)?);
        fields.remove("rule");
        fields.set("outcome", "unknown").set("freed", row.freed.is_some_and(|freed| freed < revision));
        if let Some((_, ended)) = row.ended.filter(|(_, ended)| *ended < revision) {
            add_details(&mut fields, &event_at(journal, ended)?);
        }
        let call = Value::from(fields);
        bytes += value_bytes(&call);
        listed.push(call);
    }
    if !listed.is_empty() {
        listed.reverse();
        extensions.set("toolCalls", listed);
    }
    Ok(())
}

/// What a receipt for the claim of this token says now (RECEIPT). `None` if the bindings ask for none, or an approval is missing.
pub fn receipt(store: &dyn Read, definitions: &Definitions, org: &str, token: &Token) -> Result<Option<Object>, Fatal> {
    let Some(head) = read::head(store, org, token.run)? else { return Ok(None) };
    let (definition, rules) = (definitions.of(store, &head)?, super::rules(store, org, &head.process)?);
    statement(store, (&head, &definition.process), &rules, (token.step, &token.holder))
}

fn statement(
    store: &dyn Read,
    (head, process): (&Head, &Process),
    rules: &ToolRules,
    (position, holder): (u32, &str),
) -> Result<Option<Object>, Fatal> {
    let claim = head.steps.get(position as usize).and_then(|state| state.claim.as_ref());
    let step = process.steps.get(position as usize).filter(|_| claim.is_some_and(|claim| claim.holder == holder));
    let Some((step, approved)) = step.and_then(|step| Some((&step.id, rules.receipts.get(&step.id)?))) else {
        return Ok(None);
    };
    let journal = Journal::new(store, head.run);
    let facts = Facts { process, head, journal: &journal, submitted: None };
    let gates = gate_review::gates(store, &head.org, &head.process)?;
    let Ok(values) = check::approved_values(facts, &gates, step, approved)? else { return Ok(None) };
    let mut approvers = Vec::new();
    for (approval, state) in process.steps.iter().zip(&head.steps) {
        let Some(given) = state.current.filter(|_| approved.approvals.contains(&approval.id)) else { continue };
        approvers.push(journal.find(given.at, |event, at| {
            let Event::Completed { by, .. } = event else { return None };
            let mut fields = Object::new();
            fields.set("step", approval.id.as_str()).set("by", by.as_str()).set("at", at.to_string());
            Some(Value::from(fields))
        })?);
    }
    // All organizations share the key, so no binding can choose the audience. A stock library then refuses a test run's receipt, too.
    let prefix = if head.test { "test:" } else { "" };
    let audience = format!("{prefix}{}/{}/{step}", head.org, head.process);
    let mut fields = Object::new();
    fields.set("aud", audience).set("sub", holder).set("jti", format!("{}/{step}", head.run));
    fields.set("run", head.run.to_string()).set("step", step.as_str()).set("mode", mode(head));
    fields.set("version", u64::from(head.version)).set("approvers", approvers).set("values", values);
    Ok(Some(fields))
}
