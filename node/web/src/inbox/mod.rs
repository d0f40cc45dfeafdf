//! The work that waits for a person, by urgency.

mod filter;
mod row;
mod sample;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::Process;
use agentprocess::time::Timestamp;
use askama::Template;
use axum::extract::{Form, Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use quorate_model::sentence::quantity;
use quorate_proto::{Inbox, InboxItem, InboxQuery, Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read;
use serde::Deserialize;
use serde_json::json;

use super::Web;
use super::decide::{AfterDecision, Done};
use super::error::PageError;
use super::frame::{Frame, Section, html};
use super::next_item::count;
use super::time::Clock;
use super::visitor::Visitor;

use filter::{Address, Filter, SavedFilters, Show, View};
use row::{Part, Phrase, Urgency, parts};

/// The page shows the most urgent items. Search finds the others.
const ITEMS_MAX: usize = 200;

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
    /// Whether the present filter is one of them.
    is_saved: bool,
    parts: Vec<Part>,
    /// All open items, with or without the filter.
    open: String,
    has_items: bool,
    /// If there are more items than the page shows: how many it shows.
    cut_at: Option<usize>,
    is_partial: bool,
    /// When the latest item was opened that the page knows of.
    seen: i64,
    /// The request id of the first sample run, if the page offers one.
    sample: Option<String>,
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
    let inbox = web.api.inbox(query).await?;
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let processes = processes(&catalog, &visitor.caller.org, &inbox.items)?;
    let clock = &visitor.clock;
    let is_cut = inbox.items.len() == ITEMS_MAX;
    let saved = SavedFilters::of(&headers, &visitor.caller).views(&filter);
    let shown: Vec<_> = inbox.items.iter().filter(|item| filter.show.has(item, &processes)).collect();
    let requesters = requesters(&web, &visitor.caller.org, &shown).await;
    let mut frame = visitor.frame(&format!("Inbox ({})", count(inbox.open)), Section::Inbox);
    frame.set_inbox(&inbox, clock);
    let sample = if inbox.open == 0 && !inbox.is_partial { sample::offer(&web, &catalog, &visitor)? } else { None };
    Ok(html(&InboxPage {
        frame,
        summary: summary(&inbox, clock),
        done: web.done(&visitor.caller, &after).await,
        views: Show::ALL.map(|show| filter.view(show, (!is_cut).then_some(inbox.items.as_slice()), &processes)).into(),
        is_saved: saved.iter().any(|view| view.is_chosen),
        saved,
        parts: parts(&shown, (&processes, &requesters), clock),
        filter,
        open: count(inbox.open),
        has_items: inbox.open > 0,
        cut_at: is_cut.then_some(ITEMS_MAX),
        is_partial: inbox.is_partial,
        seen: inbox.latest.0,
        sample,
    }))
}

/// The names of those who started the items' runs, as far as they are known.
type Requesters = BTreeMap<RunId, String>;

async fn requesters(web: &Web, org: &str, items: &[&InboxItem]) -> Requesters {
    if items.is_empty() {
        return Requesters::new();
    }
    let runs: Vec<_> = items.iter().map(|item| item.id.run).collect();
    let (starters, names) = tokio::join!(web.api.starters(org, runs), web.names(org));
    starters.into_iter().map(|(run, id)| (run, names.of(&id))).collect()
}

/// The definitions of the items' processes, by name and version.
type Processes = BTreeMap<(String, u32), Process>;

fn processes(catalog: &GroupState, org: &str, items: &[InboxItem]) -> Result<Processes, PageError> {
    let mut processes = Processes::new();
    for InboxItem { process, version, .. } in items {
        let key = (process.clone(), *version);
        if processes.contains_key(&key) {
            continue;
        }
        let row = read::version(catalog, org, process, *version);
        if let Some(row) = row.map_err(|error| PageError::internal(&error.to_string()))? {
            processes.insert(key, row.process);
        }
    }
    Ok(processes)
}

/// Such as “9 items wait for you. 2 are overdue, 3 are due today.”
fn summary(inbox: &Inbox, clock: &Clock) -> String {
    if inbox.open == 0 {
        return "Nothing waits for you.".to_owned();
    }
    let waits = if inbox.open == 1 { "waits" } else { "wait" };
    let items = if inbox.open < 1000 { quantity(inbox.open, "item") } else { "More than 999 items".to_owned() };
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
