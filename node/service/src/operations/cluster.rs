//! Shows the cluster and changes its nodes.

use std::sync::Arc;

use agentprocess::time::Span;
use futures_util::future::{BoxFuture, join};
use quorate_cluster::cluster::topology::Topology;
use quorate_env::engine::keys::SHARDS_MAX;
use quorate_model::admin::{
    AddShardsRequest, ClusterPlan, ClusterStatus, Drained, Gate, GateQuery, JoinToken, JoinTokenRequest,
    NodeDiagnostics, Removed, ShardCount,
};
use quorate_proto::catalog::{CatalogCommand, ChangeId, NodeCommand};
use quorate_proto::released_texts::ADD_AGAIN_ADVICE;
use quorate_proto::{Caller, Code};
use quorate_raft::groups::Unavailable;

use super::{OperationError, Operations, ServerOperator, StatusReader};

const JOIN_TOKEN_TTL: Span = Span(3_600_000);
const JOIN_TOKEN_TTL_MAX: Span = Span(30 * 24 * 3_600_000);
/// How many shards one call may add.
const ADD_SHARDS_MAX: u16 = 64;

/// Returns the status of the cluster.
pub type Cluster = Arc<dyn Fn() -> BoxFuture<'static, ClusterStatus> + Send + Sync>;

/// Returns the planned placement of the shards.
pub type Plan = Arc<dyn Fn() -> BoxFuture<'static, Result<ClusterPlan, Unavailable>> + Send + Sync>;

/// Checks once whether it is safe to go on.
pub type CheckGate = Arc<dyn Fn(GateQuery) -> BoxFuture<'static, Result<Gate, OperationError>> + Send + Sync>;

/// What operators read instead of [`ADD_AGAIN_ADVICE`], since a group may still need the data folder.
const SAFE_ADVICE: &str = "Keep its data folder until quorate cluster wait --can-stop allows you to stop it.";

impl Operations {
    /// Checks whether the cluster has settled, or whether nodes can be stopped. All groups confirm an open gate with a majority.
    pub async fn cluster_gate(&self, _: &StatusReader, query: GateQuery) -> Result<Gate, OperationError> {
        (self.gate)(query).await
    }

    /// Shows on which nodes the replicas of the shards belong, and the planner's next step.
    pub async fn cluster_plan(&self, _: &StatusReader) -> Result<ClusterPlan, OperationError> {
        Ok((self.plan)().await?)
    }

    /// Shows the status of all nodes and Raft groups, including unreachable nodes.
    pub async fn cluster_status(&self, _: &StatusReader) -> ClusterStatus {
        let (status, waiting) = join((self.status)(), Box::pin(self.waiting_writes())).await;
        ClusterStatus { waiting, ..status }
    }

    /// The version of this node, its settings without secrets, and its latest log lines, which are about all organizations.
    pub fn diagnostics(&self, _: &ServerOperator) -> NodeDiagnostics {
        (self.diagnostics)()
    }

    /// Creates a token with which new nodes can join the cluster until it expires.
    pub async fn create_join_token(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        request: JoinTokenRequest,
    ) -> Result<JoinToken, OperationError> {
        let ttl = request.ttl.as_deref().map_or(Some(JOIN_TOKEN_TTL), Span::parse);
        let ttl = ttl.filter(|ttl| ttl.0 > 0 && *ttl <= JOIN_TOKEN_TTL_MAX).ok_or_else(|| {
            OperationError::new(Code::Invalid, "ttl: must be a number and m, h or d, such as 2h, and at most 30d")
        })?;
        let (token, expires_at) = self.api.join_token(ttl).await?;
        self.change_cluster(id, caller, NodeCommand::CreateJoinToken { expires_at }).await?;
        Ok(JoinToken { token, expires_at: expires_at.to_string() })
    }

    /// Existing runs stay in their shards. Shards cannot be removed.
    pub async fn add_shards(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        AddShardsRequest { add }: AddShardsRequest,
    ) -> Result<ShardCount, OperationError> {
        let topology = Topology::read(&self.catalog().await?)?;
        let from = topology.shards.unwrap_or(self.api.groups().shards().total);
        let shards = from.saturating_add(add);
        if add == 0 || add > ADD_SHARDS_MAX || shards > SHARDS_MAX {
            let message = format!(
                "add: must be from 1 to {ADD_SHARDS_MAX}; the cluster has {from} shards and can have {SHARDS_MAX}"
            );
            return Err(OperationError::new(Code::Invalid, message));
        }
        let placement = topology.place_new_shards(from..shards);
        self.change_cluster(id, caller, NodeCommand::AddShards { from, placement }).await?;
        // A repeated request adds none.
        let shards = Topology::read(&self.catalog().await?)?.shards.unwrap_or(shards);
        tracing::info!(shards, by = caller.id, org = caller.org, "shards were added");
        Ok(ShardCount { shards })
    }

    pub async fn remove_node(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        node: u64,
    ) -> Result<Removed, OperationError> {
        self.refuse_single_node("It has no other node to remove.").await?;
        self.change_cluster(id, caller, NodeCommand::Remove { node }).await?;
        tracing::warn!(node, by = caller.id, org = caller.org, "removed a node from the cluster");
        Ok(Removed { node })
    }

    /// Removes a node so that it does not join again by itself. It may have been removed already.
    pub async fn remove_node_finally(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        node: u64,
    ) -> Result<Removed, OperationError> {
        self.refuse_single_node("It has no other node to remove.").await?;
        // Both removals have the same route and no body, but one key must not stand for both.
        let id = ChangeId { body: id.body.map(|byte| !byte), ..id };
        self.change_cluster(id, caller, NodeCommand::RemoveFinally { node }).await?;
        tracing::warn!(node, by = caller.id, org = caller.org, "removed a node from the cluster for good");
        Ok(Removed { node })
    }

    /// Drains a node before maintenance: other nodes take over the groups that it leads.
    pub async fn drain_node(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        node: u64,
    ) -> Result<Drained, OperationError> {
        self.refuse_single_node("Before maintenance, just stop it.").await?;
        let groups = (self.status)().await.groups;
        let catalog = groups.into_iter().find(|group| group.group == "catalog").map(|catalog| catalog.voters);
        let catalog = catalog.unwrap_or_default().into_iter().collect();
        self.change_cluster(id, caller, NodeCommand::Drain { node, by: caller.id.clone(), catalog }).await?;
        tracing::warn!(node, by = caller.id, org = caller.org, "drained a node");
        Ok(Drained { node, drained: true })
    }

    /// Lets a drained node lead groups again.
    pub async fn resume_node(
        &self,
        caller: &ServerOperator,
        id: ChangeId,
        node: u64,
    ) -> Result<Drained, OperationError> {
        self.refuse_single_node("It is never drained.").await?;
        self.change_cluster(id, caller, NodeCommand::Resume { node }).await?;
        tracing::warn!(node, by = caller.id, org = caller.org, "resumed a node");
        Ok(Drained { node, drained: false })
    }

    /// Refuses on a single node. It has no entry in the catalog, so that the command would get the code `retry` for ever.
    async fn refuse_single_node(&self, advice: &str) -> Result<(), OperationError> {
        if Topology::read(&self.catalog().await?)?.nodes.is_empty() {
            let message = format!("This server is a single node, not a cluster. {advice}");
            return Err(OperationError::new(Code::Conflict, message));
        }
        Ok(())
    }

    /// Changes the cluster, and adds the change to the record.
    async fn change_cluster(&self, id: ChangeId, caller: &Caller, command: NodeCommand) -> Result<(), OperationError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let mut result = self.change_catalog(caller, id, CatalogCommand::NodeByOperator { org, by, command }).await;
        if let Err(OperationError::Refused(refusal)) = &mut result {
            refusal.message = refusal.message.replace(ADD_AGAIN_ADVICE, SAFE_ADVICE);
        }
        result.map(drop)
    }
}
