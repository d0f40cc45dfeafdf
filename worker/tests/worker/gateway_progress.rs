//! Progress of tools, and of a long wait for a pending call.

use quorate_load::client;
use reqwest::Response;
use serde_json::{Value, json};

use crate::fixture::assert_contains;
use crate::gateway_fixture::{Agent, FIND, HOLD, SECRET, Site};

fn with_token(tool: &str, arguments: &Value) -> Value {
    json!({ "name": tool, "arguments": arguments, "_meta": { "progressToken": "mine" } })
}

/// Returns at the first event.
async fn stream(agent: &Agent, tool: &str, arguments: &Value) -> Response {
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": with_token(tool, arguments) });
    let request = client::http(1).unwrap().post(&agent.url).bearer_auth(&agent.token).json(&call);
    let response = request.header("accept", "application/json, text/event-stream").send().await.unwrap();
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    response
}

async fn events(response: Response) -> Vec<Value> {
    let text = response.text().await.unwrap();
    text.lines().filter_map(|line| serde_json::from_str(line.strip_prefix("data:")?).ok()).collect()
}

#[tokio::test]
async fn the_progress_of_a_tool_reaches_a_client_that_asks_for_it() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    let agent = site.start(&format!("{HOLD} --process job")).await;
    let claim = agent.claim(&site.fixture.start("job", "A").await, "work").await;
    for arguments in [json!({ "text": SECRET }), json!({ "text": SECRET, "quorate_claim": claim })] {
        let events = events(stream(&agent, "desk__echo", &arguments).await).await;
        let progress =
            |done: f64| json!({ "progressToken": "mine", "progress": done, "total": 2.0, "message": "[secret]" });
        assert_eq!(events[0]["params"], progress(1.0));
        assert_eq!(events[1]["params"], progress(2.0));
        assert_eq!(events[2]["result"]["content"][0]["text"], "[secret]");
    }
    let over_http = events(stream(&agent, FIND, &json!({ "order": "slow" })).await).await;
    assert_eq!(over_http[0]["params"], json!({ "progressToken": "mine", "progress": 7.0 }));

    // This client accepts only JSON.
    let call = with_token("desk__echo", &json!({ "text": "plain" }));
    assert_eq!(agent.request("tools/call", &call.to_string()).await.ok(), "plain");
}

#[tokio::test]
async fn a_long_wait_reports_progress_until_the_call_is_done() {
    let mut site = Site::with_desk(json!({ "stateless": true })).await;
    let agent = site.start(HOLD).await;
    let held = agent.desk("run", "late").await;
    let waiting = stream(&agent, "wait_for_call", &json!({ "id": held.id(), "seconds": u64::MAX })).await;
    site.fixture.approve_actions(held.id()).await;
    let events = events(waiting).await;
    assert_contains(&events[0]["params"]["message"].to_string(), "not done yet");
    assert_eq!(events.last().unwrap()["result"]["content"][0]["text"], "late");
}
