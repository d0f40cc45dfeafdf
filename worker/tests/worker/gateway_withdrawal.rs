//! A pending call is either made or withdrawn, and its agent learns which.

use quorate_load::client;
use serde_json::{Value, json};

use crate::fixture::{assert_contains, eventually};
use crate::gateway_fixture::{Agent, Answer, FIND, HOLD, PAY, Site};

const TASKS: &str = "io.modelcontextprotocol/tasks";
const REVISION: &str = "2026-07-28";

pub async fn withdraw(agent: &Agent, held: &Answer) -> Answer {
    agent.ask("withdraw_call", json!({ "id": held.id() })).await
}

/// The response to a client that declares tasks.
pub async fn with_tasks(agent: &Agent, method: &str, mut params: Value) -> Value {
    params["_meta"] = json!({
        "io.modelcontextprotocol/protocolVersion": REVISION,
        "io.modelcontextprotocol/clientInfo": { "name": "test", "version": "1" },
        "io.modelcontextprotocol/clientCapabilities": { "extensions": { TASKS: {} } },
    });
    let mut request = client::http(1).unwrap().post(&agent.url).bearer_auth(&agent.token);
    request = request.header("mcp-protocol-version", REVISION).header("mcp-method", method);
    if let Some(name) = params["name"].as_str().or(params["taskId"].as_str()) {
        request = request.header("mcp-name", name);
    }
    let body = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
    request.json(&body).send().await.unwrap().json().await.unwrap()
}

#[tokio::test]
async fn a_withdrawn_call_is_not_made_and_later_ones_go_on() {
    let mut site = Site::with_desk(json!({})).await;
    let agent = site.start(HOLD).await;
    let insert = agent.desk("run", "insert").await;
    let approved = agent.desk("run", "approved").await;
    let delete = agent.desk("run", "delete").await;
    site.fixture.approve_actions(approved.id()).await;
    site.fixture.approve_actions(delete.id()).await;
    for call in [&approved, &insert, &insert] {
        assert_contains(&withdraw(&agent, call).await.ok(), "is withdrawn");
        assert_eq!(agent.result_of(call.id()).await.state(), "withdrawn");
    }
    // Its approver has counted on the earlier calls.
    assert_contains(&site.fixture.escalated(delete.id()).await, "was withdrawn");
    withdraw(&agent, &delete).await.ok();
    site.finish(&agent, &agent.desk("run", "next").await).await.ok();
    assert_eq!(site.desk_writes(), ["live:next"]);
}

#[tokio::test]
async fn a_call_that_has_begun_is_not_withdrawn() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let agent = site.start(HOLD).await;
    site.shop.answers.send_replace(false);
    let call = agent.ask(PAY, json!({})).await;
    site.fixture.approve_actions(call.id()).await;
    site.wait_for_payments(1).await;
    assert_contains(&withdraw(&agent, &call).await.error(), "not withdrawn: it has begun");
    site.shop.answers.send_replace(true);
    agent.result_of(call.id()).await.ok();
    assert_contains(&withdraw(&agent, &call).await.error(), "payment 1");

    let mut executed = 1;
    for delay_ms in [0, 10, 20, 40, 80] {
        let call = agent.ask(PAY, json!({ "amount": delay_ms })).await;
        site.fixture.approve_actions(call.id()).await;
        tokio::time::sleep(std::time::Duration::from_millis(delay_ms)).await;
        let is_withdrawn = withdraw(&agent, &call).await.state() == "withdrawn";
        assert_eq!(agent.result_of(call.id()).await.state(), if is_withdrawn { "withdrawn" } else { "done" });
        executed += usize::from(!is_withdrawn);
        assert_eq!(site.shop.payments().len(), executed);
    }
}

#[tokio::test]
async fn only_its_own_agent_reads_and_withdraws_a_call() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let agent = site.start(HOLD).await;
    let stranger = Agent { url: agent.url.clone(), ..site.direct("stranger") };
    let call = agent.ask(PAY, json!({})).await;
    assert_contains(&stranger.ask("wait_for_call", json!({ "id": call.id() })).await.error(), "no pending call");
    assert_eq!(stranger.call("list_runs", json!({})).await.data()["items"], json!([]));

    let bindings = site.fixture.read("agent-calls/bindings.yaml");
    for (old, new, caller) in [("readers: []", "readers: everybody", &stranger), ("withdraw_at:", "#", &agent)] {
        site.fixture.write("agent-calls/bindings.yaml", &bindings.replace(old, new));
        site.apply("agent-calls");
        assert_contains(&withdraw(caller, &call).await.error(), "not withdrawn: only its own agent");
    }
    site.finish(&agent, &call).await.ok();
}

#[tokio::test]
async fn a_call_expires_whether_or_not_it_is_approved() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let agent = site.start(HOLD).await;
    let approved = agent.ask(PAY, json!({ "amount": 1 })).await;
    site.fixture.wait_for("gateway-0.log", "propose: next is").await;
    site.gateways[0].kill().await.unwrap();
    site.fixture.approve_actions(approved.id()).await;
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;

    let agent = site.start(&format!("{HOLD} --expire-after 1s")).await;
    let waiting = agent.ask(PAY, json!({ "amount": 2 })).await;
    for call in [approved, waiting] {
        let ended = agent.result_of(call.id()).await;
        assert_eq!(ended.state(), "not_made");
        assert_contains(&ended.error(), "has expired");
    }
    assert!(site.shop.payments().is_empty());
}

#[tokio::test]
async fn a_client_that_declares_tasks_gets_a_pending_call_as_one() {
    let mut site = Site::new().await;
    site.hold_with("{}");
    let agent = site.start(HOLD).await;
    let elsewhere = site.start(HOLD).await;
    let offer = with_tasks(&agent, "server/discover", json!({})).await;
    assert_eq!(offer["result"]["capabilities"]["extensions"][TASKS], json!({}), "{offer}");
    assert_eq!(with_tasks(&agent, "tools/call", json!({ "name": FIND })).await["result"]["resultType"], "complete");
    let start = async |amount: u32| {
        let call = json!({ "name": PAY, "arguments": { "amount": amount } });
        let mut task = Value::Null;
        eventually("a task", async || {
            task = with_tasks(&agent, "tools/call", call.clone()).await["result"].take();
            task["resultType"] == "task"
        })
        .await;
        task["taskId"].as_str().unwrap().to_owned()
    };
    let about = async |method: &str, id: &str| with_tasks(&elsewhere, method, json!({ "taskId": id })).await;

    let cancelled = start(1).await;
    assert_eq!(about("tasks/get", &cancelled).await["result"]["status"], "working");
    assert_eq!(about("tasks/cancel", &cancelled).await["result"]["resultType"], "complete");
    assert_eq!(about("tasks/get", &cancelled).await["result"]["status"], "cancelled");

    let executed = start(2).await;
    site.fixture.approve_actions(&executed).await;
    agent.result_of(&executed).await.ok();
    about("tasks/cancel", &executed).await;
    let task = about("tasks/get", &executed).await["result"].take();
    assert_eq!(task["status"], "completed");
    assert_eq!(Answer(task).ok(), "payment 1");
    assert_eq!(about("tasks/get", "r_none").await["error"]["code"], -32602);
}
