//! Stores and counts the latest deliveries in the shards, so that all nodes show them. A sender's answer never depends on this.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::inbound::InboundMode;
use quorate_proto::webhooks::{DeliveryResult, InboundDelivery, WebhookCommand, WebhookId};
use quorate_proto::{GroupId, Refusal};
use quorate_raft::groups::home_shard;
use quorate_statemachine::shard::webhooks::counts::REFUSALS_TOLD;
use quorate_statemachine::shard::webhooks::deliveries::DELIVERIES_MAX;

use super::accept::Outcome;
use super::{Accepted, VerifiedRequest};
use crate::api::Api;

const TIME_LIMIT: Duration = Duration::from_secs(1);
const REASON_CHARS_MAX: usize = 500;
/// In this time, a node stores two unverified requests for each webhook, for at most [`UNVERIFIED_MAX`] webhooks.
const UNVERIFIED_INTERVAL_MS: i64 = 10_000;
const UNVERIFIED_MAX: usize = 50;
/// While a webhook accepts everything, a node ends its row of refusals only once in this time.
const ACCEPTED_INTERVAL_MS: i64 = 1000;

/// Keeps strangers and busy senders from filling the Raft log.
#[derive(Default)]
pub(crate) struct LogLimits(Mutex<RecentRequests>);

/// The recent requests to webhooks. Its times are uptimes.
#[derive(Default)]
struct RecentRequests {
    /// The time of the first unverified request, and how many there were since.
    unverified: BTreeMap<WebhookId, (i64, u32)>,
    accepted: BTreeMap<WebhookId, i64>,
}

impl LogLimits {
    fn lock(&self) -> MutexGuard<'_, RecentRequests> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how many unverified requests this one is stored for, if it is stored. A burst counts as enough to tell the owners.
    fn unverified(&self, webhook: &WebhookId, uptime_ms: i64) -> Option<u32> {
        let recent = &mut self.lock().unverified;
        recent.retain(|_, (at, _)| uptime_ms - *at < UNVERIFIED_INTERVAL_MS);
        if recent.len() >= UNVERIFIED_MAX && !recent.contains_key(webhook) {
            return None;
        }
        let (_, count) = recent.entry(webhook.clone()).or_insert((uptime_ms, 0));
        *count = count.saturating_add(1);
        match *count {
            1 => Some(1),
            REFUSALS_TOLD => Some(REFUSALS_TOLD - 1),
            _ => None,
        }
    }

    fn must_count(&self, webhook: &WebhookId, result: DeliveryResult, uptime_ms: i64) -> bool {
        let recent = &mut self.lock().accepted;
        recent.retain(|_, at| uptime_ms - *at < ACCEPTED_INTERVAL_MS);
        match result {
            DeliveryResult::Accepted if recent.contains_key(webhook) => return false,
            DeliveryResult::Accepted => _ = recent.insert(webhook.clone(), uptime_ms),
            DeliveryResult::Refused | DeliveryResult::Unverified => _ = recent.remove(webhook),
            DeliveryResult::Repeated => return false,
            DeliveryResult::Ignored => {}
        }
        true
    }
}

pub(super) fn reason(refusal: &Refusal) -> String {
    shorten(format!("{} {}", refusal.message, refusal.issues.join("; ")).trim_end())
}

fn shorten(reason: &str) -> String {
    reason.chars().take(REASON_CHARS_MAX).collect()
}

impl Api {
    pub(super) async fn log_unverified(&self, webhook: &WebhookId, bound: Vec<String>, reason: String) {
        if let Some(count) = self.log_limits.unverified(webhook, self.clock.uptime_ms()) {
            let result = DeliveryResult::Unverified;
            let entry = InboundDelivery { at: self.clock.now(), result, id: None, run: None, reason: Some(reason) };
            self.log_deliveries(webhook, &bound, vec![entry], [(result, count)].into()).await;
        }
    }

    pub(super) async fn log_verified(&self, verified: &VerifiedRequest, outcomes: &[Outcome]) {
        let mut counts: BTreeMap<DeliveryResult, u32> = BTreeMap::new();
        let mut entries = Vec::new();
        for Outcome { id, result, note } in outcomes {
            let (result, run, reason) = match result {
                Ok(Accepted::Run(run)) => (DeliveryResult::Accepted, Some(*run), note.as_deref().map(shorten)),
                Ok(Accepted::Repeated) => (
                    DeliveryResult::Repeated,
                    None,
                    Some("An earlier delivery with this id has taken effect.".to_owned()),
                ),
                Ok(Accepted::Ignored(why)) => (DeliveryResult::Ignored, None, Some(shorten(why))),
                Ok(Accepted::Challenge(_) | Accepted::Several(_)) => continue,
                Err(refusal) => (DeliveryResult::Refused, None, Some(reason(refusal))),
            };
            let count = counts.entry(result).or_default();
            *count += 1;
            if *count as usize <= DELIVERIES_MAX {
                entries.push(InboundDelivery { at: self.clock.now(), result, id: id.clone(), run, reason });
            }
        }
        // A list with a refused element is a refused request. Somebody who tries things out must not alarm the owners.
        if counts.contains_key(&DeliveryResult::Refused) {
            counts.remove(&DeliveryResult::Accepted);
            counts.insert(DeliveryResult::Refused, 1);
        }
        counts.retain(|_, _| verified.mode() != Some(InboundMode::Test));
        self.log_deliveries(&verified.request.webhook, &verified.bound, entries, counts).await;
    }

    /// An accepted delivery goes to the shard of its run, which deletes both together.
    async fn log_deliveries(
        &self,
        webhook: &WebhookId,
        bound: &[String],
        entries: Vec<InboundDelivery>,
        mut counts: BTreeMap<DeliveryResult, u32>,
    ) {
        let home = home_shard(&webhook.org, &webhook.process, self.groups.shards());
        counts.retain(|result, _| self.log_limits.must_count(webhook, *result, self.clock.uptime_ms()));
        let mut changes = Vec::new();
        for delivery in entries {
            let shard = GroupId::Shard(delivery.run.map_or(home, |run| run.0.shard));
            changes.push(self.change_webhook(
                shard,
                webhook,
                WebhookCommand::Received { delivery, bound: bound.to_vec() },
            ));
        }
        for (result, count) in counts {
            changes.push(self.change_webhook(GroupId::Shard(home), webhook, WebhookCommand::Count { result, count }));
        }
        if !tokio::time::timeout(TIME_LIMIT, join_all(changes)).await.is_ok_and(|all| all.iter().all(Result::is_ok)) {
            tracing::debug!(?webhook, "cannot store a delivery in the list of the latest ones");
        }
    }
}
