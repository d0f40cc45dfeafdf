//! People who read the runs of a restricted process, while its bindings, assignees and deputies change.

use agentprocess::time::Span;
use quorate_model::admin::SetDeputyRequest;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Reassign, RunId, WorkItemId};
use serde_json::{Value, json};
use tokio::task::spawn_local;

use super::bound::{bind, ensure};
use super::call::{Call, run_id};
use super::owner::operate;
use super::processes::ROLE;
use super::{OPERATOR, repairs};
use crate::dice::dice;
use crate::invariants::access::{check_read, is_participant};
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

pub const NAME: &str = "restricted";
pub const STARTER: &str = "person-1";
pub const AGENT: &str = "agent-1";
/// Some bindings name this reader.
const GUEST: &str = "guest";
/// Gets work by reassignment.
const COLLEAGUE: &str = "colleague";
/// Gets work while the colleague is absent.
const DEPUTY: &str = "deputy";

#[derive(Clone, Copy, PartialEq)]
enum Readers {
    Everybody,
    Guest,
    Nobody,
}

/// The number of changes, and what all shards apply. That is unknown during a change, and after a failed one.
static BOUND: Shared<(u32, Option<Readers>)> = Shared::new((0, Some(Readers::Nobody)));
static RUNS: Shared<Vec<RunId>> = Shared::new(Vec::new());

pub fn address(id: &str) -> Assigned {
    Assigned::Person(format!("{id}@example.com"))
}

fn bindings(readers: Readers) -> Value {
    let mut access = json!({ "starters": [address(STARTER).name()], "agents": { "*": [format!("agent:{AGENT}")] } });
    match readers {
        Readers::Everybody => {}
        Readers::Guest => access["readers"] = json!([address(GUEST).name()]),
        Readers::Nobody => access["readers"] = json!([]),
    }
    json!({ "access": access })
}

pub async fn change() -> Option<()> {
    let steps = json!([
        { "id": "approve", "approve": "Is it right?", "person": ROLE },
        { "id": "work", "agent": "Work.", "output": { "n": "number" } },
        { "id": "end", "finish": "done" },
    ]);
    ensure(NAME, json!({ "steps": steps }), bindings(Readers::Nobody)).await?;
    let by = dice().of(&[STARTER, STARTER, STARTER, GUEST]);
    let started = Call::write(by, "start_run", json!({ "process": NAME, "inputs": {} })).send().await?;
    let run = run_id(&started["run"]["id"])?;
    RUNS.with(|runs| runs.push(run));
    if dice().percent(50) {
        spawn_local(give_to_colleague(run));
    }
    let (changes, known) = BOUND.get();
    known.filter(|_| dice().percent(40))?;
    let readers = dice().of(&[Readers::Everybody, Readers::Guest, Readers::Nobody]);
    BOUND.set((changes + 1, None));
    bind(NAME, bindings(readers)).await.ok()?;
    BOUND.set((changes + 1, Some(readers)));
    Some(())
}

async fn give_to_colleague(run: RunId) -> Option<()> {
    sleep_ms(dice().between(1, 200)).await;
    let item = WorkItemId { run, number: 1 };
    let change = Reassign { item, to: address(COLLEAGUE), reason: "knows it".to_owned(), announced: 1 };
    repairs::send(OPERATOR, run, WriteAction::Reassign(Box::new(change))).await.filter(|()| dice().percent(40))?;
    let request = SetDeputyRequest {
        person: Some(address(COLLEAGUE).name().to_owned()),
        deputy: address(DEPUTY).into(),
        since: Some(world().now().to_string()),
        until: Some(world().now().plus(Span(10_000)).to_string()),
    };
    operate(move |operations, operator, id| async move { operations.set_deputy(&operator, id, request).await })
        .await
        .ok()
}

pub async fn read() -> Option<()> {
    let run = RUNS.with(|runs| dice().any(runs))?;
    let who = dice().of(&[GUEST, COLLEAGUE, DEPUTY, "agent-8"]);
    let (tool, arguments) = dice().of(&[
        ("get_run", json!({ "runId": run.to_string() })),
        ("list_runs", json!({ "limit": 10 })),
        ("list_runs", json!({ "limit": 3, "process": NAME })),
    ]);
    let before = BOUND.get();
    let was_participant = is_participant(who, run);
    let answer = Call::read(who, tool, arguments).attempt().await?;
    let reads_all = before
        .1
        .filter(|_| BOUND.get() == before)
        .map(|readers| readers == Readers::Everybody || (readers == Readers::Guest && who == GUEST));
    if tool == "get_run" {
        check_read(who, run, answer.result.is_ok(), if was_participant { Some(true) } else { reads_all });
        return Some(());
    }
    for item in answer.result.as_ref().ok()?["items"].as_array()?.iter().filter(|item| item["process"] == NAME) {
        check_read(who, run_id(&item["id"])?, true, reads_all);
    }
    Some(())
}
