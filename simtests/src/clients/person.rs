//! A person who decides work items. Two people race for the same items, others try without the right, and some items are
//! reassigned meanwhile.

use serde_json::json;
use tokio::task::spawn_local;

use super::agent::result_of;
use super::call::Call;
use super::repairs::reassign;
use crate::dice::dice;
use crate::invariants::people_decide;
use crate::world::sleep_ms;

pub async fn decide(id: &str) -> Option<()> {
    let items = Call::read(id, "get_work", json!({ "limit": 2 })).send().await?["items"].as_array()?;
    let item = &dice().any(items)?["workItem"];
    let decision = dice()
        .any(item["decide"]["decisions"].as_array()?)
        .filter(|decision| decision != "failed" || dice().percent(30))?;
    let mut arguments = if decision == "completed" { result_of(id, item).await? } else { json!({ "note": "seen" }) };
    arguments["decision"] = decision;
    for field in ["runId", "workItemId", "snapshot"] {
        arguments[field] = item["decide"]["arguments"][field].clone();
    }
    if dice().percent(30) {
        spawn_local(reassign(item["id"].as_str()?.parse().ok()?));
    }
    sleep_ms(dice().between(1, 500)).await;
    if dice().percent(10) {
        arguments["snapshot"] = json!("0".repeat(64));
        people_decide::check_refused(Call::write(id, "decide", arguments)).await;
        return None;
    }
    let id = if dice().percent(15) { dice().of(&["agent-1", "outsider"]) } else { id };
    Call::write(id, "decide", arguments).send().await.map(drop)
}
