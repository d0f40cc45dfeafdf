//! Sends notifications that a shard's entries wrote to its outbox, and removes each after the receiver has accepted it.
//!
//! Delivery is at least once: after a crash between sending and removing, a notification is sent again with the same
//! id. Order is not guaranteed, since a refused notification is retried later and does not block others. If a shard has
//! more than [`ROWS_MAX`] notifications, the oldest are only written to the log. Test runs have none (§3.3).

mod metrics;
mod queue;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use quorate_env::delivery::NotificationSender;
use quorate_env::live::Live;
use quorate_proto::shard::{Notification, ShardCommand};
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{GroupState, Groups, for_each_shard};
use quorate_statemachine::shard::read;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use metrics::OutboxMetrics;
pub use quorate_env::delivery::WebhookError;

pub(crate) use queue::{Backoff, Queue};

/// Maximum number of notifications sent before they are removed with one entry.
pub(super) const SEND_BATCH_MAX: usize = 50;
/// Maximum number of rows read, or dropped, at once.
pub(super) const READ_ROWS_MAX: usize = 1000;
/// Maximum number of waiting notifications in a shard. Dropping more is acceptable: runs also show their overdue steps.
const ROWS_MAX: usize = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// For a refused notification, and for a receiver that is unavailable.
pub(super) const BACKOFF: Backoff = Backoff { initial: Duration::from_secs(1), max: Duration::from_mins(5) };

/// Sends the notifications of all shards that this node leads, until `stop`.
pub async fn run(
    groups: Arc<dyn Groups>,
    destination: Live<dyn NotificationSender>,
    metrics: OutboxMetrics,
    leads: impl Fn(GroupId) -> bool + Send + Sync,
    stop: CancellationToken,
) {
    // One task per shard, so that an unavailable shard does not block the others.
    let outboxes = for_each_shard(&*groups, async |group| {
        let GroupId::Shard(shard) = group else { return };
        Outbox::new(&*groups, shard, &destination, &metrics, BACKOFF).run(&leads).await;
    });
    stop.run_until_cancelled(outboxes).await;
}

/// The outbox of one shard.
struct Outbox<'a> {
    groups: &'a dyn Groups,
    shard: u16,
    destination: &'a Live<dyn NotificationSender>,
    metrics: &'a OutboxMetrics,
    backoff: Backoff,
    queue: Queue,
    /// Nothing is sent before this time, because the receiver or the shard was unavailable.
    paused_until: Instant,
    pause: Duration,
}

impl<'a> Outbox<'a> {
    fn new(
        groups: &'a dyn Groups,
        shard: u16,
        destination: &'a Live<dyn NotificationSender>,
        metrics: &'a OutboxMetrics,
        backoff: Backoff,
    ) -> Self {
        let (queue, paused_until) = (Queue::new(backoff), Instant::now());
        Self { groups, shard, destination, metrics, backoff, queue, paused_until, pause: Duration::ZERO }
    }

    async fn run(&mut self, leads: &impl Fn(GroupId) -> bool) {
        loop {
            if leads(GroupId::Shard(self.shard)) {
                let more = self.poll().await.unwrap_or_else(|error| {
                    self.pause();
                    let retry_in_s = self.pause.as_secs_f64();
                    tracing::warn!(self.shard, error, retry_in_s, "cannot read or update the outbox");
                    false
                });
                if more {
                    continue;
                }
            } else {
                self.queue = Queue::new(self.backoff);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads new rows, drops excess ones, and sends one batch. Returns whether to call it again at once.
    async fn poll(&mut self) -> Result<bool, String> {
        let more = self.read_new_rows().await?;
        self.drop_excess().await?;
        if Instant::now() < self.paused_until {
            return Ok(more);
        }
        Ok(self.send_batch().await? || more)
    }

    /// Returns whether there may be more to read.
    async fn read_new_rows(&mut self) -> Result<bool, String> {
        let from = self.queue.next_unread();
        let state = self.state().await?;
        let rows = read::outbox(&state, from, READ_ROWS_MAX).map_err(|e| e.to_string())?;
        for (sequence, _) in &rows {
            self.queue.insert(*sequence, Instant::now());
        }
        Ok(rows.len() == READ_ROWS_MAX)
    }

    async fn drop_excess(&mut self) -> Result<(), String> {
        let mut excess = self.queue.excess(ROWS_MAX);
        excess.truncate(READ_ROWS_MAX);
        if excess.is_empty() {
            return Ok(());
        }
        for (sequence, notification) in self.notifications(&excess).await? {
            let Notification { kind, at, org, run, process, step, groups, people, details } = notification;
            let id = message_id(self.shard, sequence);
            tracing::error!(
                id, kind, %at, org, %run, process, step, ?groups, ?people, %details,
                "the outbox is full; this notification is not sent"
            );
            self.metrics.dropped.inc();
        }
        self.remove(excess).await
    }

    /// Returns whether anything was due and the receiver is available. Accepted notifications are removed even if
    /// others fail.
    async fn send_batch(&mut self) -> Result<bool, String> {
        let due = self.queue.due(Instant::now(), SEND_BATCH_MAX);
        if due.is_empty() {
            return Ok(false);
        }
        let (mut sent, mut failed, mut last_error) = (Vec::new(), 0, None);
        for (sequence, notification) in self.notifications(&due).await? {
            match self.destination.get().send(&message_id(self.shard, sequence), &notification).await {
                Ok(()) => {
                    self.metrics.sent.inc();
                    self.pause = Duration::ZERO;
                    sent.push(sequence);
                }
                Err(error) => {
                    self.metrics.failed.inc();
                    // Even if the receiver seems unavailable: this notification may be the cause, so others go first.
                    self.queue.retry_later(sequence, Instant::now());
                    failed += 1;
                    let unavailable = error.is_receiver_unavailable();
                    last_error = Some(format!("{}: {error}", message_id(self.shard, sequence)));
                    if unavailable {
                        self.pause();
                        self.paused_until = self.paused_until.max(Instant::now() + error.retry_after());
                        break;
                    }
                }
            }
        }
        if let Some(error) = last_error {
            let (waiting, paused_s) = (self.queue.len() - sent.len(), self.pause.as_secs_f64());
            tracing::warn!(
                self.shard,
                failed,
                error,
                waiting,
                paused_s,
                "cannot send notifications; trying again later"
            );
        }
        if !sent.is_empty() {
            self.remove(sent).await?;
        }
        Ok(Instant::now() >= self.paused_until)
    }

    fn pause(&mut self) {
        self.pause = self.backoff.next(self.pause);
        self.paused_until = self.paused_until.max(Instant::now() + self.pause);
    }

    /// Reads notifications of the queue. Removes those from the queue that are no longer in the shard.
    async fn notifications(&mut self, sequences: &[u64]) -> Result<Vec<(u64, Notification)>, String> {
        let (state, mut found) = (self.state().await?, Vec::new());
        for sequence in sequences {
            match read::notification(&state, *sequence).map_err(|e| e.to_string())? {
                Some(notification) => found.push((*sequence, notification)),
                None => self.queue.remove(*sequence),
            }
        }
        Ok(found)
    }

    async fn remove(&mut self, sequences: Vec<u64>) -> Result<(), String> {
        let command = Command::Shard(ShardCommand::OutboxSent { sequences: sequences.clone() });
        let outcome = self.groups.propose(GroupId::Shard(self.shard), command).await;
        outcome.map_err(|e| e.0)?.map_err(|refusal| refusal.message)?;
        for sequence in sequences {
            self.queue.remove(sequence);
        }
        Ok(())
    }

    async fn state(&self) -> Result<GroupState, String> {
        self.groups.state(GroupId::Shard(self.shard)).await.map_err(|e| e.0)
    }
}

/// The id is the same for each attempt, so that receivers can detect duplicates.
fn message_id(shard: u16, sequence: u64) -> String {
    format!("n_{shard}_{sequence}")
}
