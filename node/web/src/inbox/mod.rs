//! The work that waits for a person, by urgency.

mod filter;
mod order;
mod row;
mod sample;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::extract::{Form, Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use quorate_model::sentence::{quantity, title};
use quorate_proto::{Caller, Case, Inbox, InboxItem, InboxQuery, Refusal, RunId};
use serde::Deserialize;
use serde_json::json;

use super::Web;
use super::decide::{AfterDecision, Done};
use super::error::PageError;
use super::frame::{Frame, Section, html};
use super::lists::{Versions, person_named};
use super::next_item::count;
use super::time::Clock;
use super::visitor::Visitor;

use filter::{Address, Filter, SavedFilters, Show, View};
use order::Order;
use row::{Context, Kind, Part, Urgency};

/// Filters and orders apply to so many of the most urgent items.
const ITEMS_MAX: usize = 5000;
/// The page then shows the first ones.
const ROWS_MAX: usize = 200;
/// With fewer open items, no shard has stopped counting.
const COUNTED_MAX: u64 = 1000;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/", get(show))
        .route("/inbox/news", get(news))
        .route("/inbox/filters", post(save_filter))
        .route("/inbox/sample", post(sample::start))
}

#[derive(Template)]
#[template(path = "inbox.html")]
struct InboxPage {
    frame: Frame,
    summary: String,
    done: Option<Done>,
    filter: Filter,
    views: Vec<View>,
    saved: Vec<View>,
    parts: Vec<Part>,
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
    /// Whether the present filter is a saved one.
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
    let query = InboxQuery {
        caller: (*visitor.caller).clone(),
        search: filter.search.clone(),
        seen: Timestamp(0),
        limit: ITEMS_MAX,
    };
    let mut inbox = web.api.inbox(query.clone()).await?;
    if inbox.items.is_empty()
        && let Some(search) = person_named(&web, &visitor, &filter.search).await
    {
        inbox = web.api.inbox(InboxQuery { search, ..query }).await?;
    }
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let org = &visitor.caller.org;
    let versions =
        Versions::read(&catalog, org, inbox.items.iter().map(|item| (&*item.process, item.version)).collect())?;
    let clock = &visitor.clock;
    let is_complete = inbox.open < COUNTED_MAX && (!filter.search.is_empty() || inbox.items.len() as u64 == inbox.open);
    let saved = SavedFilters::of(&headers, &visitor.caller).views(&filter);
    let mut shown: Vec<_> = inbox.items.iter().filter(|item| filter.has(item, &versions)).collect();
    let omitted = shown.len().saturating_sub(ROWS_MAX);
    let (cases, names) = tokio::join!(sort_and_cut(&web, &visitor.caller, &mut shown, filter.order), web.names(org));
    let mut frame = visitor.frame(&format!("Inbox ({})", count(inbox.open)), Section::Inbox);
    frame.set_inbox(&inbox, clock);
    let sample = if inbox.open == 0 && !inbox.is_partial { sample::offer(&web, &catalog, &visitor)? } else { None };
    Ok(html(&InboxPage {
        frame,
        summary: summary(&inbox, clock),
        done: web.done(&visitor.caller, &after).await,
        views: Show::ALL.map(|show| filter.view(show, is_complete.then_some(inbox.items.as_slice()), &versions)).into(),
        saved,
        parts: Context { versions: &versions, cases: &cases, names: &names, clock }.parts(&shown, filter.order),
        processes: processes(&inbox.items, &filter),
        filter,
        open: count(inbox.open),
        has_items: inbox.open > 0,
        omitted,
        is_complete,
        is_partial: inbox.is_partial,
        seen: inbox.latest.0,
        sample,
    }))
}

/// Keeps the items that get a row, and returns their cases. Reads the cases of the others only if the order needs them.
async fn sort_and_cut(web: &Web, reader: &Caller, items: &mut Vec<&InboxItem>, order: Order) -> BTreeMap<RunId, Case> {
    if order != Order::Largest {
        order.sort(items, &BTreeMap::new());
        items.truncate(ROWS_MAX);
    }
    let runs = items.iter().map(|item| item.id.run).collect();
    let cases = web.api.cases(reader, runs).await;
    order.sort(items, &cases);
    items.truncate(ROWS_MAX);
    cases
}

/// The chosen process stays a choice after its last item has gone.
fn processes(items: &[InboxItem], filter: &Filter) -> BTreeMap<String, String> {
    let names: BTreeSet<_> = items.iter().map(|item| &item.process).chain([&filter.process]).collect();
    names.into_iter().filter(|name| !name.is_empty()).map(|name| (name.clone(), title(name))).collect()
}

/// Such as “9 items wait for you. 2 are overdue, 3 are due today.”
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
