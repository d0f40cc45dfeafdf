//! The nodes of the cluster, its backup, and its signing keys.

use std::sync::Arc;

use axum::http::{StatusCode, Uri};
use axum::routing::get;
use axum::{Json, Router};
use quorate_model::routes::{
    AddShards, AdvanceClock, CheckClusterGate, CreateJoinToken, DrainNode, ListKeys, MoveStore, ReclaimStores,
    ReleaseReplacing, RemoveNode, RequestBackup, ResumeNode, RotateKey, ShowBackup, ShowCluster, ShowClusterPlan,
    ShowDiagnostics, ShowRestore, ShowRestoreChecklist, SkipRepeats, TakeOver, WaiveStore, WithdrawKey, read_query,
};
use quorate_service::operations::{BackupStarter, CheckGate, Inspector, Operator, ServerOperator, StatusReader};
use tokio::sync::Mutex;

use super::error::AdminError;
use super::router::AdminRouter;

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.route(async |ops, caller: StatusReader, ShowCluster {}| Ok(ops.cluster_status(&caller).await));
    router.route(async |ops, caller: StatusReader, ShowClusterPlan {}| ops.cluster_plan(&caller).await);
    router.route(async |ops, caller: StatusReader, CheckClusterGate { query }| ops.cluster_gate(&caller, query).await);
    router.change(async |ops, caller: ServerOperator, id, CreateJoinToken { body }| {
        ops.create_join_token(&caller, id, body).await
    });
    router.change(async |ops, caller: ServerOperator, id, AddShards { body }| ops.add_shards(&caller, id, body).await);
    router.change(async |ops, caller: ServerOperator, id, RemoveNode { node, query }| {
        if query.is_final {
            ops.remove_node_finally(&caller, id, node).await
        } else {
            ops.remove_node(&caller, id, node).await
        }
    });
    router.change(async |ops, caller: ServerOperator, id, DrainNode { node }| ops.drain_node(&caller, id, node).await);
    router
        .change(async |ops, caller: ServerOperator, id, ResumeNode { node }| ops.resume_node(&caller, id, node).await);
    router.route(async |ops, caller: ServerOperator, ShowDiagnostics {}| Ok(ops.diagnostics(&caller)));
    router.route(async |ops, caller: BackupStarter, ShowBackup {}| ops.backup_status(&caller).await);
    router.change(async |ops, caller: BackupStarter, _, RequestBackup {}| ops.request_backup(&caller).await);
    router.route(async |ops, caller: ServerOperator, ShowRestore {}| ops.restore_status(&caller).await);
    router.route(async |ops, caller: Inspector, ShowRestoreChecklist {}| ops.restore_checklist(&caller).await);
    router.change(async |ops, caller: ServerOperator, id, SkipRepeats { body }| {
        ops.skip_repeats(&caller, id, body).await
    });
    router.change(async |ops, caller: ServerOperator, id, TakeOver {}| ops.take_over(&caller, id).await);
    router.change(async |ops, caller: ServerOperator, id, ReleaseReplacing { body }| {
        ops.release_replacing(&caller, id, body).await
    });
    router.change(async |ops, caller: ServerOperator, id, ReclaimStores { body }| ops.reclaim(&caller, id, body).await);
    router
        .change(async |ops, caller: ServerOperator, id, WaiveStore { body }| ops.waive_store(&caller, id, body).await);
    router.change(async |ops, caller: ServerOperator, id, MoveStore { body }| ops.move_store(&caller, id, body).await);
    router.route(async |ops, caller: ServerOperator, ListKeys {}| ops.list_keys(&caller).await);
    router.change(async |ops, caller: ServerOperator, id, RotateKey {}| ops.rotate_key(&caller, id).await);
    router
        .change(async |ops, caller: ServerOperator, id, WithdrawKey { key }| ops.withdraw_key(&caller, id, key).await);
    router.change(async |ops, caller: Operator, _, AdvanceClock { body }| ops.advance_clock(&caller, body).await);
}

/// The gate's route for hooks and probes, which have no token. It tells nothing about runs. A check asks all nodes, so only one runs
/// at a time.
pub(super) fn gate_probe(check: CheckGate) -> Router {
    let turn = Arc::new(Mutex::new(()));
    let probe = move |uri: Uri| async move {
        let query = read_query(uri.query().unwrap_or_default())?;
        let _turn = turn.lock().await;
        let gate = check(query).await?;
        let status = if gate.open { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        Ok::<_, AdminError>((status, Json(gate)))
    };
    Router::new().route("/gatez", get(probe))
}
