//! The versions of a process, and what changed between two of them.

use std::sync::Arc;

use askama::Template;
use axum::extract::{Form, Path, Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read::{self, VersionRow};
use serde::Deserialize;
use serde_json::json;

use super::changes::{Change, compare, compare_bindings};
use super::lines::{Line, difference};
use super::workflow::compare_workflows;
use super::{ChangeForm, Head, catalog, damaged, version};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::Moment;
use crate::visitor::{Visitor, new_request};

const PER_PAGE: usize = 50;

#[derive(Deserialize)]
pub(super) struct Options {
    from: Option<u32>,
    to: Option<u32>,
    /// Shows only older versions than this one.
    before: Option<u32>,
}

#[derive(Template)]
#[template(path = "versions.html")]
struct Versions {
    frame: Frame,
    process: Head,
    items: Vec<Item>,
    /// The `before` of the next page.
    older: Option<u32>,
    comparison: Option<Comparison>,
    request: String,
}

struct Item {
    number: u32,
    published: Moment,
    by: String,
    hash: String,
    is_retired: bool,
}

struct Comparison {
    from: u32,
    to: u32,
    changes: Vec<Change>,
    lines: Vec<Line>,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    Query(options): Query<Options>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let catalog = catalog(&web).await?;
    let latest = version(&catalog, &visitor, &name, None)?;
    let rows = read::versions(&catalog, &visitor.caller.org, &name, options.before, PER_PAGE + 1)
        .map_err(|fatal| damaged(&fatal))?;
    let older = (rows.len() > PER_PAGE).then(|| rows[PER_PAGE - 1].number);
    let names = web.names(&visitor.caller.org).await;
    let item = |row: VersionRow| Item {
        number: row.number,
        published: visitor.clock.exact(row.published_at),
        by: names.of(&row.by),
        hash: row.hash.chars().take(8).collect(),
        is_retired: row.retired,
    };
    let items: Vec<Item> = rows.into_iter().take(PER_PAGE).map(item).collect();
    let to = options.to.unwrap_or(latest.number);
    let from = options.from.unwrap_or_else(|| to.saturating_sub(1));
    let comparison = if from == 0 { None } else { Some(comparison(&catalog, &visitor, &name, (from, to))?) };
    let frame = visitor.frame(&format!("Versions of {}", visitor.clock.titles.process(&name)), Section::Processes);
    let process = Head::read(&web, &latest, &visitor, "versions").await?;
    Ok(html(&Versions { frame, process, items, older, comparison, request: new_request() }))
}

pub(super) async fn retire(
    web: State<Arc<Web>>,
    Path((name, number)): Path<(String, u32)>,
    visitor: Visitor,
    change: Form<ChangeForm>,
) -> Result<Redirect, PageError> {
    set_retired(&web, &visitor, &name, number, true, &change).await
}

pub(super) async fn restore(
    web: State<Arc<Web>>,
    Path((name, number)): Path<(String, u32)>,
    visitor: Visitor,
    change: Form<ChangeForm>,
) -> Result<Redirect, PageError> {
    set_retired(&web, &visitor, &name, number, false, &change).await
}

async fn set_retired(
    web: &Web,
    visitor: &Visitor,
    name: &str,
    number: u32,
    is_retired: bool,
    form: &ChangeForm,
) -> Result<Redirect, PageError> {
    let (owner, process) = (visitor.owner().await?, name.to_owned());
    let change = visitor.form_change(&form.request, json!(["retire_version", process, number, is_retired]));
    web.change(change, async move |operations, id| {
        if is_retired {
            operations.retire_version(&owner, id, &process, number).await
        } else {
            operations.restore_version(&owner, id, &process, number).await
        }
    })
    .await?;
    Ok(Redirect::to(&format!("/processes/{name}/versions")))
}

fn comparison(
    catalog: &GroupState,
    visitor: &Visitor,
    name: &str,
    (from, to): (u32, u32),
) -> Result<Comparison, PageError> {
    let (old, new) = (version(catalog, visitor, name, Some(from))?, version(catalog, visitor, name, Some(to))?);
    let mut changes = compare(&old.process, &new.process);
    changes.extend(compare_bindings(&old.roles, &new.roles));
    let (before, now) = (source(catalog, visitor, name, from)?, source(catalog, visitor, name, to)?);
    changes.extend(compare_workflows(&new.process, &before, &now));
    let lines = difference(&before, &now);
    Ok(Comparison { from, to, changes, lines })
}

fn source(catalog: &GroupState, visitor: &Visitor, name: &str, number: u32) -> Result<String, PageError> {
    let source = read::source(catalog, &visitor.caller.org, name, number).map_err(|fatal| damaged(&fatal))?;
    source.ok_or_else(|| PageError::not_found("Your organization has no such process, or no such version of it."))
}

/// The `PROCESS.md` of a version, exactly as it was imported.
pub(super) async fn file(
    State(web): State<Arc<Web>>,
    Path((name, number)): Path<(String, u32)>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let source = source(&catalog(&web).await?, &visitor, &name, number)?;
    let headers = [
        (header::CONTENT_TYPE, "text/markdown; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"PROCESS.md\""),
    ];
    Ok((headers, source).into_response())
}
