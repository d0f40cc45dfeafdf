//! A follower that a shard's majority does not need gets fewer and larger appends.
//!
//! Messages and flushes cost more than the entries in them. With three replicas, a write or a read needs only one follower. So the one that has
//! acknowledged the latest entry first gets each append at once. The other is *spare*: its appends and its heartbeats keep a distance.
//!
//! For example, five writes follow each other within 20 ms. Both followers get the first one at once. The spare one gets the other four
//! together, at 30 ms. If the needed follower fails, a write waits until then. The spare one acknowledges it first, and is needed from there on.
//!
//! This only delays messages, as any network may. Raft's guarantees do not depend on it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use quorate_proto::GroupId;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::network::PeerClient;
use super::state_machine::entry_bytes;
use super::type_config::{LogId, TypeConfig};

/// The distance between two appends to a spare follower, and between two heartbeats.
pub(super) const SPARE_INTERVAL: Duration = Duration::from_millis(30);
/// An append waits no longer once this many entries can share it. So a spare follower stays close enough to become the leader.
const WAITING_ENTRIES_MAX: u64 = 32;
/// Maximum size of an append that waits. For a larger one, waiting would save little.
const WAITING_BYTES_MAX: u64 = 64 << 10;

/// The followers of one group, in the order of their progress.
#[derive(Debug, Default)]
pub(super) struct FollowerOrder {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The followers, starting with the one that acknowledged the latest entry first.
    followers: Vec<Progress>,
    all_needed_until: Option<Instant>,
}

#[derive(Debug)]
struct Progress {
    node: u64,
    acknowledged: LogId,
}

impl FollowerOrder {
    pub(super) fn acknowledge(&self, node: u64, acknowledged: LogId) {
        let followers = &mut self.lock().followers;
        if followers.iter().any(|known| known.node == node && known.acknowledged >= acknowledged) {
            return;
        }
        followers.retain(|known| known.node != node);
        let place = followers.partition_point(|other| other.acknowledged >= acknowledged);
        followers.insert(place, Progress { node, acknowledged });
        self.changed.notify_waiters();
    }

    /// Removes a follower that has not answered. Without writes, no other would overtake it, and each read would wait.
    pub(super) fn remove(&self, node: u64) {
        self.lock().followers.retain(|known| known.node != node);
        self.changed.notify_waiters();
    }

    /// No follower is spare for this time.
    pub(super) fn need_all_for(&self, time: Duration) {
        self.lock().all_needed_until = Some(Instant::now() + time);
        self.changed.notify_waiters();
    }

    /// Whether the leader and the voters ahead of `node` are a majority.
    fn is_spare(&self, node: u64, voters: &[u64]) -> bool {
        let state = self.lock();
        if !voters.contains(&node) || state.all_needed_until.is_some_and(|end| Instant::now() < end) {
            return false;
        }
        let mut voting = state.followers.iter().filter(|follower| voters.contains(&follower.node));
        voting.position(|follower| follower.node == node).is_some_and(|ahead| ahead >= voters.len() / 2)
    }

    fn latest_index(&self) -> u64 {
        self.lock().followers.first().map_or(0, |first| first.acknowledged.index())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PeerClient {
    /// Delays the appends of a spare follower, and adds the entries that have come meanwhile.
    pub(super) fn batch_if_spare<S>(&self, input: S) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send,
    {
        stream::unfold((Box::pin(input.fuse()), None), move |(mut input, last_sent)| async move {
            let mut append = input.next().await?;
            let is_small = append.entries.iter().map(entry_bytes).sum::<u64>() <= WAITING_BYTES_MAX;
            let full_at_index = append.prev_log_id.map_or(0, |previous| previous.index()) + WAITING_ENTRIES_MAX;
            if let Some(last_sent) = last_sent.filter(|_| is_small)
                && self.wait_while_spare(last_sent, full_at_index).await
                && let Some(next) = input.next().now_or_never().flatten()
            {
                assert_eq!(next.prev_log_id, append.last_log_id(), "the appends of a stream continue each other");
                append.entries.extend(next.entries);
                append.leader_commit = next.leader_commit;
            }
            Some((append, (input, Some(Instant::now()))))
        })
    }

    /// Waits for the follower's next turn, or until another one has acknowledged this index. Returns whether it has waited.
    pub(super) async fn wait_while_spare(&self, last_sent: Instant, full_at_index: u64) -> bool {
        let order = &self.shared.followers;
        let mut has_waited = false;
        loop {
            // Created before the checks, so that it gets the changes since then.
            let changed = order.changed.notified();
            let rest = SPARE_INTERVAL.saturating_sub(last_sent.elapsed());
            if rest.is_zero() || order.latest_index() >= full_at_index || !self.is_spare() {
                return has_waited;
            }
            drop(timeout(rest, changed).await);
            has_waited = true;
        }
    }

    /// Each node reads its own replica of the catalog, so none of those is spare.
    fn is_spare(&self) -> bool {
        let Some(metrics) = self.metrics.get().filter(|_| self.group != GroupId::Catalog) else { return false };
        let voters: Vec<_> = metrics.borrow_watched().membership_config.membership().voter_ids().collect();
        self.shared.followers.is_spare(self.target, &voters)
    }
}
