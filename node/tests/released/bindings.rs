//! The bindings and agent keys of a release are still in force. The samples have them since feature level 3.

use serde_json::{Value, json};

use crate::answers::{assert_file_opens, differences};
use crate::client::Client;
use crate::eventually;
use crate::sample::{list, text};
use crate::support::binary::{call_tool, http};
use crate::work::open_item;

/// The organization with these bindings.
pub const ORGANIZATION: &str = "bound";
pub const SCHEDULES: &str = "/processes/scheduled/schedules";

/// Also reassigns the approval that nobody may give, so that all runs can end.
pub async fn rules_hold(client: &Client, recorded: &Value) {
    let runs = &recorded["runs"];
    restricted_runs_are_hidden(client, runs).await;
    four_eyes_exclude(client, runs).await;

    let start = json!({ "process": "invoice", "inputs": { "item": "4711" }, "requestId": "with a used key" });
    let refused = client.tool("mira", "start_run", start).await;
    assert_eq!(refused["error"]["issues"], json!(["key_in_use", runs["withKey"]]), "{refused}");

    let path = format!("/runs/{}/input-files", text(&runs["withFile"]));
    let files = client.send(&json!({ "caller": "mira", "method": "GET", "path": path })).await;
    assert_file_opens(client, &files["document"]["url"]).await;

    let item = open_item(client, &runs["withoutApprover"]).await;
    let body = json!({ "items": [item["id"]], "to": { "person": "fin@example.com" }, "reason": "Mira may not." });
    let answer = client.send(&json!({ "method": "POST", "path": "/work/reassign", "body": body.to_string() })).await;
    assert!(answer["items"][0]["error"].is_null(), "{answer}");
}

async fn restricted_runs_are_hidden(client: &Client, runs: &Value) {
    for run in [&runs["restricted"], &runs["restrictedLater"]] {
        client.ok("mira", "get_run", json!({ "runId": run })).await;
        let hidden = client.tool("fin", "get_run", json!({ "runId": run })).await;
        assert_eq!(hidden["error"]["code"], "not_found", "{hidden}");
    }
    let listed = client.ok("fin", "list_runs", json!({ "process": "restricted" })).await;
    assert_eq!(listed["items"], json!([]));
    let start = json!({ "process": "restricted", "inputs": { "item": "refused" }, "requestId": "of an outsider" });
    let refused = client.tool("fin", "start_run", start).await;
    assert_eq!(refused["error"]["code"], "forbidden", "{refused}");
}

/// Both people are in the group that approves. A taken item, too, is closed to the other member.
async fn four_eyes_exclude(client: &Client, runs: &Value) {
    let excluded =
        [("requestedByMira", "mira"), ("approvedByFin", "fin"), ("withoutApprover", "mira"), ("takenByFin", "mira")];
    for (name, person) in excluded {
        let item = open_item(client, &runs[name]).await;
        let decide = json!({
            "runId": runs[name],
            "workItemId": item["id"],
            "snapshot": item["snapshot"],
            "decision": "approved",
            "requestId": name,
        });
        let answer = client.tool(person, "decide", decide).await;
        assert_eq!(answer["error"]["code"], "forbidden", "{name}: {answer}");
    }
}

/// Before the keys expire. They keep their rights, and the claim of one is still valid.
pub async fn agent_keys_work(client: &Client, recorded: &Value) {
    let key = |name: &str| text(&recorded["agentKeys"][name]);
    assert_eq!(status_with_key(client, key("assistant")).await, 200);
    assert_eq!(status_with_key(client, key("revoked")).await, 401);

    let url = format!("{}/mcp", client.public_url);
    let call = async |tool: &str, arguments: Value| {
        eventually(async || {
            let answer = call_tool(&url, key("checker"), tool, arguments.clone()).await;
            if answer["error"]["code"] == "retry" { Err(answer.to_string()) } else { Ok(answer) }
        })
        .await
    };
    let work = json!({ "token": recorded["keyClaim"], "output": {}, "summary": "Done.", "requestId": "with a key" });
    let submitted = call("submit", work).await;
    assert_eq!(submitted["data"]["run"]["outcome"], "done", "{submitted}");
    let of_another_process = call("get_run", json!({ "runId": recorded["runs"]["released"] })).await;
    assert_eq!(of_another_process["ok"], false, "{of_another_process}");
}

pub async fn agent_keys_have_expired(client: &Client, recorded: &Value) {
    for (name, key) in recorded["agentKeys"].as_object().unwrap() {
        assert_eq!(status_with_key(client, text(key)).await, 401, "{name}");
    }
}

pub async fn status_with_key(client: &Client, key: &str) -> u16 {
    eventually(async || match http("GET", &format!("{}/api/v1/runs", client.public_url), key, "").await {
        (429 | 503, answer) => Err(answer.to_string()),
        (status, _) => Ok(status),
    })
    .await
}

/// After at least a day. The history continues with the time that the release has announced, and the pause holds.
pub async fn schedules_continue(client: &Client) {
    let named = |schedules: &Value, name: &str| {
        list(&schedules["items"]).iter().find(|schedule| schedule["name"] == name).unwrap().clone()
    };
    let before = &list(&client.recorded["reads"]).iter().find(|call| call["path"] == SCHEDULES).unwrap()["answer"];
    let old = named(before, "daily");
    let after = eventually(async || {
        let after = client.get(SCHEDULES).await;
        let newest = named(&after, "daily")["history"][0].take();
        let has_started = newest["what"] == "started" && newest["run"] != old["history"][0]["run"];
        has_started.then_some(after).ok_or(format!("the schedule starts no run after {newest}"))
    })
    .await;
    let new = named(&after, "daily");
    let history = list(&new["history"]);
    let (added, kept) = history.split_at(history.len() - list(&old["history"]).len());
    assert_eq!(added.last().unwrap()["time"]["at"], old["next"][0]["at"], "{new}");
    client.ok("ops", "get_run", json!({ "runId": added[0]["run"] })).await;

    let mut found = differences("daily", &old["history"], &json!(kept));
    found.extend(differences("paused", &named(before, "paused"), &named(&after, "paused")));
    assert!(found.is_empty(), "{found:#?}");
}
