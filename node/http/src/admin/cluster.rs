//! Shows the cluster and changes its nodes.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use quorate_model::admin::{
    AddShardsRequest, ClusterPlan, ClusterStatus, Drained, ErrorBody, Gate, GateQuery, JoinToken, JoinTokenRequest,
    RemoveQuery, Removed, ShardCount,
};
use quorate_service::operations::{CheckGate, ServerOperator, StatusReader};
use tokio::sync::Mutex;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, JsonChange, PathParams, QueryParams};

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
    Allowed(caller): Allowed<StatusReader>,
) -> Result<Json<ClusterPlan>, AdminError> {
    Ok(Json(admin.operations.cluster_plan(&caller).await?))
}

/// Shows the status of all nodes and Raft groups, including unreachable nodes. Any node can answer.
#[utoipa::path(
    get, path = "/admin/v1/cluster", tag = "cluster",
    responses((status = 200, body = ClusterStatus))
)]
pub(super) async fn status(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<StatusReader>,
) -> Json<ClusterStatus> {
    Json(admin.operations.cluster_status(&caller).await)
}

/// Checks whether the cluster is stable, or whether nodes can be stopped. It answers at once: repeat the request until the gate is
/// open. `GET /gatez` gives the same answer without a token, with status 503 while the gate is closed.
#[utoipa::path(
    get, path = "/admin/v1/cluster/gate", tag = "cluster", params(GateQuery),
    responses(
        (status = 200, body = Gate),
        (status = 404, body = ErrorBody, description = "There is no such node"),
        (status = 409, body = ErrorBody, description = "This server is a single node, or was removed"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn gate(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<StatusReader>,
    QueryParams(query): QueryParams<GateQuery>,
) -> Result<Json<Gate>, AdminError> {
    Ok(Json(admin.operations.cluster_gate(&caller, query).await?))
}

/// The gate's route for hooks and probes, which have no token. It tells nothing about runs. A check asks all nodes, so only one runs
/// at a time.
pub(super) fn gate_probe(check: CheckGate) -> Router {
    let turn = Arc::new(Mutex::new(()));
    let probe = move |QueryParams(query): QueryParams<GateQuery>| async move {
        let _turn = turn.lock().await;
        let gate = check(query).await?;
        let status = if gate.open { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        Ok::<_, AdminError>((status, Json(gate)))
    };
    Router::new().route("/gatez", get(probe))
}

/// Creates a token with which new nodes can join the cluster until it expires.
#[utoipa::path(
    post, path = "/admin/v1/cluster/join-tokens", tag = "cluster", request_body = JoinTokenRequest,
    responses((status = 200, body = JoinToken), (status = 422, body = ErrorBody))
)]
pub(super) async fn join_token(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<JoinTokenRequest>,
) -> Result<Json<JoinToken>, AdminError> {
    Ok(Json(admin.operations.create_join_token(&caller, id, request).await?))
}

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
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<AddShardsRequest>,
) -> Result<Json<ShardCount>, AdminError> {
    Ok(Json(admin.operations.add_shards(&caller, id, request).await?))
}

/// Removes a node from the cluster. Other nodes take over its replicas, one after another. The node cannot return with
/// its data folder. Keep it running until `GET /admin/v1/cluster/gate` says that it can stop.
#[utoipa::path(
    delete, path = "/admin/v1/cluster/nodes/{node}", tag = "cluster",
    params(("node" = u64, Path, description = "Number of the node"), RemoveQuery),
    responses(
        (status = 200, body = Removed),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The node was already removed, or it is the last one"),
    )
)]
pub(super) async fn remove(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
    PathParams(node): PathParams<u64>,
    QueryParams(query): QueryParams<RemoveQuery>,
) -> Result<Json<Removed>, AdminError> {
    if query.is_final {
        return Ok(Json(admin.operations.remove_node_finally(&caller, id, node).await?));
    }
    Ok(Json(admin.operations.remove_node(&caller, id, node).await?))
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
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
    PathParams(node): PathParams<u64>,
) -> Result<Json<Drained>, AdminError> {
    Ok(Json(admin.operations.drain_node(&caller, id, node).await?))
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
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
    PathParams(node): PathParams<u64>,
) -> Result<Json<Drained>, AdminError> {
    Ok(Json(admin.operations.resume_node(&caller, id, node).await?))
}
