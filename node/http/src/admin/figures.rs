//! The figures of a process, and the cases of its backtests.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{CasePage, CaseQuery, ErrorBody, FigureRunsQuery, FiguresQuery, ProcessFigures, RunPage};
use quorate_service::operations::Inspector;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, PathParams, QueryParams};

/// Shows the runs, outcomes, times, rates and advisory checks of a version in a period.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/figures", tag = "processes", params(("process" = String, Path), FiguresQuery),
    responses(
        (status = 200, body = ProcessFigures),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster does not use feature level 2 yet"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn show_figures(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    PathParams(process): PathParams<String>,
    QueryParams(query): QueryParams<FiguresQuery>,
) -> Result<Json<ProcessFigures>, AdminError> {
    Ok(Json(admin.operations.figures(&caller, &process, &query).await?))
}

/// Exports the analytics as CSV, one value in each line.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/figures/csv", tag = "processes", params(("process" = String, Path), FiguresQuery),
    responses(
        (status = 200, body = String, content_type = "text/csv"),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster does not use feature level 2 yet"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn export_figures(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    PathParams(process): PathParams<String>,
    QueryParams(query): QueryParams<FiguresQuery>,
) -> Result<Response, AdminError> {
    let figures = admin.operations.figures(&caller, &process, &query).await?;
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], quorate_model::figures::csv(&figures)).into_response())
}

/// Lists the runs behind a number of the analytics.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/figures/runs", tag = "processes",
    params(("process" = String, Path), FigureRunsQuery),
    responses(
        (status = 200, body = RunPage),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster does not use feature level 2 yet"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn figure_runs(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    PathParams(process): PathParams<String>,
    QueryParams(query): QueryParams<FigureRunsQuery>,
) -> Result<Json<RunPage>, AdminError> {
    Ok(Json(admin.operations.figure_runs(&caller, &process, &query).await?))
}

/// Exports the results that agents have submitted for a step, with their claims and what people decided. The audit log names the runs.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/cases", tag = "processes", params(("process" = String, Path), CaseQuery),
    responses(
        (status = 200, body = CasePage),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster does not use feature level 4 yet"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn export_cases(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    PathParams(process): PathParams<String>,
    QueryParams(query): QueryParams<CaseQuery>,
) -> Result<Json<CasePage>, AdminError> {
    Ok(Json(admin.operations.export_cases(&caller, &process, &query).await?))
}
