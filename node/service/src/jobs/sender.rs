//! Sends the rows of a queue in a shard to one receiver, and removes each after the receiver has accepted it.
//!
//! Delivery is at least once: after a crash between sending and removing, a message is sent again with the same id. Order is not
//! guaranteed, since a refused message is tried again later and does not block others. A new leader reads all rows again.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_env::backoff::Backoff;
use quorate_env::delivery::WebhookError;
use quorate_proto::GroupId;
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::store::Fatal;
use tokio::time::Instant;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of rows read, or dropped, at once.
pub(super) const READ_ROWS_MAX: usize = 1000;
/// Maximum number of messages sent before they are removed with one entry.
const BATCH_MAX: usize = 50;
/// No attempt of a batch starts later. So a slow receiver gets few duplicates after a failover, and changed settings apply soon.
const BATCH_TIME: Duration = Duration::from_secs(1);
/// The back-off for a receiver that is unavailable.
pub(super) const PAUSE: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_mins(5));

/// The rows of one queue, by sequence number, and their receiver.
pub(super) trait Queue: Send + Sync {
    type Message: Send + Sync;

    /// Reads what else the queue needs from the state. Returns whether all messages should be tried again now.
    fn refresh(&mut self, state: &GroupState) -> Result<bool, Fatal>;

    /// The sequence numbers of at most [`READ_ROWS_MAX`] messages.
    fn waiting(&self, state: &GroupState, from: u64) -> Result<Vec<u64>, Fatal>;

    fn message(&self, state: &GroupState, sequence: u64) -> Result<Option<Self::Message>, Fatal>;

    /// How many of the oldest messages must be dropped, if the sender has read `known` messages.
    fn excess(&self, known: usize) -> usize;

    fn post(&self, sequence: u64, message: &Self::Message) -> impl Future<Output = Result<(), WebhookError>> + Send;

    /// Removes the sent messages.
    fn record(&self, sent: Vec<u64>, failed: Vec<(u64, String)>) -> impl Future<Output = Result<(), String>> + Send;

    fn discard(&self, messages: Vec<(u64, Self::Message)>) -> impl Future<Output = Result<(), String>> + Send;
}

pub(super) struct Sender<'a, Q> {
    groups: &'a dyn Groups,
    shard: GroupId,
    pub(super) queue: Q,
    /// The back-off for a message that has failed.
    retry: Backoff,
    /// When each known message is due.
    due: BTreeMap<u64, (Instant, Backoff)>,
    next_unread: u64,
    pub(super) pause: Backoff,
    /// Nothing is sent before this time, because the receiver or the shard was unavailable.
    pub(super) paused_until: Instant,
}

impl<'a, Q: Queue> Sender<'a, Q> {
    pub(super) fn new(groups: &'a dyn Groups, shard: GroupId, queue: Q, retry: Backoff) -> Self {
        let due = BTreeMap::new();
        Self { groups, shard, queue, retry, due, next_unread: 0, pause: PAUSE, paused_until: Instant::now() }
    }

    /// Reads new rows, and drops excess ones or sends one batch. Returns whether to call it again at once.
    pub(super) async fn poll(&mut self) -> Result<bool, String> {
        let local = self.groups.local_state(self.shard).map_err(|e| e.0);
        let has_more = self.read(&local?).map_err(|e| e.0)?;
        if self.excess().is_empty() && self.batch().is_empty() {
            return Ok(has_more);
        }
        // A leader that was replaced must not report an erased run, or use an old URL.
        let state = self.groups.state(self.shard).await.map_err(|e| e.0)?;
        self.read(&state).map_err(|e| e.0)?;
        let excess = self.excess();
        let is_full = !excess.is_empty();
        let sequences = if is_full { excess } else { self.batch() };
        let mut messages = Vec::new();
        for sequence in sequences {
            match self.queue.message(&state, sequence).map_err(|e| e.0)? {
                Some(message) => messages.push((sequence, message)),
                None => drop(self.due.remove(&sequence)),
            }
        }
        drop(state);
        if messages.is_empty() {
            return Ok(true);
        }
        if is_full {
            let dropped: Vec<u64> = messages.iter().map(|(sequence, _)| *sequence).collect();
            self.queue.discard(messages).await?;
            self.forget(&dropped);
            return Ok(true);
        }
        self.send(messages).await.inspect_err(|_| self.back_off(Duration::ZERO))?;
        Ok(has_more || Instant::now() >= self.paused_until)
    }

    /// Returns whether there may be more to read.
    fn read(&mut self, state: &GroupState) -> Result<bool, Fatal> {
        if self.queue.refresh(state)? {
            self.due.clear();
            self.next_unread = 0;
            self.pause.reset();
            self.paused_until = Instant::now();
        }
        let new = self.queue.waiting(state, self.next_unread)?;
        self.due.extend(new.iter().map(|sequence| (*sequence, (Instant::now(), self.retry))));
        self.next_unread = new.last().map_or(self.next_unread, |last| last + 1);
        Ok(new.len() == READ_ROWS_MAX)
    }

    fn excess(&self) -> Vec<u64> {
        self.due.keys().take(self.queue.excess(self.due.len()).min(READ_ROWS_MAX)).copied().collect()
    }

    /// Returns the next messages to send, in the order of their due times, so that none waits forever.
    fn batch(&self) -> Vec<u64> {
        let now = Instant::now();
        if now < self.paused_until {
            return Vec::new();
        }
        let mut due: Vec<_> = self.due.iter().map(|(sequence, (at, _))| (*at, *sequence)).collect();
        due.retain(|(at, _)| *at <= now);
        due.sort_unstable();
        due.into_iter().take(BATCH_MAX).map(|(_, sequence)| sequence).collect()
    }

    async fn send(&mut self, batch: Vec<(u64, Q::Message)>) -> Result<(), String> {
        let end = Instant::now() + BATCH_TIME;
        let mut sent = Vec::new();
        let mut failed = Vec::new();
        for (sequence, message) in batch {
            match self.queue.post(sequence, &message).await {
                Ok(()) => sent.push(sequence),
                Err(error) => {
                    // Even if the receiver seems unavailable: this message may be the cause, so others go first.
                    self.due.entry(sequence).and_modify(|(at, retry)| *at = Instant::now() + retry.next_delay());
                    failed.push((sequence, error.to_string()));
                    if error.is_receiver_unavailable() {
                        self.back_off(error.retry_after());
                        break;
                    }
                }
            }
            if Instant::now() >= end {
                break;
            }
        }
        self.queue.record(sent.clone(), failed).await?;
        if !sent.is_empty() {
            self.pause.reset();
        }
        self.forget(&sent);
        Ok(())
    }

    fn back_off(&mut self, at_least: Duration) {
        self.paused_until = self.paused_until.max(Instant::now() + self.pause.next_delay().max(at_least));
    }

    fn forget(&mut self, sequences: &[u64]) {
        for sequence in sequences {
            self.due.remove(sequence);
        }
    }
}
