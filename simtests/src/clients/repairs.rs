//! People who repair open runs: they reassign work, name deputies, retire versions, and ask to stop runs.

use agentprocess::time::Span;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::Action;
use quorate_proto::{Absence, Assigned, Reassign, RunId, WorkItemId};

use super::call::run_id;
use super::owner::{change_catalog, change_id};
use super::processes::NAMES;
use super::{DECIDERS, OPERATOR, ORG, caller, recent_run};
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
    let by = if dice().percent(70) { OPERATOR } else { dice().of(&PEOPLE) };
    let change = Reassign { item, to: any_assignee(), reason: "absent".to_owned(), announced: dice().of(&[0, 1, 2]) };
    send(by, item.run, Action::Reassign(Box::new(change))).await
}

pub async fn repair() -> Option<()> {
    dice().any(&world().nodes())?.api.check_repair_level().ok()?;
    let (org, by, reason) = (ORG.to_owned(), OPERATOR.to_owned(), "not needed".to_owned());
    let run = run_id(&recent_run()?)?;
    match dice().between(1, 8) {
        1..=2 => send("person-1", run, Action::RequestStop { run, reason }).await,
        3..=4 => send(OPERATOR, run, Action::DeclineStop { run, reason }).await,
        5 => {
            let (process, retired) = (dice().of(&NAMES).to_owned(), dice().percent(70));
            change_catalog(CatalogCommand::RetireVersion { org, process, version: 1, retired, by }).await.ok()
        }
        _ => {
            let since = world().now();
            let absence = Absence { deputy: any_assignee(), since, until: Some(since.plus(Span(20_000))) };
            let absence = dice().percent(80).then_some(absence);
            change_catalog(CatalogCommand::SetDeputy { org, by, person: any_person(), absence }).await.ok()
        }
    }
}

async fn send(by: &'static str, run: RunId, action: Action) -> Option<()> {
    let (node, id) = (dice().any(&world().nodes())?, change_id());
    report::note(format_args!("{by} sends {action:?}"));
    node.ask(|node| async move { node.api.repair_run(&caller(by), id, run, action).await }).await.ok()?.ok()
}
