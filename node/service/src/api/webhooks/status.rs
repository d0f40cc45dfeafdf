//! Gathers what the shards know about the webhooks of a process, and repairs their queues. `operations` checks who may.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{InboundStatus, OutboundStatus, ReceivedDelivery, WaitingMessage, WebhookStatus};
use quorate_proto::ask;
use quorate_proto::shard::ShardCommand;
use quorate_proto::webhooks::{DeliveryCounts, DeliveryResult, ShardWebhooks, WebhookCommand, WebhookId};
use quorate_proto::{Code, Command, GroupId, Refusal};
use quorate_raft::groups::home_shard;
use quorate_statemachine::shard::webhooks::deliveries::DELIVERIES_MAX;
use quorate_statemachine::shard::webhooks::{SHOWN_MESSAGES_MAX, messages};

use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::retry;

const TIME_LIMIT: Duration = Duration::from_secs(3);
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

impl Api {
    pub(crate) async fn webhook_status(&self, org: &str, process: &str) -> Result<WebhookStatus, Refusal> {
        let bindings = self.bindings(org, process).await?;
        let (found, complete) = self.gather_webhooks(org, process).await?;
        let base =
            format!("{}/hooks/{}/{process}", self.settings.public_url, utf8_percent_encode(org, ESCAPED_IN_PATH));
        let counts = self.delivery_counts(org, process).await;
        let inbound = bindings.inbound.into_keys().map(|name| {
            let DeliveryCounts { ignored, refused_in_a_row, .. } = counts.get(&name).copied().unwrap_or_default();
            let (url, deliveries) = (format!("{base}/{name}"), latest_deliveries(&found, &name));
            InboundStatus { name, url, deliveries, ignored, refused_in_a_row }
        });
        let bound = &bindings.rules.outbound;
        let with_losses = found.queues.iter().filter(|(_, queue)| queue.dropped > 0).map(|(name, _)| name);
        let names: BTreeSet<_> = bound.keys().chain(with_losses).collect();
        let outbound =
            names.into_iter().map(|name| outbound_status(&found, name, bound.get(name).map(|it| it.url.clone())));
        Ok(WebhookStatus { inbound: inbound.collect(), outbound: outbound.collect(), complete })
    }

    /// Ends the backoff of all waiting messages.
    pub(crate) async fn retry_webhook(&self, webhook: &WebhookId) -> Result<(), Refusal> {
        if !self.bindings(&webhook.org, &webhook.process).await?.rules.outbound.contains_key(&webhook.name) {
            return Err(Refusal::new(Code::NotFound, "The bindings of this process have no such outbound webhook."));
        }
        let mut changes = Vec::new();
        for shard in self.groups.shards().groups() {
            changes.push(self.change_webhook(shard, webhook, WebhookCommand::Retry));
        }
        join_all(changes).await.into_iter().collect()
    }

    /// Drops one of the messages that [`Self::webhook_status`] shows.
    pub(crate) async fn discard_message(&self, webhook: &WebhookId, id: &str) -> Result<(), Refusal> {
        let (found, complete) = self.gather_webhooks(&webhook.org, &webhook.process).await?;
        for (name, sequence, message) in found.messages {
            if name == webhook.name && messages::id(&name, sequence, &message) == id {
                let command = WebhookCommand::Discard { messages: vec![sequence] };
                return self.change_webhook(group_of(message.run), webhook, command).await;
            }
        }
        let message = "This message is not among the oldest waiting ones. It may have been sent or discarded.";
        Err(if complete { Refusal::new(Code::NotFound, message) } else { retry("a shard does not answer") })
    }

    pub(crate) async fn change_webhook(
        &self,
        shard: GroupId,
        webhook: &WebhookId,
        command: WebhookCommand,
    ) -> Result<(), Refusal> {
        let command = ShardCommand::Webhook { webhook: webhook.clone(), command: Box::new(command) };
        self.groups.propose(shard, Command::Shard(command)).await?.map(drop)
    }

    /// Returns the delivery counts of each inbound webhook. Empty if their shard does not answer.
    async fn delivery_counts(&self, org: &str, process: &str) -> BTreeMap<String, DeliveryCounts> {
        let home = GroupId::Shard(home_shard(org, process, self.groups.shards()));
        let query = ask::DeliveryCounts { org: org.to_owned(), process: process.to_owned() };
        self.query_groups([home].into(), query, TIME_LIMIT).await.answers.into_iter().flatten().collect()
    }

    /// Collects the webhook state of all shards, and returns whether all have answered.
    async fn gather_webhooks(&self, org: &str, process: &str) -> Result<(ShardWebhooks, bool), Refusal> {
        let mut all = ShardWebhooks::default();
        let query = ask::Webhooks { org: org.to_owned(), process: process.to_owned() };
        let response = self.query_groups(self.groups.shards().groups().collect(), query, TIME_LIMIT).await;
        for found in response.answers {
            all.queues.extend(found.queues);
            all.messages.extend(found.messages);
            all.deliveries.extend(found.deliveries);
        }
        all.messages.sort_by_key(|(.., message)| message.at);
        all.deliveries.sort_by_key(|(_, delivery)| Reverse(delivery.at));
        Ok((all, response.unanswered.is_empty()))
    }
}

fn latest_deliveries(found: &ShardWebhooks, webhook: &str) -> Vec<ReceivedDelivery> {
    let mut counts: BTreeMap<DeliveryResult, usize> = BTreeMap::new();
    let mut latest = Vec::new();
    for (_, delivery) in found.deliveries.iter().filter(|(name, _)| name == webhook) {
        let count = counts.entry(delivery.result).or_default();
        *count += 1;
        if *count <= DELIVERIES_MAX {
            latest.push(ReceivedDelivery {
                at: delivery.at.to_string(),
                result: delivery.result.as_str().to_owned(),
                id: delivery.id.clone(),
                run: delivery.run.map(|run| run.to_string()),
                reason: delivery.reason.clone(),
            });
        }
    }
    latest
}

fn outbound_status(found: &ShardWebhooks, webhook: &str, url: Option<String>) -> OutboundStatus {
    let queues = || found.queues.iter().filter(|(name, _)| name == webhook);
    let oldest = found.messages.iter().filter(|(name, ..)| name == webhook).take(SHOWN_MESSAGES_MAX);
    let messages = oldest.map(|(name, sequence, message)| WaitingMessage {
        id: messages::id(name, *sequence, message),
        kind: messages::event_type(message.occasion).to_owned(),
        at: message.at.to_string(),
        run: message.run.to_string(),
        failed_attempts: message.failed_attempts,
        last_attempt_at: message.failure.as_ref().map(|(at, _)| at.to_string()),
        error: message.failure.as_ref().map(|(_, error)| error.clone()),
    });
    OutboundStatus {
        name: webhook.to_owned(),
        url,
        sent: queues().map(|(_, queue)| queue.sent).sum(),
        waiting: queues().map(|(_, queue)| queue.waiting()).sum(),
        dropped: queues().map(|(_, queue)| queue.dropped).sum(),
        last_dropped_at: queues().filter_map(|(_, queue)| queue.last_dropped).max().map(|at| at.to_string()),
        messages: messages.collect(),
    }
}
