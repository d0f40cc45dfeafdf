//! Remembers when the leader of a shard should next try to send each notification.
//!
//! The notifications themselves are rows of the shard. A new leader starts with an empty queue and reads them again.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// Exponential backoff: each delay is twice the one before, up to `max`.
#[derive(Clone, Copy)]
pub(crate) struct Backoff {
    pub(crate) initial: Duration,
    pub(crate) max: Duration,
}

impl Backoff {
    pub(crate) fn next(self, last: Duration) -> Duration {
        if last.is_zero() { self.initial } else { (last * 2).min(self.max) }
    }
}

/// The outbox rows of one shard, by sequence number.
pub(crate) struct Queue {
    backoff: Backoff,
    rows: BTreeMap<u64, Row>,
    next_unread: u64,
}

struct Row {
    due: Instant,
    /// The delay after the last failure. Zero before the first.
    retry_delay: Duration,
}

impl Queue {
    pub(crate) fn new(backoff: Backoff) -> Self {
        Self { backoff, rows: BTreeMap::new(), next_unread: 0 }
    }

    /// Sequence number of the first row that has not been read from the shard.
    pub(crate) fn next_unread(&self) -> u64 {
        self.next_unread
    }

    pub(crate) fn insert(&mut self, sequence: u64, now: Instant) {
        self.rows.insert(sequence, Row { due: now, retry_delay: Duration::ZERO });
        self.next_unread = self.next_unread.max(sequence + 1);
    }

    /// At most `limit` rows that are due, in order of their due time, so that none waits forever.
    pub(crate) fn due(&self, now: Instant, limit: usize) -> Vec<u64> {
        let due = self.rows.iter().filter(|(_, row)| row.due <= now);
        let mut due: Vec<_> = due.map(|(sequence, row)| (row.due, *sequence)).collect();
        due.sort_unstable();
        due.into_iter().take(limit).map(|(_, sequence)| sequence).collect()
    }

    /// Schedules the next attempt after a failed one.
    pub(crate) fn retry_later(&mut self, sequence: u64, now: Instant) {
        if let Some(row) = self.rows.get_mut(&sequence) {
            row.retry_delay = self.backoff.next(row.retry_delay);
            row.due = now + row.retry_delay;
        }
    }

    pub(crate) fn remove(&mut self, sequence: u64) {
        self.rows.remove(&sequence);
    }

    /// The oldest rows, if there are more than `max`.
    pub(crate) fn excess(&self, max: usize) -> Vec<u64> {
        self.rows.keys().take(self.rows.len().saturating_sub(max)).copied().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }
}
