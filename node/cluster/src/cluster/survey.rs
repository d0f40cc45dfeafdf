//! The members of all groups, as their leaders report them and their majorities confirm them.
//!
//! The plan in the catalog says where replicas should be. It runs ahead of the groups: a node can be missing in the plan of a shard
//! and still have its only vote. So every statement that an operator acts on comes from a survey (see [`super::gate`]).

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::GroupId;
use quorate_raft::groups::{Groups as _, Unavailable};
use quorate_raft::raft::{RaftGroups, ReplicaStats};

use super::topology::{Report, Topology, reported_leaders};

const CATALOG_READ_LIMIT: Duration = Duration::from_secs(3);
/// How many groups confirm their members at the same time.
const CONFIRMATIONS_MAX: usize = 64;

#[derive(Clone, Debug)]
pub struct ClusterSurvey {
    pub topology: Topology,
    pub reports: Vec<Report>,
    /// Each group's leader with its replica. Groups without a leader, or in the middle of a change of their voters, are missing.
    pub(super) leaders: BTreeMap<GroupId, (u64, ReplicaStats)>,
}

impl ClusterSurvey {
    pub(super) fn new(topology: Topology, reports: Vec<Report>) -> Self {
        let leaders = reported_leaders(&reports).into_iter();
        let steady = leaders.filter(|(_, (_, stats))| !stats.is_joint && stats.agreed_voters() == stats.voters);
        let leaders = steady.map(|(group, (node, stats))| (group, (node, stats.clone()))).collect();
        Self { topology, reports, leaders }
    }

    /// Reads the latest catalog, and asks all nodes for their status.
    pub async fn collect(groups: &RaftGroups) -> Result<Self, Unavailable> {
        let topology = read_topology(groups).await?;
        let reports = groups.statuses(topology.replica_nodes()).await;
        Ok(Self::new(topology, reports))
    }

    /// Returns the objections of a rule. If there are none, the groups confirm their members, and the rule is asked again: a node can
    /// report that it leads after another was elected, and can report members that are not committed yet.
    pub async fn check(mut self, groups: &RaftGroups, rule: impl Fn(&Self) -> Vec<String>) -> Vec<String> {
        let objections = rule(&self);
        if !objections.is_empty() {
            return objections;
        }
        let leaders: Vec<_> = self.leaders.iter().map(|(group, (node, _))| (*group, *node)).collect();
        for leaders in leaders.chunks(CONFIRMATIONS_MAX) {
            let asked: Vec<_> = leaders.iter().map(|(group, node)| groups.committed_members(*group, *node)).collect();
            for ((group, _), committed) in leaders.iter().zip(join_all(asked).await) {
                if self.leaders.get(group).map(|(_, stats)| stats.members()) != committed {
                    self.leaders.remove(group);
                }
            }
        }
        rule(&self)
    }
}

/// The topology with all changes that were answered before this call.
pub(super) async fn read_topology(groups: &RaftGroups) -> Result<Topology, Unavailable> {
    let state = tokio::time::timeout(CATALOG_READ_LIMIT, groups.state(GroupId::Catalog)).await;
    let state = state.map_err(|_| Unavailable(format!("the catalog did not answer within {CATALOG_READ_LIMIT:?}")))?;
    Topology::read(&state?).map_err(|e| Unavailable(e.0))
}
