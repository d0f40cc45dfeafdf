//! Bodies of the cluster API.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{BlockerStatus, size_text};

/// The cluster, as the node that answers the request sees it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// Id of the cluster. `null` for a single node.
    pub cluster: Option<String>,
    /// Number of the node that answers.
    pub answered_by: u64,
    pub nodes: Vec<NodeStatus>,
    pub groups: Vec<GroupStatus>,
    /// `null` while the catalog is unavailable.
    pub feature_level: Option<FeatureLevelStatus>,
    /// `null` unless request ids are moving to other shards.
    pub request_id_move: Option<RequestIdMove>,
    /// Whether the cluster was restored with `--copy`, for staging or a rehearsal.
    #[serde(default)]
    pub copy: bool,
    /// Why the cluster does not act on other systems.
    #[serde(default)]
    pub blockers: Vec<BlockerStatus>,
    /// The writes that wait for a person although the cluster is healthy: after a restore, or during a pause.
    #[serde(default)]
    pub waiting: Vec<String>,
    /// What is wrong, and what to do about it.
    pub problems: Vec<String>,
}

/// Request ids move after shards were added, and once after an upgrade from the second release. Calls continue meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestIdMove {
    /// The number of shards over which they are spread afterwards.
    pub shards: u16,
    /// The number of shards that hand over ids, one after another.
    pub old_shards: u16,
    pub old_shards_done: u16,
}

/// The feature level that all nodes use, and the next one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FeatureLevelStatus {
    pub level: u32,
    /// The next level, if a node supports one.
    pub next: Option<u32>,
    /// The cluster uses the next level from this time on (RFC 3339). Until then, operators can go back to the previous release.
    pub next_from: Option<String>,
    /// The nodes that have an older release or do not answer. Until all support the next level, it is not used.
    pub held_back_by: Vec<u64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// Number of the node.
    pub node: u64,
    /// Host and port for its peers. `null` for the node that answers.
    pub address: Option<String>,
    /// Its failure domain, if one is set.
    pub zone: Option<String>,
    /// `ready`, `not_ready` or `unreachable`. A drained node is `draining` while it leads groups, then `drained`.
    pub state: String,
    /// A removed node is listed until it is a member of no group. Keep it running until then.
    #[serde(default)]
    pub removed: bool,
    /// Whether it joins again as a new node after a removal (`cluster.rejoin`). `null` if that is unknown.
    pub rejoins: Option<bool>,
    /// What is wrong on the node. A ready node can have such a reason, too, for example a slow disk.
    pub reason: Option<String>,
    /// When the node was drained (RFC 3339).
    pub drained_since: Option<String>,
    /// The operator who drained it.
    pub drained_by: Option<String>,
    /// Number of groups that it leads.
    pub leads: usize,
    /// Its clock minus the clock of the node that answers, in milliseconds, if known.
    pub clock_ahead_ms: Option<i64>,
    /// Free space on its disk, in bytes, if known.
    pub disk_free_bytes: Option<u64>,
    /// Average duration of its recent flushes to disk, in microseconds.
    pub flush_us: Option<u64>,
    /// The feature levels that its release supports. Empty if it does not answer.
    #[serde(default)]
    pub feature_levels: Vec<u32>,
    /// Its version. `null` if it is not connected.
    pub version: Option<String>,
    /// The commit that it was built from, or `unknown`. `null` if `version` is.
    pub commit: Option<String>,
}

impl NodeStatus {
    /// Formats the version and commit, such as `0.2.0 (9cc8877)`.
    pub fn version_text(&self) -> Option<String> {
        Some(format!("{} ({})", self.version.as_ref()?, self.commit.as_ref()?))
    }
}

/// A Raft group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupStatus {
    /// `catalog`, or the number of the shard.
    pub group: String,
    /// The node that leads it, if any.
    pub leader: Option<u64>,
    /// The leader's term.
    pub term: u64,
    /// The voting nodes.
    pub voters: Vec<u64>,
    /// The nodes that replicate the group without a vote.
    pub learners: Vec<u64>,
    /// The nodes that should vote, according to the planner. Empty for a single node.
    pub planned_voters: Vec<u64>,
    /// Index of the leader's last log entry. Without a leader, the highest known index.
    pub last: u64,
    /// The replicas on reachable nodes.
    pub replicas: Vec<ReplicaStatus>,
    /// The snapshots that the leader is sending.
    #[serde(default)]
    pub copies: Vec<CopyStatus>,
    /// How many replicas a shard lacks to reach the replication factor.
    #[serde(default)]
    pub missing_replicas: usize,
}

/// The progress of a snapshot on its way to a node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CopyStatus {
    /// The receiving node.
    pub node: u64,
    pub copied_bytes: u64,
    /// An estimate from the size of the shard's runs and files. `null` if there is none, or the copy has passed it.
    pub total_bytes: Option<u64>,
    /// How long the snapshot has been on its way.
    pub seconds: u64,
}

impl CopyStatus {
    /// Describes the progress of the copy, such as `120.0 MiB of about 500.0 MiB`.
    pub fn progress_text(&self) -> String {
        let total = self.total_bytes.map(|total| format!(" of about {}", size_text(total)));
        size_text(self.copied_bytes) + &total.unwrap_or_default()
    }
}

/// What to wait for. Without `canStop`, it is a settled cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct GateQuery {
    /// The cluster must have settled with exactly this number of nodes, which may be below the replication factor.
    pub nodes: Option<u16>,
    /// Numbers of nodes, separated by commas. It must be safe to stop them together, and to empty their data folders.
    pub can_stop: Option<String>,
}

/// Whether it is safe to go on.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Gate {
    pub open: bool,
    /// Why the gate is closed: at most 20 reasons.
    pub waiting_for: Vec<String>,
    /// Why the cluster does not act on other systems, if that does not close the gate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RemoveQuery {
    /// The node does not join again by itself, even with `cluster.rejoin`. It may have been removed already.
    #[serde(default, rename = "final")]
    pub is_final: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaStatus {
    /// Number of its node.
    pub node: u64,
    /// Index of the last applied log entry.
    pub applied: u64,
    /// Number of log entries that it still has to apply.
    pub behind: u64,
    /// Index of the last log entry at which its state matched the majority. 0: not compared since its node started.
    pub checked: u64,
    /// Whether its state differs from other replicas and may be wrong.
    pub differs: bool,
    /// Why it stopped, if it did.
    pub stopped: Option<String>,
}

/// The planned placement of shard replicas, and the planner's next step.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterPlan {
    /// Number of replicas of each shard. 0 for a single node.
    pub replication_factor: u16,
    pub next: NextStep,
    pub nodes: Vec<NodePlan>,
    pub shards: Vec<ShardPlan>,
}

/// The planner's next step.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NextStep {
    /// `nothing`, `wait` or `move` (of a replica).
    pub kind: String,
    /// The reason for this step.
    pub why: String,
    /// The shard to move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The node that gets a replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub add: Option<u64>,
    /// The node that loses its replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drop: Option<u64>,
}

impl NextStep {
    /// The step without its reason.
    pub fn text(&self) -> String {
        match (self.shard, self.add, self.drop) {
            (Some(shard), Some(add), Some(drop)) => {
                format!("Next: move a replica of shard {shard} from node {drop} to node {add}")
            }
            (Some(shard), Some(add), None) => format!("Next: add a replica of shard {shard} on node {add}"),
            (Some(shard), None, Some(drop)) => format!("Next: remove the replica of shard {shard} from node {drop}"),
            _ if self.kind == "wait" => "Waiting".to_owned(),
            _ => "Nothing to do".to_owned(),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodePlan {
    /// Number of the node.
    pub node: u64,
    /// Its failure domain, if one is set.
    pub zone: Option<String>,
    /// Whether it is reachable now.
    pub reached: bool,
    /// A drained node gets new replicas only if no other node can take them.
    pub drained: bool,
    /// Number of shard replicas planned for this node.
    pub replicas: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShardPlan {
    /// Number of the shard.
    pub shard: u16,
    /// The nodes that should have its replicas.
    pub planned: Vec<u64>,
    /// The nodes that vote now. `null` if the shard has no leader.
    pub voters: Option<Vec<u64>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// How long the token is valid: a number and `m`, `h` or `d`. 1h by default, at most 30d.
    pub ttl: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddShardsRequest {
    /// How many, from 1 to 64.
    pub add: u16,
}

/// The shards of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardCount {
    /// How many there are now.
    pub shards: u16,
}

/// A token with which new nodes can join the cluster.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinToken {
    pub token: String,
    /// RFC 3339.
    pub expires_at: String,
}

/// A removed node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Removed {
    /// Number of the node.
    pub node: u64,
}

/// Whether a node is drained.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Drained {
    /// Number of the node.
    pub node: u64,
    /// A drained node leads no groups.
    pub drained: bool,
}

/// A node, for support.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeDiagnostics {
    pub version: String,
    /// The commit that it was built from, or `unknown`.
    pub commit: Option<String>,
    /// Without secrets.
    pub settings: serde_json::Value,
    /// The latest lines of the log, the oldest first.
    pub log: Vec<String>,
}
