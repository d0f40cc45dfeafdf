//! The work that waits for a person, by urgency.

mod calls;
mod cases;
pub(crate) mod filter;
mod order;
mod proposals;
mod questions;
mod row;
mod sample;
mod search;
#[cfg(test)]
mod tests;
mod together;
mod together_row;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::extract::{Form, Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use quorate_model::sentence::quantity;
use quorate_proto::titles::Titles;
use quorate_proto::{Inbox, InboxItem, InboxQuery, Refusal};
use quorate_service::api::Names;
use serde::Deserialize;
use serde_json::json;

use super::Web;
use super::error::PageError;
use super::frame::{Frame, Section};
use super::item::decided::{AfterDecision, DecisionConfirmation};
use super::lists::Versions;
use super::next_item::count;
use super::next_item::{address, urgent};
use super::time::Clock;
use super::visible::visible_html;
use super::visitor::Visitor;

use cases::Cases;
use filter::{Address, Filter, FilterLink, InboxCategory, SavedFilters};
use order::Order;
use row::{Context, Kind, Part, Urgency};

/// The number of most urgent items to which filters and orders apply.
const ITEMS_MAX: usize = 5000;
/// Maximum number of rows on the page. It shows the first ones.
const ROWS_MAX: usize = 200;
/// The count at which a shard may stop counting open items. A lower total is exact.
const COUNTED_MAX: u64 = 1000;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/", get(show))
        .route("/inbox/news", get(news))
        .route("/inbox/filters", post(save_filter))
        .route("/inbox/sample", post(sample::start))
        .route("/approvals", get(together::show).post(together::approve))
}

#[derive(Template)]
#[template(path = "inbox.html")]
struct InboxPage {
    frame: Frame,
    summary: String,
    done: Option<DecisionConfirmation>,
    filter: Filter,
    views: Vec<FilterLink>,
    saved: Vec<FilterLink>,
    parts: Vec<Part>,
    unreconciled: calls::UnreconciledCallList,
    proposals: Vec<proposals::Row>,
    questions: Vec<questions::Asked>,
    /// The steps of which the person can approve several items at once.
    together: Vec<together::BatchLink>,
    /// All open items, with or without the filter.
    open: String,
    has_items: bool,
    /// The titles of the processes to choose from, by name.
    processes: BTreeMap<String, String>,
    /// How many items match the filter, but have no row.
    omitted: usize,
    /// Whether the filter has seen all open items.
    is_complete: bool,
    is_partial: bool,
    /// When the latest item was opened that the page knows of.
    seen: i64,
    /// The request id of the first sample run, if the page offers one.
    sample: Option<String>,
}

impl InboxPage {
    fn is_saved(&self) -> bool {
        self.saved.iter().any(|view| view.is_chosen)
    }
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(address): Query<Address>,
    Query(after): Query<AfterDecision>,
    headers: HeaderMap,
) -> Result<Response, PageError> {
    let filter = Filter::from(address);
    let (found, with_questions, unreconciled) = tokio::join!(
        read(&web, &visitor, &filter, ITEMS_MAX),
        web.api.runs_with_questions(&visitor.caller),
        calls::read(&web, &visitor)
    );
    let (inbox, versions) = found?;
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let org = &visitor.caller.org;
    let clock = &visitor.clock;
    let is_complete = inbox.open < COUNTED_MAX && (!filter.search.is_empty() || inbox.items.len() as u64 == inbox.open);
    let saved = SavedFilters::of(&headers, &visitor.caller).views(&filter);
    let mut shown: Vec<_> = inbox.items.iter().filter(|item| filter.has(item, &versions)).collect();
    let omitted = shown.len().saturating_sub(ROWS_MAX);
    let names = web.names(org).await;
    let together = together::offers(&catalog, &visitor, (&shown, &filter.search), &versions)?;
    let cases = sort_and_cut(&web, &visitor, (&names, &versions), &mut shown, filter.order).await;
    let waiting = questions::by_item(&with_questions);
    let with_calls = inbox.open + unreconciled.as_ref().map_or(0, |calls| calls.rows.len() as u64);
    let mut frame = visitor.frame(&format!("Inbox ({})", count(with_calls)), Section::Inbox);
    frame.set_inbox(with_calls, urgent(&inbox, &names, clock));
    let sample = if inbox.open == 0 && !inbox.is_partial { sample::offer(&web, &catalog, &visitor)? } else { None };
    Ok(visible_html(&InboxPage {
        frame,
        summary: summary(&inbox, clock),
        done: web.done(&visitor.caller, &after).await,
        views: InboxCategory::ALL
            .map(|show| filter.view(show, is_complete.then_some(inbox.items.as_slice()), &versions))
            .into(),
        saved,
        parts: Context { versions: &versions, cases: &cases, names: &names, clock, waiting: &waiting, filter: &filter }
            .parts(&shown),
        proposals: proposals::read(&catalog, &visitor, &names)?,
        questions: questions::for_person(&with_questions, &visitor.caller, &names),
        together,
        processes: processes(&inbox.items, &filter, &names),
        filter,
        open: count(inbox.open),
        has_items: inbox.open > 0,
        omitted,
        is_complete,
        is_partial: inbox.is_partial || unreconciled.is_none(),
        unreconciled: unreconciled.unwrap_or_default(),
        seen: inbox.latest.0,
        sample,
    }))
}

/// The shards apply the search of the filter, but not its other parts.
async fn read(web: &Web, visitor: &Visitor, filter: &Filter, limit: usize) -> Result<(Inbox, Versions), PageError> {
    let query =
        InboxQuery { caller: (*visitor.caller).clone(), search: filter.search.clone(), seen: Timestamp(0), limit };
    let inbox = if filter.search.is_empty() {
        web.api.inbox(query).await?
    } else {
        Box::pin(search::find(web, visitor, &query)).await?
    };
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let wanted = inbox.items.iter().map(|item| (&*item.process, item.version)).collect();
    let versions = Versions::read(&catalog, &visitor.caller.org, wanted)?;
    Ok((inbox, versions))
}

/// The address of the row below an item, so that a skipped item does not open again. Call it before the item is decided. `None` at
/// the end of the list, or if the server cannot tell now.
pub(crate) async fn following(web: &Web, visitor: &Visitor, filter: &Filter, item: &str) -> Option<String> {
    let limit = if filter.is_everything() { ROWS_MAX } else { ITEMS_MAX };
    let (found, with_questions, names) = tokio::join!(
        read(web, visitor, filter, limit),
        web.api.runs_with_questions(&visitor.caller),
        web.names(&visitor.caller.org)
    );
    let (inbox, versions) = found.ok()?;
    let mut shown: Vec<_> = inbox.items.iter().filter(|item| filter.has(item, &versions)).collect();
    if filter.order != Order::Due {
        sort_and_cut(web, visitor, (&names, &versions), &mut shown, filter.order).await;
    }
    let waiting = questions::by_item(&with_questions);
    let mut below = shown.into_iter().skip_while(|row| row.id.to_string() != item).skip(1);
    below.find(|row| !waiting.contains_key(&row.id.to_string())).map(address)
}

/// Keeps the items that get a row, and returns their cases. Reads the cases of the others only if the order needs them.
async fn sort_and_cut(
    web: &Web,
    visitor: &Visitor,
    (names, versions): (&Names, &Versions),
    items: &mut Vec<&InboxItem>,
    order: Order,
) -> Cases {
    let processes: BTreeSet<_> = items.iter().map(|item| &item.process).collect();
    let titles: BTreeMap<String, Titles> =
        processes.into_iter().map(|name| (name.clone(), names.titles(name))).collect();
    if order != Order::Largest {
        order.sort(items, &Cases::default(), &titles);
        items.truncate(ROWS_MAX);
    }
    let cases = Cases::read(web, visitor, items, versions, &titles).await;
    order.sort(items, &cases, &titles);
    items.truncate(ROWS_MAX);
    cases
}

/// The chosen process stays a choice after its last item has gone.
fn processes(items: &[InboxItem], filter: &Filter, known: &Names) -> BTreeMap<String, String> {
    let names: BTreeSet<_> = items.iter().map(|item| &item.process).chain([&filter.process]).collect();
    names
        .into_iter()
        .filter(|name| !name.is_empty())
        .map(|name| (name.clone(), known.titles(name).process(name)))
        .collect()
}

/// Summarizes the inbox, such as “9 items wait for you. 2 are overdue, 3 are due today.”
fn summary(inbox: &Inbox, clock: &Clock) -> String {
    if inbox.open == 0 {
        return "Nothing waits for you.".to_owned();
    }
    let waits = if inbox.open == 1 { "waits" } else { "wait" };
    let items = if inbox.open < COUNTED_MAX { quantity(inbox.open, "item") } else { "More than 999 items".to_owned() };
    let number = |urgency| inbox.items.iter().filter(|item| Urgency::of(item, clock) == urgency).count();
    let are = |count: usize, what: &str| match count {
        0 => None,
        1 => Some(format!("1 is {what}")),
        _ => Some(format!("{count} are {what}")),
    };
    let urgent = [are(number(Urgency::Overdue), "overdue"), are(number(Urgency::Today), "due today")];
    let urgent: Vec<_> = urgent.into_iter().flatten().collect();
    let end = if urgent.is_empty() { String::new() } else { format!(" {}.", urgent.join(", ")) };
    format!("{items} {waits} for you.{end}")
}

#[derive(Deserialize)]
struct Seen {
    #[serde(default)]
    seen: i64,
}

/// The number of items that were opened since the page was made.
async fn news(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(Seen { seen }): Query<Seen>,
) -> Result<Response, PageError> {
    let caller = (*visitor.caller).clone();
    let query = InboxQuery { caller, search: String::new(), seen: Timestamp(seen), limit: 0 };
    let inbox = web.api.inbox(query).await?;
    Ok(Json(json!({ "new": inbox.new })).into_response())
}

/// Saves the filter, or removes it if it was saved.
async fn save_filter(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    headers: HeaderMap,
    Form(address): Form<Address>,
) -> Response {
    let filter = Filter::from(address);
    let saved = SavedFilters::of(&headers, &visitor.caller).toggle(&filter);
    ([(header::SET_COOKIE, saved.cookie(&web))], Redirect::to(&filter.address())).into_response()
}
