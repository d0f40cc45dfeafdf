//! Requests or responses that wait to be sent on one stream. Sends them in batches.

use std::collections::VecDeque;
use std::sync::Mutex;

use quorate_env::network::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, QUEUE_BYTES_MAX, QUEUE_ITEMS_MAX};
use tokio::sync::Notify;

use super::lock;

/// How often other tasks can add items to a batch before it is sent.
const GATHER_ROUNDS_MAX: usize = 8;

/// First in, first out. Only one task may call [`SendQueue::next_batch`].
pub(super) struct SendQueue<T> {
    state: Mutex<State<T>>,
    changed: Notify,
}

struct State<T> {
    items: VecDeque<(usize, T)>,
    bytes: usize,
    /// Send a batch even if it is empty.
    batch_requested: bool,
    closed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FullOrClosed;

impl<T> SendQueue<T> {
    pub(super) fn new() -> Self {
        let state = State { items: VecDeque::new(), bytes: 0, batch_requested: false, closed: false };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }

    /// Queues an item of this size, unless the queue is full or closed.
    pub(super) fn push(&self, bytes: usize, item: T) -> Result<(), FullOrClosed> {
        let mut state = lock(&self.state);
        let fits = state.items.len() < QUEUE_ITEMS_MAX && state.bytes.saturating_add(bytes) <= QUEUE_BYTES_MAX;
        if state.closed || !fits {
            return Err(FullOrClosed);
        }
        state.bytes += bytes;
        state.items.push_back((bytes, item));
        self.changed.notify_one();
        Ok(())
    }

    /// Sends a batch soon, even if it is empty.
    pub(super) fn request_batch(&self) {
        lock(&self.state).batch_requested = true;
        self.changed.notify_one();
    }

    pub(super) fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        state.items.clear();
        state.bytes = 0;
        self.changed.notify_one();
    }

    pub(super) fn bytes(&self) -> usize {
        lock(&self.state).bytes
    }

    /// Waits for the next batch. Drops items for which `is_wanted` is false. Returns `None` once the queue is closed.
    pub(super) async fn next_batch(&self, mut is_wanted: impl FnMut(&T) -> bool) -> Option<Vec<T>> {
        while !self.has_batch()? {
            self.changed.notified().await;
        }
        // Tasks that are ready to run can add their items first. So one batch has the heartbeats of all groups, and a busy
        // node sends fewer batches.
        let mut items = None;
        for _ in 0..GATHER_ROUNDS_MAX {
            let more = Some(lock(&self.state).items.len());
            if more == items {
                break;
            }
            items = more;
            tokio::task::yield_now().await;
        }
        let mut state = lock(&self.state);
        state.batch_requested = false;
        let (mut batch, mut batch_bytes) = (Vec::new(), 0);
        while batch.len() < BATCH_ITEMS_MAX {
            let fits = |(bytes, _): &mut (usize, T)| batch.is_empty() || batch_bytes + *bytes <= BATCH_BYTES_MAX;
            let Some((bytes, item)) = state.items.pop_front_if(fits) else { break };
            state.bytes -= bytes;
            if is_wanted(&item) {
                batch_bytes += bytes;
                batch.push(item);
            }
        }
        Some(batch)
    }

    fn has_batch(&self) -> Option<bool> {
        let state = lock(&self.state);
        (!state.closed).then(|| state.batch_requested || !state.items.is_empty())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn batches_have_a_maximum_size() {
        let queue = SendQueue::new();
        for item in 0..3 {
            queue.push(1, item).unwrap();
        }
        assert_eq!(queue.next_batch(|_| true).await, Some(vec![0, 1, 2]));
        queue.push(BATCH_BYTES_MAX - 1, 3).unwrap();
        queue.push(1, 4).unwrap();
        queue.push(BATCH_BYTES_MAX + 1, 5).unwrap();
        queue.push(1, 6).unwrap();
        assert_eq!(queue.next_batch(|_| true).await, Some(vec![3, 4]));
        assert_eq!(queue.next_batch(|_| true).await, Some(vec![5]), "a too large item is sent alone");
        assert_eq!(queue.next_batch(|item| *item != 6).await, Some(vec![]), "an unwanted item is dropped");
        queue.request_batch();
        assert_eq!(queue.next_batch(|_| true).await, Some(vec![]));
    }

    #[tokio::test]
    async fn items_of_other_ready_tasks_are_in_the_same_batch() {
        let queue = Arc::new(SendQueue::new());
        let receiver = {
            let queue = Arc::clone(&queue);
            tokio::spawn(async move { queue.next_batch(|_| true).await })
        };
        tokio::task::yield_now().await;
        let senders: Vec<_> = (0..8)
            .map(|item| {
                let queue = Arc::clone(&queue);
                tokio::spawn(async move { queue.push(1, item).unwrap() })
            })
            .collect();
        for sender in senders {
            sender.await.unwrap();
        }
        assert_eq!(receiver.await.unwrap().unwrap(), (0..8).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn a_full_queue_refuses_items() {
        let queue = SendQueue::new();
        queue.push(QUEUE_BYTES_MAX, 0).unwrap();
        assert_eq!((queue.push(1, 1), queue.bytes()), (Err(FullOrClosed), QUEUE_BYTES_MAX));
        assert_eq!(queue.next_batch(|_| true).await, Some(vec![0]));
        for item in 0..QUEUE_ITEMS_MAX {
            queue.push(0, item).unwrap();
        }
        assert_eq!(queue.push(0, 1), Err(FullOrClosed));
        queue.close();
        assert_eq!((queue.push(0, 1), queue.next_batch(|_| true).await), (Err(FullOrClosed), None));
    }
}
