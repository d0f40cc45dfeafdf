//! Shows tool calls and their rules as JSON.

use std::collections::BTreeMap;

use agentprocess::Process;
use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::actions::object_of;
use quorate_proto::shard::Token;
use quorate_proto::tools::{CallOutcome, CallResult, ToolCall, ToolRules};
use quorate_proto::views::{CallEvent, RecordedRule};
use quorate_proto::{Caller, Claim, Refusal, RunId};
use quorate_views::call_reply::RecordedResult;
use quorate_views::claim::{CurrentClaim, Extensions, StepTools};
use quorate_views::{Fields, Lenient, Raw};

use super::{receipts, timeline};
use crate::rights;
use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::results::{self, event_at, result, result_of};
use crate::shard::run::data::value_bytes;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::steps::reports;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::{actions, refuse};
use crate::store::{Fatal, Read};

/// A claim lists the latest calls of its step, up to about this size.
const LISTED_BYTES_MAX: u64 = 24 * 1024;

fn add_result(fields: &mut Object, result: CallResult) {
    timeline::with_result(CallEvent::default(), result).write_fields(fields);
}

/// What a repeat gets. `None` if the run has been deleted since.
pub fn recorded(store: &dyn Read, run: RunId, revision: u64) -> Result<Option<RecordedResult>, Fatal> {
    if read::any_head(store, run)?.is_none() {
        return Ok(None);
    }
    let event = event_at(&Journal::new(store, run), revision)?;
    let by_person = matches!(event, ToolEvent::Reconciled { .. });
    let CallResult { outcome, text, is_cut } = result_of(event)?;
    Ok(Some(RecordedResult {
        by_person,
        outcome: outcome.as_str().to_owned(),
        result: text,
        result_cut: is_cut,
        status: None,
    }))
}

/// The `key_argument` of the rule with which a call began. Its claim may have shown an older rule.
pub fn key_argument(store: &dyn Read, run: RunId, position: u32, number: u32) -> Result<Option<String>, Fatal> {
    Ok(begun(store, run, position, number)?.and_then(|(_, rule)| rule.bound.key_argument))
}

/// A recorded call, and the rule with which it began. `None` if it had no rule.
pub fn begun(
    store: &dyn Read,
    run: RunId,
    position: u32,
    number: u32,
) -> Result<Option<(ToolCall, RecordedRule)>, Fatal> {
    let calls = Calls::of_call(store, run, position, number)?;
    let Some(row) = calls.get(number) else { return Ok(None) };
    let ToolEvent::Begun { call, rule, .. } = event_at(&Journal::new(store, run), row.begun)? else { return Ok(None) };
    Ok(rule.map(|rule| (call, RecordedRule::read_lenient(&rule))))
}

/// Sets `toolCalls` to the number of writing calls of each tool, if the step has any.
pub(crate) fn add_counts(fields: &mut Object, store: &dyn Read, run: RunId, position: u32) -> Result<(), Fatal> {
    let mut counts = BTreeMap::<String, u64>::new();
    let latest = Calls::of_step(store, run, position)?;
    let all = latest.past(store, latest.offset, usize::MAX)?.into_iter().chain([latest]);
    for row in all.flat_map(|calls| calls.rows).filter(CallRow::counts) {
        *counts.entry(row.tool).or_default() += 1;
    }
    if !counts.is_empty() {
        fields.set("toolCalls", object_of(counts));
    }
    Ok(())
}

/// `head` is the run right after the claim. `receipt` is not signed yet.
pub(crate) fn add_to_claim(
    extensions: &mut Extensions,
    store: &dyn Read,
    (head, process, journal): (&Head, &Process, &Journal),
    claim: &Claim,
) -> Result<(), Fatal> {
    let id = &process.steps[claim.step as usize].id;
    if head.claims > 1 {
        let mut calls = Calls::of_step(store, head.run, claim.step)?;
        calls.rows.retain(|row| row.details.action.is_none());
        restore_outcomes(&mut calls, claim.step, head.revision, journal)?;
        add_earlier_calls(extensions, &calls, head.revision, journal)?;
        let used = reports::of_earlier_claims(journal, head.revision, claim.step)?;
        if !used.is_empty() {
            extensions.used = Some(reports::view(used));
        }
    }
    let rules = super::rules(store, &head.org, &head.process)?;
    extensions.tools = tools_of_step(Facts::stored(process, head, journal), &rules, claim.step)?;
    if rules.receipts.contains_key(id)
        && let Some(receipt) = receipts::of_claim(store, head, process, claim)?
    {
        extensions.receipt = Raw::new(receipt.into());
    }
    Ok(())
}

/// `extensions.tools` of a claim.
fn tools_of_step(facts: Facts<'_>, rules: &ToolRules, position: u32) -> Result<Option<StepTools>, Fatal> {
    if rules.steps.is_empty() {
        return Ok(None);
    }
    let named = rules.steps.values().flat_map(BTreeMap::keys);
    let writes: BTreeMap<_, _> = named.filter_map(|tool| Some((tool, rules.writes(tool)?))).collect();
    let own = rules.steps.get(&facts.process.steps[position as usize].id);
    Ok(Some(StepTools {
        only: own.map(|tools| tools.iter().map(|(tool, rule)| (tool.clone(), rule.view())).collect()),
        writes: writes.into_iter().map(|(tool, writes)| (tool.clone(), writes)).collect(),
        actions: actions::in_claim::of_claim(facts, rules, position)?,
    }))
}

/// The answer of `quorate_claimed` for a current claim. Its holder may have lost the right to the step since.
pub fn claimed(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    token: &Token,
    now: Timestamp,
) -> Result<Result<CurrentClaim, Refusal>, Fatal> {
    let Some(head) = read::head(store, &caller.org, token.run)? else { return Ok(Err(refuse::stale_token())) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, token.run));
    let step = &definition.process.steps[token.step as usize].id;
    let rules = crate::shard::rules::get(store, &caller.org, &head.process)?;
    if let Err(denied) = rights::work(caller, &head.process, step, &rules.access) {
        return Ok(Err(denied.into()));
    }
    let lease_end = head.steps[token.step as usize].claim_end().unwrap_or(now);
    let tools = tools_of_step(Facts::stored(&definition.process, &head, &journal), &rules.controls.tools, token.step)?;
    Ok(Ok(CurrentClaim {
        run_id: token.run.to_string(),
        process: head.process.clone(),
        step_id: step.clone(),
        mode: if head.test { "test" } else { "live" }.to_owned(),
        tools,
        lease_left_ms: u64::try_from(lease_end.0.saturating_sub(now.0)).unwrap_or(0),
        agent: caller.id.clone(),
        calls: None,
    }))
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

/// Adds the step's earlier calls to a claim, as they were at `revision`, so that a repeated claim gets the same list.
fn add_earlier_calls(
    extensions: &mut Extensions,
    calls: &Calls,
    revision: u64,
    journal: &Journal,
) -> Result<(), Fatal> {
    let earlier: Vec<_> = calls.rows.iter().filter(|row| row.begun < revision).collect();
    let (mut listed, mut bytes) = (Vec::new(), 0);
    for row in earlier.iter().rev() {
        if bytes >= LISTED_BYTES_MAX {
            extensions.tool_calls_omitted = (earlier.len() - listed.len()) as u64;
            break;
        }
        let begun = timeline::call_event(event_at(journal, row.begun)?);
        let mut fields = CallEvent { rule: Raw::default(), ..begun }.into_object();
        let mut then = (*row).clone();
        then.ended.take_if(|(_, ended)| *ended >= revision);
        then.details.confirmed.take_if(|confirmed| *confirmed >= revision);
        let is_done_later = |freed| then.outcome() == CallOutcome::Done && then.recorded() > Some(freed);
        let is_freed = row.freed.is_some_and(|freed| freed < revision && !is_done_later(freed));
        fields.set("outcome", "unknown").set("freed", is_freed);
        if let Some(recorded) = then.recorded() {
            add_result(&mut fields, results::shortened(result(journal, recorded)?));
        }
        let call = Value::from(fields);
        bytes += value_bytes(&call);
        listed.push(call);
    }
    listed.reverse();
    extensions.tool_calls = listed;
    Ok(())
}
