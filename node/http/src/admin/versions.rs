//! Published processes and their versions (VERSIONS).

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{ErrorBody, PageQuery, ProcessItem, ProcessPage, Version, VersionPage};
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::{Caller, Code};
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::read::{self, VersionRow};
use quorate_statemachine::store::Read;

use super::Admin;
use super::error::AdminError;
use super::extract::{EmptyChange, Operator, PathParams, QueryParams};

/// Lists the published processes, sorted by name. Includes retired ones.
#[utoipa::path(
    get, path = "/admin/v1/processes", tag = "processes", params(PageQuery),
    responses((status = 200, body = ProcessPage), (status = 422, body = ErrorBody))
)]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    QueryParams(page): QueryParams<PageQuery>,
) -> Result<Json<ProcessPage>, AdminError> {
    let limit = page.limit()?;
    let catalog = admin.backend.catalog().await?;
    let heads = read::heads(&catalog, &caller.org, page.after.as_deref(), limit + 1)?;
    let next = (heads.len() > limit).then(|| heads[limit - 1].0.clone());
    let item = |(process, head): (String, read::HeadRow)| ProcessItem {
        process,
        latest_version: head.latest,
        retired: head.retired,
    };
    Ok(Json(ProcessPage { items: heads.into_iter().take(limit).map(item).collect(), next }))
}

/// Shows a process and its versions, newest first.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}", tag = "processes", params(("process" = String, Path), PageQuery),
    responses((status = 200, body = VersionPage), (status = 404, body = ErrorBody), (status = 422, body = ErrorBody))
)]
pub(super) async fn show_process(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    PathParams(process): PathParams<String>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Result<Json<VersionPage>, AdminError> {
    admin.versions(&caller.org, process, &page).await.map(Json)
}

/// Shows a version.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/versions/{version}", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses((status = 200, body = Version), (status = 404, body = ErrorBody))
)]
pub(super) async fn show_version(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Json<Version>, AdminError> {
    admin.version(&caller.org, &process, version).await.map(Json)
}

/// Returns the PROCESS.md of a version, exactly as imported.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/versions/{version}/source", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses((status = 200, body = String, content_type = "text/markdown"), (status = 404, body = ErrorBody))
)]
pub(super) async fn source(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Response, AdminError> {
    let catalog = admin.backend.catalog().await?;
    let source = read::source(&catalog, &caller.org, &process, version)?;
    let source = source.ok_or_else(|| no_version(&process, version))?;
    Ok(([(header::CONTENT_TYPE, "text/markdown; charset=utf-8")], source).into_response())
}

/// Retires a process: it cannot be started any more and is hidden from agents. Its runs continue.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/retire", tag = "processes", params(("process" = String, Path)),
    responses((status = 200, body = VersionPage), (status = 404, body = ErrorBody))
)]
pub(super) async fn retire(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    EmptyChange(id): EmptyChange,
    PathParams(process): PathParams<String>,
) -> Result<Json<VersionPage>, AdminError> {
    admin.set_retired(id, &caller, process, true).await
}

/// Restores a retired process.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/restore", tag = "processes", params(("process" = String, Path)),
    responses((status = 200, body = VersionPage), (status = 404, body = ErrorBody))
)]
pub(super) async fn restore(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    EmptyChange(id): EmptyChange,
    PathParams(process): PathParams<String>,
) -> Result<Json<VersionPage>, AdminError> {
    admin.set_retired(id, &caller, process, false).await
}

/// Retires a version: it cannot be started any more. Its runs continue.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/versions/{version}/retire", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses(
        (status = 200, body = Version),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "It is the latest version, or the cluster uses feature level 1"),
    )
)]
pub(super) async fn retire_version(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    EmptyChange(id): EmptyChange,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Json<Version>, AdminError> {
    admin.set_version_retired(id, &caller, (&process, version), true).await.map(Json)
}

/// Restores a retired version.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/versions/{version}/restore", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses(
        (status = 200, body = Version),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
    )
)]
pub(super) async fn restore_version(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    EmptyChange(id): EmptyChange,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Json<Version>, AdminError> {
    admin.set_version_retired(id, &caller, (&process, version), false).await.map(Json)
}

fn no_version(process: &str, version: u32) -> AdminError {
    AdminError::new(Code::NotFound, format!("There is no version {version} of {process}."))
}

impl Admin {
    async fn set_retired(
        &self,
        id: ChangeId,
        caller: &Caller,
        process: String,
        retired: bool,
    ) -> Result<Json<VersionPage>, AdminError> {
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let change = CatalogCommand::Retire { org, process: process.clone(), retired, by };
        self.backend.change_catalog(caller, id, change).await?;
        self.versions(&caller.org, process, &PageQuery { after: None, limit: Some(1) }).await.map(Json)
    }

    async fn set_version_retired(
        &self,
        id: ChangeId,
        caller: &Caller,
        (process, version): (&str, u32),
        retired: bool,
    ) -> Result<Version, AdminError> {
        self.backend.runs().check_repair_level()?;
        let (org, by) = (caller.org.clone(), caller.id.clone());
        let change = CatalogCommand::RetireVersion { org, process: process.to_owned(), version, retired, by };
        self.backend.change_catalog(caller, id, change).await?;
        self.version(&caller.org, process, version).await
    }

    pub(super) async fn version(&self, org: &str, process: &str, version: u32) -> Result<Version, AdminError> {
        let catalog = self.backend.catalog().await?;
        let row = read::version(&catalog, org, process, version)?;
        row.map(|row| to_version(row, &catalog, org)).ok_or_else(|| no_version(process, version))
    }

    async fn versions(&self, org: &str, process: String, page: &PageQuery) -> Result<VersionPage, AdminError> {
        let limit = page.limit()?;
        let before = page.after_number()?;
        let catalog = self.backend.catalog().await?;
        let Some(head) = read::head(&catalog, org, &process)? else {
            return Err(AdminError::new(Code::NotFound, format!("There is no published process {process}.")));
        };
        let rows = read::versions(&catalog, org, &process, before, limit + 1)?;
        let next = (rows.len() > limit).then(|| rows[limit - 1].number.to_string());
        let items = rows.into_iter().take(limit).map(|row| to_version(row, &catalog, org)).collect();
        Ok(VersionPage { process, latest_version: head.latest, retired: head.retired, items, next })
    }
}

fn to_version(row: VersionRow, catalog: &dyn Read, org: &str) -> Version {
    Version {
        published_by_name: label(catalog, org, &row.by).ok().flatten(),
        process: row.process.name,
        version: row.number,
        description: row.process.description,
        hash: row.hash,
        roles: row.roles,
        escalations: row.escalations,
        systems: row.process.systems,
        published_at: row.published_at.to_string(),
        published_by: row.by,
        retired: row.retired,
    }
}
