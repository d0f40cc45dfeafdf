//! All processes that people can start.

use std::sync::Arc;

use askama::Template;
use axum::Form;
use axum::extract::{Query, State};
use axum::response::Redirect;
use axum::response::Response;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{Draft, PageQuery};
use quorate_statemachine::catalog::suggestions::Suggestion;
use quorate_statemachine::catalog::{bindings, read};
use quorate_statemachine::shard::search_terms::fold;
use quorate_statemachine::store::{Fatal, Read};
use serde::Deserialize;

use super::{catalog, damaged, words};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::lists::with_query;
use crate::visitor::{Visitor, new_request};

const PER_PAGE: usize = 50;
/// Names are read in portions of this size.
const NAMES_AT_ONCE: usize = 1000;

#[derive(Deserialize)]
pub(super) struct Filter {
    /// A part of the name or title.
    #[serde(default)]
    q: String,
    /// The last process of the previous page.
    after: Option<String>,
}

#[derive(Template)]
#[template(path = "processes.html")]
struct Catalogue {
    frame: Frame,
    q: String,
    items: Vec<Item>,
    /// The address of the next page.
    next: Option<String>,
    /// The drafts that are imported and not yet published, shown to operators.
    drafts: Vec<DraftItem>,
    /// Drafts that others have handed over, each with its author and its address in the editor.
    suggestions: Vec<(Suggestion, String, String)>,
    request: String,
}

struct Item {
    name: String,
    title: String,
    description: String,
    systems: String,
    version: u32,
    retired: bool,
    /// Set if the visitor may not start runs.
    starting: Option<String>,
}

struct DraftItem {
    name: String,
    title: String,
    imported_by: String,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Query(filter): Query<Filter>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let frame = visitor.frame("Processes", Section::Processes);
    let drafts = if frame.owns_any() && filter.after.is_none() { drafts(&web, &visitor).await? } else { Vec::new() };
    let catalog = catalog(&web).await?;
    let (items, last) = page(&catalog, &visitor, &filter).map_err(|fatal| damaged(&fatal))?;
    let next =
        last.map(|last| format!("/processes?q={}&after={last}", utf8_percent_encode(&filter.q, NON_ALPHANUMERIC)));
    let mut suggestions = Vec::new();
    if frame.owns_any() {
        let names = web.names(&visitor.caller.org).await;
        for found in web.operations.suggested_drafts(&visitor.viewer().await?).await? {
            let (by, address) =
                (names.of(&found.by), with_query("/editor", [("suggestion", &*found.process), ("by", &*found.by)]));
            suggestions.push((found, by, address));
        }
    }
    Ok(html(&Catalogue { frame, q: filter.q, items, next, drafts, suggestions, request: new_request() }))
}

#[derive(Deserialize)]
pub(super) struct Dismissal {
    request: String,
    process: String,
    by: String,
}

pub(super) async fn dismiss(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Dismissal>,
) -> Result<Redirect, PageError> {
    dismiss_draft(&web, &visitor, &form.request, form.process, form.by).await?;
    Ok(Redirect::to("/processes"))
}

pub(super) async fn dismiss_draft(
    web: &Web,
    visitor: &Visitor,
    request: &str,
    process: String,
    by: String,
) -> Result<(), PageError> {
    let publisher = visitor.publisher().await?;
    let change = visitor.form_change(request, serde_json::json!(["dismiss_draft", process, by]));
    web.change(change, async move |operations, id| operations.dismiss_draft(&publisher, id, process, by).await).await
}

async fn drafts(web: &Web, visitor: &Visitor) -> Result<Vec<DraftItem>, PageError> {
    let page =
        web.operations.list_drafts(&visitor.viewer().await?, &PageQuery { after: None, limit: Some(100) }).await?;
    let item = |draft: Draft| DraftItem {
        title: words::title(&draft.process),
        name: draft.process,
        imported_by: draft.imported_by_name.unwrap_or(draft.imported_by),
    };
    // A published draft stays.
    Ok(page.items.into_iter().filter(|draft| !draft.is_published()).map(item).collect())
}

/// One page, and the `after` of the next one. Only operators, owners and auditors see retired processes.
fn page(catalog: &dyn Read, visitor: &Visitor, filter: &Filter) -> Result<(Vec<Item>, Option<String>), Fatal> {
    let org = &visitor.caller.org;
    let wanted = filter.q.trim().to_lowercase().replace(' ', "-");
    let (mut items, mut after): (Vec<Item>, _) = (Vec::new(), filter.after.clone());
    loop {
        let heads = read::heads(catalog, org, after.as_deref(), NAMES_AT_ONCE)?;
        let Some((last, _)) = heads.last() else { return Ok((items, None)) };
        after = Some(last.clone());
        for (name, head) in heads {
            let rules = bindings::rules(catalog, org, &name)?.map_or_default(|row| row.rules);
            let title = rules.controls.titles.process(&name);
            let matches = name.contains(&wanted) || fold(&title).contains(&fold(filter.q.trim()));
            if !matches || (head.retired && !visitor.inspects(&name)) {
                continue;
            }
            if items.len() == PER_PAGE {
                let last = items.last().map(|item| item.name.clone());
                return Ok((items, last));
            }
            // One at a time, since a version is much larger than its item.
            if let Some(row) = read::version(catalog, org, &name, head.latest)? {
                let (description, systems) = (row.process.description, row.process.systems.join(", "));
                let starting = super::who_starts(visitor, &name, &rules.access);
                items.push(Item {
                    name,
                    title,
                    description,
                    systems,
                    version: row.number,
                    retired: head.retired,
                    starting,
                });
            }
        }
    }
}
