//! Sends the notifications that a shard's entries wrote to its outbox. Test runs have none (§3.3).

mod metrics;
#[cfg(test)]
mod tests;

use std::time::Duration;

use quorate_env::delivery::NotificationSender;
use quorate_env::live::Live;
use quorate_proto::shard::{Notification, ShardCommand};
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::shard::{outbox, read};
use quorate_statemachine::store::Fatal;

pub use metrics::OutboxMetrics;
pub use quorate_env::delivery::WebhookError;

use super::sender::{PAUSE, POLL_INTERVAL, Queue, READ_ROWS_MAX, Sender};
use crate::runner::{Job, JobScope, NextRound};
use crate::standing::{NOTIFICATIONS, ServiceState};

/// Maximum number of waiting notifications in a shard. The oldest are then only written to the log: runs also show their overdue steps.
const ROWS_MAX: usize = 10_000;

pub struct Outbox<'a>(Sender<'a, Notifications<'a>>);

impl<'a> Outbox<'a> {
    pub fn new(
        groups: &'a dyn Groups,
        shard: GroupId,
        destination: &'a Live<dyn NotificationSender>,
        metrics: &'a OutboxMetrics,
    ) -> Self {
        Self(Sender::new(groups, shard, Notifications { groups, shard, destination, metrics }, PAUSE))
    }
}

impl Job for Outbox<'_> {
    const NAME: &'static str = "outbox";
    const SCOPE: JobScope = JobScope::LedShards;
    const WAITS_FOR_RELEASE: bool = true;
    const INTERVAL: Duration = POLL_INTERVAL;

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.poll().await.map(NextRound::now_if)
    }
}

struct Notifications<'a> {
    groups: &'a dyn Groups,
    shard: GroupId,
    destination: &'a Live<dyn NotificationSender>,
    metrics: &'a OutboxMetrics,
}

impl Queue for Notifications<'_> {
    type Message = (String, Notification);

    fn refresh(&mut self, _: &GroupState) -> Result<bool, Fatal> {
        Ok(false)
    }

    fn waiting(&self, state: &GroupState, from: u64) -> Result<Vec<u64>, Fatal> {
        Ok(read::outbox(state, from, READ_ROWS_MAX)?.into_iter().map(|(sequence, _)| sequence).collect())
    }

    fn message(&self, state: &GroupState, sequence: u64) -> Result<Option<Self::Message>, Fatal> {
        let Some(notification) = read::notification(state, sequence)? else { return Ok(None) };
        Ok(Some((outbox::id(state, sequence, &notification)?, notification)))
    }

    fn excess(&self, known: usize) -> usize {
        known.saturating_sub(ROWS_MAX)
    }

    async fn post(&self, _: u64, (id, notification): &Self::Message) -> Result<(), WebhookError> {
        if !ServiceState::read(self.groups).map_err(WebhookError::NoResponse)?.may_send(NOTIFICATIONS) {
            tracing::info!(id, kind = notification.kind, "this cluster is a copy, so an operator alert is only logged");
            return Ok(());
        }
        self.destination.get().send(id, notification).await.map_err(WebhookError::for_log)
    }

    async fn record(&self, sent: Vec<u64>, failed: Vec<(u64, String)>) -> Result<(), String> {
        self.metrics.sent.inc_by(sent.len() as u64);
        self.metrics.failed.inc_by(failed.len() as u64);
        if let Some((_, error)) = failed.last() {
            tracing::warn!(?self.shard, failed = failed.len(), error, "cannot send operator alerts; trying again later");
        }
        if sent.is_empty() { Ok(()) } else { self.remove(sent).await }
    }

    async fn discard(&self, messages: Vec<(u64, Self::Message)>) -> Result<(), String> {
        let mut sequences = Vec::new();
        for (sequence, (id, Notification { kind, at, org, run, process, step, groups, .. })) in messages {
            tracing::error!(
                id, kind, %at, org, %run, process, step, ?groups,
                "the outbox is full; this operator alert is not sent"
            );
            self.metrics.dropped.inc();
            sequences.push(sequence);
        }
        self.remove(sequences).await
    }
}

impl Notifications<'_> {
    async fn remove(&self, sequences: Vec<u64>) -> Result<(), String> {
        self.groups.change(self.shard, Command::Shard(ShardCommand::OutboxSent { sequences })).await.map(drop)
    }
}
