//! An agent that mostly takes the first item, and is sometimes slow, wrong or dead.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join;
use quorate_service::api::ToolId;
use quorate_service::api::resources::WORK;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::call::Call;
use super::{caller, processes};
use crate::dice::dice;
use crate::invariants::one_actor;
use crate::report;
use crate::world::{sleep_ms, world};

pub async fn work(id: &str) -> Option<()> {
    if dice().percent(35) {
        return take_steps(id).await;
    }
    let items = Call::read(id, "get_work", json!({ "limit": 3 })).send().await?["items"].as_array()?;
    let Some(item) = (if dice().percent(70) { items.first().cloned() } else { dice().any(items) }) else {
        return wait_for_work(id).await;
    };
    let claim = Call::write(id, "claim", json!({ "runId": item["runId"], "stepId": item["stepId"] })).send().await?;
    let (mut token, mut result) = (&claim["token"], result_of(id, &claim["step"]).await?);
    sleep_ms(dice().between(1, if dice().percent(15) { 2 * world().setup.lease_ms } else { 200 })).await;
    if dice().percent(25) {
        result["token"] = token.clone();
        token = &Call::write(id, "renew", json!({ "token": token, "progress": "half" })).send().await?["token"];
        if dice().percent(50) {
            one_actor::check_refused(Call::write(id, "submit", result.clone())).await;
        }
    }
    result["token"] = token.clone();
    match dice().between(1, 12) {
        1 => return None,
        2 | 3 => return Call::write(id, "escalate", json!({ "token": token, "note": "stuck" })).send().await.map(drop),
        4 => one_actor::check_refused(Call::write("agent-9", "submit", result.clone())).await,
        5 | 6 => drop(Call::write(id, "submit", spoiled(result.clone())).send().await),
        _ => {}
    }
    Call::write(id, "submit", result).send().await.map(drop)
}

/// Two replicas take at once, and their submissions take further steps (WORK-TAKE).
async fn take_steps(id: &str) -> Option<()> {
    let filter =
        dice().of(&[json!({}), json!({}), json!({ "mode": "live" }), json!({ "processes": processes::NAMES })]);
    let replica = async || {
        let take = Call::write(id, "quorate_take", filter.clone());
        let Some(mut answer) = take.send().await else {
            let (node, caller) = (dice().any(&world().nodes())?, caller(id));
            let waited = node.ask(|node| async move {
                node.api
                    .wait_for_answer(
                        &caller,
                        ToolId::Take.tool(),
                        br#"{"requestId":"w","waitSeconds":1}"#,
                        Instant::now(),
                    )
                    .await
            });
            return waited.await.ok().map(drop);
        };
        for last in [false, false, true] {
            let claim = Some(&answer["claim"]).filter(|claim| !claim.is_null() && dice().percent(90))?;
            let mut result = result_of(id, &claim["step"]).await?;
            result["token"] = claim["token"].clone();
            result["answer"] = json!(dice().of(&["short", "full"]));
            if !last {
                result["take"] = filter.clone();
            }
            answer = Call::write(id, "quorate_submit", result).send().await?;
        }
        Some(())
    };
    join(replica(), replica()).await.0
}

async fn wait_for_work(id: &str) -> Option<()> {
    let (node, caller) = (dice().any(&world().nodes())?, caller(id));
    let woken = node.ask(|node| async move {
        let subscription = node.api.subscribe(&caller, [WORK.to_owned()].into()).await.ok()?;
        timeout(dice().ms(100, 1500), subscription.changed()).await.ok()?.map(drop)
    });
    woken.await.ok()?.inspect(|()| report::count("event", "Subscription"))
}

/// Work that meets the requirements of a claim's step, or of a work item.
pub async fn result_of(id: &str, step: &Value) -> Option<Value> {
    let summary = dice().of(&["done", "done", "done", "[fail]", "[unsure]"]);
    let mut result = json!({ "output": { "n": dice().between(1, 99) }, "summary": summary });
    if step["evidence"][0] == "file" {
        let file = json!({ "fileName": "a.bin", "contentType": "text/plain", "contentBase64": STANDARD.encode(dice().bytes::<24>()) });
        let file = &Call::write(id, "upload", file).send().await?["id"];
        result["evidence"] = json!([{ "kind": "file", "ref": file }]);
    }
    if let Some(route) = step["next"].as_array().and_then(|routes| dice().any(routes)) {
        result["next"] = route["to"].clone();
        result["reason"] = json!("it fits");
    }
    Some(result)
}

fn spoiled(mut result: Value) -> Value {
    // Few steps need evidence, so it would rarely be missing.
    if result["evidence"].is_array() && dice().percent(60) {
        result["evidence"] = json!([]);
        return result;
    }
    let (field, value) = dice().of(&[
        ("output", json!({})),
        ("output", json!({ "n": "seven" })),
        ("output", json!({ "n": 1, "extra": 1 })),
        ("evidence", json!([])),
        ("next", json!("nowhere")),
        ("token", json!("forged")),
    ]);
    result[field] = value;
    result
}
