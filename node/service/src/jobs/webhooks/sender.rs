//! Sends the messages of one webhook in one shard, one at a time.

use std::time::Duration;

use anyhow::anyhow;
use quorate_env::delivery::WebhookError;
use quorate_proto::GroupId;
use quorate_proto::bindings::OutboundWebhook;
use quorate_proto::webhooks::{WebhookCommand, WebhookId, WebhookMessage};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::rules;
use quorate_statemachine::shard::webhooks::{messages, queue};
use quorate_statemachine::store::Fatal;
use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, Webhooks};
use crate::jobs::outbox::{BACKOFF, Backoff, Queue, READ_ROWS_MAX, SEND_BATCH_MAX};

/// For a message that has failed. Thousands may fail for days, so it grows further than the pause of a receiver.
const MESSAGE_BACKOFF: Backoff = Backoff { initial: Duration::from_secs(5), max: Duration::from_hours(1) };
/// No attempt of a batch starts later. So a slow receiver gets few duplicates after a failover, and changed bindings apply soon.
const BATCH_TIME: Duration = Duration::from_secs(1);

/// If this changes, all messages are due at once.
#[derive(Default, PartialEq)]
struct Conditions {
    /// `None`: the webhook is no longer in the bindings.
    target: Option<OutboundWebhook>,
    retries: u64,
}

pub(super) struct Sender<'a> {
    job: &'a Webhooks,
    shard: GroupId,
    webhook: WebhookId,
    conditions: Conditions,
    queue: Queue,
    /// Nothing is sent before this time, because the receiver was unavailable.
    paused_until: Instant,
    pause: Duration,
}

impl<'a> Sender<'a> {
    pub(super) fn new(job: &'a Webhooks, shard: GroupId, webhook: WebhookId) -> Self {
        Self {
            job,
            shard,
            webhook,
            conditions: Conditions::default(),
            queue: Queue::new(MESSAGE_BACKOFF),
            paused_until: Instant::now(),
            pause: Duration::ZERO,
        }
    }

    /// Returns its webhook once no message waits, or this node no longer leads the shard.
    pub(super) async fn run(mut self) -> WebhookId {
        while let Some(state) = (self.job.led_state)(self.shard) {
            if queue::counters(&state, &self.webhook).is_ok_and(|row| row.unwrap_or_default().waiting() == 0) {
                break;
            }
            match self.poll(state).await {
                Ok(true) => {}
                Ok(false) => sleep(POLL_INTERVAL).await,
                Err(error) => {
                    tracing::warn!(webhook = ?self.webhook, %error, "cannot read or update the messages of a webhook");
                    sleep(MESSAGE_BACKOFF.initial).await;
                }
            }
        }
        self.webhook
    }

    /// Drops excess messages, and sends one batch. Returns whether to call it again at once.
    async fn poll(&mut self, local: GroupState) -> anyhow::Result<bool> {
        let excess = self.read(&local)?;
        drop(local);
        if excess.is_empty() && self.due().is_empty() {
            return Ok(false);
        }
        // A leader that was replaced must not report an erased run, or use an old URL.
        let state = self.job.api.groups().state(self.shard).await.map_err(|error| anyhow!(error.0))?;
        let excess = self.read(&state)?;
        let mut batch = Vec::new();
        for sequence in self.due() {
            match queue::message(&state, &self.webhook, sequence)? {
                Some(message) => batch.push((sequence, message)),
                None => self.queue.remove(sequence),
            }
        }
        drop(state);
        if let Some((last, _)) = excess.last() {
            batch.retain(|(sequence, _)| sequence > last);
            self.discard(excess).await?;
        }
        self.send(batch).await?;
        Ok(true)
    }

    /// Adds new messages to the queue, and returns those to drop.
    fn read(&mut self, state: &GroupState) -> Result<Vec<(u64, WebhookMessage)>, Fatal> {
        let WebhookId { org, process, name } = &self.webhook;
        let counters = queue::counters(state, &self.webhook)?.unwrap_or_default();
        let target = rules::get(state, org, process)?.outbound.remove(name);
        let kept = if target.is_some() { self.job.waiting_max } else { 0 };
        let conditions = Conditions { target, retries: counters.retries };
        if conditions != self.conditions {
            *self = Self { conditions, ..Self::new(self.job, self.shard, self.webhook.clone()) };
        }
        for (sequence, _) in queue::waiting(state, &self.webhook, self.queue.next_unread(), READ_ROWS_MAX)? {
            self.queue.insert(sequence, Instant::now());
        }
        match usize::try_from(counters.waiting()).unwrap_or(usize::MAX).saturating_sub(kept) {
            0 => Ok(Vec::new()),
            excess => queue::waiting(state, &self.webhook, 0, excess.min(READ_ROWS_MAX)),
        }
    }

    fn due(&self) -> Vec<u64> {
        let now = Instant::now();
        if now < self.paused_until { Vec::new() } else { self.queue.due(now, SEND_BATCH_MAX) }
    }

    async fn discard(&mut self, excess: Vec<(u64, WebhookMessage)>) -> anyhow::Result<()> {
        let reason = if self.conditions.target.is_some() { "too many wait" } else { "the webhook was removed" };
        let mut sequences = Vec::new();
        for (sequence, message) in excess {
            let kind = messages::event_type(message.occasion);
            tracing::error!(webhook = ?self.webhook, run = %message.run, kind, reason, "dropped a message of a webhook");
            sequences.push(sequence);
        }
        self.propose(WebhookCommand::Discard { messages: sequences.clone() }, sequences).await
    }

    async fn send(&mut self, batch: Vec<(u64, WebhookMessage)>) -> anyhow::Result<()> {
        let Some(target) = self.conditions.target.clone().filter(|_| !batch.is_empty()) else { return Ok(()) };
        let end = Instant::now() + BATCH_TIME;
        let mut sent = Vec::new();
        let mut failed = Vec::new();
        for (sequence, message) in batch {
            match self.post(&target, sequence, &message).await {
                Ok(()) => {
                    self.pause = Duration::ZERO;
                    sent.push(sequence);
                }
                Err(error) => {
                    // Even if the receiver seems unavailable: this message may be the cause, so others go first.
                    self.queue.retry_later(sequence, Instant::now());
                    failed.push((sequence, error.to_string()));
                    if error.is_receiver_unavailable() {
                        self.pause = BACKOFF.next(self.pause);
                        self.paused_until = Instant::now() + self.pause.max(error.retry_after());
                        break;
                    }
                }
            }
            if Instant::now() >= end {
                break;
            }
        }
        if !failed.is_empty() {
            // Without the receiver's answer, which can repeat the key of a run.
            tracing::warn!(webhook = ?self.webhook, failed = failed.len(), "cannot send messages of a webhook");
        }
        self.propose(WebhookCommand::Attempted { sent: sent.clone(), failed }, sent).await
    }

    async fn post(
        &self,
        target: &OutboundWebhook,
        sequence: u64,
        message: &WebhookMessage,
    ) -> Result<(), WebhookError> {
        let WebhookId { org, process, name } = &self.webhook;
        let Some(secret) = self.job.api.secret(org, process, &target.secret) else {
            let setting = format!("organizations.{org}.secrets.{}", target.secret);
            return Err(WebhookError::NoResponse(format!(
                "nothing was sent, because a node lacks {setting} for this process"
            )));
        };
        let id = messages::id(name, sequence, message);
        self.job.receivers.get().post(&target.url, secret.as_bytes(), &id, messages::body(&id, message)).await
    }

    /// Proposes a command that removes the messages `removed`.
    async fn propose(&mut self, command: WebhookCommand, removed: Vec<u64>) -> anyhow::Result<()> {
        let changed = self.job.api.change_webhook(self.shard, &self.webhook, command).await;
        changed.map_err(|refusal| anyhow!(refusal.message))?;
        for sequence in removed {
            self.queue.remove(sequence);
        }
        Ok(())
    }
}
