//! Which followers have accepted this leader since a read began.
//!
//! A leader may answer a read once a majority has accepted an append that was sent after the read began. Openraft checks this, but
//! it matches answers to appends by their last log id, and so it can credit an old answer to a later append. For example:
//!
//! 1. The leader sends entry 5 to two followers. Their answers are delayed.
//! 2. The followers elect another leader, which commits a write. Then a read begins at the old leader.
//! 3. The first answer arrives and commits entry 5. To announce that, openraft creates an empty append, which also ends at 5.
//! 4. The second answer arrives. Openraft counts it for the empty append, and confirms the read.
//!
//! So reads are numbered here. Each append remembers the last read that began before it was sent, and its answer confirms only the
//! reads up to that one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use super::type_config::LeaderId;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadNumber(u64);

#[derive(Debug, Default)]
pub(super) struct Confirmations {
    last_read: AtomicU64,
    /// For each follower: the last leader that it accepted from this node, and the last read that it confirmed for this leader.
    followers: Mutex<BTreeMap<u64, (LeaderId, ReadNumber)>>,
}

impl Confirmations {
    pub(super) fn begin_read(&self) -> ReadNumber {
        ReadNumber(self.last_read.fetch_add(1, Ordering::SeqCst) + 1)
    }

    /// Call this before an append is sent, and pass the result to [`Self::record`] if the follower accepts the leader.
    pub(super) fn last_read(&self) -> ReadNumber {
        ReadNumber(self.last_read.load(Ordering::SeqCst))
    }

    pub(super) fn record(&self, follower: u64, leader: LeaderId, read: ReadNumber) {
        let mut followers = self.followers.lock().unwrap_or_else(PoisonError::into_inner);
        let last = followers.entry(follower).or_insert((leader, read));
        *last = (*last).max((leader, read));
    }

    /// Whether a majority of each set of voters has confirmed the read. A group has two sets while its voters change.
    pub(super) fn is_confirmed(&self, read: ReadNumber, leader: LeaderId, voter_sets: &[BTreeSet<u64>]) -> bool {
        let followers = self.followers.lock().unwrap_or_else(PoisonError::into_inner);
        let confirms = |voter: &&u64| {
            **voter == leader.node_id
                || followers.get(voter).is_some_and(|(accepted, last)| *accepted == leader && *last >= read)
        };
        voter_sets.iter().all(|voters| 2 * voters.iter().filter(confirms).count() > voters.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: LeaderId = LeaderId { term: 2, node_id: 1 };

    #[test]
    fn only_a_later_append_of_the_same_leader_confirms_a_read() {
        let (confirmations, voters) = (Confirmations::default(), [BTreeSet::from([1, 2, 3])]);
        let before = confirmations.last_read();
        let read = confirmations.begin_read();
        confirmations.record(2, LEADER, before);
        confirmations.record(3, LeaderId { term: 3, ..LEADER }, confirmations.last_read());
        assert!(!confirmations.is_confirmed(read, LEADER, &voters));

        confirmations.record(2, LEADER, confirmations.last_read());
        confirmations.record(2, LEADER, before);
        assert!(confirmations.is_confirmed(read, LEADER, &voters), "a late answer takes nothing back");
    }

    #[test]
    fn a_read_needs_a_majority_of_each_set_of_voters() {
        let (confirmations, voters) = (Confirmations::default(), [BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3])]);
        let read = confirmations.begin_read();
        for follower in [2, 4] {
            confirmations.record(follower, LEADER, read);
        }
        assert!(!confirmations.is_confirmed(read, LEADER, &voters));
        confirmations.record(3, LEADER, read);
        assert!(confirmations.is_confirmed(read, LEADER, &voters));
    }
}
