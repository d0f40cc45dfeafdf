//! The latest deliveries of inbound webhooks. They only explain what happened: request ids detect repeated deliveries.

use quorate_proto::codec;
use quorate_proto::webhooks::{InboundDelivery, WebhookId};

use super::{damaged, rows_of};
use crate::shard::run::head::Head;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Row, Store};

/// Maximum number of stored deliveries for each webhook and result.
pub const DELIVERIES_MAX: usize = 10;

/// The deliveries of one webhook with one result.
pub(super) struct List {
    key: Vec<u8>,
    pub(super) name: String,
    pub(super) deliveries: Vec<InboundDelivery>,
}

pub(super) fn lists(store: &dyn Read, org: &str, process: &str) -> Result<Vec<List>, Fatal> {
    let decode = |(key, value): Row| {
        let Some(Key::Deliveries { webhook, .. }) = Key::decode(&key) else { return Err(damaged()) };
        Ok(List { key, name: webhook.name, deliveries: codec::decode(&value)? })
    };
    store.scan(rows_of(Tag::Deliveries, org, process), false, usize::MAX)?.into_iter().map(decode).collect()
}

/// Replaces an equal entry, so that a sender's retries push out no other deliveries.
pub(super) fn record(
    store: &mut dyn Store,
    webhook: &WebhookId,
    delivery: &InboundDelivery,
    bound: &[String],
) -> Result<(), Fatal> {
    if let Some(run) = delivery.run
        && read::any_head(store, run)?.is_none()
    {
        return Ok(());
    }
    let key = Key::Deliveries { webhook: webhook.clone(), result: delivery.result };
    let mut latest: Vec<InboundDelivery> = read::row(store, &key)?.unwrap_or_default();
    if latest.is_empty() {
        for list in lists(store, &webhook.org, &webhook.process)? {
            if !bound.contains(&list.name) {
                store.delete(list.key);
                super::counts::forget(store, WebhookId { name: list.name, ..webhook.clone() });
            }
        }
    }
    latest.retain(|earlier| earlier.id != delivery.id || earlier.reason != delivery.reason);
    latest.insert(0, delivery.clone());
    latest.truncate(DELIVERIES_MAX);
    store.put(key.encode(), codec::encode(&latest));
    Ok(())
}

pub(super) fn forget_run(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    for List { key, mut deliveries, .. } in lists(store, &head.org, &head.process)? {
        let before = deliveries.len();
        deliveries.retain(|delivery| delivery.run != Some(head.run));
        if deliveries.is_empty() {
            store.delete(key);
        } else if deliveries.len() < before {
            store.put(key, codec::encode(&deliveries));
        }
    }
    Ok(())
}
