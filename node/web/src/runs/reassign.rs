//! Reassigns one work item or many: first who gets them, then what would change, and then the change.

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::{Form, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use quorate_model::admin::{ReassignRequest, ReassignedItem, Reassignment, SetDeputyRequest, run_name};
use quorate_service::api::Names;
use serde_json::json;

use super::assignee::{self, Controls};
use super::deputies::set_deputy;
use super::work::{address_of, read_query, waiting};
use crate::Web;
use crate::error::PageError;
use crate::form::FormData;
use crate::frame::{Frame, Section, html};
use crate::visitor::{Visitor, new_request};

/// The fields that select the items.
const SELECTION: [&str; 6] = ["item", "person", "group", "process", "version", "role"];

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/reassign", get(try_change).post(change))
}

#[derive(Template)]
#[template(path = "reassign.html")]
struct ReassignPage {
    frame: Frame,
    selection: Vec<(&'static str, String)>,
    count: usize,
    /// Whether the selection has more items than one change can take.
    has_more: bool,
    to: Controls,
    to_name: String,
    reason: String,
    has_left: bool,
    /// The result of the reassignment, or `None` until the visitor has named the new assignee.
    outcome: Option<Outcome>,
    /// The person whose later work an operator can give away, too: address or identity id, and name.
    leaver: Option<(String, String)>,
    request: String,
}

struct Outcome {
    is_done: bool,
    good: Vec<Row>,
    bad: Vec<Row>,
    warnings: Vec<String>,
}

struct Row {
    id: String,
    name: String,
    /// The step and its assignee, or why the item is not changed.
    text: String,
}

impl Row {
    fn new(item: ReassignedItem, names: &Names) -> Self {
        let titles = names.titles(item.process.as_deref().unwrap_or_default());
        let name = item
            .process
            .map_or_else(|| item.item.clone(), |process| run_name(item.subject.as_ref(), &process, &titles));
        let before = item.assigned_before.as_ref().map_or_default(|before| names.of(before.name()));
        let step = format!("{}, from {before}", titles.step(&item.step.unwrap_or_default()));
        let text = match item.error {
            Some(error) if error.code == "retry" => "The server did not answer in time. Try it again.".to_owned(),
            Some(error) => error.message,
            None => step,
        };
        Self { id: item.item, name, text }
    }
}

async fn send(
    web: &Web,
    visitor: &Visitor,
    form: &FormData,
    items: &[String],
    dry_run: bool,
) -> Result<Reassignment, PageError> {
    let to = assignee::read(form)?;
    let human = visitor.human()?;
    let reason = form.one("reason").unwrap_or_default().to_owned();
    let input = ReassignRequest { items: items.to_vec(), to, reason, dry_run };
    let change = visitor.form_change(form.one("request").unwrap_or_default(), json!(["reassign", input]));
    web.change(change, async move |operations, id| operations.reassign(&human, id, input).await).await
}

impl ReassignPage {
    async fn new(
        web: &Web,
        visitor: &Visitor,
        form: &FormData,
        count: usize,
        result: Option<Reassignment>,
        issues: Vec<String>,
    ) -> Result<Self, PageError> {
        let to = Controls::new(web, visitor, form, issues).await;
        let names = &web.names(&visitor.caller.org).await;
        let to_name = result.as_ref().map_or_default(|result| names.of(result.to.name()));
        let leaver = form.filled("person").or(form.filled("leaver")).filter(|_| visitor.caller.operator);
        let outcome = result.map(|Reassignment { items, dry_run, warnings, .. }| {
            let (good, bad): (Vec<_>, Vec<_>) = items.into_iter().partition(|item| item.error.is_none());
            let [good, bad] = [good, bad].map(|items| items.into_iter().map(|item| Row::new(item, names)).collect());
            Outcome { is_done: !dry_run, good, bad, warnings }
        });
        let selection = SELECTION.into_iter().flat_map(|name| form.all(name).iter().map(move |it| (name, it.clone())));
        Ok(Self {
            frame: visitor.frame("Reassign work", Section::Runs),
            selection: selection.collect(),
            count,
            has_more: false,
            to,
            to_name,
            reason: form.one("reason").unwrap_or_default().to_owned(),
            has_left: form.filled("leaver").is_some(),
            outcome,
            leaver: leaver.map(|person| (person.to_owned(), names.of(person))),
            request: new_request(),
        })
    }
}

async fn try_change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(form): Query<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: FormData = form.into_iter().collect();
    let (mut items, mut has_more, query) = (form.all("item").to_vec(), false, read_query(&form)?);
    if items.is_empty() {
        if query.person.is_none() && query.group.is_none() {
            return Ok(Redirect::to("/work").into_response());
        }
        let found = waiting(&web, &visitor, &query).await?;
        (items, has_more) = (found.items.into_iter().map(|item| item.id).collect(), found.next.is_some());
    }
    let (mut result, mut issues) = (None, Vec::new());
    if !items.is_empty() && form.one("to").or(form.one("to_group")).is_some() {
        match send(&web, &visitor, &form, &items, true).await {
            Ok(tried) => result = Some(tried),
            Err(error) => issues = assignee::issues(error)?,
        }
    }
    let page = ReassignPage::new(&web, &visitor, &form, items.len(), result, issues).await?;
    Ok(html(&ReassignPage { has_more, ..page }))
}

async fn change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: FormData = form.into_iter().collect();
    let items = form.all("item");
    let result = match send(&web, &visitor, &form, items, false).await {
        Ok(result) => result,
        Err(error) => {
            let issues = assignee::issues(error)?;
            let tried = send(&web, &visitor, &form, items, true).await.ok();
            let page = ReassignPage::new(&web, &visitor, &form, items.len(), tried, issues).await?;
            return Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response());
        }
    };
    // Afterwards: otherwise the server would move some of the items itself, and tell the deputy of those again.
    if let Some(person) = form.filled("leaver") {
        let input =
            SetDeputyRequest { person: Some(person.to_owned()), deputy: result.to.clone(), since: None, until: None };
        set_deputy(&web, &visitor, &form, input).await?;
    }
    let count = result.items.len();
    if result.items.iter().all(|item| item.error.is_none()) {
        return Ok(Redirect::to(&format!("{}&reassigned={count}", address_of(result.to))).into_response());
    }
    Ok(html(&ReassignPage::new(&web, &visitor, &form, count, Some(result), Vec::new()).await?))
}
