//! Stores the latest deliveries in the shards, so that all nodes show them. A sender's answer never depends on this.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use quorate_proto::webhooks::{DeliveryResult, InboundDelivery, WebhookCommand, WebhookId};
use quorate_proto::{GroupId, Refusal};
use quorate_raft::groups::home_shard;

use super::{Accepted, Verified};
use crate::api::Api;

const TIME_LIMIT: Duration = Duration::from_secs(1);
const REASON_CHARS_MAX: usize = 500;
/// In this time, a node stores one unverified request for each webhook, and at most [`UNVERIFIED_MAX`] in all.
const UNVERIFIED_INTERVAL_MS: i64 = 10_000;
const UNVERIFIED_MAX: usize = 50;

/// Keeps strangers from filling the Raft log. Holds the uptime at which each webhook last stored an unverified request.
#[derive(Default)]
pub(crate) struct UnverifiedLimit(Mutex<BTreeMap<WebhookId, i64>>);

impl UnverifiedLimit {
    fn allows(&self, webhook: &WebhookId, uptime_ms: i64) -> bool {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, at| uptime_ms - *at < UNVERIFIED_INTERVAL_MS);
        if recent.len() >= UNVERIFIED_MAX || recent.contains_key(webhook) {
            return false;
        }
        recent.insert(webhook.clone(), uptime_ms);
        true
    }
}

impl Api {
    pub(super) async fn log_unverified(&self, webhook: &WebhookId, bound: Vec<String>, reason: String) {
        if self.unverified.allows(webhook, self.clock.uptime_ms()) {
            let result = DeliveryResult::Unverified;
            let entry = InboundDelivery { at: self.clock.now(), result, id: None, run: None, reason: Some(reason) };
            self.log_delivery(webhook, bound, entry).await;
        }
    }

    pub(super) async fn log_verified(
        &self,
        delivery: Verified,
        id: Option<String>,
        outcome: &Result<Accepted, Refusal>,
    ) {
        let (result, run, reason) = match outcome {
            Ok(Accepted::Run(run)) => (DeliveryResult::Accepted, Some(*run), None),
            Ok(Accepted::Repeated) => {
                (DeliveryResult::Repeated, None, Some("An earlier delivery with this id has taken effect.".to_owned()))
            }
            Err(refusal) => {
                let reason = format!("{} {}", refusal.message, refusal.issues.join("; "));
                (DeliveryResult::Refused, None, Some(reason.trim_end().chars().take(REASON_CHARS_MAX).collect()))
            }
        };
        let entry = InboundDelivery { at: self.clock.now(), result, id, run, reason };
        self.log_delivery(&delivery.request.webhook, delivery.bound, entry).await;
    }

    /// An accepted delivery goes to the shard of its run, which deletes both together.
    async fn log_delivery(&self, webhook: &WebhookId, bound: Vec<String>, delivery: InboundDelivery) {
        let home = || home_shard(&webhook.org, &webhook.process, self.groups.shards());
        let shard = GroupId::Shard(delivery.run.map_or_else(home, |run| run.0.shard));
        let stored = self.change_webhook(shard, webhook, WebhookCommand::Received { delivery, bound });
        if !matches!(tokio::time::timeout(TIME_LIMIT, stored).await, Ok(Ok(()))) {
            tracing::debug!(?webhook, "cannot store a delivery in the list of the latest ones");
        }
    }
}
