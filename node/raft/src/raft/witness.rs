//! Confirms a read with the votes of another node, so that the leader sends no heartbeat.
//!
//! Before it answers a read, a leader must know that a majority had not voted for a newer leader when the read began (Raft §6.4). With
//! three replicas, the leader and one follower are a majority. A follower that sends the read, or answers a part of it, can add its vote to
//! that message. It is then a [`Witness`].
//!
//! For example, a client asks node 2 for a list. Node 2 sends its query to node 1, and adds that its latest vote in shard 0 is for node 1 in
//! term 7. Node 1 still leads in term 7. A newer leader needs the vote of one of them, so it had answered no write when the client asked.

use openraft::{RaftState, ServerState};
use quorate_env::clock::Clock;

use super::group::Group;
use super::groups::RaftGroups;
use super::message::ReadIndex;
use super::type_config::{LogId, TypeConfig};
use crate::groups::Witness;

impl RaftGroups {
    pub(super) fn witness_for(&self, leader: u64) -> Witness {
        let term_in = |group: &Group| {
            let voted_for = group.shared.latest_vote()?.leader_id;
            (voted_for.node_id == leader).then_some((group.id, voted_for.term))
        };
        Witness { node: self.context.node, terms: self.all().iter().filter_map(|group| term_in(group)).collect() }
    }
}

impl Group {
    /// Returns the read index if this replica leads, and is a majority together with the witness.
    pub(super) async fn witnessed_read_index(&self, node: u64, witness: &Witness, clock: &Clock) -> Option<ReadIndex> {
        let (term, voters) = (*witness.terms.get(&self.id)?, [node, witness.node]);
        // Not the metrics, which can lack a vote that this replica has granted already.
        let committed = self.raft().with_raft_state(move |state| confirmed_commit(state, term, voters)).await;
        Some(ReadIndex { log_id: committed.ok()??.into(), at: clock.now() })
    }
}

/// The last committed entry, if this replica leads in `term`, and `voters` are a majority.
fn confirmed_commit(state: &RaftState<TypeConfig>, term: u64, voters: [u64; 2]) -> Option<LogId> {
    let leader = state.vote_ref().leader_id;
    if state.server_state != ServerState::Leader || leader.term != term {
        return None;
    }
    // While the members change, a majority of the old and of the new ones is needed.
    let configurations = state.membership_state.effective().membership().get_joint_config();
    let is_majority = configurations
        .iter()
        .all(|members| members.iter().filter(|member| voters.contains(member)).count() > members.len() / 2);
    // A new leader knows what its predecessors have committed only once it has committed an entry itself.
    state.local_committed().copied().filter(|committed| is_majority && committed.leader_id == leader)
}
