//! Who pauses and resumes writes, and what the audit log says (WRITE-PAUSE).

use super::*;

const SOURCE: &str =
    "---\nname: p\ndescription: d\nsteps: [{ id: pay, agent: Pay it }, { id: z, finish: paid }]\n---\n";
const BINDINGS: &str =
    "access: { owners: [mira@example.com], agents: { '*': [agent:payer] } }\ntools: { pay: { bank/pay: {} } }\n";

/// Mira owns the process `p`, and not `q`.
async fn with_owner(more: &str) -> TestServer {
    let server = TestServer::new();
    let body = json!({ "source": SOURCE, "bindings": format!("{BINDINGS}{more}") });
    server.ok("POST", "/processes/p/apply", body.to_string()).await;
    server.import_and_publish(&SOURCE.replace("name: p", "name: q"), json!({})).await;
    server
}

async fn change(server: &TestServer, who: TestCaller, verb: &str, scope: &str, name: &str) -> (StatusCode, Value) {
    let body = json!({ "scope": scope, "name": name, "reason": format!("Time to {verb}.") });
    server.call(who, "POST", &format!("/writes/{verb}"), body.to_string()).await
}

async fn listed(server: &TestServer, who: TestCaller) -> Vec<Value> {
    server.call(who, "GET", "/writes/pauses", "").await.1["items"].as_array().unwrap().clone()
}

#[tokio::test]
async fn an_owner_pauses_only_her_own_process() {
    let server = with_owner("").await;
    for (scope, name) in [("process", "q"), ("tool", "bank/pay"), ("agent", "bot"), ("organization", "")] {
        assert_eq!(change(&server, TestCaller::Person, "pause", scope, name).await.0, 403);
        assert_eq!(change(&server, TestCaller::Operator, "pause", scope, name).await.1["paused"], true);
        assert_eq!(change(&server, TestCaller::Person, "resume", scope, name).await.0, 403);
    }
    assert_eq!(change(&server, TestCaller::Person, "pause", "process", "p").await.1["paused"], true);
    assert_eq!(listed(&server, TestCaller::Operator).await.len(), 5);
    assert!(listed(&server, TestCaller::Person).await.iter().all(|pause| pause["name"] != "q"));
    assert!(listed(&server, TestCaller::OtherOperator).await.is_empty());

    let (_, resumed) = change(&server, TestCaller::Person, "resume", "process", "p").await;
    assert_eq!(resumed["paused"], false);
    assert_eq!(resumed["warnings"][0], "The writes of the organization are still paused.");
    let record = server.ok("GET", "/record", "").await;
    let entry = |index: usize| json!([record["items"][index]["what"], record["items"][index]["changes"]]);
    assert_eq!(entry(0), json!(["writes_resumed", ["scope: the process p", "reason: Time to resume."]]));
    assert_eq!(entry(1), json!(["writes_paused", ["scope: the process p", "reason: Time to pause."]]));
}

#[tokio::test]
async fn a_protected_process_is_paused_by_one_person_and_resumed_by_two() {
    let server = with_owner("protected: true").await;
    let ask = async |who, verb| change(&server, who, verb, "process", "p").await.0;
    assert_eq!(ask(TestCaller::Person, "pause").await, 200);
    for _ in 0..2 {
        assert_eq!(ask(TestCaller::Person, "resume").await, 409);
    }
    assert!(listed(&server, TestCaller::Operator).await[0]["resumeRequestedBy"].is_string());
    // A further pause objects to her request.
    assert_eq!(ask(TestCaller::Operator, "pause").await, 200);
    assert_eq!(ask(TestCaller::Operator, "resume").await, 409);
    assert_eq!(ask(TestCaller::Person, "resume").await, 200);
    assert!(listed(&server, TestCaller::Operator).await.is_empty());
}

#[tokio::test]
async fn a_name_that_would_stop_nothing_is_refused_or_gets_a_warning() {
    let server = with_owner("").await;
    server.ok("POST", "/agent-keys", r#"{"name":"bot"}"#).await;
    let pause = async |scope, name| change(&server, TestCaller::Operator, "pause", scope, name).await;
    let invalid =
        [("tool", "pay"), ("tool", "*/*"), ("tool", "bank/p*"), ("agent", "bot"), ("organization", "p"), ("all", "")];
    for (scope, name) in invalid {
        assert_eq!(pause(scope, name).await.0, 422, "{scope} {name}");
    }
    assert_eq!(pause("process", "unknown").await.0, 404);
    for verb in ["pause", "resume"] {
        assert_eq!(change(&server, TestCaller::Person, verb, "process", "A title").await.0, 404);
    }
    assert_eq!(server.error("POST", "/writes/pause", r#"{"scope":"organization","reason":" "}"#).await.0, "invalid");
    assert!(listed(&server, TestCaller::Operator).await.is_empty());

    let names = [("tool", "bank/*", 0), ("tool", "bank/pya", 1), ("agent", "key:bot", 0), ("agent", "agent:bot", 1)];
    for (scope, name, warnings) in names {
        assert_eq!(pause(scope, name).await.1["warnings"].as_array().unwrap().len(), warnings, "{name}");
    }
    let (_, resumed) = change(&server, TestCaller::Operator, "resume", "tool", "bank/pay").await;
    assert!(resumed["warnings"].to_string().contains("no such pause"), "{resumed}");
}
