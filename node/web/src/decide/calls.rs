//! The tool calls of a run, at `/runs/{run}/calls`: an owner says whether one happened, or asks for a second effect.
//!
//! An escalated work item shows this page first if a call holds up its step.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::extract::{Form, Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};
use quorate_model::admin::{CallAnswer, ReconcileCallRequest, ReconcileResult, RecordedCall, RunCalls};
use quorate_proto::bindings::Principal;
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::actions::CallList;
use crate::error::PageError;
use crate::frame::{Frame, Section};
use crate::item::decided::DecisionConfirmation;
use crate::item::run::{Item, Run};
use crate::time::Moment;
use crate::visible::visible_html;
use crate::visitor::{Visitor, new_request};

#[derive(Template)]
#[template(path = "calls.html")]
pub(super) struct CallsPage {
    frame: Frame,
    /// The decision after which this page has opened.
    pub(super) done: Option<DecisionConfirmation>,
    reconciled: Option<ReconcileResult>,
    refused: Option<(String, ReconcileForm)>,
    run: String,
    name: String,
    process: String,
    is_test: bool,
    has_ended: bool,
    /// The calls that wait for an answer.
    asked: Vec<CallCard>,
    others: Vec<CallCard>,
    omitted: u64,
    actions: Option<CallList>,
    /// Who can answer, if the visitor cannot.
    answerers: Option<String>,
    items: Vec<OpenItem>,
    request: String,
}

pub(super) struct CallCard {
    pub(super) found: RecordedCall,
    pub(super) step: String,
    pub(super) at: Moment,
}

/// A work item whose decision can make calls again.
struct OpenItem {
    id: String,
    step: String,
    /// The note of the step's escalation.
    note: Option<String>,
}

#[derive(Clone, Deserialize)]
pub(super) struct ReconcileForm {
    request: String,
    step: String,
    call: u32,
    #[serde(rename = "answer")]
    choice: CallAnswer,
    #[serde(default)]
    note: String,
}

#[derive(Deserialize)]
pub(super) struct AfterAnswer {
    #[serde(rename = "settled")]
    reconciled: Option<ReconcileResult>,
}

impl CallCard {
    pub(super) fn new(found: RecordedCall, run: &Run, visitor: &Visitor) -> Self {
        let at = visitor.clock.exact(Timestamp::parse(&found.at).unwrap_or_default());
        Self { step: run.titles.step(&found.step), at, found }
    }

    /// Whether the visitor can give this answer about the call.
    fn takes(&self, answer: &str) -> bool {
        self.found
            .answers
            .iter()
            .any(|possible| json!(possible) == answer && !self.found.refused.contains_key(possible))
    }

    /// Returns the reasons why the visitor cannot give some answers.
    fn refusals(&self) -> BTreeSet<&str> {
        self.found.refused.values().map(String::as_str).collect()
    }
}

/// Whether it is unreconciled, or has failed in a step that people have now. A retry with the same key takes the place of a failed call.
fn needs_answer(call: &RecordedCall, all: &RunCalls, run: &Run) -> bool {
    let is_escalated = run.view.work_items.iter().any(|item| item.step_id == call.step && item.is_escalated());
    let is_retried =
        all.calls.iter().any(|other| other.key == call.key && other.call > call.call && other.has_reached_tool());
    call.unreconciled || (call.has_failed() && !call.freed && is_escalated && !is_retried)
}

pub(super) fn hold_up(calls: &RunCalls, run: &Run, item: &Item) -> bool {
    let is_asked = |call: &RecordedCall| call.step == item.view.step_id && needs_answer(call, calls, run);
    item.view.candidate().is_none() && calls.calls.iter().any(is_asked)
}

impl CallsPage {
    pub(super) async fn new(web: &Web, visitor: &Visitor, run: &Run, found: &RunCalls) -> Result<Self, PageError> {
        let calls = found.calls.iter().map(|call| CallCard::new(call.clone(), run, visitor));
        let (asked, others) = calls.partition(|call| needs_answer(&call.found, found, run));
        let items = run.view.work_items.iter();
        let items = items.filter(|item| found.calls.iter().any(|call| call.can_come_again(&item.step_id)));
        let items = items.map(|item| OpenItem {
            id: item.id.clone(),
            step: run.titles.step(&item.step_id),
            note: item.escalation.as_ref().map(|escalation| escalation.note.clone()),
        });
        let items = items.collect();
        Ok(Self {
            frame: visitor.frame(&format!("{}: tool calls", run.name()), Section::Inbox),
            done: None,
            reconciled: None,
            refused: None,
            run: run.view.run.id.clone(),
            name: run.name(),
            process: run.titles.process(&run.view.run.process),
            is_test: run.view.run.mode == "test",
            has_ended: run.view.run.ended.is_some(),
            asked,
            others,
            omitted: found.omitted,
            actions: CallList::of_run(web, visitor, run.id()?, None).await?,
            answerers: answerers(web, visitor, run, found).await?,
            items,
            request: new_request(),
        })
    }

    async fn read(web: &Web, visitor: &Visitor, run: &str) -> Result<Self, PageError> {
        let run = Run::read(web, &visitor.caller, run).await?;
        Self::new(web, visitor, &run, &web.api.run_calls(&visitor.caller, run.id()?, None).await?).await
    }

    /// Returns the button text for the answer that a call did not happen.
    fn not_happened(&self) -> &'static str {
        if self.has_ended { "It did not happen" } else { "It did not happen: retry it" }
    }

    /// Returns the note that the visitor typed for an answer that was refused.
    fn typed(&self, call: &CallCard, answer: &str) -> &str {
        let sent = self.refused.as_ref().map(|(_, sent)| sent);
        let is_here = |sent: &&ReconcileForm| {
            sent.step == call.found.step && sent.call == call.found.call && json!(sent.choice) == answer
        };
        sent.filter(is_here).map_or("", |sent| &sent.note)
    }
}

async fn answerers(web: &Web, visitor: &Visitor, run: &Run, found: &RunCalls) -> Result<Option<String>, PageError> {
    let caller = &visitor.caller;
    // Whoever may answer about a call at all may say that it happened.
    let Some(why) = found.calls.iter().find_map(|call| call.refused.get(&CallAnswer::Happened)) else {
        return Ok(None);
    };
    let rules = web.api.bindings(&caller.org, &run.view.run.process).await?.rules;
    let names = web.names(&caller.org).await;
    let owners = rules.access.owners.iter().filter_map(|owner| match owner {
        Principal::Group(who) | Principal::Person(who) | Principal::Identity(who) => Some(run.who(&names, who)),
        Principal::Agent(_) | Principal::Through(..) => None,
    });
    let owners = owners.collect::<Vec<_>>().join(", ");
    Ok(Some(if owners.is_empty() {
        format!("{why} The process has no owners.")
    } else {
        format!("{why} The owners: {owners}.")
    }))
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Query(AfterAnswer { reconciled }): Query<AfterAnswer>,
) -> Result<Response, PageError> {
    Ok(visible_html(&CallsPage { reconciled, ..CallsPage::read(&web, &visitor, &run).await? }))
}

pub(super) async fn send(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(sent): Form<ReconcileForm>,
) -> Result<Response, PageError> {
    let owner = visitor.owner().await?;
    let ReconcileForm { request, step, call, choice, note } = sent.clone();
    let input = ReconcileCallRequest { step, call, answer: choice, note, dry_run: false };
    let change = visitor.form_change(&request, json!(["settle_call", run, input]));
    let target = run.clone();
    let error = match web
        .change(change, async move |operations, id| operations.reconcile_call(&owner, id, &target, input).await)
        .await
    {
        Ok(reconciled) => {
            let result = json!(reconciled.result);
            let address = format!("/runs/{}/calls?settled={}", reconciled.run, result.as_str().unwrap_or_default());
            return Ok(Redirect::to(&address).into_response());
        }
        Err(PageError::Refused(error)) => error,
        Err(error) => return Err(error),
    };
    let status = match error.code.as_str() {
        "invalid" => StatusCode::UNPROCESSABLE_ENTITY,
        "conflict" => StatusCode::CONFLICT,
        "forbidden" => StatusCode::FORBIDDEN,
        _ => return Err(PageError::Refused(error)),
    };
    let page = CallsPage::read(&web, &visitor, &run).await?;
    Ok((status, visible_html(&CallsPage { refused: Some((error.message, sent)), ..page })).into_response())
}
