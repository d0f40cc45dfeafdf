//! Deputies of absent people. People see their own, and operators all.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Query, State};
use axum::http::Method;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use quorate_model::admin::{AbsentPerson, DeputyList};
use quorate_service::api::Names;
use serde_json::json;

use super::moves::Who;
use super::new_request;
use super::reassign::assignee;
use super::work::own_name;
use crate::Web;
use crate::error::PageError;
use crate::form::Posted;
use crate::frame::{Frame, Section, html};
use crate::time::{Clock, Moment};
use crate::visitor::Visitor;

const PATH: &str = "/admin/v1/deputies";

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
        let moment = |text: &str| clock.moment(Timestamp::parse(text).unwrap_or_default());
        let deputy = Who::new(if absence.deputy.group.is_some() { "group" } else { "" }, absence.deputy.name());
        let (name, since) = (names.of(&person), moment(&absence.since));
        Self { person, name, deputy: deputy.named(names), since, until: absence.until.as_deref().map(moment) }
    }
}

async fn page(web: &Web, visitor: &Visitor, list: DeputyList, person: Option<&str>) -> Result<Response, PageError> {
    let names = web.tools.names(&visitor.caller.org).await;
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
    let list = web.admin(&visitor.caller, Method::GET, PATH, None).await?;
    page(&web, &visitor, list, form.filled("person")).await
}

/// The start of the day in a field, or its end, at the visitor's place.
fn day(form: &Posted, field: &str, clock: &Clock, is_end: bool) -> Result<Option<String>, PageError> {
    let Some(text) = form.filled(field) else { return Ok(None) };
    let unreadable = || PageError::refused("invalid", "Write each day like this: 2026-01-31.");
    Ok(Some(clock.midnight(text.trim(), is_end).ok_or_else(unreadable)?.to_string()))
}

async fn set(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let form: Posted = form.into_iter().collect();
    let deputy = assignee(&form).ok_or_else(|| PageError::refused("invalid", "Name who gets the work."))?;
    let (since, until) = (day(&form, "first", &visitor.clock, false)?, day(&form, "last", &visitor.clock, true)?);
    let body = json!({ "person": form.filled("person"), "deputy": deputy, "since": since, "until": until }).to_string();
    let list: DeputyList =
        web.change(&visitor.caller, (Method::PUT, PATH), form.one("request").unwrap_or_default(), body).await?;
    if list.warnings.is_empty() {
        return Ok(Redirect::to("/deputies").into_response());
    }
    page(&web, &visitor, list, None).await
}

async fn remove(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Redirect, PageError> {
    let form: Posted = form.into_iter().collect();
    let (body, key) = (json!({ "person": form.filled("person") }).to_string(), form.one("request").unwrap_or_default());
    let _: DeputyList = web.change(&visitor.caller, (Method::POST, "/admin/v1/deputies/remove"), key, body).await?;
    Ok(Redirect::to("/deputies"))
}
