//! The status of replicas and nodes, for readiness, metrics and operators.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use agentprocess::time::Timestamp;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_proto::GroupId;
use quorate_proto::released_texts::{NO_LEADER, NodeProblem};
use serde::{Deserialize, Serialize};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::transport::call_peer;
use super::type_config::{LogId, name};
use crate::blocker::BlockedWork;
use crate::groups::Groups as _;

pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// An election takes less time. A shard without a leader for longer has lost the majority of its voters.
const ELECTION_LIMIT: Duration = Duration::from_secs(5);

/// What is wrong on a node, in words for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problems {
    /// Why clients should call other nodes.
    pub blocking: Vec<String>,
    /// What does not work although clients can call this node.
    pub warnings: Vec<String>,
}

impl Problems {
    /// Whether the node lacks only leaders, of groups that have their majority. Each move of a leader causes this for a moment.
    pub fn awaits_election(&self) -> bool {
        !self.blocking.is_empty() && self.blocking.iter().all(|problem| NodeProblem::NoLeader.is_in(problem))
    }
}

/// Returns the problems of a node outside its groups.
pub type Warnings = dyn Fn() -> Vec<String> + Send + Sync;

/// The replica of a group on one node, as far as it knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaStats {
    pub group: GroupId,
    pub leads: bool,
    pub leader: Option<u64>,
    pub voters: BTreeSet<u64>,
    /// A new voter is also a learner until its promotion is committed. See [`Self::agreed_voters`].
    pub learners: BTreeSet<u64>,
    /// Whether the group is in a joint configuration.
    pub is_joint: bool,
    /// On the leader: the other members that answer heartbeats and have almost the whole log.
    pub in_sync: BTreeSet<u64>,
    pub term: u64,
    /// Index of the last log entry.
    pub last: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Index of the last purged entry.
    pub purged: u64,
    /// Index of the last `Command::ComputeDigest` after which a majority had the same state as this replica.
    pub checked: u64,
    /// Whether the states of replicas differ, and this one may be corrupt.
    pub differs: bool,
    pub stopped: Option<String>,
}

impl ReplicaStats {
    /// A replica without log and state.
    pub fn empty(group: GroupId) -> Self {
        Self {
            group,
            leads: false,
            leader: None,
            voters: BTreeSet::new(),
            learners: BTreeSet::new(),
            is_joint: false,
            in_sync: BTreeSet::new(),
            term: 0,
            last: 0,
            applied: 0,
            purged: 0,
            checked: 0,
            differs: false,
            stopped: None,
        }
    }

    /// The voters that can replace a lost one. Until its promotion is committed, a new voter cannot: the group may
    /// still need a majority of the old ones.
    pub fn agreed_voters(&self) -> BTreeSet<u64> {
        &self.voters - &self.learners
    }

    /// The voters and learners.
    pub fn members(&self) -> BTreeSet<u64> {
        &self.voters | &self.learners
    }

    pub fn has_rows(&self) -> bool {
        self.last > 0 || self.applied > 0
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStats {
    /// The time of its clock.
    pub clock: Timestamp,
    pub problems: Problems,
    /// See [`RaftGroups::stats`]. A group without a majority has no leader here.
    pub groups: Vec<ReplicaStats>,
    /// Free space on its disk, if known.
    pub disk_free_bytes: Option<u64>,
    /// Average duration of recent flushes, in microseconds.
    pub flush_us: u64,
}

impl RaftGroups {
    /// Sets the source of warnings for this node's status, which includes them while the caller keeps it. Call this once.
    pub fn set_warnings(&self, warnings: &Arc<Warnings>) {
        drop(self.warnings.set(Arc::downgrade(warnings)));
    }

    /// An error if anything is wrong on this node.
    pub fn ready(&self) -> Result<(), String> {
        let Problems { mut blocking, warnings } = self.current_problems(&BTreeSet::new());
        blocking.extend(warnings);
        if blocking.is_empty() { Ok(()) } else { Err(blocking.join("; ")) }
    }

    pub async fn problems(&self) -> Problems {
        self.current_problems(&self.groups_without_majority().await)
    }

    /// The groups whose replica on this node reaches no majority. It may still name an old leader, even itself.
    async fn groups_without_majority(&self) -> BTreeSet<GroupId> {
        let mut lost = self.without_heartbeat(ELECTION_LIMIT).await;
        lost.retain(|id| !self.group(*id).is_ok_and(|group| group.leads() && group.hears_majority(ELECTION_LIMIT)));
        lost
    }

    /// Returns this node's current problems. `lost` is the result of [`Self::groups_without_majority`].
    fn current_problems(&self, lost: &BTreeSet<GroupId>) -> Problems {
        let (mut problems, health) = (Problems::default(), self.health());
        if self.is_stopping() {
            problems.blocking.push("this node is stopping".to_owned());
        }
        for blocker in &self.authority().blockers {
            let refuses_writes = blocker.reason.waiting() == BlockedWork::Writes;
            if refuses_writes { &mut problems.blocking } else { &mut problems.warnings }.push(blocker.to_string());
        }
        if let Some(why) = health.removed {
            // The others refuse this node, so it knows nothing about the groups.
            problems.blocking.push(why);
            return problems;
        }
        match health.unavailable {
            Some(why) => problems.blocking.push(why),
            None => problems.warnings.extend(health.unfit),
        }
        problems.blocking.extend(self.why_joining());
        let (mut shards_with_leader, mut leaderless) = (0, Vec::new());
        for group in self.all().iter().filter(|group| group.is_host(self.context.node)) {
            if let Err(why) = group.running() {
                // All groups can have the same reason.
                if !problems.blocking.contains(&why) {
                    problems.blocking.push(why);
                }
            } else if group.voters().is_empty() {
                // The replica of a shard is being created. Until then, this node forwards its calls.
                if group.id == GroupId::Catalog {
                    problems.blocking.push("this node has not received the catalog yet".to_owned());
                }
            } else if lost.contains(&group.id) {
                let (name, voters) = (name(group.id), group.voters());
                let why = format!("{name} has no leader, because a majority of its voters {voters:?} is unreachable");
                if group.id == GroupId::Catalog { &mut problems.blocking } else { &mut leaderless }.push(why);
            } else if group.leader().is_none() {
                problems.blocking.push(format!("{} {NO_LEADER}", name(group.id)));
            } else if group.applies_migrated_log() {
                problems.blocking.push(format!("{} is still applying the rows of its migration", name(group.id)));
            } else {
                shards_with_leader += usize::from(group.id != GroupId::Catalog);
            }
        }
        if shards_with_leader == 0 { &mut problems.blocking } else { &mut problems.warnings }.extend(leaderless);
        problems.warnings.extend(self.scrub_problem().into_iter().chain(self.snapshot_problem()));
        problems
            .warnings
            .extend(self.warnings.get().and_then(Weak::upgrade).into_iter().flat_map(|warnings| warnings()));
        problems
    }

    /// The replicas that are planned for this node, and those that still lead or vote.
    pub fn stats(&self) -> Vec<ReplicaStats> {
        let node = self.context.node;
        let votes = |group: &Group| group.voters().contains(&node) && group.running().is_ok();
        let here = |group: &&Arc<Group>| group.is_host(node) || group.leads() || votes(group);
        self.all().iter().filter(here).map(|group| group.stats()).collect()
    }

    /// Whether this node leads the group, and has heard from a majority of the voters lately.
    pub fn leads_majority(&self, group: GroupId) -> bool {
        self.group(group).is_ok_and(|group| group.leads() && group.hears_majority(ELECTION_LIMIT))
    }

    /// All groups: the catalog, then the shards in order.
    pub fn all_stats(&self) -> Vec<ReplicaStats> {
        self.all().iter().map(|group| group.stats()).collect()
    }

    /// Replicas of the groups that this node leads: their group, their node, and how many log entries they lack.
    pub fn lag(&self) -> Vec<(String, u64, u64)> {
        let groups = self.all().into_iter().filter(|group| group.leads());
        groups.flat_map(|group| group.lag().into_iter().map(move |(node, lag)| (name(group.id), node, lag))).collect()
    }

    /// The groups that this node leads, and how many log entries their slowest replica lacks.
    pub fn largest_lags(&self) -> Vec<(GroupId, u64)> {
        let groups = self.all().into_iter().filter(|group| group.leads());
        groups.map(|group| (group.id, group.lag().into_values().max().unwrap_or(0))).collect()
    }

    pub async fn status(&self) -> NodeStats {
        let (lost, mut groups) = (self.groups_without_majority().await, self.stats());
        for group in groups.iter_mut().filter(|group| lost.contains(&group.group)) {
            (group.leads, group.leader) = (false, None);
        }
        NodeStats {
            clock: self.clock.now(),
            problems: self.current_problems(&lost),
            groups,
            disk_free_bytes: self.health().disk_free_bytes,
            flush_us: u64::try_from(self.store_health().flush_duration.as_micros()).unwrap_or(u64::MAX),
        }
    }

    /// Asks `nodes` and all members of this node's groups for their status. An error says why a node did not answer.
    pub async fn statuses(&self, nodes: impl IntoIterator<Item = u64>) -> Vec<(u64, Result<NodeStats, String>)> {
        let members = self.stats().into_iter().flat_map(|group| group.voters.into_iter().chain(group.learners));
        let nodes: BTreeSet<_> = members.chain(nodes).chain([self.context.node]).collect();
        let statuses = nodes.into_iter().map(async |node| {
            let status = if node == self.context.node { Ok(self.status().await) } else { self.status_of(node).await };
            (node, status)
        });
        futures_util::future::join_all(statuses).await
    }

    pub(super) async fn status_of(&self, node: u64) -> Result<NodeStats, String> {
        let called = call_peer(self.context.transport.as_ref(), node, GroupId::Catalog, &Request::Status);
        match tokio::time::timeout(CALL_TIMEOUT, called).await {
            Ok(Ok(Response::Status(status))) => Ok(status),
            Ok(Ok(_)) => Err("it cannot report its status".to_owned()),
            Ok(Err(error)) => Err(error.why),
            Err(_) => Err(format!("no answer within {CALL_TIMEOUT:?}")),
        }
    }
}

impl Group {
    /// On the leader: whether a majority of the voters has answered within this time.
    fn hears_majority(&self, limit: Duration) -> bool {
        let (metrics, voters) = (self.raft().metrics(), self.voters());
        let metrics = metrics.borrow_watched();
        let is_heard = |voter: &&u64| {
            let answered_at = metrics.heartbeat.as_ref().and_then(|times| times.get(*voter)?.as_ref());
            **voter == metrics.id || answered_at.is_some_and(|at| openraft::Instant::elapsed(&**at) <= limit)
        };
        voters.iter().filter(is_heard).count() * 2 > voters.len()
    }

    fn stats(&self) -> ReplicaStats {
        let (leads, stopped, in_sync) = (self.leads(), self.running().err(), self.in_sync());
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let index = |log: Option<LogId>| log.map_or(0, |log| log.index());
        // The first set of a joint configuration has the old voters. A new group has committed none yet.
        let old_voters = metrics.committed_membership_config.membership().get_joint_config().first();
        let new_voters = membership.voter_ids().filter(|voter| old_voters.is_some_and(|old| !old.contains(voter)));
        ReplicaStats {
            group: self.id,
            leads,
            leader: metrics.current_leader,
            voters: membership.voter_ids().collect(),
            learners: membership.non_write_voter_ids().chain(new_voters).collect(),
            is_joint: membership.get_joint_config().len() > 1,
            in_sync: if leads { in_sync } else { BTreeSet::new() },
            term: metrics.current_term,
            last: metrics.last_log_index.unwrap_or(0),
            applied: index(metrics.last_applied),
            purged: index(metrics.purged),
            checked: self.digests.last_match(),
            differs: self.digests.differs(),
            stopped,
        }
    }
}
