//! Requests or responses that wait to be sent on one stream. Sends them in batches.

use std::collections::VecDeque;
use std::sync::Mutex;

use quorate_env::network::limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, QUEUE_BYTES_MAX, QUEUE_ITEMS_MAX};
use tokio::sync::Notify;

use super::lock;

/// How often other tasks can add items to a batch before it is sent.
const GATHER_ROUNDS_MAX: usize = 8;

/// Only one task may call [`SendQueue::next_batch`].
pub(super) struct SendQueue<T> {
    state: Mutex<State<T>>,
    changed: Notify,
}

struct State<T> {
    ordinary: Fifo<T>,
    /// While both queues have items, their batches alternate.
    large: Fifo<T>,
    large_is_next: bool,
    wants_empty_batch: bool,
    closed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FullOrClosed;

/// Items with their sizes.
struct Fifo<T> {
    items: VecDeque<(usize, T)>,
    bytes: usize,
}

impl<T> Fifo<T> {
    fn new() -> Self {
        Self { items: VecDeque::new(), bytes: 0 }
    }

    fn take_batch(&mut self, mut is_wanted: impl FnMut(&T) -> bool) -> Vec<T> {
        let (mut batch, mut batch_bytes) = (Vec::new(), 0);
        while batch.len() < BATCH_ITEMS_MAX {
            let fits = |(bytes, _): &mut (usize, T)| batch.is_empty() || batch_bytes + *bytes <= BATCH_BYTES_MAX;
            let Some((bytes, item)) = self.items.pop_front_if(fits) else { break };
            self.bytes -= bytes;
            if is_wanted(&item) {
                batch_bytes += bytes;
                batch.push(item);
            }
        }
        batch
    }
}

impl<T> State<T> {
    fn len(&self) -> usize {
        self.ordinary.items.len() + self.large.items.len()
    }
}

impl<T> SendQueue<T> {
    pub(super) fn new() -> Self {
        let (ordinary, large) = (Fifo::new(), Fifo::new());
        let state = State { ordinary, large, large_is_next: false, wants_empty_batch: false, closed: false };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }

    /// Queues an item of this size, unless the queue is full or closed. These items stay in order.
    pub(super) fn push(&self, bytes: usize, item: T) -> Result<(), FullOrClosed> {
        self.push_to(|state| &mut state.ordinary, bytes, item)
    }

    /// Queues an item that those of [`Self::push`] can overtake. It takes none of their room.
    pub(super) fn push_large(&self, bytes: usize, item: T) -> Result<(), FullOrClosed> {
        self.push_to(|state| &mut state.large, bytes, item)
    }

    fn push_to(&self, choose: fn(&mut State<T>) -> &mut Fifo<T>, bytes: usize, item: T) -> Result<(), FullOrClosed> {
        let mut state = lock(&self.state);
        let closed = state.closed;
        let fifo = choose(&mut state);
        if closed || fifo.items.len() >= QUEUE_ITEMS_MAX || fifo.bytes.saturating_add(bytes) > QUEUE_BYTES_MAX {
            return Err(FullOrClosed);
        }
        fifo.bytes += bytes;
        fifo.items.push_back((bytes, item));
        self.changed.notify_one();
        Ok(())
    }

    /// Sends an empty batch before all items: a ping, or its answer.
    pub(super) fn request_empty_batch(&self) {
        lock(&self.state).wants_empty_batch = true;
        self.changed.notify_one();
    }

    pub(super) fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        state.ordinary = Fifo::new();
        state.large = Fifo::new();
        self.changed.notify_one();
    }

    pub(super) fn bytes(&self) -> usize {
        let state = lock(&self.state);
        state.ordinary.bytes + state.large.bytes
    }

    /// Waits for the next batch. Drops items for which `is_wanted` is false. Returns `None` once the queue is closed.
    pub(super) async fn next_batch(&self, is_wanted: impl FnMut(&T) -> bool) -> Option<Vec<T>> {
        while !self.has_batch()? {
            self.changed.notified().await;
        }
        if std::mem::take(&mut lock(&self.state).wants_empty_batch) {
            return Some(Vec::new());
        }
        // Tasks that are ready to run can add their items first. So one batch has the heartbeats of all groups, and a busy
        // node sends fewer batches.
        let mut items = None;
        for _ in 0..GATHER_ROUNDS_MAX {
            let more = Some(lock(&self.state).len());
            if more == items {
                break;
            }
            items = more;
            tokio::task::yield_now().await;
        }
        let mut state = lock(&self.state);
        let takes_large = state.large_is_next || state.ordinary.items.is_empty();
        state.large_is_next = !takes_large && !state.large.items.is_empty();
        let fifo = if takes_large { &mut state.large } else { &mut state.ordinary };
        Some(fifo.take_batch(is_wanted))
    }

    fn has_batch(&self) -> Option<bool> {
        let state = lock(&self.state);
        (!state.closed).then(|| state.wants_empty_batch || state.len() > 0)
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
    }

    #[tokio::test]
    async fn a_ping_goes_first_and_small_items_alternate_with_large_ones() {
        let queue = SendQueue::new();
        queue.push_large(QUEUE_BYTES_MAX / 2, "large 1").unwrap();
        queue.push_large(QUEUE_BYTES_MAX / 2, "large 2").unwrap();
        assert_eq!(queue.push_large(1, "large 3"), Err(FullOrClosed));
        queue.push(1, "small 1").unwrap();
        queue.request_empty_batch();
        assert_eq!(queue.next_batch(|_| true).await, Some(vec![]));
        assert_eq!(queue.next_batch(|_| true).await, Some(vec!["small 1"]));
        queue.push(1, "small 2").unwrap();
        for item in ["large 1", "small 2", "large 2"] {
            assert_eq!(queue.next_batch(|_| true).await, Some(vec![item]));
        }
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
