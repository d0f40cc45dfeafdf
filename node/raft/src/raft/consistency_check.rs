//! Finds replicas whose state differs from the others (ADR 0017).
//!
//! The leader of a group regularly proposes [`Command::ComputeDigest`]. Each replica keeps a view of its state as of
//! this entry, computes a digest of it in the background, and sends the digest to the others. The digest of a majority
//! is right. A replica with another digest is corrupt: it stops, and never starts again. To replace it, replace its
//! node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use openraft::AsyncRuntime as _;
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_proto::{Command, GroupId, codec};
use quorate_statemachine::digest::IncrementalDigest;
use quorate_statemachine::store::Fatal;
use serde::{Deserialize, Serialize};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{LeaderRequest, Request, Response};
use super::state_rows::StateRows;
use super::transport::call_peer;
use super::type_config::{Runtime, name};

/// How much of a state to hash at once.
const STEP_BYTES: usize = 1 << 20;
/// Ratio of the pause after a step to its duration: digests use a quarter of one core, and of the disk.
const PAUSE_FACTOR: u32 = 3;
/// Time-out for sending a digest, and the pause before the next attempt.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);
const SEND_ATTEMPTS: usize = 3;
/// What operators should do with a corrupt replica.
pub(super) const REPLACE: &str = "keep a copy of its data folder, and replace this node once quorate cluster wait --can-stop allows it (see \"Damage\" in the guide)";

/// The digest of a replica's state as of the log entry `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StateDigest {
    pub(super) node: u64,
    pub(super) index: u64,
    pub(super) digest: [u8; 32],
}

/// The last digest of each replica of a group.
#[derive(Debug, Default)]
pub(super) struct StateDigests {
    by_node: Mutex<BTreeMap<u64, StateDigest>>,
    last_match: AtomicU64,
    differs: AtomicBool,
}

/// The state of a replica, judged by the digests that it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConsistencyVerdict {
    /// The result is unknown, because digests are missing.
    Unknown,
    /// A majority has the same digest.
    Correct,
    /// A majority has another digest.
    Corrupt,
    /// Digests differ, and none has a majority.
    NoMajority,
}

impl StateDigests {
    /// Index of the last check in which a majority had the digest of this replica.
    pub(super) fn last_match(&self) -> u64 {
        self.last_match.load(Ordering::Relaxed)
    }

    /// Whether digests differed in the last check, and this replica may be the corrupt one.
    pub(super) fn differs(&self) -> bool {
        self.differs.load(Ordering::Relaxed)
    }

    /// Adds a digest. Returns the verdict on the replica of `node`, and the index of the check.
    fn add(&self, digest: StateDigest, node: u64, voters: &[u64]) -> (ConsistencyVerdict, u64) {
        let mut by_node = self.by_node.lock().unwrap_or_else(PoisonError::into_inner);
        if by_node.get(&digest.node).is_none_or(|previous| previous.index <= digest.index) {
            by_node.insert(digest.node, digest);
        }
        let verdict = judge(&by_node, node, voters);
        let index = by_node.get(&node).map_or(0, |own| own.index);
        match verdict {
            ConsistencyVerdict::Unknown => {}
            ConsistencyVerdict::Correct => {
                self.last_match.store(index, Ordering::Relaxed);
                self.differs.store(false, Ordering::Relaxed);
            }
            ConsistencyVerdict::Corrupt | ConsistencyVerdict::NoMajority => self.differs.store(true, Ordering::Relaxed),
        }
        (verdict, index)
    }
}

fn judge(digests: &BTreeMap<u64, StateDigest>, node: u64, voters: &[u64]) -> ConsistencyVerdict {
    let Some(own) = digests.get(&node) else { return ConsistencyVerdict::Unknown };
    let mut counts: BTreeMap<[u8; 32], usize> = BTreeMap::new();
    for voter in voters.iter().filter_map(|voter| digests.get(voter)).filter(|voter| voter.index == own.index) {
        *counts.entry(voter.digest).or_default() += 1;
    }
    match counts.iter().find(|(_, count)| **count > voters.len() / 2) {
        Some((digest, _)) if *digest == own.digest => ConsistencyVerdict::Correct,
        Some(_) => ConsistencyVerdict::Corrupt,
        None if counts.keys().any(|digest| *digest != own.digest) => ConsistencyVerdict::NoMajority,
        None => ConsistencyVerdict::Unknown,
    }
}

impl RaftGroups {
    /// Starts a check of the group, if this node leads it.
    pub async fn check_consistency(&self, group: GroupId) {
        if let Ok(group) = self.group(group) {
            self.propose_check(&group).await;
        }
    }

    pub(super) async fn propose_check(&self, group: &Group) {
        if group.leads() && group.voters().len() > 1 {
            // Without a majority it would never end.
            let proposed = self.handle_as_leader(group, LeaderRequest::Propose(Command::ComputeDigest));
            drop(tokio::time::timeout(self.call_timeout, proposed).await);
        }
    }

    /// Computes and sends the digests of all states that wait for it, one after the other.
    pub async fn send_due_digests(&self) {
        for group in &self.all() {
            let Some((index, rows)) = group.shared.take_check() else { continue };
            match compute_digest(rows).await {
                Ok(digest) => {
                    let digest = StateDigest { node: self.context.node, index, digest };
                    self.receive_digest(group, digest).await;
                    self.send_digest(group, digest).await;
                }
                Err(e) => {
                    // A restart tries again: a read can also fail because too many files are open.
                    let why = format!("{} stops on this node: its state is not readable: {e}", name(group.id));
                    tracing::error!(group = %name(group.id), reason = %e, "a replica stops: its state is not readable");
                    drop(
                        group.shared.fatal.set(format!("{why}; restart this node, and replace it if it happens again")),
                    );
                    stop_raft(group).await;
                }
            }
        }
    }

    async fn send_digest(&self, group: &Group, digest: StateDigest) {
        let others = group.members().into_iter().filter(|node| *node != self.context.node);
        futures_util::future::join_all(others.map(async |other| {
            for _ in 0..SEND_ATTEMPTS {
                let called = call_peer(self.context.transport.as_ref(), other, group.id, &Request::Digest(digest));
                match tokio::time::timeout(SEND_TIMEOUT, called).await {
                    Ok(Ok(Response::Done)) => return,
                    Ok(_) | Err(_) => tokio::time::sleep(SEND_TIMEOUT).await,
                }
            }
        }))
        .await;
    }

    /// Stops this replica if the digest proves that it is corrupt.
    pub(super) async fn receive_digest(&self, group: &Group, digest: StateDigest) {
        let (verdict, index) = group.digests.add(digest, self.context.node, &group.voters());
        match verdict {
            ConsistencyVerdict::Unknown => {}
            ConsistencyVerdict::Correct => {
                tracing::debug!(group = %name(group.id), index, "a majority has the same state");
            }
            ConsistencyVerdict::NoMajority => tracing::error!(
                group = %name(group.id), index, other = digest.node,
                "the states of replicas differ, and no state has a majority"
            ),
            ConsistencyVerdict::Corrupt => {
                let why = format!("its state as of entry {index} differs from that of a majority of the replicas");
                self.stop_forever(group, &format!("{} stops on this node: {why}", name(group.id)), &why).await;
            }
        }
    }

    /// Stops a replica, and prevents that it starts again. `status` is the reason in the status of this node, `why` the one
    /// at the next start.
    pub(super) async fn stop_forever(&self, group: &Group, status: &str, why: &str) {
        if let Ok(Some(_)) = corruption(self.context.engine.as_ref(), group.id) {
            return;
        }
        // The replica may have stopped for another reason before.
        drop(group.shared.fatal.set(format!("{status}; {REPLACE}")));
        tracing::error!(group = %name(group.id), reason = why, "a replica stops forever; {REPLACE}");
        let mut batch = Batch::default();
        batch.put(Table::Meta, MetaKey::Corrupt(group.id).encode(), codec::encode(&why.to_owned()));
        let written = match self.context.engine.write(batch) {
            Ok(()) => flush(self.context.engine.as_ref()).await,
            Err(e) => Err(e),
        };
        if let Err(e) = written {
            tracing::error!(group = %name(group.id), reason = %e, "a restart will use the corrupt replica again");
        }
        stop_raft(group).await;
    }
}

pub(super) async fn stop_raft(group: &Group) {
    if let Err(e) = group.raft().shutdown().await {
        tracing::error!(group = %name(group.id), error = %e, "cannot stop a replica");
    }
}

/// Pauses after each step, so that other work does not wait.
async fn compute_digest(rows: StateRows) -> Result<[u8; 32], Fatal> {
    let mut digesting = IncrementalDigest::default();
    loop {
        let (started, rows) = (Instant::now(), rows.clone());
        let step = move || {
            let digest = digesting.advance(&rows, STEP_BYTES);
            (digesting, digest)
        };
        let (unfinished, digest) =
            Runtime::spawn_blocking(step).await.map_err(|e| Fatal(format!("it panicked: {e}")))?;
        if let Some(digest) = digest? {
            return Ok(digest);
        }
        digesting = unfinished;
        tokio::time::sleep(started.elapsed() * PAUSE_FACTOR).await;
    }
}

/// Why a replica must not start again, if it was stopped forever.
pub(super) fn corruption(engine: &dyn Engine, group: GroupId) -> Result<Option<String>, EngineError> {
    let why = engine.get(Table::Meta, &MetaKey::Corrupt(group).encode())?;
    Ok(why.map(|why| codec::decode(&why).unwrap_or_else(|_| "its state is corrupt".to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict on the replica of node 1. Digests are given as node, index, first byte.
    fn verdict(digests: &[(u64, u64, u8)], voters: &[u64]) -> ConsistencyVerdict {
        let digests = digests.iter().map(|(node, index, digest)| {
            let (node, index, digest) = (*node, *index, [*digest; 32]);
            (node, StateDigest { node, index, digest })
        });
        judge(&digests.collect(), 1, voters)
    }

    #[test]
    fn the_digest_of_a_majority_is_right() {
        let three = [1, 2, 3];
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 7)], &three), ConsistencyVerdict::Correct);
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 6)], &three), ConsistencyVerdict::NoMajority);
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 6), (3, 9, 6)], &three), ConsistencyVerdict::Corrupt);
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 6), (3, 9, 5)], &three), ConsistencyVerdict::NoMajority);
    }

    #[test]
    fn missing_digests_and_those_of_other_entries_prove_nothing() {
        let three = [1, 2, 3];
        assert_eq!(verdict(&[], &three), ConsistencyVerdict::Unknown);
        assert_eq!(verdict(&[(2, 9, 7), (3, 9, 7)], &three), ConsistencyVerdict::Unknown);
        assert_eq!(verdict(&[(1, 9, 7)], &three), ConsistencyVerdict::Unknown);
        assert_eq!(verdict(&[(1, 9, 7), (2, 8, 6)], &three), ConsistencyVerdict::Unknown);
    }

    #[test]
    fn only_digests_of_voters_count() {
        let others = [2, 3, 4];
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 6), (3, 9, 6)], &others), ConsistencyVerdict::Corrupt);
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 7), (3, 9, 7)], &others), ConsistencyVerdict::Correct);
        assert_eq!(verdict(&[(1, 9, 7), (2, 9, 7)], &others), ConsistencyVerdict::Unknown);
    }

    #[test]
    fn a_delayed_digest_does_not_replace_a_newer_one() {
        let digests = StateDigests::default();
        let digest = |node, index| StateDigest { node, index, digest: [1; 32] };
        assert_eq!(digests.add(digest(2, 20), 1, &[1, 2, 3]).0, ConsistencyVerdict::Unknown);
        digests.add(digest(2, 10), 1, &[1, 2, 3]);
        assert_eq!(digests.add(digest(1, 20), 1, &[1, 2, 3]), (ConsistencyVerdict::Correct, 20));
        assert_eq!((digests.last_match(), digests.differs()), (20, false));
    }
}
