//! How long runs are kept, what is deleted next, and the pause of deletion.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::time::Span;
use axum::Json;
use axum::extract::State;
use quorate_model::admin::{
    DeletionStatus, ErrorBody, ExpiredProcess, PauseDeletionRequest, RetentionPreview, RetentionTimes,
};
use quorate_proto::Caller;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::retention::ExpiredRuns;
use quorate_service::jobs::retention::{Agreement, Rules, explain};
use quorate_statemachine::catalog::read;

use super::Admin;
use super::error::AdminError;
use super::extract::{EmptyChange, JsonChange, NodeOperator, Operator};
use super::runs::check_reason;

/// Shows how long runs are kept after their end, together with their files and request ids.
#[utoipa::path(get, path = "/admin/v1/retention", tag = "runs", responses((status = 200, body = RetentionTimes)))]
pub(super) async fn retention(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
) -> Result<Json<RetentionTimes>, AdminError> {
    // Nodes have not reported their rules yet.
    if admin.backend.check_deletion_level().is_err() {
        return Ok(Json(times(&admin.retention, &caller.org)));
    }
    Ok(Json(times(&Agreement::read(&admin.backend.catalog().await?)?.rules, &caller.org)))
}

/// Shows the rules that all nodes have agreed on, whether deletion is paused, and how many runs the rules delete now.
#[utoipa::path(
    get, path = "/admin/v1/retention/preview", tag = "runs",
    responses(
        (status = 200, body = RetentionPreview),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1, and deletes nothing"),
    )
)]
pub(super) async fn preview(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
) -> Result<Json<RetentionPreview>, AdminError> {
    let (catalog, now) = (admin.backend.catalog().await?, admin.backend.clock().now());
    let agreement = Agreement::read(&catalog)?;
    let (mut own, mut elsewhere) = (BTreeMap::new(), 0);
    for ExpiredRuns { org, process, runs, has_more } in admin.backend.expired_runs(agreement.rules.clone(), now).await?
    {
        if org == caller.org {
            let sum = own.entry(process.clone()).or_insert(ExpiredProcess { process, runs: 0, has_more: false });
            sum.runs += runs;
            sum.has_more |= has_more;
        } else {
            elsewhere += runs;
        }
    }
    let manages_nodes = admin.operated_by.as_ref().is_none_or(|org| *org == caller.org);
    Ok(Json(RetentionPreview {
        time: now.to_string(),
        paused: read::deletion(&catalog)?.pause.as_ref().map(explain),
        rules: times(&agreement.rules, &caller.org),
        unused_uploads_days: agreement.rules.unused_uploads.map(days),
        expired: own.into_values().collect(),
        expired_elsewhere: manages_nodes.then_some(elsewhere),
        problems: if manages_nodes { agreement.problems() } else { Vec::new() },
    }))
}

/// Pauses the deletion of old runs, files and backups in all organizations. Operators can still erase runs.
#[utoipa::path(
    post, path = "/admin/v1/retention/pause", tag = "runs", request_body = PauseDeletionRequest, operation_id = "pause_deletion",
    responses(
        (status = 200, body = DeletionStatus),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1, and deletes nothing"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn pause(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    JsonChange(id, PauseDeletionRequest { reason }): JsonChange<PauseDeletionRequest>,
) -> Result<Json<DeletionStatus>, AdminError> {
    check_reason(&reason)?;
    let command = CatalogCommand::PauseDeletion { org: caller.org.clone(), by: caller.id.clone(), reason };
    change(&admin, &caller, id, command).await
}

/// Ends the pause of deletion in all organizations, and confirms that the time of this node is right. Look at the preview first.
#[utoipa::path(
    post, path = "/admin/v1/retention/resume", tag = "runs", operation_id = "resume_deletion",
    responses(
        (status = 200, body = DeletionStatus),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1, and deletes nothing"),
    )
)]
pub(super) async fn resume(
    State(admin): State<Arc<Admin>>,
    NodeOperator(caller): NodeOperator,
    EmptyChange(id): EmptyChange,
) -> Result<Json<DeletionStatus>, AdminError> {
    let (org, by, now) = (caller.org.clone(), caller.id.clone(), admin.backend.clock().now());
    change(&admin, &caller, id, CatalogCommand::ResumeDeletion { org, by, now }).await
}

async fn change(
    admin: &Admin,
    caller: &Caller,
    id: ChangeId,
    command: CatalogCommand,
) -> Result<Json<DeletionStatus>, AdminError> {
    admin.backend.check_deletion_level()?;
    admin.backend.change_catalog(caller, id, command).await?;
    let paused = read::deletion(&admin.backend.catalog().await?)?.pause.as_ref().map(explain);
    tracing::warn!(is_paused = paused.is_some(), by = caller.id, org = caller.org, "changed the pause of deletion");
    Ok(Json(DeletionStatus { paused }))
}

fn times(rules: &Rules, org: &str) -> RetentionTimes {
    let processes = rules.organizations.get(org).into_iter().flat_map(|rules| &rules.processes);
    RetentionTimes {
        ended_runs_days: rules.default_of(org).map(days),
        processes: processes.map(|(name, span)| (name.clone(), span.map(days))).collect(),
    }
}

fn days(span: Span) -> u64 {
    span.0 / (24 * 3_600_000)
}
