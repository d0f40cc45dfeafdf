//! The ways in which people approve: from the text of a work item, on its page, several at once, or as a deputy.

use std::sync::Arc;

use agentprocess::time::Span;
use quorate_model::admin::SetDeputyRequest;
use quorate_proto::actions::ActionsOf;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Reassign, WorkItemId};
use quorate_service::operations::Human;
use serde_json::{Value, json};

use super::shown::Shown;
use super::{ABSENT, CONTROLLER, TREASURER, treasurer};
use crate::clients::call::Call;
use crate::clients::owner::operate;
use crate::clients::repairs::send;
use crate::clients::{OPERATOR, caller};
use crate::dice::dice;
use crate::invariants::actions;
use crate::invariants::bank::{self, Approval};
use crate::report;
use crate::rules::numbers_in;
use crate::world::world;

/// Of one row in the table. An action with a long note does not fit.
const ROW_BYTES_MAX: u64 = 4096;

fn address(person: &str) -> String {
    format!("{person}@example.com")
}

fn id_of(item: &Value) -> WorkItemId {
    item["id"].as_str().and_then(|id| id.parse().ok()).expect("the id of a work item")
}

fn actions_of(item: &Value) -> ActionsOf {
    let WorkItemId { run, number } = id_of(item);
    ActionsOf { run, item: Some(number) }
}

/// Somebody who may decide the item.
pub fn of_item(item: &Value) -> &'static str {
    let assignee = [CONTROLLER, ABSENT].into_iter().find(|person| item["assignedTo"]["person"] == address(person));
    assignee.unwrap_or_else(|| if world().setup.has_actions && dice().percent(50) { CONTROLLER } else { TREASURER })
}

/// Reads what the item allows, and tells the bank that she approves it.
pub async fn announce(person: &'static str, view: &'static Value, item: &'static Value) -> Option<()> {
    let shown = if person == CONTROLLER {
        let (node, of) = (dice().any(&world().nodes())?, actions_of(item));
        let page = node.ask(|node| async move { node.api.actions(&caller(person), of).await }).await.ok()?.ok()?;
        Shown::on_page(item, page)?
    } else {
        Shown::in_text(item)
    };
    tell_bank(view, item, shown)
}

/// Opens the page of an escalation.
pub async fn read_question(person: &'static str, item: &'static Value) -> Option<()> {
    let (node, id) = (dice().any(&world().nodes())?, id_of(item));
    let view = node.ask(|node| async move { node.api.find_run(&caller(person), id.run).await }).await.ok()?.ok()?;
    let kinds = serde_json::json!(view.offers)[id.to_string()]["question"].take();
    actions::check_kind(item["escalation"]["note"].as_str()?, kinds.as_array()?);
    Some(())
}

fn tell_bank(view: &'static Value, item: &'static Value, shown: Shown) -> Option<()> {
    let approval = Approval { step: item["stepId"].as_str()?, item: id_of(item).number, seen: numbers_in(view), shown };
    bank::approve(view["run"]["id"].as_str()?, approval);
    Some(())
}

/// Approves this item and the oldest ones of the inbox, except those that the table cannot show.
pub async fn approve_several(view: &'static Value, item: &'static Value) -> Option<()> {
    let inbox = Call::read(CONTROLLER, "get_work", json!({ "limit": 3 })).send().await?["items"].as_array()?;
    let mut chosen = vec![(view, item)];
    for work in inbox.iter().filter(|work| work["workItem"]["kind"] == "approve" && work["runId"] != view["run"]["id"])
    {
        chosen.push((treasurer::read(work["runId"].as_str()?).await?, &work["workItem"]));
    }
    // The run's data must be that of the item's snapshot.
    chosen.retain(|(view, item)| view["workItems"][0]["snapshot"] == item["snapshot"]);
    let wanted: Vec<_> = chosen.iter().map(|(_, item)| actions_of(item)).collect();
    let node = dice().any(&world().nodes())?;
    let table =
        node.ask(|node| async move { node.api.actions_of_several(&caller(CONTROLLER), &wanted, ROW_BYTES_MAX).await });
    let mut table = table.await.ok()?.ok()?;
    let count = u32::try_from(chosen.len()).ok()?;
    for (view, item) in chosen {
        let Some(shown) = table.remove(&actions_of(item)).and_then(|row| Shown::on_page(item, row)) else { continue };
        tell_bank(view, item, shown)?;
        let person = Human::new(&Arc::new(caller(CONTROLLER))).ok()?;
        let seen = (item["id"].as_str()?.to_owned(), item["snapshot"].as_str()?.to_owned());
        report::note(format_args!("{CONTROLLER} approves {} among {count}", seen.0));
        let approved =
            operate(move |operations, _, id| async move { operations.approve_among(&person, id, seen, count).await });
        if approved.await.is_ok() {
            report::count("event", "ApprovedAmongSeveral");
        }
    }
    Some(())
}

/// Gives the item to somebody who is away, so that her deputy gets it.
pub async fn leave_to_deputy(item: &Value) -> Option<()> {
    let now = world().now();
    let request = SetDeputyRequest {
        person: Some(address(ABSENT)),
        deputy: Assigned::Person(address(CONTROLLER)).into(),
        since: Some(now.to_string()),
        until: Some(now.plus(Span(60_000)).to_string()),
    };
    let named =
        operate(move |operations, operator, id| async move { operations.set_deputy(&operator, id, request).await });
    named.await.ok()?;
    let (item, to) = (id_of(item), Assigned::Person(address(ABSENT)));
    let change = Reassign { item, to, reason: "absent".to_owned(), announced: 1 };
    send(OPERATOR, item.run, WriteAction::Reassign(Box::new(change))).await
}
