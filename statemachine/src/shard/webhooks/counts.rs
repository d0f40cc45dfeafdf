//! Counts the ignored and refused deliveries of inbound webhooks, and tells the owners when one keeps refusing.

use std::ops::Range;

use agentprocess::time::{Span, Timestamp};
use quorate_proto::shard::Notification;
use quorate_proto::views::NoticeDetails;
use quorate_proto::webhooks::{DeliveryCounts, DeliveryResult, WebhookId};
use quorate_proto::{RunId, ShardedId, codec};
use quorate_views::View as _;

use super::{damaged, rows_of};
use crate::shard::people::reminders::add_rows;
use crate::shard::rules;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::notices::Receivers;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Row, Store};

/// The kind of the notice. It names no run.
pub const WEBHOOK_REFUSES: &str = "webhook_refuses";
/// The owners are told of this many refusals in a row. Shopify gives up after eight.
pub const REFUSALS_TOLD: u32 = 5;
const TOLD_AGAIN_AFTER: Span = Span(24 * 3_600_000);

pub fn all(store: &dyn Read) -> Result<Vec<(WebhookId, DeliveryCounts)>, Fatal> {
    rows(store, Tag::DeliveryCounts.all())
}

pub(crate) fn of_process(store: &dyn Read, org: &str, process: &str) -> Result<Vec<(String, DeliveryCounts)>, Fatal> {
    let found = rows(store, rows_of(Tag::DeliveryCounts, org, process))?;
    Ok(found.into_iter().map(|(webhook, counts)| (webhook.name, counts)).collect())
}

fn rows(store: &dyn Read, keys: Range<Vec<u8>>) -> Result<Vec<(WebhookId, DeliveryCounts)>, Fatal> {
    let decode = |(key, value): Row| {
        let Some(Key::DeliveryCounts { webhook }) = Key::decode(&key) else { return Err(damaged()) };
        Ok((webhook, codec::decode(&value)?))
    };
    store.scan(keys, false, usize::MAX)?.into_iter().map(decode).collect()
}

pub(super) fn forget(store: &mut dyn Store, webhook: WebhookId) {
    store.delete(Key::DeliveryCounts { webhook }.encode());
}

pub(super) fn add(
    store: &mut dyn Store,
    at: Timestamp,
    webhook: &WebhookId,
    result: DeliveryResult,
    count: u32,
) -> Result<(), Fatal> {
    let key = Key::DeliveryCounts { webhook: webhook.clone() };
    let mut counts: DeliveryCounts = read::row(store, &key)?.unwrap_or_default();
    let before = counts;
    match result {
        DeliveryResult::Accepted => counts.refused_in_a_row = 0,
        DeliveryResult::Repeated => {}
        DeliveryResult::Ignored => counts.ignored += u64::from(count),
        DeliveryResult::Refused | DeliveryResult::Unverified => {
            counts.refused_in_a_row += u64::from(count);
            counts.last_refused = Some(at);
            // The clock may have been set back.
            let is_told = counts.told.is_some_and(|told| (told..told.plus(TOLD_AGAIN_AFTER)).contains(&at));
            if counts.refused_in_a_row >= u64::from(REFUSALS_TOLD) && !is_told {
                counts.told = Some(at);
                tell_owners(store, at, webhook, counts.refused_in_a_row)?;
            }
        }
    }
    if counts != before {
        store.put(key.encode(), codec::encode(&counts));
    }
    Ok(())
}

fn tell_owners(store: &mut dyn Store, at: Timestamp, webhook: &WebhookId, count: u64) -> Result<(), Fatal> {
    let WebhookId { org, process, name } = webhook.clone();
    let Receivers { groups, people } = Receivers::owners(&rules::get(store, &org, &process)?.access);
    let details = NoticeDetails { webhook: Some(name), count: Some(count), ..NoticeDetails::default() };
    let notice = Notification {
        kind: WEBHOOK_REFUSES.to_owned(),
        at,
        org,
        run: RunId(ShardedId { shard: 0, random: [0; 10] }),
        process,
        step: String::new(),
        groups,
        people,
        details: details.into_json(),
    };
    let mut writes = WriteBatch::default();
    add_rows(store, &mut writes, Vec::new(), vec![notice])?;
    writes.apply(store);
    Ok(())
}
