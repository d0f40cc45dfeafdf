//! Shows the cluster and changes its nodes.

use std::sync::Arc;

use agentprocess::time::Span;
use axum::Json;
use axum::extract::State;
use quorate_cluster::cluster::topology::Topology;
use quorate_env::engine::keys::SHARDS_MAX;
use quorate_model::admin::{
    AddShardsRequest, ClusterPlan, ClusterStatus, Drained, ErrorBody, JoinToken, JoinTokenRequest, Removed, ShardCount,
};
use quorate_proto::catalog::{CatalogCommand, ChangeId, NodeCommand};
use quorate_proto::{Caller, Code};

use super::Admin;
use super::error::AdminError;
use super::extract::{EmptyChange, JsonChange, NodeOperator, PathParams};

const JOIN_TOKEN_TTL: Span = Span(3_600_000);
const JOIN_TOKEN_TTL_MAX: Span = Span(30 * 24 * 3_600_000);

/// Shows on which nodes the replicas of the shards belong, and the planner's next step. Any node can answer.
#[utoipa::path(
    get, path = "/admin/v1/cluster/plan", tag = "cluster",
    responses(
        (status = 200, body = ClusterPlan),
        (status = 503, body = ErrorBody, description = "The catalog has no leader"),
    )
)]
pub(super) async fn plan(
    State(admin): State<Arc<Admin>>,
    NodeOperator(_): NodeOperator,
) -> Result<Json<ClusterPlan>, AdminError> {
    Ok(Json((admin.plan)().await?))
}

/// Shows the status of all nodes and Raft groups, including unreachable nodes. Any node can answer.
#[utoipa::path(
    get, path = "/admin/v1/cluster", tag = "cluster",
    responses((status = 200, body = ClusterStatus))
)]
pub(super) async fn status(State(admin): State<Arc<Admin>>, NodeOperator(_): NodeOperator) -> Json<ClusterStatus> {
    Json((admin.cluster)().await)
}

/// Creates a token with which new nodes can join the cluster until it expires.
#[utoipa::path(
    post, path = "/admin/v1/cluster/join-tokens", tag = "cluster", request_body = JoinTokenRequest,
    responses((status = 200, body = JoinToken), (status = 422, body = ErrorBody))
)]
pub(super) async fn join_token(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    JsonChange(id, request): JsonChange<JoinTokenRequest>,
) -> Result<Json<JoinToken>, AdminError> {
    let ttl = request.ttl.as_deref().map_or(Some(JOIN_TOKEN_TTL), Span::parse);
    let ttl = ttl.filter(|ttl| ttl.0 > 0 && *ttl <= JOIN_TOKEN_TTL_MAX).ok_or_else(|| {
        AdminError::new(Code::Invalid, "ttl: must be a number and m, h or d, such as 2h, and at most 30d")
    })?;
    let (token, expires_at) = admin.backend.join_token(ttl).await?;
    admin.change_cluster(id, &caller, NodeCommand::CreateJoinToken { expires_at }).await?;
    Ok(Json(JoinToken { token, expires_at: expires_at.to_string() }))
}

/// How many shards one call may add.
const ADD_SHARDS_MAX: u16 = 64;

/// Adds shards. New runs are then distributed over all shards. Existing runs stay where they are. Shards cannot be removed.
#[utoipa::path(
    post, path = "/admin/v1/cluster/shards", tag = "cluster", request_body = AddShardsRequest,
    responses(
        (status = 200, body = ShardCount),
        (status = 409, body = ErrorBody, description = "Another operator added shards at the same time"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn add_shards(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    JsonChange(id, AddShardsRequest { add }): JsonChange<AddShardsRequest>,
) -> Result<Json<ShardCount>, AdminError> {
    let topology = Topology::read(&admin.backend.catalog().await?)?;
    let from = topology.shards.unwrap_or(admin.backend.shards().total);
    let shards = from.saturating_add(add);
    if add == 0 || add > ADD_SHARDS_MAX || shards > SHARDS_MAX {
        let message =
            format!("add: must be from 1 to {ADD_SHARDS_MAX}; the cluster has {from} shards and can have {SHARDS_MAX}");
        return Err(AdminError::new(Code::Invalid, message));
    }
    let placement = topology.place_new_shards(from..shards);
    admin.change_cluster(id, &caller, NodeCommand::AddShards { from, placement }).await?;
    // A repeated request adds none.
    let shards = Topology::read(&admin.backend.catalog().await?)?.shards.unwrap_or(shards);
    tracing::info!(shards, by = caller.id, org = caller.org, "shards were added");
    Ok(Json(ShardCount { shards }))
}

/// Removes a node from the cluster. Other nodes take over its replicas, one after another. The node cannot return with
/// its data folder.
#[utoipa::path(
    delete, path = "/admin/v1/cluster/nodes/{node}", tag = "cluster",
    params(("node" = u64, Path, description = "Number of the node")),
    responses(
        (status = 200, body = Removed),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The node was already removed, or it is the last one"),
    )
)]
pub(super) async fn remove(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    EmptyChange(id): EmptyChange,
    PathParams(node): PathParams<u64>,
) -> Result<Json<Removed>, AdminError> {
    admin.refuse_single_node("It has no other node to remove.").await?;
    admin.change_cluster(id, &caller, NodeCommand::Remove { node }).await?;
    tracing::warn!(node, by = caller.id, org = caller.org, "removed a node from the cluster");
    Ok(Json(Removed { node }))
}

/// Drains a node before maintenance: other nodes take over the groups that it leads. It leads no groups until it is
/// resumed, even after a restart. It keeps its replicas and votes, and still accepts requests. `GET /admin/v1/cluster`
/// shows when it leads no groups any more. Changes nothing if the node is already drained.
#[utoipa::path(
    put, path = "/admin/v1/cluster/nodes/{node}/drain", tag = "cluster",
    params(("node" = u64, Path, description = "Number of the node")),
    responses(
        (status = 200, body = Drained),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "No other node could lead one of the groups, or the node was removed"),
    )
)]
pub(super) async fn drain(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    EmptyChange(id): EmptyChange,
    PathParams(node): PathParams<u64>,
) -> Result<Json<Drained>, AdminError> {
    admin.refuse_single_node("Before maintenance, just stop it.").await?;
    let groups = (admin.cluster)().await.groups;
    let catalog = groups.into_iter().find(|group| group.group == "catalog").map(|catalog| catalog.voters);
    let catalog = catalog.unwrap_or_default().into_iter().collect();
    admin.change_cluster(id, &caller, NodeCommand::Drain { node, by: caller.id.clone(), catalog }).await?;
    tracing::warn!(node, by = caller.id, org = caller.org, "drained a node");
    Ok(Json(Drained { node, drained: true }))
}

/// Lets a drained node lead groups again.
#[utoipa::path(
    delete, path = "/admin/v1/cluster/nodes/{node}/drain", tag = "cluster",
    params(("node" = u64, Path, description = "Number of the node")),
    responses(
        (status = 200, body = Drained),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The node was removed"),
    )
)]
pub(super) async fn resume(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    EmptyChange(id): EmptyChange,
    PathParams(node): PathParams<u64>,
) -> Result<Json<Drained>, AdminError> {
    admin.refuse_single_node("It is never drained.").await?;
    admin.change_cluster(id, &caller, NodeCommand::Resume { node }).await?;
    tracing::warn!(node, by = caller.id, org = caller.org, "resumed a node");
    Ok(Json(Drained { node, drained: false }))
}

impl Admin {
    /// Refuses on a single node. It has no entry in the catalog, so that the command would get the code `retry` for ever.
    async fn refuse_single_node(&self, advice: &str) -> Result<(), AdminError> {
        if Topology::read(&self.backend.catalog().await?)?.nodes.is_empty() {
            let message = format!("This server is a single node, not a cluster. {advice}");
            return Err(AdminError::new(Code::Conflict, message));
        }
        Ok(())
    }

    /// Changes the cluster, and adds the change to the record.
    async fn change_cluster(&self, id: ChangeId, caller: &Caller, command: NodeCommand) -> Result<(), AdminError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        self.backend.change_catalog(caller, id, CatalogCommand::NodeByOperator { org, by, command }).await.map(drop)
    }
}
