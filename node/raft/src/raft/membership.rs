//! Changes the members of groups. [`quorate_cluster::cluster::control`] decides about them.

use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use openraft::impls::EmptyNode;
use openraft::{ChangeMembers, EntryPayload, Precondition};
use quorate_env::clock::Clock;
use quorate_proto::GroupId;
use serde::{Deserialize, Serialize};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{LeaderRequest, LeaderResponse};
use super::stored::Vote;
use super::type_config::{Members, TypeConfig, name};

const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChange {
    AddLearner(u64),
    /// Makes a learner a voter.
    Promote(u64),
    /// Makes a voter a learner.
    Demote(u64),
    Remove(u64),
    /// Leaves a joint configuration. The group stays in it if the leader fails between the two entries of a change.
    LeaveJoint,
}

/// The members of a group, confirmed by a majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ConfirmedMembers {
    pub(super) leader_vote: Vote,
    /// The voters and learners.
    pub(super) members: BTreeSet<u64>,
}

impl RaftGroups {
    /// Sets the nodes that should have a replica of each group.
    pub fn set_hosts<'a>(&self, hosts: impl IntoIterator<Item = (GroupId, &'a BTreeSet<u64>)>) {
        for (group, hosts) in hosts {
            if let Ok(group) = self.group(group) {
                group.set_hosts(hosts, self.context.node);
            }
        }
    }

    /// Why this node, which began with an empty data folder, does not count as a replica yet. It is not ready until then.
    pub fn why_joining(&self) -> Option<String> {
        self.joining.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The node stays unready until [`Self::finish_joining`].
    pub fn set_joining(&self, waiting_for: &str) {
        let why = format!("this node is new, and does not have its replicas yet: {waiting_for}");
        *self.joining.lock().unwrap_or_else(PoisonError::into_inner) = Some(why);
    }

    /// The voters and learners of a group, if a majority confirms that `leader` leads it, and their last change is committed.
    pub async fn committed_members(&self, group: GroupId, leader: u64) -> Option<BTreeSet<u64>> {
        let group = self.group(group).ok()?;
        let asked = async {
            if leader == self.context.node {
                self.handle_as_leader(&group, LeaderRequest::Members).await
            } else {
                self.ask_leader(&group, leader, &LeaderRequest::Members).await
            }
        };
        let Ok(LeaderResponse::Members(confirmed)) = tokio::time::timeout(CONFIRM_TIMEOUT, asked).await else {
            return None;
        };
        Some(confirmed.members)
    }

    pub async fn change_members(&self, group: GroupId, change: MemberChange) {
        let Ok(group) = self.group(group) else { return };
        let (members, keep_as_learners) = match change {
            MemberChange::AddLearner(node) => (ChangeMembers::AddNodes([(node, EmptyNode {})].into()), false),
            MemberChange::Promote(node) => (ChangeMembers::AddVoterIds(BTreeSet::from([node])), false),
            MemberChange::Demote(node) => (ChangeMembers::RemoveVoters(BTreeSet::from([node])), true),
            MemberChange::Remove(node) if group.voters().contains(&node) => {
                (ChangeMembers::RemoveVoters(BTreeSet::from([node])), false)
            }
            MemberChange::Remove(node) => (ChangeMembers::RemoveNodes(BTreeSet::from([node])), false),
            // Any change of the voters leaves the joint configuration. This one adds nobody.
            MemberChange::LeaveJoint => (ChangeMembers::AddVoterIds(BTreeSet::new()), true),
        };
        let group_name = name(group.id);
        let changed = async {
            let unchanged = group.enter_joint(change).await?;
            group.raft().change_membership_if(members, keep_as_learners, [unchanged]).await.map_err(|e| e.to_string())
        };
        match tokio::time::timeout(CHANGE_TIMEOUT, changed).await {
            Ok(Ok(_)) => tracing::info!(group = %group_name, ?change, "changed the members"),
            Ok(Err(e)) => tracing::warn!(group = %group_name, ?change, reason = %e, "cannot change the members yet"),
            Err(_) => tracing::warn!(group = %group_name, ?change, "timed out while changing the members"),
        }
    }
}

impl Group {
    /// Commits the joint configuration of the old and the new voters, if they differ. Returns the condition that no other change follows.
    ///
    /// Openraft would change a single voter with one entry. But the nodes of all releases recognize an unfinished change by
    /// [`ReplicaStats::is_joint`](super::ReplicaStats::is_joint).
    async fn enter_joint(&self, change: MemberChange) -> Result<Precondition<TypeConfig>, String> {
        let unchanged_since = |last_membership_log_id| Precondition::LastMembershipLogId { last_membership_log_id };
        let raft = self.raft();
        let present = raft.with_raft_state(|state| Arc::clone(state.membership_state.effective())).await;
        let present = present.map_err(|e| self.stop_reason(&e))?;
        let old_voters = present.membership().get_joint_config().last().cloned().unwrap_or_default();
        let mut new_voters = old_voters.clone();
        let changes_voters = match change {
            MemberChange::Promote(node) => new_voters.insert(node),
            MemberChange::Demote(node) | MemberChange::Remove(node) => new_voters.remove(&node),
            MemberChange::AddLearner(_) | MemberChange::LeaveJoint => false,
        };
        let unchanged = unchanged_since(*present.log_id());
        if !changes_voters {
            return Ok(unchanged);
        }
        let nodes: BTreeSet<_> = present.nodes().map(|(node, _)| *node).collect();
        let joint = Members::new(vec![old_voters, new_voters], nodes).map_err(|e| e.to_string())?;
        let written =
            raft.append_membership(joint, EntryPayload::Blank, [unchanged]).await.map_err(|e| e.to_string())?;
        Ok(unchanged_since(Some(written.log_id)))
    }

    /// The members, if this replica leads, a majority confirms it, and their last change is committed.
    pub(super) async fn confirm_members(&self, clock: &Clock, node: u64) -> LeaderResponse {
        let response = self.read_index(clock).await;
        if !matches!(response, LeaderResponse::ReadIndex(_)) {
            return response;
        }
        // Not from the metrics, which may be outdated.
        let raft = self.raft();
        let confirmed = raft.with_raft_state(move |state| {
            let (leader_vote, effective) = (*state.vote_ref(), state.membership_state.effective());
            let leads = leader_vote.committed && leader_vote.leader_id.node_id == node;
            // The read index of a new leader is its first entry, which may not be committed yet.
            let committed = effective.log_id().as_ref() <= state.local_committed();
            let members = effective.nodes().map(|(member, _)| *member).collect();
            (leads && committed).then_some(ConfirmedMembers { leader_vote: leader_vote.into(), members })
        });
        match confirmed.await {
            Ok(Some(confirmed)) => LeaderResponse::Members(confirmed),
            Ok(None) => LeaderResponse::NotLeader(None),
            Err(e) => LeaderResponse::Unknown(self.stop_reason(&e)),
        }
    }
}
