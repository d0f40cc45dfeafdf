//! Work items that somebody has decided.

use agentprocess::Target;
use askama::Template;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use quorate_model::sentence::{after, leads_to, list};
use quorate_model::view::ClosedItem;
use quorate_proto::question::Answer;
use quorate_proto::views::Closing;
use quorate_proto::{Caller, WorkItemId};
use serde::Deserialize;

use super::run::Run;
use crate::actions::CallList;
use crate::backend::{Web, read_view};
use crate::error::PageError;
use crate::frame::{Frame, Section};
use crate::visible::visible_html;
use crate::visitor::Visitor;

/// The decision that closes an item without deciding it, since its actions have changed.
pub(crate) const CORRECTED: &str = "corrected";

/// The query of the page that opens after a decision.
#[derive(Deserialize)]
pub(crate) struct AfterDecision {
    /// The work item that the person has just decided.
    decided: Option<String>,
}

/// What a person has just done: “You approved Northwind. Outcome: onboarded”.
pub(crate) struct DecisionConfirmation {
    pub(crate) act: String,
    pub(crate) name: String,
    /// What happened after the decision. Empty if that is not known.
    pub(crate) then: String,
}

/// How a work item was closed.
pub(crate) struct ClosedWorkItem(ClosedItem);

impl ClosedWorkItem {
    /// Reads a closed work item. Returns `None` if it is open, or there is no such item.
    pub(crate) async fn read(web: &Web, caller: &Caller, item: &str) -> Result<Option<Self>, PageError> {
        web.api.closed_item(caller, item).await?.map(|closed| read_view(&closed).map(Self)).transpose()
    }

    /// Whether this is the effect of the caller's `decision`. A check can hold completed work.
    pub(crate) fn is_by(&self, caller: &Caller, decision: Option<&str>) -> bool {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the others have the name of their decision")]
        let what = match &self.0.what {
            Closing::Submitted => Answer::Complete.as_str(),
            Closing::LeftOut => Answer::Approve.as_str(),
            Closing::Answered => Answer::Return.as_str(),
            other => other.as_str(),
        };
        self.0.by == caller.id && decision == Some(what)
    }

    pub(crate) fn is_amended(&self) -> bool {
        matches!(self.0.what, Closing::Corrected | Closing::LeftOut)
    }

    /// The address of the open item that has taken the place of an amended one.
    pub(crate) fn successor(&self, run: &Run) -> Option<String> {
        let item = run.view.work_items.iter().find(|item| self.is_amended() && item.step_id == self.0.step)?;
        Some(format!("/runs/{}/items/{}", run.view.run.id, item.id))
    }

    /// Who has the amended actions now. Empty if no approval is open.
    fn after_amendment(&self, run: &Run) -> String {
        if self.successor(run).is_some() {
            return "It is not approved yet".to_owned();
        }
        let process = &run.version.process;
        let open = run.view.work_items.iter().filter(|item| item.kind == "approve");
        let steps = open.filter_map(|item| process.step_index(&item.step_id));
        let names: Vec<_> = steps.map(|step| leads_to(process, &run.titles, Target::Step(step)).name).collect();
        if names.is_empty() { String::new() } else { format!("Next to approve: {}", list(&names)) }
    }

    /// What the person did to the run, and what it leads to.
    fn act(&self, run: &Run) -> (&'static str, String) {
        let act = match self.0.what {
            Closing::Approved => "approved",
            Closing::Rejected => "rejected",
            Closing::Returned => "returned",
            Closing::Skipped => "skipped an action of",
            Closing::ExecutedByHand => "recorded an action by hand for",
            Closing::Answered => "allowed a call of",
            Closing::Corrected => return ("corrected an action of", self.after_amendment(run)),
            Closing::LeftOut => return ("left out actions of", self.after_amendment(run)),
            Closing::Failed => "ended",
            Closing::Cancelled => "cancelled",
            Closing::Submitted | Closing::Withdrawn | Closing::Other(_) => "completed",
        };
        let then = run
            .version
            .process
            .step_index(self.0.step.as_str())
            .and_then(|step| after(&run.version.process, &run.titles, step, self.0.what.as_str()));
        (act, then.map_or_default(|then| then.to_string()))
    }
}

impl Web {
    /// What the caller has just decided. `None` if another person closed the item, or the server cannot tell now.
    pub(crate) async fn done(&self, caller: &Caller, after: &AfterDecision) -> Option<DecisionConfirmation> {
        let item = after.decided.as_deref()?;
        let id: WorkItemId = item.parse().ok()?;
        let closed = ClosedWorkItem::read(self, caller, item).await.ok()??;
        if closed.0.by != caller.id {
            return None;
        }
        let run = Run::read(self, caller, &id.run.to_string()).await.ok()?;
        let (act, then) = closed.act(&run);
        Some(DecisionConfirmation { act: act.to_owned(), name: run.name(), then })
    }
}

#[derive(Template)]
#[template(path = "decided.html")]
struct DecidedPage {
    frame: Frame,
    run: String,
    /// Who decided: “You” or the person's name.
    who: String,
    act: &'static str,
    /// The name of the run.
    what: String,
    step: String,
    when: String,
    then: String,
    note: String,
    /// The note of a person who came too late to decide.
    unused_note: Option<String>,
    next: Option<String>,
    is_amended: bool,
    successor: Option<String>,
    /// The actions that the work item showed.
    actions: Option<CallList>,
}

/// The page for a person who comes too late.
pub(crate) async fn page(
    web: &Web,
    visitor: &Visitor,
    run: &Run,
    item: &str,
    unused_note: Option<&str>,
) -> Result<Response, PageError> {
    let closed = ClosedWorkItem::read(web, &visitor.caller, item).await?;
    let closed = closed.ok_or_else(|| PageError::not_found("This run has no such item."))?;
    let name = web.names(&visitor.caller.org).await.of(&closed.0.by);
    let (who, has) = if closed.0.by == visitor.caller.id { ("You", "have") } else { (name.as_str(), "has") };
    #[expect(clippy::wildcard_enum_match_arm, reason = "all others are decisions")]
    let heading = match closed.0.what {
        Closing::Withdrawn => "This is no longer needed".to_owned(),
        Closing::Cancelled => format!("{who} {has} cancelled this run"),
        Closing::Corrected | Closing::LeftOut => format!("{who} {has} changed this proposal"),
        _ => format!("{who} {has} decided this already"),
    };
    let (act, then) = closed.act(run);
    let at = agentprocess::time::Timestamp::parse(closed.0.at.as_str());
    let id = item.parse::<WorkItemId>().map_err(|_| PageError::not_found("This run has no such item."))?;
    let page = DecidedPage {
        actions: CallList::of_run(web, visitor, id.run, Some(id.number)).await?,
        frame: visitor.frame(&heading, Section::Inbox),
        run: run.view.run.id.clone(),
        who: who.to_owned(),
        act,
        what: run.name(),
        step: run.titles.step(&closed.0.step),
        when: at.map_or_default(|at| visitor.clock.exact(at).text),
        then,
        note: closed.0.note.clone().unwrap_or_default(),
        unused_note: unused_note.map(str::to_owned),
        is_amended: closed.is_amended(),
        successor: closed.successor(run),
        next: web.next_item(&visitor.caller, item).await,
    };
    let status = if unused_note.is_some() { StatusCode::CONFLICT } else { StatusCode::OK };
    Ok((status, visible_html(&page)).into_response())
}
