//! Makes the messages of outbound webhooks. They are written together with the change that they report.

use agentprocess::json::Object;
use quorate_proto::WorkItemId;
use quorate_proto::bindings::{Occasion, RunRules};
use quorate_proto::webhooks::{WebhookId, WebhookMessage};
use sha2::{Digest as _, Sha256};

use super::queue;
use crate::shard::request_ids::run_keys::key_of;
use crate::shard::rules;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::data::{hex, inputs};
use crate::shard::run::head::Head;
use crate::store::Fatal;

/// Adds the messages about a change. `before` is `None` for a new run, which may have ended already. Test runs have none (§3.3).
pub(crate) fn add(change: &Change, before: Option<&Head>, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let head = &change.head;
    let known_items = before.map_or(0, |before| before.items);
    let ends = head.ended.is_some() && before.is_none_or(|before| before.ended.is_none());
    if head.test || !(ends || head.items > known_items) {
        return Ok(());
    }
    let RunRules { outbound, key, .. } = &*rules::get(change.store, &head.org, &head.process)?;
    if outbound.is_empty() {
        return Ok(());
    }
    let key = match key {
        Some(key) => key_of(key, &inputs(&change.journal)?).ok().flatten(),
        None => None,
    };
    let messages = messages(change, key, known_items);
    let skipped = crate::shard::restored::doubts(change.store, head.run)?.skipped_webhooks;
    for (name, webhook) in outbound.iter().filter(|(name, _)| !(ends && skipped.contains(*name))) {
        let wanted: Vec<_> = messages.iter().filter(|message| webhook.on.contains(&message.occasion)).collect();
        if !wanted.is_empty() {
            queue::push(change.store, writes, WebhookId::new(&head.org, &head.process, name), &wanted)?;
        }
    }
    Ok(())
}

/// One message if the run has ended. Otherwise those about its work items after the first `known_items`.
fn messages(change: &Change, key: Option<String>, known_items: u32) -> Vec<WebhookMessage> {
    let head = &change.head;
    let message = |occasion, data| WebhookMessage {
        occasion,
        at: change.at,
        run: head.run,
        data,
        failed_attempts: 0,
        failure: None,
    };
    let mut data = Object::new();
    data.set("organization", head.org.as_str())
        .set("process", head.process.as_str())
        .set("version", u64::from(head.version))
        .set("run", head.run.to_string())
        .set("key", key);
    if let Some(ended) = &head.ended {
        data.set("state", head.state().as_str()).set("outcome", ended.outcome.as_deref());
        return vec![message(Occasion::RunEnded, data)];
    }
    let mut messages = Vec::new();
    for (step, state) in change.process().steps.iter().zip(&head.steps) {
        let Some(item) = state.item.as_ref().filter(|item| item.number > known_items) else { continue };
        data.set("step", step.id.as_str())
            .set("workItem", WorkItemId { run: head.run, number: item.number }.to_string())
            .set("assignee", item.assigned.name());
        if item.escalation.is_some() {
            messages.push(message(Occasion::StepEscalated, data.clone()));
        }
        messages.push(message(Occasion::WorkOpened, data.clone()));
    }
    messages
}

/// Returns a message's id, equal for each attempt. It covers the run and the time, because a restored shard reuses sequence numbers.
pub fn id(webhook: &str, sequence: u64, message: &WebhookMessage) -> String {
    let digest = Sha256::digest(format!("{webhook} {sequence} {} {}", message.run, message.at.0));
    format!("msg_{}", hex(&digest[..12]))
}

pub fn event_type(occasion: Occasion) -> &'static str {
    match occasion {
        Occasion::RunEnded => "run.ended",
        Occasion::StepEscalated => "step.escalated",
        Occasion::WorkOpened => "work.opened",
    }
}

/// The body in the form that Standard Webhooks recommends.
pub fn body(id: &str, message: &WebhookMessage) -> String {
    let mut body = Object::new();
    body.set("id", id)
        .set("type", event_type(message.occasion))
        .set("timestamp", message.at.to_string())
        .set("data", message.data.clone());
    body.to_string()
}
