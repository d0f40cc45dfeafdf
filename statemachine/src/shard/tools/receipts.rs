//! Decides who gets a receipt and what it says, and puts it on the record (RECEIPT). The node signs it.
//!
//! The journal has an event for each lease in which the holder gets receipts. A claim and a call add it to their
//! own row. Only `quorate_receipt` may need an entry for it, such as after a renewal.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Process, StepIndex};
use quorate_proto::bindings::RunRules;
use quorate_proto::shard::Token;
use quorate_proto::tools::Approved;
use quorate_proto::{Caller, Claim, Refusal};

use super::view;
use crate::replay;
use crate::shard::effects::calls::Calls;
use crate::shard::effects::{event, tiers};
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{ClaimHead, Head, position};
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::{pauses, rules};
use crate::store::{Fatal, Read};

/// The search for the event of a lease reads at most this many journal rows. If it gives up, the lease gets one more event.
const ROWS_MAX: usize = 100;

pub struct Receipt {
    /// The JWT claims, without `iss` and `exp`.
    pub statement: Object,
    pub lease_end: Timestamp,
    /// The present token of the claim, if the receipt must be recorded before the holder gets it.
    pub unrecorded: Option<Token>,
}

/// Records the receipt that the holder gets with its claim, or with a call of `tool`, if there is one.
pub(crate) fn record_if_due(
    change: &mut Change,
    rules: &RunRules,
    step: StepIndex,
    tool: Option<&str>,
) -> Result<(), Fatal> {
    if statement(Facts::of(change), rules, step, tool)?.is_some() && replay::RECORDED_RECEIPTS.applies(change.store)? {
        record(change, step)?;
    }
    Ok(())
}

pub(crate) fn record(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    let claim = change.head.steps[step].claim.as_ref();
    let expires = claim.ok_or_else(|| Fatal("a receipt without a claim".to_owned()))?.expires;
    change.emit(event(position(step)?, ToolEvent::ReceiptIssued { expires }))
}

/// Refuses a receipt that comes with no claim and no call, while the writes of the step are paused (WRITE-PAUSE).
pub fn check_not_paused(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    token: &Token,
) -> Result<Result<(), Refusal>, Fatal> {
    let pauses = pauses::get(store, &caller.org)?;
    if pauses.scopes.is_empty() {
        return Ok(Ok(()));
    }
    let Some(head) = read::head(store, &caller.org, token.run)? else { return Ok(Ok(())) };
    let (definition, rules) = (definitions.of(store, &head)?, rules::get(store, &head.org, &head.process)?);
    let step = definition.process.steps.get(token.step as usize);
    let scope = step.and_then(|step| pauses.of_claim(caller, &head.process, &step.id, &rules));
    Ok(scope.map_or(Ok(()), |scope| Err(pauses::refusal(scope, "Make no call, and give the step back."))))
}

/// What the holder of a token gets now, for itself or for a call of `tool`.
pub fn of_token(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    token: &Token,
    tool: Option<&str>,
) -> Result<Option<Receipt>, Fatal> {
    let Some(head) = read::head(store, org, token.run)? else { return Ok(None) };
    let Some(claim) = held_by(&head, token.step, &token.holder) else { return Ok(None) };
    let definition = definitions.of(store, &head)?;
    let Some(statement) = stored_statement(store, &head, &definition.process, token.step, tool)? else {
        return Ok(None);
    };
    let unrecorded = lacks_event(store, &head, token.step)?.then(|| Token { number: claim.number, ..token.clone() });
    Ok(Some(Receipt { statement, lease_end: claim.expires, unrecorded }))
}

/// `head` is the run right after the claim. A repeated claim gets no receipt once the approval is void, so this reads the present state.
pub(super) fn of_claim(
    store: &dyn Read,
    head: &Head,
    process: &Process,
    claim: &Claim,
) -> Result<Option<Object>, Fatal> {
    let Some(present) = read::any_head(store, head.run)? else { return Ok(None) };
    if held_by(&present, claim.step, &claim.holder).is_none() || lacks_event(store, head, claim.step)? {
        return Ok(None);
    }
    stored_statement(store, &present, process, claim.step, None)
}

fn held_by<'a>(head: &'a Head, position: u32, holder: &str) -> Option<&'a ClaimHead> {
    head.steps.get(position as usize)?.claim.as_ref().filter(|claim| claim.holder == holder)
}

/// Whether a receipt for the step's lease would be off the record.
fn lacks_event(store: &dyn Read, head: &Head, position: u32) -> Result<bool, Fatal> {
    let journal = Journal::new(store, head.run);
    for revision in (1..=head.revision).rev().take(ROWS_MAX) {
        for event in journal.row(revision)?.events.iter().rev() {
            if let Event::Tool { step, event } = event
                && *step == position
                && matches!(**event, ToolEvent::ReceiptIssued { .. })
            {
                return Ok(false);
            }
            if matches!(event, Event::Claimed { step, .. } | Event::Renewed { step, .. } if *step == position) {
                return Ok(true);
            }
        }
    }
    Ok(true)
}

fn stored_statement(
    store: &dyn Read,
    head: &Head,
    process: &Process,
    position: u32,
    tool: Option<&str>,
) -> Result<Option<Object>, Fatal> {
    let journal = Journal::new(store, head.run);
    let facts = Facts::stored(process, head, &journal);
    let rules = rules::get(store, &head.org, &head.process)?;
    statement(facts, &rules, position as StepIndex, tool)
}

/// Returns what a receipt states. `None` if the bindings ask for no receipt or name other tools, or if an approval is missing.
fn statement(facts: Facts<'_>, rules: &RunRules, step: StepIndex, tool: Option<&str>) -> Result<Option<Object>, Fatal> {
    let Facts { process, head, .. } = facts;
    let id = &process.steps[step].id;
    let Some((approved, claim)) = rules.controls.tools.receipts.get(id).zip(head.steps[step].claim.as_ref()) else {
        return Ok(None);
    };
    if tool.zip(rules.receipt_tools.get(id)).is_some_and(|(tool, named)| !named.contains(tool)) {
        return Ok(None);
    }
    if !facts.lacking(rules.controls.gates.get(id).map_or(&[], Vec::as_slice))?.is_empty() {
        return Ok(None);
    }
    let Ok(values) = tiers::approved_values(facts, approved)? else { return Ok(None) };
    let is_within = |shown: &Approved| approved.values.iter().all(|(name, path)| shown.values.get(name) == Some(path));
    for (_, shown) in tiers::of_approvals(facts, &rules.controls.gates, id, &approved.approvals)? {
        if !shown.rules.receipts.get(id).is_some_and(is_within) {
            return Ok(None);
        }
    }
    Ok(Some(claims(facts, step, claim, &approved.approvals, values)?))
}

/// What the tool gets with a running call of an action. `None` if its rule asks for no receipt.
pub fn of_action(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    token: &Token,
    number: u32,
) -> Result<Option<Receipt>, Fatal> {
    let Some(head) = read::head(store, org, token.run)? else { return Ok(None) };
    let step = token.step as StepIndex;
    let Some(claim) = held_by(&head, token.step, &token.holder) else { return Ok(None) };
    let calls = Calls::of_step(store, token.run, token.step)?;
    let Some(row) = calls.get(number).filter(|row| row.is_running(&head.steps[step])) else { return Ok(None) };
    let journal = Journal::new(store, head.run);
    let recorded = journal.with_row(row.begun, |row| row.events.iter().find_map(expiry))?;
    let Some(((call, rule), lease_end)) = view::begun(store, token.run, token.step, number)?.zip(recorded) else {
        return Ok(None);
    };
    let Some(action) = row.details.action.filter(|_| rule.bound.receipt.is_present()) else { return Ok(None) };
    let definition = definitions.of(store, &head)?;
    let facts = Facts::stored(&definition.process, &head, &journal);
    let approvals = rule.approvals_given().into_iter().collect();
    let mut statement = claims(facts, step, claim, &approvals, call.arguments)?;
    // It stays the same for each try of the action, also after a restore.
    statement.set("jti", format!("{}/{}/{}", head.run, definition.process.steps[step].id, row.key()));
    statement.set("tool", call.tool).set("action", u64::from(action));
    Ok(Some(Receipt { statement, lease_end, unrecorded: None }))
}

fn expiry(event: &Event) -> Option<Timestamp> {
    let Event::Tool { event, .. } = event else { return None };
    if let ToolEvent::ReceiptIssued { expires } = **event { Some(expires) } else { None }
}

fn claims(
    Facts { process, head, journal, .. }: Facts<'_>,
    step: StepIndex,
    claim: &ClaimHead,
    approvals: &BTreeSet<String>,
    values: Object,
) -> Result<Object, Fatal> {
    let id = &process.steps[step].id;
    let mut approvers = Vec::new();
    for (approval, state) in process.steps.iter().zip(&head.steps) {
        let Some(given) = state.current.filter(|_| approvals.contains(&approval.id)) else { continue };
        approvers.push(journal.find(given.at, |event, at| {
            let Event::Completed { by, .. } = event else { return None };
            let mut fields = Object::new();
            fields.set("step", approval.id.as_str()).set("by", by.as_str()).set("at", at.to_string());
            Some(Value::from(fields))
        })?);
    }
    // All organizations share the key, so no binding can choose the audience. A stock library then refuses a test run's receipt, too.
    let (mode, prefix) = if head.test { ("test", "test:") } else { ("live", "") };
    let audience = format!("{prefix}{}/{}/{id}", head.org, head.process);
    let mut fields = Object::new();
    fields.set("aud", audience).set("sub", claim.holder.as_str()).set("jti", format!("{}/{id}", head.run));
    fields.set("run", head.run.to_string()).set("step", id.as_str()).set("mode", mode);
    fields.set("version", u64::from(head.version)).set("approvers", approvers).set("values", values);
    Ok(fields)
}
