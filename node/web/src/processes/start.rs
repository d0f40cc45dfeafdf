//! Starts a run with a form for the inputs of the process.

use std::sync::Arc;

use agentprocess::json::Object;
use agentprocess::{IssueList, Target};
use askama::Template;
use axum::extract::{Form, FromRequest as _, Path, Query, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_http::http::body::BodyReader;
use quorate_http::http::upload::is_multipart;
use quorate_model::sentence::{Consequence, leads_to};
use quorate_model::view::RunView;
use quorate_statemachine::catalog::read::VersionRow;
use quorate_statemachine::rights;
use quorate_statemachine::shard::data::hex;
use sha2::{Digest, Sha256};

use super::steps::due;
use super::{Head, catalog, version, words};
use crate::Web;
use crate::decide::receive;
use crate::error::PageError;
use crate::form::{self, Field, FormData};
use crate::frame::{Frame, Section, html};
use crate::tour::Guide;
use crate::visitor::{Visitor, new_request};

#[derive(Template)]
#[template(path = "start.html")]
#[expect(clippy::struct_excessive_bools, reason = "each shows one part of the page")]
struct Start {
    frame: Frame,
    guide: Option<Guide>,
    process: Head,
    request: String,
    fields: Vec<Field>,
    has_files: bool,
    is_restricted: bool,
    is_test: bool,
    /// Who does the first step, and its name.
    first: Consequence,
    due: Option<String>,
    systems: String,
    /// Issues that belong to no field.
    issues: Vec<String>,
    has_issues: bool,
    /// The run that has the same key (RUN-KEY).
    open_run: Option<String>,
    /// Whose answers the browser keeps.
    keeper: String,
    /// Whether the page shows a form that was sent.
    is_sent: bool,
    /// The list of people to pick from, as safe HTML.
    people: String,
    /// The version for which the form was sent, if it is retired now.
    replaced: Option<u32>,
    /// The labels and texts of answers that this form has no field for.
    outdated: Vec<(String, String)>,
}

/// A link can fill in the form, such as `?mode=test`, or `?from=RUN` for the inputs of an earlier run.
pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    Query(pairs): Query<Vec<(String, String)>>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let row = version(&catalog(&web).await?, &visitor, &name, None)?;
    let mut posted: FormData = pairs.into_iter().collect();
    if let Some(earlier) = posted.one("from") {
        let earlier = web.get_run(&visitor.caller, earlier).await?;
        posted =
            form::posted(&row.process.inputs.source.clone().unwrap_or_default(), &earlier.data.inputs, &visitor.clock);
        posted.add("mode".to_owned(), earlier.run.mode);
    }
    Ok(html(&page(&web, &visitor, &row, &posted, &[]).await?))
}

async fn page(
    web: &Web,
    visitor: &Visitor,
    row: &VersionRow,
    posted: &FormData,
    issues: &[String],
) -> Result<Start, PageError> {
    let process = &row.process;
    let access = web.api.bindings(&visitor.caller.org, &process.name).await?.rules.access;
    rights::start(&visitor.caller, &process.name, &access).map_err(quorate_proto::Refusal::from)?;
    let inputs = process.inputs.source.clone().unwrap_or_default();
    let people = form::address_list(web, visitor, &inputs).await;
    let mut fields = form::fields(&inputs, posted, ("inputs", issues), &visitor.clock);
    let files = web.api.start_fields(&visitor.caller.org, &process.name, Some(row.number)).await?.files;
    form::ask_for_files(web, &visitor.caller, &files, posted, &mut fields).await?;
    let is_shown = |issue: &String| {
        let of_field = |field: &Field| !field.issues.is_empty() && issue.starts_with(&format!("inputs.{}", field.name));
        fields.iter().any(of_field)
    };
    Ok(Start {
        systems: process.systems.join(", "),
        has_files: !files.is_empty(),
        is_restricted: access.readers.is_some(),
        guide: Guide::for_start(visitor, &process.name),
        frame: visitor.frame(&format!("Start {}", visitor.clock.titles.process(&process.name)), Section::Processes),
        process: Head::new(row, &access, visitor, "start"),
        request: new_request(),
        is_test: posted.one("mode") == Some("test"),
        first: leads_to(process, &visitor.clock.titles, Target::Step(0)),
        due: process.steps.first().and_then(due).map(words::span),
        issues: issues.iter().filter(|issue| !is_shown(issue)).cloned().collect(),
        has_issues: !issues.is_empty(),
        keeper: form::keeper(&visitor.caller, &access),
        is_sent: posted.one("request").is_some(),
        fields,
        people,
        replaced: None,
        open_run: None,
        outdated: Vec::new(),
    })
}

pub(super) async fn start(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    request: Request,
) -> Result<Response, PageError> {
    let bodies = request.extensions().get::<Arc<BodyReader>>().filter(|_| is_multipart(request.headers())).cloned();
    let (mut posted, refused_files) = match bodies {
        Some(bodies) => receive(&web, &visitor.caller, "", &bodies, request).await?,
        None => match Form::<Vec<(String, String)>>::from_request(request, &()).await {
            Ok(Form(pairs)) => (pairs.into_iter().collect(), Vec::new()),
            Err(rejection) => return Ok(rejection.into_response()),
        },
    };
    // The version that the person saw. Its fields may differ from those of a newer one.
    let number = posted.one("version").and_then(|text| text.parse().ok());
    let row = version(&catalog(&web).await?, &visitor, &name, number)?;
    if posted.changes_rows() || !refused_files.is_empty() {
        return again(&web, &visitor, &row, posted, &refused_files).await;
    }
    let declared = row.process.inputs.source.clone().unwrap_or_default();
    let inputs = form::read(&declared, &posted, &visitor.clock);
    let warnings = if row.retired {
        Vec::new()
    } else {
        form::warn_of_strangers(&web, &visitor, ("inputs", &declared), &mut posted).await?
    };
    if !warnings.is_empty() {
        let mut issues = IssueList::default();
        row.process.inputs.validate("inputs", &inputs, &mut issues);
        return again(&web, &visitor, &row, posted, &[issues.into_vec(), warnings].concat()).await;
    }
    let mode = if posted.one("mode") == Some("test") { "test" } else { "live" };
    let mut arguments = Object::new();
    arguments.set("process", name).set("version", u64::from(row.number)).set("inputs", inputs).set("mode", mode);
    // A double click starts one run. Somebody who goes back and sends other values starts another one.
    let content = hex(&Sha256::digest(arguments.to_string())[..8]);
    arguments.set("requestId", format!("{}-{content}", posted.one("request").unwrap_or_default()));
    let started = web.call::<RunView>(&visitor.caller, "start_run", &arguments).await;
    match started {
        Ok(started) => Ok(Redirect::to(&format!("/runs/{}", started.run.id)).into_response()),
        Err(PageError::Refused(error)) if error.issues.first().is_some_and(|issue| issue == "key_in_use") => {
            let open_run = error.issues.get(1).cloned();
            let form = Start { open_run, ..page(&web, &visitor, &row, &posted, &[error.message]).await? };
            Ok((StatusCode::CONFLICT, html(&form)).into_response())
        }
        Err(PageError::Refused(error)) if matches!(&*error.code, "invalid" | "not_found") => {
            let issues = if error.issues.is_empty() { vec![error.message] } else { error.issues };
            again(&web, &visitor, &row, posted, &issues).await
        }
        Err(error) => Err(error),
    }
}

/// The form with its answers. If its version was retired meanwhile, it is the form of the latest one.
async fn again(
    web: &Web,
    visitor: &Visitor,
    row: &VersionRow,
    mut posted: FormData,
    issues: &[String],
) -> Result<Response, PageError> {
    if !row.retired {
        let status = if issues.is_empty() { StatusCode::OK } else { StatusCode::UNPROCESSABLE_ENTITY };
        return Ok((status, html(&page(web, visitor, row, &posted, issues).await?)).into_response());
    }
    let latest = version(&catalog(web).await?, visitor, &row.process.name, None)?;
    let old = row.process.inputs.source.clone().unwrap_or_default();
    let new = latest.process.inputs.source.clone().filter(|_| !latest.retired).unwrap_or_default();
    let outdated = form::take_outdated(&old, &new, &mut posted);
    let page = Start { replaced: Some(row.number), outdated, ..page(web, visitor, &latest, &posted, &[]).await? };
    Ok((StatusCode::CONFLICT, html(&page)).into_response())
}
