//! The waiting messages of an outbound webhook. Each message that leaves is counted as sent or as dropped.

use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Occasion;
use quorate_proto::webhooks::{WebhookId, WebhookMessage, WebhookQueue};
use quorate_proto::{RunId, codec};

use super::damaged;
use crate::key_bytes::{Writer, after_prefix, range};
use crate::shard::run::change::WriteBatch;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Row, Store};

pub fn counters(store: &dyn Read, webhook: &WebhookId) -> Result<Option<WebhookQueue>, Fatal> {
    read::row(store, &Key::WebhookQueue { webhook: webhook.clone() })
}

/// The counters of all webhooks that have ever had a message in this shard.
pub fn all_counters(store: &dyn Read) -> Result<Vec<(WebhookId, WebhookQueue)>, Fatal> {
    counters_in(store, Tag::WebhookQueue.all())
}

pub(super) fn counters_in(store: &dyn Read, keys: Range<Vec<u8>>) -> Result<Vec<(WebhookId, WebhookQueue)>, Fatal> {
    let decode = |(key, value): Row| {
        let Some(Key::WebhookQueue { webhook }) = Key::decode(&key) else { return Err(damaged()) };
        Ok((webhook, codec::decode(&value)?))
    };
    store.scan(keys, false, usize::MAX)?.into_iter().map(decode).collect()
}

/// The webhooks with waiting messages. Reads one row for each.
pub fn with_messages(store: &dyn Read) -> Result<Vec<WebhookId>, Fatal> {
    let mut found = Vec::new();
    loop {
        let rest = range(Tag::WebhookMessage.prefix(), found.last().map(prefix));
        let Some((key, _)) = store.scan(rest, false, 1)?.pop() else { return Ok(found) };
        let Some(Key::WebhookMessage { webhook, .. }) = Key::decode(&key) else { return Err(damaged()) };
        found.push(webhook);
    }
}

/// Returns at most `limit` messages, starting at a sequence number.
pub fn waiting(
    store: &dyn Read,
    webhook: &WebhookId,
    from: u64,
    limit: usize,
) -> Result<Vec<(u64, WebhookMessage)>, Fatal> {
    let decode = |(key, value): Row| {
        let Some(Key::WebhookMessage { sequence, .. }) = Key::decode(&key) else { return Err(damaged()) };
        Ok((sequence, codec::decode(&value)?))
    };
    let rest = prefix(webhook).u64(from).done()..after_prefix(prefix(webhook));
    store.scan(rest, false, limit)?.into_iter().map(decode).collect()
}

pub fn message(store: &dyn Read, webhook: &WebhookId, sequence: u64) -> Result<Option<WebhookMessage>, Fatal> {
    read::row(store, &Key::WebhookMessage { webhook: webhook.clone(), sequence })
}

/// The waiting messages about the end of a run, with their sequence numbers.
pub(crate) fn ends_of_run(store: &dyn Read, run: RunId) -> Result<Vec<(WebhookId, u64)>, Fatal> {
    let mut ends = Vec::new();
    for (key, _) in store.scan(range(Tag::MessageOfRun.prefix().run(run), None), false, usize::MAX)? {
        let Some(Key::MessageOfRun { webhook, sequence, .. }) = Key::decode(&key) else { return Err(damaged()) };
        if message(store, &webhook, sequence)?.is_some_and(|message| message.occasion == Occasion::RunEnded) {
            ends.push((webhook, sequence));
        }
    }
    Ok(ends)
}

/// Call it at most once for each webhook and batch.
pub(super) fn push(
    store: &dyn Read,
    writes: &mut WriteBatch,
    webhook: WebhookId,
    messages: &[&WebhookMessage],
) -> Result<(), Fatal> {
    let mut queue = counters(store, &webhook)?.unwrap_or_default();
    for message in messages {
        writes.put(&Key::WebhookMessage { webhook: webhook.clone(), sequence: queue.added }, codec::encode(*message));
        writes
            .put(&Key::MessageOfRun { run: message.run, webhook: webhook.clone(), sequence: queue.added }, Vec::new());
        queue.added += 1;
    }
    writes.put(&Key::WebhookQueue { webhook }, codec::encode(&queue));
    Ok(())
}

/// Does nothing if the webhook has never had a message.
pub(super) fn update(
    store: &mut dyn Store,
    webhook: &WebhookId,
    change: impl FnOnce(&mut WebhookQueue),
) -> Result<(), Fatal> {
    if let Some(mut queue) = counters(store, webhook)? {
        change(&mut queue);
        store.put(Key::WebhookQueue { webhook: webhook.clone() }.encode(), codec::encode(&queue));
    }
    Ok(())
}

pub(super) fn record_attempts(
    store: &mut dyn Store,
    at: Timestamp,
    webhook: &WebhookId,
    sent: &[u64],
    failed: &[(u64, String)],
) -> Result<(), Fatal> {
    for (sequence, error) in failed {
        if let Some(mut row) = message(store, webhook, *sequence)? {
            row.failed_attempts = row.failed_attempts.saturating_add(1);
            row.failure = Some((at, error.clone()));
            store.put(
                Key::WebhookMessage { webhook: webhook.clone(), sequence: *sequence }.encode(),
                codec::encode(&row),
            );
        }
    }
    let removed = remove(store, webhook, sent)?;
    update(store, webhook, |queue| queue.sent += removed)
}

pub(super) fn discard(
    store: &mut dyn Store,
    at: Timestamp,
    webhook: &WebhookId,
    sequences: &[u64],
) -> Result<(), Fatal> {
    let removed = remove(store, webhook, sequences)?;
    if removed == 0 {
        return Ok(());
    }
    update(store, webhook, |queue| {
        queue.dropped += removed;
        queue.last_dropped = Some(at);
    })
}

pub(super) fn discard_of_run(store: &mut dyn Store, at: Timestamp, run: RunId) -> Result<(), Fatal> {
    for (key, _) in store.scan(range(Tag::MessageOfRun.prefix().run(run), None), false, usize::MAX)? {
        let Some(Key::MessageOfRun { webhook, sequence, .. }) = Key::decode(&key) else {
            return Err(damaged());
        };
        discard(store, at, &webhook, &[sequence])?;
    }
    Ok(())
}

/// Returns how many of the messages existed.
fn remove(store: &mut dyn Store, webhook: &WebhookId, sequences: &[u64]) -> Result<u64, Fatal> {
    let mut removed = 0;
    for sequence in sequences {
        if let Some(row) = message(store, webhook, *sequence)? {
            store.delete(Key::WebhookMessage { webhook: webhook.clone(), sequence: *sequence }.encode());
            store.delete(Key::MessageOfRun { run: row.run, webhook: webhook.clone(), sequence: *sequence }.encode());
            removed += 1;
        }
    }
    Ok(removed)
}

fn prefix(webhook: &WebhookId) -> Writer {
    Tag::WebhookMessage.prefix().part(webhook)
}
