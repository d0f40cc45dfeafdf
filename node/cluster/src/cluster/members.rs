//! Decides the next change of a Raft group's members, until it has its planned members. Pure functions.
//!
//! A new node first becomes a learner. Once it has almost all of the leader's log, it becomes a voter. Only then does
//! an old member leave. After each change, a majority of the voters is in sync.

use std::collections::BTreeSet;

use quorate_raft::raft::{MemberChange, ReplicaStats};

use super::decide::ControlAction;
use super::placement::NodeSet;

/// The planned members of a Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    pub voters: NodeSet,
    pub learners: NodeSet,
}

/// Returns the next change of members on the way to `planned`. `node` leads the group, and `group` is its replica.
pub fn next_change(node: u64, group: &ReplicaStats, planned: &Members) -> Option<ControlAction> {
    let change = |change| ControlAction::ChangeMembers(group.group, change);
    if group.is_joint {
        return Some(change(MemberChange::LeaveJoint));
    }
    let is_member = |node: &u64| group.voters.contains(node) || group.learners.contains(node);
    if let Some(new) = planned.voters.iter().chain(&planned.learners).find(|node| !is_member(node)) {
        return Some(change(MemberChange::AddLearner(*new)));
    }
    // The leader is a learner if it has ended a joint configuration that was to remove it.
    let in_sync = |member: &u64| *member == node || group.in_sync.contains(member);
    let ready = planned.voters.iter().find(|member| group.learners.contains(member) && in_sync(member));
    if let Some(ready) = ready {
        let promote = change(MemberChange::Promote(*ready));
        return keeps_majority(node, group, |voters| voters.insert(*ready)).then_some(promote);
    }
    let stays_learner = |node: &u64| planned.learners.contains(node);
    if let Some(gone) = group.learners.iter().find(|node| !planned.voters.contains(node) && !stays_learner(node)) {
        return Some(change(MemberChange::Remove(*gone)));
    }
    // Otherwise a group of three would have only two voters for a while.
    if !planned.voters.is_subset(&group.voters) {
        return None;
    }
    let gone = *group.voters.difference(&planned.voters).next()?;
    // The new voter may have died. Then the old one is still needed.
    if in_sync(&gone) && !planned.voters.iter().all(in_sync) {
        return None;
    }
    if gone == node {
        return Some(ControlAction::GiveUpLeadership(group.group));
    }
    let removal = if stays_learner(&gone) { MemberChange::Demote(gone) } else { MemberChange::Remove(gone) };
    keeps_majority(node, group, |voters| voters.remove(&gone)).then_some(change(removal))
}

/// Whether a majority of the voters is in sync after a change.
fn keeps_majority(node: u64, group: &ReplicaStats, change: impl FnOnce(&mut BTreeSet<u64>) -> bool) -> bool {
    let mut voters = group.voters.clone();
    change(&mut voters);
    let in_sync = voters.iter().filter(|voter| **voter == node || group.in_sync.contains(voter)).count();
    in_sync * 2 > voters.len()
}

#[cfg(test)]
mod tests {
    use MemberChange::{AddLearner, Demote, Promote, Remove};
    use quorate_proto::GroupId;

    use super::*;

    const SHARD: GroupId = GroupId::Shard(0);
    const TRANSFER: Option<ControlAction> = Some(ControlAction::GiveUpLeadership(SHARD));

    fn change(change: MemberChange) -> ControlAction {
        ControlAction::ChangeMembers(SHARD, change)
    }

    fn set(nodes: &[u64]) -> BTreeSet<u64> {
        nodes.iter().copied().collect()
    }

    /// The next step of leader 1. The planned members are the voters `vote` and the learners `learn`.
    fn step_to(
        voters: &[u64],
        learners: &[u64],
        follow: &[u64],
        (vote, learn): (&[u64], &[u64]),
    ) -> Option<ControlAction> {
        let (voters, learners, in_sync) = (set(voters), set(learners), set(follow));
        let group = ReplicaStats { voters, learners, in_sync, ..ReplicaStats::empty(SHARD) };
        next_change(1, &group, &Members { voters: set(vote), learners: set(learn) })
    }

    fn step(voters: &[u64], learners: &[u64], follow: &[u64], wanted: &[u64]) -> Option<ControlAction> {
        step_to(voters, learners, follow, (wanted, &[]))
    }

    #[test]
    fn a_new_node_becomes_a_learner_and_then_a_voter() {
        assert_eq!(step(&[1, 2, 3], &[], &[2, 3], &[1, 2, 3]), None);
        assert_eq!(step(&[1, 2, 3], &[], &[2, 3], &[1, 2, 3, 4]), Some(change(AddLearner(4))));
        assert_eq!(step(&[1, 2, 3], &[4], &[2, 3], &[1, 2, 3, 4]), None, "node 4 does not have the log yet");
        assert_eq!(step(&[1, 2, 3], &[4], &[2, 3, 4], &[1, 2, 3, 4]), Some(change(Promote(4))));
    }

    #[test]
    fn a_lost_node_is_removed_after_it_was_replaced() {
        // Node 4 replaces the lost node 3.
        assert_eq!(step(&[1, 2, 3], &[], &[2], &[1, 2, 4]), Some(change(AddLearner(4))));
        assert_eq!(step(&[1, 2, 3], &[4], &[2, 4], &[1, 2, 4]), Some(change(Promote(4))));
        assert_eq!(step(&[1, 2, 3, 4], &[], &[2, 4], &[1, 2, 4]), Some(change(Remove(3))));
    }

    #[test]
    fn a_majority_stays_reachable() {
        // Now two of four voters are reachable, and then two of three.
        assert_eq!(step(&[1, 2, 3, 4], &[], &[2], &[1, 2, 3]), Some(change(Remove(4))));
        // Without node 3, only one of two voters would be reachable.
        assert_eq!(step(&[1, 2, 3], &[], &[], &[1, 2]), None);
        // Learners do not count.
        assert_eq!(step(&[1, 2, 3], &[9], &[], &[1, 2, 3]), Some(change(Remove(9))));
    }

    #[test]
    fn an_old_node_stays_until_the_new_one_is_in_sync() {
        // Node 4 died after it became a voter.
        assert_eq!(step(&[1, 2, 3, 4], &[], &[2, 3], &[1, 2, 4]), None);
        assert_eq!(step(&[1, 2, 3, 4], &[], &[2, 3], &[2, 3, 4]), None);
        assert_eq!(step(&[1, 2, 3, 4], &[], &[2, 3, 4], &[1, 2, 4]), Some(change(Remove(3))));
    }

    #[test]
    fn a_leader_hands_over_before_it_leaves() {
        assert_eq!(step(&[1, 2, 3], &[], &[2, 3], &[2, 3]), TRANSFER);
    }

    #[test]
    fn a_leader_that_is_a_learner_can_become_a_voter_again() {
        assert_eq!(step(&[2, 3, 4], &[1], &[2, 3, 4], &[1, 3, 4]), Some(change(Promote(1))));
    }

    #[test]
    fn a_voter_and_a_learner_change_places() {
        let wanted = (&[1, 2, 4][..], &[3][..]);
        assert_eq!(step_to(&[1, 2, 3], &[4], &[2, 3], wanted), None, "node 4 does not have the log yet");
        assert_eq!(step_to(&[1, 2, 3], &[4], &[2, 3, 4], wanted), Some(change(Promote(4))));
        assert_eq!(step_to(&[1, 2, 3, 4], &[], &[2, 3, 4], wanted), Some(change(Demote(3))));
        assert_eq!(step_to(&[1, 2, 4], &[3], &[2, 3, 4], wanted), None);
        assert_eq!(step_to(&[1, 2, 3, 4], &[], &[2, 3, 4], (&[2, 3, 4], &[1])), TRANSFER);
        assert_eq!(step_to(&[1, 2, 3, 4], &[], &[3], (&[1, 2, 4], &[3])), None, "nodes 2 and 4 are unreachable");
    }
}
