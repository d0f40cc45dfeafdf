//! Deputies of absent people. People see their own, and operators all.

use std::sync::Arc;

use agentprocess::FieldType;
use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use jiff::civil::Time;
use quorate_model::admin::{AbsentPerson, DeputyList, RemoveDeputyRequest, SetDeputyRequest};
use quorate_model::input::{self, FieldSpec};
use quorate_service::api::Names;
use serde_json::json;

use super::assignee::{self, Controls};
use super::moves::ActorBadge;
use super::work::own_name;
use crate::Web;
use crate::error::PageError;
use crate::form::FormData;
use crate::frame::{Frame, Section, html};
use crate::time::{Clock, Moment};
use crate::visitor::{Visitor, new_request};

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
    to: Controls,
    first: String,
    last: String,
    /// The unknown deputy of whom the visitor was warned.
    warned: String,
    zone: String,
    request: String,
}

struct Row {
    /// The person's address or identity id.
    person: String,
    name: String,
    deputy: ActorBadge,
    since: Moment,
    until: Option<Moment>,
}

impl Row {
    fn new(AbsentPerson { person, absence }: AbsentPerson, clock: &Clock, names: &Names) -> Self {
        let deputy = ActorBadge::new(if absence.deputy.group.is_some() { "group" } else { "" }, absence.deputy.name());
        let (name, since) = (names.of(&person), show_day(&absence.since, clock, false));
        let until = absence.until.as_deref().map(|until| show_day(until, clock, true));
        Self { person, name, deputy: deputy.named(names), since, until }
    }
}

/// The first or the last day of an absence, as the form asks for it. With the time, unless that is midnight at the visitor's place.
fn show_day(text: &str, clock: &Clock, is_end: bool) -> Moment {
    let at = Timestamp::parse(text).unwrap_or_default();
    let Ok(instant) = jiff::Timestamp::from_millisecond(at.0) else { return clock.exact(at) };
    let local = clock.zone().to_datetime(instant);
    let date = if is_end { local.date().yesterday().ok() } else { Some(local.date()) };
    match date.filter(|_| local.time() == Time::midnight()) {
        Some(date) => Moment { datetime: at.to_string(), text: date.strftime("%-d %B %Y").to_string() },
        None => clock.exact(at),
    }
}

async fn page(web: &Web, visitor: &Visitor, form: &FormData, issues: Vec<String>) -> Result<DeputiesPage, PageError> {
    let list = web.operations.list_deputies(&visitor.human()?).await?;
    let to = Controls::new(web, visitor, form, issues).await;
    let names = web.names(&visitor.caller.org).await;
    let text = |name| form.one(name).unwrap_or_default().to_owned();
    Ok(DeputiesPage {
        frame: visitor.frame("Delegates", Section::None),
        rows: list.items.into_iter().map(|item| Row::new(item, &visitor.clock, &names)).collect(),
        warnings: list.warnings,
        person: form.filled("person").unwrap_or_else(|| own_name(visitor)).to_owned(),
        to,
        first: text("first"),
        last: text("last"),
        warned: text("warned"),
        zone: visitor.clock.zone_name().to_owned(),
        request: new_request(),
    })
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(form): Query<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: FormData = form.into_iter().collect();
    Ok(html(&page(&web, &visitor, &form, Vec::new()).await?))
}

/// The start of the day in a field, or its end, at the visitor's place.
fn day(form: &FormData, field: &str, clock: &Clock, is_end: bool) -> Result<Option<Timestamp>, PageError> {
    let Some(text) = form.filled(field) else { return Ok(None) };
    let refused = |issue: &str| PageError::refused("invalid", format!("{field} day: {issue}"));
    let date = input::read(&FieldSpec::of(FieldType::Date), text, clock.zone());
    let date = date.map_err(|unclear| refused(&format!("{}; correct it", unclear.message)))?;
    let at = clock.midnight(date.as_str().unwrap_or_default(), is_end);
    at.map(Some).ok_or_else(|| refused("is too far ahead; leave it empty"))
}

async fn set(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let mut form: FormData = form.into_iter().collect();
    match save(&web, &visitor, &mut form).await {
        Ok(warnings) if warnings.is_empty() => Ok(Redirect::to("/deputies").into_response()),
        Ok(warnings) => {
            Ok(html(&DeputiesPage { warnings, ..page(&web, &visitor, &FormData::default(), Vec::new()).await? }))
        }
        Err(error) => {
            let page = page(&web, &visitor, &form, assignee::issues(error)?).await?;
            Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response())
        }
    }
}

/// Saves a deputy, and returns the warnings. Work moves at once, so an unknown deputy counts only when the form is sent again.
async fn save(web: &Web, visitor: &Visitor, form: &mut FormData) -> Result<Vec<String>, PageError> {
    let deputy = assignee::read(form)?;
    let (since, until) = (day(form, "first", &visitor.clock, false)?, day(form, "last", &visitor.clock, true)?);
    if until.is_some_and(|until| visitor.clock.is_past(until) || since.is_some_and(|since| until <= since)) {
        return Err(PageError::refused("invalid", "The last day must not be in the past, or before the first day."));
    }
    let warning = web.operations.check_assignee(&visitor.human()?, &deputy).await?;
    if let Some(warning) = warning.as_ref().filter(|_| form.one("warned") != Some(deputy.name())) {
        form.set("warned".to_owned(), deputy.name().to_owned());
        return Err(PageError::refused("invalid", format!("Delegate: {warning} To confirm, send the form again.")));
    }
    let [since, until] = [since, until].map(|at| at.as_ref().map(Timestamp::to_string));
    let input = SetDeputyRequest { person: form.filled("person").map(str::to_owned), deputy, since, until };
    let mut warnings = set_deputy(web, visitor, form, input).await?.warnings;
    warnings.retain(|new| Some(new) != warning.as_ref());
    Ok(warnings)
}

pub(super) async fn set_deputy(
    web: &Web,
    visitor: &Visitor,
    form: &FormData,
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
    let form: FormData = form.into_iter().collect();
    let human = visitor.human()?;
    let input = RemoveDeputyRequest { person: form.filled("person").map(str::to_owned) };
    let change = visitor.form_change(form.one("request").unwrap_or_default(), json!(["remove_deputy", input]));
    web.change(change, async move |operations, id| operations.remove_deputy(&human, id, input).await).await?;
    Ok(Redirect::to("/deputies"))
}
