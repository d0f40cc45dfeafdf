//! Several approvals of one step at once. Each is a decision of its own, with the snapshot that the table has shown.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use askama::Template;
use axum::Form;
use axum::extract::{Query, State};
use axum::response::Response;
use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_model::view::allowed::Sums;
use quorate_proto::{InboxItem, WorkItemId};
use quorate_service::api::Names;
use quorate_service::operations::Human;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::store::Read;
use serde::Deserialize;
use serde_json::json;

use super::filter::Filter;
use super::row::Kind;
use super::together_row::{CALL_BYTES_MAX, Row};
use crate::Web;
use crate::actions::having_seen_actions;
use crate::error::PageError;
use crate::form::FormData;
use crate::frame::{Frame, Section};
use crate::item::decided::ClosedWorkItem;
use crate::item::run::Run;
use crate::lists::{Versions, with_query};
use crate::visible::visible_html;
use crate::visitor::{Visitor, new_request};

const ROWS_MAX: usize = 50;
const AT_ONCE: usize = 8;

/// A link in the inbox.
pub(super) struct BatchLink {
    pub(super) address: String,
    pub(super) title: String,
    pub(super) count: usize,
}

pub(super) fn offers(
    catalog: &dyn Read,
    visitor: &Visitor,
    (items, search): (&[&InboxItem], &str),
    versions: &Versions,
) -> Result<Vec<BatchLink>, PageError> {
    let mut counts = BTreeMap::new();
    for item in items.iter().filter(|item| Kind::of(item, versions) == Kind::Approval) {
        *counts.entry((&item.process, &item.step)).or_insert(0) += 1;
    }
    let mut offers = Vec::new();
    for ((process, step), count) in counts.into_iter().filter(|(_, count)| *count > 1) {
        let controls = bindings::rules(catalog, &visitor.caller.org, process)?.map_or_default(|row| row.rules.controls);
        if !controls.one_by_one.contains(step) {
            let title = format!("{} · {}", controls.titles.step(step), controls.titles.process(process));
            offers.push(BatchLink {
                address: with_query("/approvals", [("process", &**process), ("step", &**step), ("q", search)]),
                title,
                count,
            });
        }
    }
    Ok(offers)
}

#[derive(Deserialize)]
pub(super) struct Target {
    pub(super) process: String,
    pub(super) step: String,
    /// The search of the inbox.
    #[serde(default)]
    q: String,
}

#[derive(Template)]
#[template(path = "approvals.html")]
struct Page {
    frame: Frame,
    process: String,
    /// The instruction, once for each version with another text.
    asked: BTreeSet<String>,
    columns: Vec<String>,
    rows: Vec<Row>,
    /// Whether approving a row allows calls.
    has_calls: bool,
    sums: Vec<(String, String)>,
    left_out: Vec<Row>,
    /// The number of items beyond [`ROWS_MAX`].
    more: usize,
    request: String,
    /// The result of the form that was just sent.
    approved: Option<usize>,
    refused: Vec<(WorkItemId, String, String)>,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    mut visitor: Visitor,
    Query(target): Query<Target>,
) -> Result<Response, PageError> {
    visitor.clock.titles = web.names(&visitor.caller.org).await.titles(&target.process);
    Ok(visible_html(&page(&web, &visitor, &target).await?))
}

/// The row of an item, or `None` if the item is no open approval of the step.
type RowResult = Result<Option<Row>, PageError>;

async fn read_rows(
    web: &Web,
    visitor: &Visitor,
    names: &Names,
    target: &Target,
    ids: Vec<WorkItemId>,
) -> Vec<(WorkItemId, RowResult)> {
    let reads = stream::iter(ids.clone()).map(|id| Row::read(web, visitor, names, target, id));
    let mut rows: Vec<RowResult> = reads.buffered(AT_ONCE).collect().await;
    let open: Vec<_> = rows.iter().flatten().flatten().map(|row| row.id).collect();
    let actions = web.allowed_by(&visitor.caller, open, CALL_BYTES_MAX).await.unwrap_or_default();
    for row in rows.iter_mut().flatten().flatten() {
        row.add_actions(actions.get(&row.id), &visitor.clock);
    }
    ids.into_iter().zip(rows).collect()
}

async fn page(web: &Web, visitor: &Visitor, target: &Target) -> Result<Page, PageError> {
    let org = &visitor.caller.org;
    if web.api.bindings(org, &target.process).await?.rules.controls.one_by_one.contains(&target.step) {
        return Err(PageError::refused(
            "forbidden",
            "The owners of this process want this approval to be given one by one.",
        ));
    }
    let filter = Filter { search: target.q.clone(), ..Filter::default() };
    let (inbox, _) = super::read(web, visitor, &filter, super::ITEMS_MAX).await?;
    let of_step = inbox.items.iter().filter(|item| item.process == target.process && item.step == target.step);
    let ids: Vec<_> = of_step.map(|item| item.id).collect();
    let names = web.names(org).await;
    let (mut rows, mut left_out, mut seen) = (Vec::new(), Vec::new(), 0);
    // Items that are left out must not fill the page for ever.
    for chunk in ids.chunks(ROWS_MAX).take(4) {
        for (_, row) in read_rows(web, visitor, &names, target, chunk.to_vec()).await {
            if rows.len() == ROWS_MAX {
                break;
            }
            seen += 1;
            let Some(row) = row? else { continue };
            if row.obstacle.is_some() { left_out.push(row) } else { rows.push(row) }
        }
        if rows.len() == ROWS_MAX {
            break;
        }
    }
    let mut columns = Vec::new();
    for (label, _) in rows.iter().flat_map(|row| &row.cells) {
        // The name of the run is its first text.
        if !columns.contains(label) && rows.iter().any(|row| row.cell(label) != row.name) {
            columns.push(label.clone());
        }
    }
    // Beside calls, a sum of run data could pass for what is paid.
    let has_calls = rows.iter().any(|row| row.allows.is_some());
    let mut sums = Sums::new(visitor.clock.locale);
    for row in rows.iter().filter(|row| !row.is_test) {
        match &row.allows {
            Some(list) => sums.add(&list.allowed.sums),
            None if has_calls => {}
            None => sums.add(&row.data_sums),
        }
    }
    let titles = &visitor.clock.titles;
    Ok(Page {
        frame: visitor.frame(&titles.step(&target.step), Section::Inbox),
        process: titles.process(&target.process),
        asked: rows.iter().map(|row| row.asked.clone()).collect(),
        columns,
        rows,
        has_calls,
        sums: sums.lines(),
        left_out,
        more: ids.len() - seen,
        request: new_request(),
        approved: None,
        refused: Vec::new(),
    })
}

pub(super) async fn approve(
    State(web): State<Arc<Web>>,
    mut visitor: Visitor,
    Query(target): Query<Target>,
    Form(pairs): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let posted: FormData = pairs.into_iter().collect();
    let picks = posted.all("pick").iter().filter_map(|pick| pick.split_once(' '));
    let picks: BTreeMap<WorkItemId, String> =
        picks.filter_map(|(id, seen)| Some((id.parse().ok()?, seen.to_owned()))).collect();
    let count = u32::try_from(picks.len()).ok().filter(|_| picks.len() <= ROWS_MAX);
    let count =
        count.ok_or_else(|| PageError::refused("invalid", format!("Choose at most {ROWS_MAX} items at once.")))?;
    let names = web.names(&visitor.caller.org).await;
    visitor.clock.titles = names.titles(&target.process);
    let batch = Batch { web: &web, visitor: &visitor, request: posted.one("request").unwrap_or_default(), count };
    // Read again, since an objection can have arrived after the table.
    let rows = read_rows(&web, &visitor, &names, &target, picks.keys().copied().collect()).await;
    let picks: Vec<_> = rows.into_iter().zip(picks.into_values()).collect();
    let decisions = stream::iter(picks).map(|((id, row), snapshot)| batch.approve(id, row, snapshot));
    let results: Vec<_> = decisions.buffered(AT_ONCE).try_collect().await?;
    let refused: Vec<_> = results.into_iter().flatten().collect();
    let approved = Some(count as usize - refused.len());
    Ok(visible_html(&Page { approved, refused, ..page(&web, &visitor, &target).await? }))
}

struct Batch<'a> {
    web: &'a Web,
    visitor: &'a Visitor,
    request: &'a str,
    count: u32,
}

impl Batch<'_> {
    /// Returns the item, its name and the reason, unless it is approved.
    async fn approve(
        &self,
        id: WorkItemId,
        row: RowResult,
        snapshot: String,
    ) -> Result<Option<(WorkItemId, String, String)>, PageError> {
        let Self { web, visitor, count, .. } = *self;
        let (mut name, item) = (id.run.to_string(), id.to_string());
        let decided = async {
            let Some(row) = row? else {
                name = Run::read(web, &visitor.caller, &name).await?.name();
                // A double click.
                let is_own = ClosedWorkItem::read(web, &visitor.caller, &item)
                    .await?
                    .is_some_and(|it| it.is_by(&visitor.caller, Some("approved")));
                return if is_own { Ok(()) } else { Err(PageError::refused("conflict", "It is no longer open.")) };
            };
            name = row.name;
            if let Some(obstacle) = row.obstacle {
                return Err(PageError::refused("conflict", obstacle));
            }
            let informed = row.allows.is_some().then(|| Arc::new(having_seen_actions(&visitor.caller)));
            let (human, seen) = (Human::new(informed.as_ref().unwrap_or(&visitor.caller))?, (item.clone(), snapshot));
            let change = visitor.form_change(self.request, json!(["approve_among", seen, count]));
            web.change(change, async move |operations, id| operations.approve_among(&human, id, seen, count).await)
                .await
        };
        let reason = match decided.await {
            Ok(()) => return Ok(None),
            Err(PageError::Refused(error)) if error.code == "stale" => {
                "Its data have changed since you saw them.".to_owned()
            }
            Err(PageError::Refused(error)) if error.code == "retry" => {
                "The server could not say whether it is approved.".to_owned()
            }
            Err(PageError::Refused(error)) => error.message,
            Err(error) => return Err(error),
        };
        Ok(Some((id, name, reason)))
    }
}
