//! A protected process with blind samples. People reject, reassign and ask, while two owners change its gate together.

use quorate_proto::RunId;
use quorate_proto::bindings::Principal;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::comment::{Comment, Question};
use quorate_proto::shard::WriteAction;
use quorate_proto::shard::{Decide, Decision};
use quorate_proto::{Assigned, WorkItemId};
use serde_json::{Value, json};
use tokio::task::spawn_local;

use super::bound::{bind, bind_as, ensure};
use super::call::{Call, run_id};
use super::owner::change_catalog;
use super::processes::ROLE;
use super::repairs::{reassign, send};
use super::{OPERATOR, ORG, caller};
use crate::dice::dice;
use crate::rules::{self, Need, Numbers, Rules};
use crate::shared::Shared;

const NAME: &str = "gated";
/// The numbers above which the payment needs the budget approval.
const LOOSE_LIMIT: u64 = 60;
const STRICT_LIMIT: u64 = 10;
const OWNER: &str = "person-6";
/// The only agent of the process.
const PAYER: &str = "agent-payer";

/// The latest limit that the cluster has confirmed.
static LIMIT: Shared<Option<u64>> = Shared::new(None);

fn rules(limit: u64) -> Rules {
    let release = Need { approval: "release", above: Numbers::new() };
    let budget = Need { approval: "budget", above: [("sort", limit)].into() };
    Rules { gates: [("pay", vec![release, budget])].into(), ..Rules::default() }
}

fn bindings(limit: u64) -> Value {
    json!({
        "access": { "owners": [format!("{OWNER}@example.com")], "agents": { "*": [format!("agent:{PAYER}")] } },
        "gates": rules(limit).gates,
        "four_eyes": { "sort": { "requester": true } },
        "protected": true,
        "blind": { "sort": 50 },
    })
}

pub async fn race() -> Option<()> {
    let steps = json!([
        { "id": "sort", "agent": "Sort it.", "output": { "n": "number" }, "next": ["budget", "release"],
          "check": [{ "ask": "It is done.", "pass": 0.9, "fail": 0.2 }], "advisory": true },
        { "id": "budget", "approve": "Is it right?", "person": ROLE },
        { "id": "release", "approve": "Is it right?", "person": ROLE, "on_reject": "sort" },
        { "id": "pay", "agent": "Pay it.", "output": { "n": "number" } },
        { "id": "end", "finish": "done" },
    ]);
    if LIMIT.get().is_none() {
        rules::change(NAME, &rules(LOOSE_LIMIT), ensure(NAME, json!({ "steps": steps }), bindings(LOOSE_LIMIT)))
            .await?;
        LIMIT.set(Some(LOOSE_LIMIT));
    }
    let view = Call::write(PAYER, "start_run", json!({ "process": NAME, "inputs": {} })).send().await?;
    let run = &view["run"]["id"];
    for _ in 0..2 {
        sort(run).await;
        decide(run).await;
        decide(run).await;
    }
    if dice().percent(10) {
        take_rights_away(run_id(run)?).await;
    }
    Some(())
}

/// Runs wait at the payment meanwhile, so a stricter gate finds some.
pub async fn change_and_pay() -> Option<()> {
    let list = || Call::read(PAYER, "get_work", json!({ "process": NAME })).send();
    let is_payment = |item: &&Value| item["stepId"] == "pay";
    list().await?["items"].as_array()?.iter().find(is_payment)?;
    change_bindings().await;
    for item in list().await?["items"].as_array()?.iter().filter(is_payment) {
        let token =
            &Call::write(PAYER, "claim", json!({ "runId": item["runId"], "stepId": "pay" })).send().await?["token"];
        Call::write(PAYER, "submit", json!({ "token": token, "output": { "n": 1 }, "summary": "done" })).send().await;
    }
    Some(())
}

/// The process is not restricted, so these change no right.
async fn take_rights_away(run: RunId) {
    let reader = Box::new(Principal::Agent(PAYER.to_owned()));
    send(OPERATOR, run, WriteAction::RemoveReader { run, reader, reason: "left".to_owned() }).await;
    let [org, by, person] = [ORG, OPERATOR, OWNER].map(str::to_owned);
    let _ = change_catalog(CatalogCommand::EndSessions { org, by, person }).await;
    let [org, process, by] = [ORG, NAME, OWNER].map(str::to_owned);
    let _ = change_catalog(CatalogCommand::Suggest {
        org,
        process,
        by,
        source: dice().percent(70).then(|| "text".to_owned()),
    })
    .await;
}

async fn sort(run: &Value) -> Option<()> {
    let token = &Call::write(PAYER, "claim", json!({ "runId": run, "stepId": "sort" })).send().await?["token"];
    let n = dice().of(&[5, 30, 30, 90]);
    let submit = |next: &str| {
        let work =
            json!({ "token": token, "output": { "n": n }, "summary": "done", "next": next, "reason": "it fits" });
        Call::write(PAYER, "submit", work).send()
    };
    if dice().percent(20) || submit("release").await.is_none() {
        submit("budget").await;
    }
    Some(())
}

/// Reading the run ends its blind sample.
async fn decide(run: &Value) -> Option<()> {
    let item = &Call::read(OWNER, "get_run", json!({ "runId": run })).send().await?["workItems"][0];
    let id = item["id"].as_str()?;
    if dice().percent(15) {
        spawn_local(reassign(id.parse().ok()?));
    }
    if dice().percent(15) {
        spawn_local(ask_and_answer(id.parse().ok()?));
    }
    if dice().percent(15) {
        let (run, work_item, snapshot) = (run_id(run)?, id.to_owned(), item["snapshot"].as_str()?.to_owned());
        let decision = Decision::ApprovedAmong { count: 2 };
        return send(OWNER, run, WriteAction::Decide(Box::new(Decide { run, work_item, snapshot, decision }))).await;
    }
    let decision = if item["stepId"] == "release" && dice().percent(25) { "rejected" } else { "approved" };
    let arguments =
        json!({ "runId": run, "workItemId": id, "snapshot": item["snapshot"], "decision": decision, "note": "seen" });
    Call::write(OWNER, "decide", arguments).send().await.map(drop)
}

/// It races with the decision and with a reassignment of its item.
async fn ask_and_answer(item: WorkItemId) -> Option<()> {
    let comment = |question| WriteAction::Comment {
        run: item.run,
        comment: Box::new(Comment { text: "why".to_owned(), file: None, question }),
    };
    let to = Assigned::Person(caller(OPERATOR).person?);
    send(OWNER, item.run, comment(Some(Question { item: item.number, to }))).await?;
    send(OPERATOR, item.run, comment(None)).await
}

async fn change_bindings() -> Option<()> {
    let limit = if LIMIT.get()? == STRICT_LIMIT { LOOSE_LIMIT } else { STRICT_LIMIT };
    rules::change(NAME, &rules(limit), propose_and_confirm(bindings(limit))).await?;
    LIMIT.set(Some(limit));
    Some(())
}

async fn propose_and_confirm(file: Value) -> Option<()> {
    // Any other limit counts as weaker, so the operator only proposes it.
    let _ = bind(NAME, file.clone()).await;
    bind_as(OWNER, NAME, file).await.ok()
}
