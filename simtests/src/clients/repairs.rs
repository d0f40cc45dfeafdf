//! People who repair open runs: they reassign work, name deputies, retire versions, and ask to stop runs.

use std::sync::Arc;

use agentprocess::time::Span;
use quorate_model::admin::{ReassignRequest, RemoveDeputyRequest, SetDeputyRequest, StopReason};
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Code, Reassign, RunId, WorkItemId};
use quorate_service::operations::Human;

use super::call::run_id;
use super::owner::{change_id, operate};
use super::processes::NAMES;
use super::{DECIDERS, OPERATOR, caller, recent_run};
use crate::dice::dice;
use crate::report;
use crate::world::{sleep_ms, world};

const PEOPLE: [&str; 2] = ["person-1", "person-2"];

fn any_person() -> Assigned {
    Assigned::Person(format!("{}@example.com", dice().of(&PEOPLE)))
}

fn any_assignee() -> Assigned {
    if dice().percent(80) { any_person() } else { Assigned::Group(DECIDERS.to_owned()) }
}

/// Races with the decision of somebody who has just read the item. Some try it without the right.
pub async fn reassign(item: WorkItemId) -> Option<()> {
    sleep_ms(dice().between(1, 500)).await;
    if dice().percent(30) {
        let request = ReassignRequest {
            items: vec![item.to_string()],
            to: any_assignee().into(),
            reason: "absent".to_owned(),
            dry_run: false,
        };
        return operate(
            move |operations, operator, id| async move { operations.reassign(&operator, id, request).await },
        )
        .await
        .ok();
    }
    // The operation checks the item first. Without that check, more changes reach the shard after the item has changed.
    let by = if dice().percent(70) { OPERATOR } else { dice().of(&PEOPLE) };
    let change = Reassign { item, to: any_assignee(), reason: "absent".to_owned(), announced: dice().of(&[0, 1, 2]) };
    send(by, item.run, WriteAction::Reassign(Box::new(change))).await
}

pub async fn repair() -> Option<()> {
    let reason = "not needed".to_owned();
    let run = run_id(&recent_run()?)?;
    match dice().between(1, 8) {
        1..=2 => {
            let (starter, request) = (Human::new(&Arc::new(caller("person-1"))).ok()?, StopReason { reason });
            operate(move |operations, _, id| async move {
                operations.request_stop(&starter, id, &run.to_string(), request).await
            })
            .await
            .ok()
        }
        3..=4 => operate(move |operations, operator, id| async move {
            operations.decline_stop(&operator, id, &run.to_string(), StopReason { reason }).await
        })
        .await
        .ok(),
        5 => {
            let (process, retires) = (dice().of(&NAMES), dice().percent(70));
            let change = operate(move |operations, operator, id| async move {
                if retires {
                    operations.retire_version(&operator, id, process, 1).await
                } else {
                    operations.restore_version(&operator, id, process, 1).await
                }
            });
            change.await.ok()
        }
        _ if dice().percent(80) => {
            let (now, person) = (world().now(), Some(any_person().name().to_owned()));
            let (since, until) = (Some(now.to_string()), Some(now.plus(Span(20_000)).to_string()));
            let request = SetDeputyRequest { person, deputy: any_assignee().into(), since, until };
            operate(move |operations, operator, id| async move { operations.set_deputy(&operator, id, request).await })
                .await
                .ok()
        }
        _ => {
            let request = RemoveDeputyRequest { person: Some(any_person().name().to_owned()) };
            operate(
                move |operations, operator, id| async move { operations.remove_deputy(&operator, id, request).await },
            )
            .await
            .ok()
        }
    }
}

pub async fn send(by: &'static str, run: RunId, action: WriteAction) -> Option<()> {
    is_accepted(by, run, action).await?.then_some(())
}

/// `None`: the outcome is unknown.
pub async fn is_accepted(by: &'static str, run: RunId, action: WriteAction) -> Option<bool> {
    let (node, id) = (dice().any(&world().nodes())?, change_id());
    report::note(format_args!("{by} sends {action:?}"));
    match node.ask(|node| async move { node.api.repair_run(&caller(by), id, run, action).await }).await.ok()? {
        Err(refusal) if refusal.code == Code::Retry => None,
        outcome => Some(outcome.is_ok()),
    }
}
