//! What waits for a person or a group.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::get;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{AssignedTo, WORK_ITEMS_MAX, WaitingItem, WorkPage, WorkQuery, run_name};
use quorate_service::api::Names;

use crate::Web;
use crate::error::PageError;
use crate::form::{FormData, group_list, people_list};
use crate::frame::{Frame, Section, html};
use crate::time::{Clock, Moment};
use crate::visitor::Visitor;

/// Maximum number of items listed. Further ones are only counted.
const ROWS_MAX: usize = 100;
/// Maximum number of pages of work items that are read for one page.
const PAGES_MAX: usize = 20;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/work", get(show))
}

pub(crate) fn address(path: &str, query: &WorkQuery) -> String {
    let parameters = query.parameters().into_iter();
    let parameters =
        parameters.map(|(name, value)| format!("{name}={}", utf8_percent_encode(&value, NON_ALPHANUMERIC)));
    format!("{path}?{}", parameters.collect::<Vec<_>>().join("&"))
}

/// The page with all work of an assignee.
pub(super) fn address_of(AssignedTo { group, person }: AssignedTo) -> String {
    address("/work", &WorkQuery { person, group, ..WorkQuery::default() })
}

/// The query in the fields of a form. Empty fields do not matter.
pub(super) fn read_query(form: &FormData) -> Result<WorkQuery, PageError> {
    let text = |name| form.filled(name).map(|text| text.trim().to_owned());
    let version = text("version").map(|text| text.parse()).transpose();
    let version = version.map_err(|_| PageError::refused("invalid", "The version must be a number, such as 1."))?;
    let (person, group, process, role) = (text("person"), text("group"), text("process"), text("role"));
    Ok(WorkQuery { person, group, process, version, role, cursor: None, limit: None })
}

/// The oldest items, as many as one request can reassign. `next` is set if there may be more.
pub(crate) async fn waiting(web: &Web, visitor: &Visitor, query: &WorkQuery) -> Result<WorkPage, PageError> {
    let human = visitor.human()?;
    let mut all = WorkPage::default();
    for _ in 0..PAGES_MAX {
        let (cursor, limit) = (all.next.take(), Some(WORK_ITEMS_MAX - all.items.len()));
        let page = web.operations.list_work(&human, WorkQuery { cursor, limit, ..query.clone() }).await?;
        all.items.extend(page.items);
        (all.next, all.groups) = (page.next, page.groups);
        if all.next.is_none() || all.items.len() >= WORK_ITEMS_MAX {
            break;
        }
    }
    Ok(all)
}

#[derive(Template)]
#[template(path = "work.html")]
struct WorkList {
    frame: Frame,
    /// The fields of the search.
    person: String,
    group: String,
    process: String,
    /// The lists of people and groups to pick from, as safe HTML.
    lists: String,
    /// The parts of the search that only links set.
    narrowed: Vec<(&'static str, String)>,
    /// The work that was found, or `None` until somebody is named.
    found: Option<FoundWork>,
    /// How many items were reassigned just now.
    reassigned: Option<usize>,
}

struct FoundWork {
    /// Name and address, if the work is that of a person.
    name: Option<String>,
    count: usize,
    has_more: bool,
    rows: Vec<Row>,
    /// The address that reassigns all. `None` if the visitor may not.
    reassign: Option<String>,
    /// The URL for naming a deputy of the person. `None` if the visitor may not.
    deputy: Option<String>,
    /// The groups of the person, with the addresses of their work.
    groups: Vec<(String, String)>,
}

struct Row {
    id: String,
    run: String,
    name: String,
    step: String,
    since: Moment,
    due: Option<Moment>,
    is_overdue: bool,
}

impl Row {
    fn new(item: WaitingItem, clock: &Clock, names: &Names) -> Self {
        let titles = names.titles(&item.process);
        let moment = |text: &str| clock.moment(Timestamp::parse(text).unwrap_or_default());
        Self {
            name: run_name(item.subject.as_ref(), &item.process, &titles),
            step: format!("{}, version {}, {}", titles.process(&item.process), item.version, titles.step(&item.step)),
            since: moment(&item.since),
            due: item.due.as_deref().map(moment),
            is_overdue: item.overdue,
            id: item.id,
            run: item.run,
        }
    }
}

async fn find(web: &Web, visitor: &Visitor, query: &WorkQuery) -> Result<FoundWork, PageError> {
    let WorkPage { items, next, groups } = waiting(web, visitor, query).await?;
    let names = web.names(&visitor.caller.org).await;
    let who = query.person.as_deref().map(quorate_model::input::person);
    let is_own = who.as_deref().is_some_and(|person| person.eq_ignore_ascii_case(own_name(visitor)));
    let may_change = visitor.caller.operator || is_own;
    let may_reassign = may_change || items.iter().any(|item| visitor.owns(&item.process));
    let person = WorkQuery { person: query.person.clone(), ..WorkQuery::default() };
    let with_address = |group: String| (group.clone(), address_of(AssignedTo { group: Some(group), person: None }));
    Ok(FoundWork {
        name: who.as_deref().map(|person| names.of(person)),
        count: items.len(),
        has_more: next.is_some(),
        rows: items.into_iter().take(ROWS_MAX).map(|item| Row::new(item, &visitor.clock, &names)).collect(),
        reassign: may_reassign.then(|| address("/reassign", query)),
        deputy: (may_change && person.person.is_some()).then(|| address("/deputies", &person)),
        groups: groups.into_iter().map(with_address).collect(),
    })
}

/// The address or the identity id by which the visitor gets work.
pub(super) fn own_name(visitor: &Visitor) -> &str {
    visitor.caller.person.as_deref().unwrap_or(&visitor.caller.id)
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(form): Query<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: FormData = form.into_iter().collect();
    let mut query = read_query(&form)?;
    if form.one("mine").is_some() {
        query.person = Some(own_name(&visitor).to_owned());
    }
    let is_named = query.person.is_some() != query.group.is_some();
    let lists = people_list(&web, &visitor).await + &group_list(&web, &visitor).await;
    let found = if is_named { Some(find(&web, &visitor, &query).await?) } else { None };
    Ok(html(&WorkList {
        frame: visitor.frame("Waiting work", Section::Runs),
        narrowed: query.parameters().into_iter().filter(|(name, _)| matches!(*name, "version" | "role")).collect(),
        person: query.person.unwrap_or_default(),
        group: query.group.unwrap_or_default(),
        process: query.process.unwrap_or_default(),
        found,
        lists,
        reassigned: form.one("reassigned").and_then(|count| count.parse().ok()),
    }))
}
