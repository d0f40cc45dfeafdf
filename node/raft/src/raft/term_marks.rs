//! Notices that two leaders have used the same term, so that their log ids agree although their entries differ.
//!
//! For example, node 1 wins term 7, and writes ten entries with node 2. Its volume is set back to a snapshot from term 6. With the vote
//! of node 3, it wins term 7 again. When node 2 returns, Raft sees no conflict.
//!
//! So each leader draws a random **mark** for its term. Before its first append to a replica, it sends the marks of the last terms.
//! A replica that has entries of a term with another mark stops ([`super::divergence`]). Otherwise it stores the marks.

use std::sync::PoisonError;

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, EngineError, Table};
use quorate_proto::{GroupId, codec};
use serde::{Deserialize, Serialize};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::Request;
use super::network::PeerClient;
use super::state_machine::GroupShared;
use super::type_config::{Vote, name};

const MARKS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct TermMark {
    term: u64,
    leader: u64,
    random: [u8; 8],
}

impl TermMark {
    fn leadership(&self) -> (u64, u64) {
        (self.term, self.leader)
    }
}

fn leadership_of(vote: Vote) -> (u64, u64) {
    (vote.leader_id.term, vote.leader_id.node_id)
}

impl GroupShared {
    pub(super) fn load_term_marks(&self, engine: &dyn Engine, group: GroupId) -> Result<(), EngineError> {
        let row = engine.get(Table::Meta, &MetaKey::TermMarks(group).encode())?;
        let marks = row.map(|row| codec::decode(&row)).transpose();
        let marks = marks.map_err(|e| EngineError::Failed(format!("the terms of {} are damaged: {e}", name(group))))?;
        *self.term_marks.lock().unwrap_or_else(PoisonError::into_inner) = marks.unwrap_or_default();
        Ok(())
    }

    /// Stores marks in place of those of the same terms. `new` gets the known ones. Returns all. They are flushed with the next entries.
    fn add_term_marks(
        &self,
        engine: &dyn Engine,
        group: GroupId,
        new: impl FnOnce(&[TermMark]) -> Vec<TermMark>,
    ) -> Result<Vec<TermMark>, EngineError> {
        let mut known = self.term_marks.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all = new(&known);
        all.extend_from_slice(&known);
        // The sort is stable, so a new mark stays.
        all.sort_by_key(TermMark::leadership);
        all.dedup_by_key(|mark| mark.leadership());
        all.drain(..all.len().saturating_sub(MARKS_MAX));
        if all != *known {
            let mut batch = Batch::default();
            batch.put(Table::Meta, MetaKey::TermMarks(group).encode(), codec::encode(&all));
            engine.write(batch)?;
            known.clone_from(&all);
        }
        Ok(all)
    }
}

impl PeerClient {
    /// The request with the marks of this leader, or `None` if its store has failed.
    pub(super) fn term_marks(&self, vote: Vote) -> Option<Request> {
        let (term, leader) = leadership_of(vote);
        let mut own = TermMark { term, leader, random: [0; 8] };
        quorate_env::random::fill(&mut own.random).ok()?;
        let unless_drawn = |known: &[TermMark]| {
            Vec::from_iter(known.iter().all(|mark| mark.leadership() != own.leadership()).then_some(own))
        };
        let marks = self.shared.add_term_marks(self.engine.as_ref(), self.group, unless_drawn).ok()?;
        let last_index = self.metrics.get().and_then(|metrics| metrics.borrow_watched().last_log_index);
        Some(Request::TermMarks { vote: vote.into(), marks, last_index: last_index.unwrap_or_default() })
    }
}

impl RaftGroups {
    /// Decides before its first wait, so that the append behind the request finds the replica stopped.
    pub(super) async fn compare_term_marks(&self, group: &Group, vote: Vote, marks: Vec<TermMark>, last_index: u64) {
        // A deposed leader may have entries that were never committed.
        if group.shared.fatal.get().is_some() || leadership_of(vote) < leadership_of(group.vote()) {
            return;
        }
        let last = group.raft().data_metrics().borrow_watched().last_log;
        let last_leadership = last.map(|last| (last.leader_id.term, last.leader_id.node_id));
        let contradicts = |own: &TermMark| {
            Some(own.leadership()) <= last_leadership
                && marks.iter().any(|theirs| theirs.leadership() == own.leadership() && theirs != own)
        };
        let differs = group.shared.term_marks.lock().unwrap_or_else(PoisonError::into_inner).iter().any(contradicts);
        if differs {
            self.stop_diverged(group, vote, last_index).await;
        } else if let Err(e) = group.shared.add_term_marks(self.context.engine.as_ref(), group.id, |_| marks) {
            tracing::error!(group = %name(group.id), reason = %e, "cannot store the marks of terms");
        }
    }
}
