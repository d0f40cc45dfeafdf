//! Starts runs with a few business keys, and ends them with events by key.

use futures_util::future::join;
use quorate_proto::Code;
use quorate_service::api::EventByKey;
use serde_json::json;

use super::call::Call;
use super::{bound, caller};
use crate::dice::dice;
use crate::invariants::run_keys::{PROCESS, check_event};
use crate::shared::Shared;
use crate::world::world;

pub async fn race() -> Option<()> {
    let steps = json!([{ "id": "payment", "wait_for": "paid" }, { "id": "end", "finish": "paid" }]);
    bound::ensure(PROCESS, json!({ "inputs": { "invoice": "string" }, "steps": steps }), json!({ "key": "invoice" }))
        .await?;
    let key = dice().of(&["1", "2", "3", "4"]);
    let start =
        || Call::write("agent-1", "start_run", json!({ "process": PROCESS, "inputs": { "invoice": key } })).send();
    match dice().between(1, 4) {
        1 | 2 => join(start(), start()).await.0.map(drop),
        3 => join(send_event(key), start()).await.0,
        _ => send_event(key).await,
    }
}

/// Sends a new event, or repeats any earlier one.
async fn send_event(key: &str) -> Option<()> {
    static SENT: Shared<Vec<EventByKey>> = Shared::new(Vec::new());
    let earlier = SENT.with(|sent| dice().any(sent)).filter(|_| dice().percent(35));
    let event = earlier.unwrap_or_else(|| {
        let event = EventByKey {
            process: PROCESS.to_owned(),
            key: key.to_owned(),
            test: false,
            name: if dice().percent(15) { "pai" } else { "paid" }.to_owned(),
            data: None,
            request: format!("by-key-{}", SENT.with(|sent| sent.len())),
        };
        SENT.with(|sent| sent.push(event.clone()));
        event
    });
    let (node, request) = (dice().any(&world().nodes())?, event.request.clone());
    let had_effect = world().record.with(|record| record.writes.contains_key(&request));
    let sent = node.ask(|node| async move { node.api.send_event_by_key(&caller("agent-1"), event).await });
    let answer = sent.await.ok()?;
    if !answer.as_ref().is_err_and(|refusal| refusal.code == Code::Retry) {
        check_event(&request, had_effect, &answer);
    }
    Some(())
}
