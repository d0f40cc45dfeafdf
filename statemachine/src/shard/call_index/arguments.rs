//! Notes the secrets in the arguments of new calls and proposals, and lets the search find the other values.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use quorate_proto::codec;
use quorate_proto::tools::{ToolCall, ToolRules};
use quorate_views::pending_call::PendingCallInputs;

use crate::replay;
use crate::shard::actions::secrets;
use crate::shard::effects::context::Context;
use crate::shard::lists::call_terms;
use crate::shard::rules;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::data;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::shard::tools::masking::{SecretsRow, pending_call};
use crate::store::Fatal;

/// Follows each change of a run. Returns the search terms of its calls.
pub(crate) fn update(change: &mut Change) -> Result<BTreeSet<String>, Fatal> {
    let mut writes = WriteBatch::default();
    let terms = add_rows(change, &mut writes)?;
    change.rows.0.extend(writes.0);
    Ok(terms)
}

fn add_rows(change: &Change, writes: &mut WriteBatch) -> Result<BTreeSet<String>, Fatal> {
    let Change { store, head, journal, .. } = change;
    let mut terms = BTreeSet::new();
    let Some((revision, row)) = &journal.pending else { return Ok(terms) };
    let held =
        if let Some(Event::Started(started)) = row.events.first() { pending_call(&started.inputs) } else { None };
    let calls: Vec<_> = row.events.iter().filter_map(call_in).collect();
    if (calls.is_empty() && held.is_none()) || !replay::CALL_TERMS.applies(*store)? {
        return Ok(terms);
    }
    let rules = rules::tools(*store, &head.org, &head.process)?;
    let mut found = SecretsRow::default();
    if let Some((tool, arguments)) = held.filter(|(tool, _)| rules.actions().any(|bound| bound.tool == *tool)) {
        found.pointers.insert(tool.to_owned(), arguments.iter().map(|(name, _)| secrets::child("", name)).collect());
        found.is_provisional = true;
    }
    for (call, event) in calls {
        let mut arguments = Value::from(call.arguments.clone());
        let pointers = secret_pointers(change, &rules, &call.tool, &arguments)?;
        found.add(&call.tool, &arguments, &pointers);
        if !matches!(event, ToolEvent::Read { .. }) && rules.writes(&call.tool) != Some(false) {
            secrets::replace(&mut arguments, &pointers.into_iter().collect(), &Value::Null);
            terms.extend(arguments.as_object().into_iter().flat_map(call_terms::of_arguments));
            settle_pending_call(change, &rules, &call.tool, writes)?;
        }
    }
    if !found.pointers.is_empty() {
        writes.put(&Key::CallSecrets { run: head.run, revision: *revision }, codec::encode(&found));
    }
    call_terms::add(*store, head, &terms, writes)?;
    Ok(terms)
}

fn call_in(event: &Event) -> Option<(&ToolCall, &ToolEvent)> {
    if let Event::Tool { event, .. } = event
        && let ToolEvent::Proposed { call, .. }
        | ToolEvent::Begun { call, .. }
        | ToolEvent::ExecutedByHand { call, .. }
        | ToolEvent::Refused { call, .. }
        | ToolEvent::Read { call, .. } = &**event
    {
        return Some((call, &**event));
    }
    None
}

/// A tool can have a rule for each step. A secret of one is a secret of all.
fn secret_pointers(change: &Change, rules: &ToolRules, tool: &str, arguments: &Value) -> Result<Vec<String>, Fatal> {
    let definition = Context::of(Facts::of(change))?.definition(&change.journal, tool)?;
    let mut own: Vec<_> = rules.actions().filter(|bound| bound.tool == tool).map(|bound| Some(bound.action)).collect();
    if own.is_empty() {
        own.push(None);
    }
    Ok(own.into_iter().flat_map(|rule| secrets::pointers(rule, definition.as_ref(), arguments)).collect())
}

/// Replaces the provisional secrets of a pending call by its real ones.
fn settle_pending_call(change: &Change, rules: &ToolRules, tool: &str, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let key = Key::CallSecrets { run: change.head.run, revision: 1 };
    let stored = read::row::<SecretsRow>(change.store, &key)?;
    if !stored.is_some_and(|row| row.is_provisional && row.pointers.contains_key(tool)) {
        return Ok(());
    }
    let arguments = data::inputs(&change.journal)?.remove(PendingCallInputs::ARGUMENTS).unwrap_or(Value::Null);
    let mut row = SecretsRow::default();
    row.add(tool, &arguments, &secret_pointers(change, rules, tool, &arguments)?);
    if row.pointers.is_empty() {
        writes.delete(&key);
    } else {
        writes.put(&key, codec::encode(&row));
    }
    Ok(())
}
