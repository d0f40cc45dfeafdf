//! Turns the ticks and corrections of a form into operations. The shard judges them.

use std::collections::BTreeSet;

use quorate_model::admin::{ApproveSomeRequest, CorrectRequest, ErrorDetails};
use quorate_model::view::Actions;
use quorate_model::view::actions::Action;
use quorate_model::view::allowed::corrected_value;
use quorate_proto::WorkItemId;
use quorate_proto::actions::ActionsOf;
use quorate_service::operations::Human;
use serde_json::json;

use super::approval::informed_caller;
use crate::Web;
use crate::actions::controls::{OpenCorrection, parse_key};
use crate::error::PageError;
use crate::form::FormData;
use crate::visitor::Visitor;

/// The choice that approves the ticked actions. Unlike `approved`, it does not take a form without ticks for “all”.
pub(super) const TICKED: &str = "ticked";
/// Carries the positions of the unticked actions to the page after a correction, where actions have new numbers.
pub(super) const UNTICKED: &str = "unticked";

/// Returns the actions that approving will make.
pub(super) fn open_actions(actions: &Actions) -> impl Iterator<Item = &Action> {
    actions.actions.iter().filter(|action| action.state == "open")
}

pub(super) fn has_ticks(posted: &FormData) -> bool {
    posted.one("decision") == Some(TICKED) || posted.one("action").is_some()
}

pub(super) fn unticked(actions: &Actions, posted: &FormData) -> BTreeSet<u32> {
    let numbers = open_actions(actions).map(|action| action.action);
    if has_ticks(posted) {
        let ticked = ticked(posted);
        return numbers.filter(|number| !ticked.contains(number)).collect();
    }
    let positions = posted.one(UNTICKED).unwrap_or_default().split('.');
    let positions: BTreeSet<usize> = positions.filter_map(|position| position.parse().ok()).collect();
    numbers.enumerate().filter_map(|(position, number)| positions.contains(&position).then_some(number)).collect()
}

fn ticked(posted: &FormData) -> BTreeSet<u32> {
    posted.all("action").iter().filter_map(|number| number.parse().ok()).collect()
}

/// The value of [`UNTICKED`] for a form of this item, which can be closed.
pub(super) async fn unticked_positions(
    web: &Web,
    visitor: &Visitor,
    item: &str,
    posted: &FormData,
) -> Result<String, PageError> {
    if !has_ticks(posted) {
        return Ok(String::new());
    }
    let (actions, ticked) = (read(web, visitor, item).await?, ticked(posted));
    let offered = actions.actions.iter().filter(|action| matches!(&*action.state, "open" | "not_made"));
    let unticked = offered.enumerate().filter(|(_, action)| !ticked.contains(&action.action));
    Ok(unticked.map(|(position, _)| position.to_string()).collect::<Vec<_>>().join("."))
}

/// The key of the argument to correct, and its new value as typed.
pub(super) fn correction(posted: &FormData) -> Option<(&str, &str)> {
    [("correct", "new"), ("restore", "old")].into_iter().find_map(|(button, field)| {
        let key = posted.one(button)?;
        Some((key, posted.one(&format!("{field}.{key}"))?))
    })
}

pub(super) fn editing(posted: &FormData) -> Option<OpenCorrection> {
    match correction(posted) {
        Some((key, typed)) => Some(OpenCorrection { key: key.to_owned(), typed: Some(typed.to_owned()) }),
        None => posted.one("show").map(|key| OpenCorrection { key: key.to_owned(), typed: None }),
    }
}

pub(super) async fn correct(web: &Web, visitor: &Visitor, item: &str, posted: &FormData) -> Result<(), PageError> {
    let refuse = |message: &str| refused("correction", message);
    let (key, typed) = correction(posted).unwrap_or_default();
    let (action, pointer) = parse_key(key).ok_or_else(|| refuse("The form names no argument to correct."))?;
    let actions = read(web, visitor, item).await?;
    let value = corrected_value(&actions, action, pointer, typed, &visitor.clock).map_err(|why| refuse(&why))?;
    let request =
        CorrectRequest { snapshot: snapshot(posted), action, pointer: pointer.to_owned(), value, note: note(posted) };
    let change = visitor.form_change(posted.one("request").unwrap_or_default(), json!(["correct", item, request]));
    let (human, item) = (informed(visitor, posted)?, item.to_owned());
    let sent = web.change(change, async move |operations, id| operations.correct(&human, id, &item, request).await);
    sent.await.map(drop).map_err(|error| at_control("correction", error))
}

/// The actions that the form leaves out. The shard would drop their dependants, too, but the button has counted those.
pub(super) async fn left_out(
    web: &Web,
    visitor: &Visitor,
    item: &str,
    posted: &FormData,
) -> Result<BTreeSet<u32>, PageError> {
    let actions = read(web, visitor, item).await?;
    if ticked(posted).is_empty() || actions.too_large.is_some() {
        return Err(refused("allows", "Nothing is ticked. Tick an action, or reject all."));
    }
    let unticked = unticked(&actions, posted);
    for kept in open_actions(&actions).filter(|action| !unticked.contains(&action.action)) {
        if let Some(needed) = kept.needs.iter().find(|needed| unticked.contains(needed)) {
            let message = format!("Action {} needs action {needed}. Tick both, or leave out both.", kept.action);
            return Err(refused("allows", &message));
        }
    }
    Ok(unticked)
}

pub(super) async fn approve_some(
    web: &Web,
    visitor: &Visitor,
    item: &str,
    posted: &FormData,
    left_out: BTreeSet<u32>,
) -> Result<(), PageError> {
    let request =
        ApproveSomeRequest { snapshot: snapshot(posted), leave_out: Vec::from_iter(left_out), note: note(posted) };
    let change = visitor.form_change(posted.one("request").unwrap_or_default(), json!(["approve_some", item, request]));
    let (human, item) = (informed(visitor, posted)?, item.to_owned());
    let sent =
        web.change(change, async move |operations, id| operations.approve_some(&human, id, &item, request).await);
    sent.await.map(drop).map_err(|error| at_control("allows", error))
}

/// Whether an item was approved with other actions than this form has ticked, such as in another tab.
pub(super) async fn has_other_ticks(
    web: &Web,
    visitor: &Visitor,
    item: &str,
    posted: &FormData,
) -> Result<bool, PageError> {
    if !has_ticks(posted) {
        return Ok(false);
    }
    let approved: BTreeSet<_> = read(web, visitor, item).await?.actions.iter().map(|action| action.action).collect();
    Ok(approved != ticked(posted))
}

async fn read(web: &Web, visitor: &Visitor, item: &str) -> Result<Actions, PageError> {
    let id: WorkItemId = item.parse().map_err(|_| PageError::not_found("This run has no such item."))?;
    Ok(web.api.actions(&visitor.caller, ActionsOf { run: id.run, item: Some(id.number) }).await?)
}

fn informed(visitor: &Visitor, posted: &FormData) -> Result<Human, PageError> {
    let caller = informed_caller(&visitor.caller, posted).map(Into::into);
    Ok(Human::new(caller.as_ref().unwrap_or(&visitor.caller))?)
}

fn snapshot(posted: &FormData) -> String {
    posted.one("snapshot").unwrap_or_default().to_owned()
}

fn note(posted: &FormData) -> Option<String> {
    posted.filled("note").map(|note| note.replace("\r\n", "\n"))
}

/// The page shows the message with a link to this control.
fn refused(control: &str, message: &str) -> PageError {
    let issues = vec![format!("{control}: {message}")];
    PageError::Refused(ErrorDetails { code: "invalid".to_owned(), message: message.to_owned(), issues })
}

fn at_control(control: &str, error: PageError) -> PageError {
    if let PageError::Refused(details) = &error
        && (details.code == "invalid" || details.issues == ["step_open"] || details.issues == ["step_done"])
        && !details.issues.iter().any(|issue| issue.starts_with("note:"))
    {
        return refused(control, &details.message);
    }
    error
}
