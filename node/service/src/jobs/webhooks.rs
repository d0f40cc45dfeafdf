//! Sends the messages of outbound webhooks. Each webhook has its own [`Sender`] in each shard, so a dead receiver holds up no other.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use quorate_env::backoff::Backoff;
use quorate_env::delivery::{Credentials, WebhookError, WebhookSender};
use quorate_env::live::Live;
use quorate_proto::GroupId;
use quorate_proto::bindings::OutboundWebhook;
use quorate_proto::controls::OutboundSecrets;
use quorate_proto::webhooks::{WebhookCommand, WebhookId, WebhookMessage, WebhookQueue};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::rules;
use quorate_statemachine::shard::webhooks::{messages, queue};
use quorate_statemachine::store::Fatal;

use super::sender::{POLL_INTERVAL, Queue, READ_ROWS_MAX, Sender};
use crate::api::Api;
use crate::runner::{Job, JobScope, NextRound};
use crate::standing::{ServiceState, is_copy};

/// The most waiting messages of one webhook in one shard. Beyond that, the oldest are dropped.
pub const WAITING_MAX: usize = 10_000;
/// The back-off of a failed message. Thousands may fail for days, so it grows further than the pause of a receiver.
const RETRY: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_hours(1));

/// A sender, and the result of its last poll.
type PolledSender<'a> = (Sender<'a, Messages<'a>>, Result<bool, String>);

pub struct Webhooks<'a> {
    api: &'a Api,
    receivers: &'a Live<dyn WebhookSender>,
    shard: GroupId,
    waiting_max: usize,
    /// The sender of each webhook. An entry is `None` while its sender is running.
    senders: BTreeMap<WebhookId, Option<PolledSender<'a>>>,
    running: FuturesUnordered<BoxFuture<'a, PolledSender<'a>>>,
}

impl<'a> Webhooks<'a> {
    pub fn new(api: &'a Api, receivers: &'a Live<dyn WebhookSender>, shard: GroupId, waiting_max: usize) -> Self {
        Self { api, receivers, shard, waiting_max, senders: BTreeMap::new(), running: FuturesUnordered::new() }
    }
}

impl Job for Webhooks<'_> {
    const NAME: &'static str = "webhooks";
    const SCOPE: JobScope = JobScope::LedShards;
    const WAITS_FOR_RELEASE: bool = true;
    const INTERVAL: Duration = POLL_INTERVAL;

    async fn round(&mut self) -> Result<NextRound, String> {
        let Self { api, receivers, shard, waiting_max, .. } = *self;
        let waiting = queue::with_messages(&api.groups().local_state(shard).map_err(|e| e.0)?).map_err(|e| e.0)?;
        self.senders.retain(|webhook, idle| idle.is_none() || waiting.binary_search(webhook).is_ok());
        let mut result = Ok(NextRound::Later);
        for webhook in waiting {
            let idle = self.senders.entry(webhook.clone()).or_insert_with(|| {
                let counters = WebhookQueue::default();
                let messages = Messages { api, receivers, shard, waiting_max, webhook, target: None, counters };
                Some((Sender::new(&**api.groups(), shard, messages, RETRY), Ok(false)))
            });
            let Some((mut sender, last)) = idle.take() else { continue };
            result = last.and(result);
            self.running.push(Box::pin(async move {
                loop {
                    let polled = sender.poll().await;
                    if polled != Ok(true) {
                        return (sender, polled);
                    }
                }
            }));
        }
        result
    }

    async fn wait(&mut self, retry_in: Option<Duration>) {
        let send = async {
            while let Some(polled) = self.running.next().await {
                self.senders.insert(polled.0.queue.webhook.clone(), Some(polled));
            }
            std::future::pending::<()>().await;
        };
        // The running senders continue after the next round.
        let _ = tokio::time::timeout(retry_in.unwrap_or(Self::INTERVAL), send).await;
    }
}

struct Messages<'a> {
    api: &'a Api,
    receivers: &'a Live<dyn WebhookSender>,
    shard: GroupId,
    waiting_max: usize,
    webhook: WebhookId,
    /// The webhook and its secrets. `None` if it is no longer in the bindings, or this cluster is a copy that may not send to it.
    target: Option<(OutboundWebhook, OutboundSecrets)>,
    counters: WebhookQueue,
}

impl Queue for Messages<'_> {
    type Message = WebhookMessage;

    fn refresh(&mut self, state: &GroupState) -> Result<bool, Fatal> {
        let WebhookId { org, process, name } = &self.webhook;
        let counters = queue::counters(state, &self.webhook)?.unwrap_or_default();
        let rules = rules::get(state, org, process)?;
        let secrets = rules.controls.outbound.get(name).cloned().unwrap_or_default();
        let standing = ServiceState::read(&**self.api.groups()).map_err(Fatal)?;
        let target = rules.outbound.get(name).filter(|target| standing.may_send(&target.url)).cloned();
        let target = target.map(|target| (target, secrets));
        let has_changed = target != self.target || counters.retries != self.counters.retries;
        self.target = target;
        self.counters = counters;
        Ok(has_changed)
    }

    fn waiting(&self, state: &GroupState, from: u64) -> Result<Vec<u64>, Fatal> {
        let rows = queue::waiting(state, &self.webhook, from, READ_ROWS_MAX)?;
        Ok(rows.into_iter().map(|(sequence, _)| sequence).collect())
    }

    fn message(&self, state: &GroupState, sequence: u64) -> Result<Option<WebhookMessage>, Fatal> {
        queue::message(state, &self.webhook, sequence)
    }

    fn excess(&self, _: usize) -> usize {
        let kept = if self.target.is_some() { self.waiting_max } else { 0 };
        usize::try_from(self.counters.waiting()).unwrap_or(usize::MAX).saturating_sub(kept)
    }

    async fn post(&self, sequence: u64, message: &WebhookMessage) -> Result<(), WebhookError> {
        let WebhookId { org, process, name } = &self.webhook;
        let unsent = |why: String| WebhookError::NoResponse(format!("nothing was sent, because {why}"));
        let (target, more) = self.target.as_ref().ok_or_else(|| unsent("the webhook was removed".to_owned()))?;
        let secret = self.api.secret(org, process, &target.secret).ok_or_else(|| {
            unsent(format!("a node lacks organizations.{org}.secrets.{} for this process", target.secret))
        })?;
        let second_secret = more.second.as_ref().and_then(|second| self.api.secret(org, process, second));
        let mut credentials = Credentials { secret, second_secret, headers: Vec::new() };
        for (header, secret) in &more.headers {
            let value = self.api.secret_to_send(org, process, secret, &target.url).ok_or_else(|| {
                unsent(format!("a node lacks organizations.{org}.secrets.{secret} for this process and host"))
            })?;
            credentials.headers.push((header.clone(), value));
        }
        let id = messages::id(name, sequence, message);
        self.receivers.get().post(&target.url, &credentials, &id, messages::body(&id, message)).await
    }

    async fn record(&self, sent: Vec<u64>, failed: Vec<(u64, String)>) -> Result<(), String> {
        if !failed.is_empty() {
            // Without the receiver's answer, which can repeat the key of a run.
            tracing::warn!(webhook = ?self.webhook, failed = failed.len(), "cannot send messages of a webhook");
        }
        self.change(WebhookCommand::Attempted { sent, failed }).await
    }

    async fn discard(&self, excess: Vec<(u64, WebhookMessage)>) -> Result<(), String> {
        let reason = match self.target {
            Some(_) => "too many wait",
            None if is_copy(&**self.api.groups()) => "this cluster is a copy, and --send-to did not name this URL",
            None => "the webhook was removed",
        };
        for (_, message) in &excess {
            let kind = messages::event_type(message.occasion);
            tracing::error!(webhook = ?self.webhook, run = %message.run, kind, reason, "dropped a message of a webhook");
        }
        let messages = excess.into_iter().map(|(sequence, _)| sequence).collect();
        self.change(WebhookCommand::Discard { messages }).await
    }
}

impl Messages<'_> {
    async fn change(&self, command: WebhookCommand) -> Result<(), String> {
        self.api.change_webhook(self.shard, &self.webhook, command).await.map_err(|refusal| refusal.message)
    }
}
