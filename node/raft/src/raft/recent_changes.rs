//! The latest changes of a group, in memory, for nodes whose clients wait for them (ADR 0037).
//!
//! All replicas apply the same entries, so a node can continue at any other replica where it stopped.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_statemachine::shard::topics::Topic;
use tokio::sync::Notify;

use crate::groups::Changes;

/// Maximum number of remembered topics. A node that is further behind reads everything.
const TOPICS_MAX: usize = 64 << 10;

#[derive(Debug, Default)]
pub(super) struct RecentChanges {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The log index before the first batch.
    start: u64,
    /// The last log index of each batch with changes, and what they concern.
    batches: VecDeque<(u64, BTreeSet<Topic>)>,
    topics: usize,
}

impl RecentChanges {
    /// Continues with a state whose last changes are not known, such as a snapshot.
    pub(super) fn reset(&self, index: u64) {
        *self.lock() = State { start: index, ..State::default() };
        self.added.notify_waiters();
    }

    /// Adds the changes of the entries up to this log index.
    pub(super) fn add(&self, index: u64, topics: BTreeSet<Topic>) {
        if topics.is_empty() {
            return;
        }
        let mut state = self.lock();
        state.topics += topics.len();
        state.batches.push_back((index, topics));
        while state.topics > TOPICS_MAX
            && let Some((index, oldest)) = state.batches.pop_front()
        {
            state.topics -= oldest.len();
            state.start = index;
        }
        drop(state);
        self.added.notify_waiters();
    }

    /// Waits for changes after this log index. `None` returns the present index at once.
    pub(super) async fn after(&self, index: Option<u64>) -> Changes {
        loop {
            let mut added = std::pin::pin!(self.added.notified());
            // From now on, it is woken.
            added.as_mut().enable();
            if let Some(changes) = self.lock().after(index) {
                return changes;
            }
            added.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn after(&self, index: Option<u64>) -> Option<Changes> {
        let last = self.batches.back().map_or(self.start, |(last, _)| *last);
        let Some(index) = index.filter(|index| *index >= self.start) else {
            return Some(Changes { index: last, topics: None });
        };
        let newer = self.batches.iter().rev().take_while(|(last, _)| *last > index);
        let topics: BTreeSet<_> = newer.flat_map(|(_, topics)| topics).copied().collect();
        (!topics.is_empty()).then_some(Changes { index: last, topics: Some(topics) })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn changes(index: u64, topics: &[u64]) -> Changes {
        Changes { index, topics: Some(topics.iter().copied().map(Topic).collect()) }
    }

    fn add(recent: &RecentChanges, index: u64, topics: &[u64]) {
        recent.add(index, topics.iter().copied().map(Topic).collect());
    }

    #[tokio::test]
    async fn a_node_continues_where_it_stopped() {
        let recent = RecentChanges::default();
        recent.reset(10);
        assert_eq!(recent.after(None).await, Changes { index: 10, topics: None });
        assert_eq!(recent.after(Some(9)).await, Changes { index: 10, topics: None }, "before the known changes");
        assert_eq!(recent.after(Some(10)).now_or_never(), None, "there is nothing yet");
        add(&recent, 12, &[1, 2]);
        add(&recent, 13, &[]);
        add(&recent, 14, &[2, 3]);
        assert_eq!(recent.after(Some(10)).await, changes(14, &[1, 2, 3]));
        // Another replica had other batches.
        assert_eq!(recent.after(Some(11)).await, changes(14, &[1, 2, 3]));
        assert_eq!(recent.after(Some(12)).await, changes(14, &[2, 3]));
        assert_eq!(recent.after(Some(14)).now_or_never(), None);
        assert_eq!(recent.after(Some(20)).now_or_never(), None, "this replica is behind");
        let (woken, ()) = futures_util::join!(recent.after(Some(14)), async { add(&recent, 15, &[4]) });
        assert_eq!(woken, changes(15, &[4]));
    }

    #[tokio::test]
    async fn only_the_latest_changes_are_kept() {
        let recent = RecentChanges::default();
        for index in 1..=3 {
            let first = index * TOPICS_MAX as u64;
            recent.add(index, (first..first + TOPICS_MAX as u64 / 2).map(Topic).collect());
        }
        assert_eq!(recent.after(Some(0)).await, Changes { index: 3, topics: None });
        assert_eq!(recent.after(Some(1)).await.topics.map(|topics| topics.len()), Some(TOPICS_MAX));
    }
}
