//! People who try to approve their own requests, or to approve twice, while assignees, deputies and the bindings change.

use std::ops::Range;
use std::time::Duration;

use agentprocess::time::Span;
use futures_util::future::join;
use quorate_model::admin::SetDeputyRequest;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Assigned, Reassign, WorkItemId};
use serde_json::{Value, json};

use super::bound::{bind, ensure};
use super::call::Call;
use super::owner::operate;
use super::processes::ROLE;
use super::repairs::send;
use super::{DECIDERS, OPERATOR, caller};
use crate::dice::dice;
use crate::shared::Shared;
use crate::world::{elapsed, sleep_ms, world};

pub const NAME: &str = "four-eyes";
const REQUESTER: &str = "person-3";
const ABSENT: &str = "person-4";
const OTHER: &str = "person-5";

/// The times in which all shards certainly excluded the requester.
pub static STRICT: Shared<Vec<Range<Duration>>> = Shared::new(Vec::new());

/// The two approvals always need two people.
fn bindings(is_strict: bool) -> Value {
    let mut rules = json!({ "second": { "requester": is_strict, "approvers_of": ["first"] } });
    if is_strict {
        rules["first"] = json!({ "requester": true });
    }
    json!({ "four_eyes": rules })
}

fn address(person: &str) -> Assigned {
    Assigned::Person(format!("{person}@example.com"))
}

pub async fn race() -> Option<()> {
    let approval = |id| json!({ "id": id, "approve": "Is it right?", "person": ROLE, "next": "join" });
    let fork = json!({ "id": "both", "parallel": ["first", "second"], "next": "end" });
    let steps = json!([fork, approval("first"), approval("second"), { "id": "end", "finish": "done" }]);
    ensure(NAME, json!({ "steps": steps }), bindings(false)).await?;
    let view = Call::write(REQUESTER, "start_run", json!({ "process": NAME, "inputs": {} })).send().await?;
    let item = view["workItems"][dice().of(&[0, 1])]["id"].as_str()?.parse().ok()?;
    let run = &view["run"]["id"];
    let approvals = async {
        for person in [REQUESTER, OTHER, dice().of(&[REQUESTER, OTHER]), ABSENT] {
            sleep_ms(dice().between(1, 1500)).await;
            approve(person, run).await;
        }
    };
    join(approvals, join(disturb(item), change_bindings())).await;
    Some(())
}

async fn approve(person: &str, run: &Value) -> Option<()> {
    let view = Call::read(person, "get_run", json!({ "runId": run })).send().await?;
    let item = dice().any(view["workItems"].as_array()?)?;
    let arguments =
        json!({ "runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved" });
    Call::write(person, "decide", arguments).send().await.map(drop)
}

async fn disturb(item: WorkItemId) -> Option<()> {
    let reassign =
        |to| WriteAction::Reassign(Box::new(Reassign { item, to, reason: "absent".to_owned(), announced: 1 }));
    let person = dice().of(&[REQUESTER, OTHER]);
    match dice().between(1, 5) {
        1 => send(OPERATOR, item.run, reassign(address(person))).await,
        2 => send(person, item.run, WriteAction::TakeItem { item }).await,
        3 => {
            send(person, item.run, WriteAction::TakeItem { item }).await;
            send(dice().of(&[person, ABSENT]), item.run, WriteAction::ReleaseItem { item }).await
        }
        _ => {
            // So the catalog knows the identity id of one possible deputy.
            let node = dice().any(&world().nodes())?;
            node.ask(|node| async move { node.api.name_person(&caller(REQUESTER), None).await }).await.ok()?.ok()?;
            let deputy = if dice().percent(80) { address(person) } else { Assigned::Group(DECIDERS.to_owned()) };
            let now = world().now();
            let (since, until) = (Some(now.to_string()), Some(now.plus(Span(4000)).to_string()));
            let request = SetDeputyRequest {
                person: Some(address(ABSENT).name().to_owned()),
                deputy: deputy.into(),
                since,
                until,
            };
            operate(move |operations, operator, id| async move { operations.set_deputy(&operator, id, request).await })
                .await
                .ok()?;
            send(OPERATOR, item.run, reassign(address(ABSENT))).await
        }
    }
}

async fn change_bindings() {
    /// A change without an answer can take effect at any later time.
    static UNANSWERED: Shared<u32> = Shared::new(0);
    if dice().percent(50) {
        return;
    }
    sleep_ms(dice().between(1, 1000)).await;
    STRICT.with(|times| times.last_mut().map(|time| time.end = time.end.min(elapsed())));
    let is_strict = dice().percent(70);
    UNANSWERED.with(|count| *count += 1);
    if bind(NAME, bindings(is_strict)).await.is_ok() {
        UNANSWERED.with(|count| *count -= 1);
    }
    if is_strict && UNANSWERED.get() == 0 {
        STRICT.with(|times| times.push(elapsed()..Duration::MAX));
    }
}
