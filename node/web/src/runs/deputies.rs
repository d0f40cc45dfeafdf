//! Deputies of absent people. People see their own, and operators all.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use jiff::civil::Time;
use quorate_model::admin::{AbsentPerson, DeputyList, RemoveDeputyRequest, SetDeputyRequest};
use quorate_service::api::Names;
use serde_json::json;

use super::moves::Who;
use super::new_request;
use super::work::{assignee, own_name};
use crate::Web;
use crate::error::PageError;
use crate::form::Posted;
use crate::frame::{Frame, Section, html};
use crate::time::{Clock, Moment};
use crate::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/deputies", get(show).post(set)).route("/deputies/remove", post(remove))
}

#[derive(Template)]
#[template(path = "deputies.html")]
struct DeputiesPage {
    frame: Frame,
    rows: Vec<Row>,
    warnings: Vec<String>,
    /// The fields of the form.
    person: String,
    to: &'static str,
    is_group: bool,
    zone: String,
    request: String,
}

struct Row {
    /// Address or identity id.
    person: String,
    name: String,
    deputy: Who,
    since: Moment,
    until: Option<Moment>,
}

impl Row {
    fn new(AbsentPerson { person, absence }: AbsentPerson, clock: &Clock, names: &Names) -> Self {
        let deputy = Who::new(if absence.deputy.group.is_some() { "group" } else { "" }, absence.deputy.name());
        let (name, since) = (names.of(&person), show_day(&absence.since, clock, false));
        let until = absence.until.as_deref().map(|until| show_day(until, clock, true));
        Self { person, name, deputy: deputy.named(names), since, until }
    }
}

/// The first or the last day of an absence, as the form asks for it. With the time, unless that is midnight at the visitor's place.
fn show_day(text: &str, clock: &Clock, is_end: bool) -> Moment {
    let at = Timestamp::parse(text).unwrap_or_default();
    let local = clock.zone().to_datetime(jiff::Timestamp::from_millisecond(at.0).unwrap_or_default());
    let date = if is_end { local.date().yesterday().ok() } else { Some(local.date()) };
    match date.filter(|_| local.time() == Time::midnight()) {
        Some(date) => Moment { datetime: at.to_string(), text: date.strftime("%-d %B %Y").to_string() },
        None => clock.exact(at),
    }
}

async fn page(web: &Web, visitor: &Visitor, list: DeputyList, person: Option<&str>) -> Result<Response, PageError> {
    let names = web.names(&visitor.caller.org).await;
    Ok(html(&DeputiesPage {
        frame: visitor.frame("Deputies", Section::None),
        rows: list.items.into_iter().map(|item| Row::new(item, &visitor.clock, &names)).collect(),
        warnings: list.warnings,
        person: person.unwrap_or_else(|| own_name(visitor)).to_owned(),
        to: "",
        is_group: false,
        zone: visitor.clock.zone_name().to_owned(),
        request: new_request()?,
    }))
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(form): Query<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: Posted = form.into_iter().collect();
    let list = web.operations.list_deputies(&visitor.human()?).await?;
    page(&web, &visitor, list, form.filled("person")).await
}

/// The start of the day in a field, or its end, at the visitor's place.
fn day(form: &Posted, field: &str, clock: &Clock, is_end: bool) -> Result<Option<Timestamp>, PageError> {
    let Some(text) = form.filled(field) else { return Ok(None) };
    let unreadable = || PageError::refused("invalid", "Write each day like this: 2026-01-31.");
    Ok(Some(clock.midnight(text.trim(), is_end).ok_or_else(unreadable)?))
}

async fn set(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: Posted = form.into_iter().collect();
    let deputy = assignee(&form).ok_or_else(|| PageError::refused("invalid", "Name who gets the work."))?;
    let (since, until) = (day(&form, "first", &visitor.clock, false)?, day(&form, "last", &visitor.clock, true)?);
    if until.is_some_and(|until| visitor.clock.is_past(until) || since.is_some_and(|since| until <= since)) {
        return Err(PageError::refused("invalid", "The last day must not be in the past, or before the first day."));
    }
    let [since, until] = [since, until].map(|at| at.as_ref().map(Timestamp::to_string));
    let input = SetDeputyRequest { person: form.filled("person").map(str::to_owned), deputy, since, until };
    let list = set_deputy(&web, &visitor, &form, input).await?;
    if list.warnings.is_empty() {
        return Ok(Redirect::to("/deputies").into_response());
    }
    page(&web, &visitor, list, None).await
}

pub(super) async fn set_deputy(
    web: &Web,
    visitor: &Visitor,
    form: &Posted,
    input: SetDeputyRequest,
) -> Result<DeputyList, PageError> {
    let human = visitor.human()?;
    let change = visitor.form_change(form.one("request").unwrap_or_default(), json!(["set_deputy", input]));
    web.change(change, async move |operations, id| operations.set_deputy(&human, id, input).await).await
}

async fn remove(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Redirect, PageError> {
    let form: Posted = form.into_iter().collect();
    let human = visitor.human()?;
    let input = RemoveDeputyRequest { person: form.filled("person").map(str::to_owned) };
    let change = visitor.form_change(form.one("request").unwrap_or_default(), json!(["remove_deputy", input]));
    web.change(change, async move |operations, id| operations.remove_deputy(&human, id, input).await).await?;
    Ok(Redirect::to("/deputies"))
}
