//! The comments of a run, with the form to ask a question or to answer one.

use std::sync::Arc;

use askama::Template;
use axum::extract::{Path, Query, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::FoundRun;
use quorate_model::input;
use quorate_model::story::{Story, Wording};
use quorate_model::view::Change;
use quorate_proto::comment::COMMENT_CHARS_MAX;
use quorate_proto::released_texts::EVIDENCE_ISSUE;
use quorate_service::operations::NewComment;
use serde::Deserialize;
use serde_json::json;

use super::send::{Bodies, receive};
use super::upload::Limit;
use crate::Web;
use crate::backend::read_view;
use crate::error::PageError;
use crate::form::{FormData, people_list};
use crate::frame::{Frame, Section, html};
use crate::item::run::Run;
use crate::story::{Entry, Reader, cited_files};
use crate::visitor::{Visitor, new_request};

#[derive(Deserialize)]
pub(super) struct Purpose {
    /// The work item that a question is about.
    item: Option<String>,
    sent: Option<String>,
}

#[derive(Template)]
#[template(path = "comments.html")]
struct Page {
    frame: Frame,
    run: FoundRun,
    name: String,
    purpose: Purpose,
    comments: Vec<Entry>,
    /// Who waits for the visitor's answer.
    asked_by: Option<String>,
    is_restricted: bool,
    to: String,
    text: String,
    /// The id and name of the file of a form that was refused.
    file: Option<(String, String)>,
    /// The address of which the visitor was warned.
    warned: String,
    issues: Vec<String>,
    limit: Limit,
    /// The list of people to pick from, as safe HTML.
    people: String,
    request: String,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Query(purpose): Query<Purpose>,
) -> Result<Response, PageError> {
    let run = Run::read(&web, &visitor.caller, &run).await?;
    Ok(html(&page(&web, &visitor, &run, purpose, &FormData::default()).await?))
}

async fn page(web: &Web, visitor: &Visitor, run: &Run, purpose: Purpose, posted: &FormData) -> Result<Page, PageError> {
    let (caller, clock, id) = (&visitor.caller, &visitor.clock, run.id()?);
    let (found, journal) = tokio::try_join!(web.api.find_run(caller, id), web.api.long_journal(caller, id, None))?;
    let mut changes: Vec<Change> = journal.changes.iter().map(read_view).collect::<Result<_, _>>()?;
    changes.retain(|change| change.comment().is_some());
    let names = web.names(&caller.org).await;
    let story = Story::of_part(&changes, Wording { name: &|who| names.of(who), time: clock });
    let files = web.api.file_infos(&caller.org, &cited_files(&story)).await?;
    let reader = Reader { view: &run.view, process: None, clock, files: &files, names: &names, tables: 0.into() };
    let comments = story.entries.iter().map(|entry| reader.entry(entry)).collect();
    let uploaded: Vec<_> = posted.all("uploaded").iter().filter_map(|file| file.parse().ok()).collect();
    let (mut to, mut people) = (posted.one("to").map(str::to_owned), String::new());
    if purpose.item.is_some() {
        people = people_list(web, visitor).await;
        if to.is_none() && !found.started_by_agent && found.started_by != caller.id {
            let known =
                web.operations.colleagues(&visitor.human()?).await?.into_iter().find(|it| it.id == found.started_by);
            to = Some(known.and_then(|requester| requester.address).unwrap_or_else(|| found.started_by.clone()));
        }
    }
    Ok(Page {
        frame: visitor.frame(&format!("Comments: {}", run.name()), Section::Runs),
        name: run.name(),
        purpose,
        comments,
        asked_by: found
            .questions
            .iter()
            .find(|question| question.is_for(caller))
            .map(|question| names.of(&question.by)),
        is_restricted: web.api.bindings(&caller.org, &found.process).await?.rules.access.readers.is_some(),
        to: to.unwrap_or_default(),
        text: posted.one("text").unwrap_or_default().to_owned(),
        file: web.api.citable_files(caller, &uploaded).await?.pop_first().map(|(id, info)| (id, info.name)),
        warned: posted.one("warned").unwrap_or_default().to_owned(),
        issues: Vec::new(),
        limit: Limit::read(web, visitor).await?,
        people,
        request: new_request(),
        run: found,
    })
}

pub(super) async fn send(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run_id): Path<String>,
    Query(purpose): Query<Purpose>,
    bodies: Bodies,
    request: Request,
) -> Result<Response, PageError> {
    let run = Run::read(&web, &visitor.caller, &run_id).await?;
    let (mut posted, issues) = receive(&web, &visitor.caller, &run_id, &bodies, request).await?;
    let mut issues: Vec<_> = issues.iter().map(|issue| issue.trim_start_matches(EVIDENCE_ISSUE).to_owned()).collect();
    // A new file replaces that of an earlier try.
    let file = posted.all("uploaded").last().cloned();
    posted.set("uploaded".to_owned(), file.clone().unwrap_or_default());
    let (human, id, to) = (visitor.human()?, run.id()?, input::person(posted.one("to").unwrap_or_default()));
    let is_unchecked =
        purpose.item.is_some() && agentprocess::is_valid_person(&to) && posted.one("warned") != Some(&to);
    if is_unchecked
        && to != run.view.run.started_by
        && web.dev_people.iter().all(|person| person.name != to)
        && !web.operations.strangers(&human, [to.clone()].into()).await?.is_empty()
    {
        issues.push(format!("Nobody has signed in as {to}. Correct the address, or send the form again to use it."));
        posted.set("warned".to_owned(), to.clone());
    }
    if issues.is_empty() {
        let text = posted.one("text").unwrap_or_default().to_owned();
        let new = NewComment { text, file, question: purpose.item.clone().map(|item| (item, to)) };
        let change = visitor.form_change(
            posted.one("request").unwrap_or_default(),
            json!(["comment", run_id, new.text, new.file, new.question]),
        );
        match web
            .change(change, async move |operations, change| operations.comment(&human, change, id, new).await)
            .await
        {
            Ok(()) => {
                let page = purpose.item.map_or_else(|| "comments?sent=yes".to_owned(), |item| format!("items/{item}"));
                return Ok(Redirect::to(&format!("/runs/{id}/{page}")).into_response());
            }
            Err(PageError::Refused(error)) if error.issues.is_empty() || error.code != "invalid" => {
                issues.push(error.message);
            }
            Err(PageError::Refused(error)) => issues = error.issues,
            Err(error) => return Err(error),
        }
    }
    let mut page = Page { issues, ..page(&web, &visitor, &run, purpose, &posted).await? };
    // If the outcome is unknown, the same form counts once.
    posted.one("request").unwrap_or_default().clone_into(&mut page.request);
    Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response())
}

impl Page {
    /// Whether the run has not ended.
    fn is_open(&self) -> bool {
        matches!(&*self.run.state, "active" | "waiting")
    }

    #[expect(clippy::unused_self, reason = "templates call methods only")]
    fn chars_max(&self) -> usize {
        COMMENT_CHARS_MAX
    }
}
