//! Operators return groups of escalations, and end claims.

use super::*;

const PROCESS: &str =
    "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: Do it., next: z }\n  - { id: z, finish: ok }\n---\n";

/// No operator is in the group that decides escalations.
async fn with_process() -> TestServer {
    let server = TestServer::new();
    server.import(PROCESS).await;
    server.ok("POST", "/processes/p/publish", json!({ "roles": {}, "escalations": "g_seen" }).to_string()).await;
    server
}

async fn tool(server: &TestServer, tool: &str, mut arguments: Value) -> Value {
    static CALLS: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    arguments["requestId"] = json!(CALLS.fetch_add(1, std::sync::atomic::Ordering::Relaxed).to_string());
    server.call_tool("demo", tool, arguments).await
}

async fn start(server: &TestServer) -> String {
    let started = tool(server, "start_run", json!({ "process": "p", "inputs": {} })).await;
    started["data"]["run"]["id"].as_str().unwrap().to_owned()
}

async fn claim(server: &TestServer, run: &str) -> Value {
    tool(server, "claim", json!({ "runId": run, "stepId": "a" })).await["data"].take()
}

async fn escalate(server: &TestServer, run: &str, note: &str) {
    let token = claim(server, run).await["token"].take();
    assert_eq!(tool(server, "escalate", json!({ "token": token, "note": note })).await["ok"], true);
}

/// The count and the note of each group.
async fn groups(server: &TestServer) -> Vec<String> {
    let found = server.ok("GET", "/escalations", "").await;
    found["groups"].as_array().unwrap().iter().map(|group| format!("{} {}", group["count"], group["note"])).collect()
}

/// The path that returns the largest group, and the time of its last escalation.
async fn largest(server: &TestServer) -> (String, Value) {
    let group = server.ok("GET", "/escalations", "").await["groups"][0].take();
    (format!("/escalations/{}/return", group["id"].as_str().unwrap()), group["last"].clone())
}

async fn return_many(count: usize) {
    let server = with_process().await;
    escalate(&server, &start(&server).await, "The customer is unknown").await;
    let oldest = start(&server).await;
    escalate(&server, &oldest, "Order 0: HTTP 503\nDetails").await;
    server.ok("POST", "/test/clock", r#"{"advance":"1m"}"#).await;
    for n in 1..count {
        escalate(&server, &start(&server).await, &format!("Order {n}: HTTP 503")).await;
    }
    let all = [format!(r#"{count} "Order 0: HTTP 503""#), r#"1 "The customer is unknown""#.to_owned()];
    let (path, _) = largest(&server).await;
    let tried = server.ok("POST", &path, r#"{"dryRun":true}"#).await;
    assert_eq!((tried["returned"].as_array().unwrap().len(), &tried["hasMore"]), (count, &json!(false)));
    assert_eq!(groups(&server).await, all);

    let first = server.ok("POST", &path, r#"{"note":"It is back.","limit":1}"#).await;
    assert_eq!(first, json!({ "returned": [oldest], "failed": [], "hasMore": true, "dryRun": false }));
    assert_eq!(claim(&server, &oldest).await["handoff"]["returned"]["note"], "It is back.");
    let rest = server.ok("POST", &path, r#"{"note":"It is back."}"#).await;
    assert_eq!((rest["returned"].as_array().unwrap().len(), &rest["hasMore"]), (count - 1, &json!(false)));
    assert_eq!(groups(&server).await, all[1..]);
    let log = server.ok("GET", "/audit/entries?text=returned", "").await;
    assert_eq!(log["items"][0]["what"], "returned", "{log}");
}

#[tokio::test]
async fn a_group_of_escalations_is_returned_by_one_request() {
    return_many(30).await;
}

#[tokio::test]
async fn two_thousand_escalations_are_returned_by_one_request() {
    return_many(2000).await;
}

#[tokio::test]
async fn a_step_that_fails_again_is_not_returned_again() {
    let server = with_process().await;
    let run = start(&server).await;
    escalate(&server, &run, "Down").await;
    let (path, until) = largest(&server).await;
    let (group, operator) = (path.split('/').nth(2).unwrap(), server.token(TestCaller::Operator));
    let operator = server.authenticator.get().authenticate(operator).await.unwrap();
    let operator = quorate_service::operations::Operator::new(&Arc::new(operator)).unwrap();
    for _ in 0..2 {
        let id = quorate_proto::catalog::ChangeId { request: [1; 16], body: [1; 16] };
        let request = serde_json::from_value(json!({ "note": "Fixed." })).unwrap();
        server.operations.return_group(&operator, id, group, request).await.unwrap();
        if groups(&server).await.is_empty() {
            server.ok("POST", "/test/clock", r#"{"advance":"1m"}"#).await;
            escalate(&server, &run, "Down").await;
        }
    }
    assert_eq!(
        server.ok("GET", &format!("/runs/{run}"), "").await["open"][0]["workItem"].as_str().unwrap().chars().last(),
        Some('2')
    );
    let later = server.ok("POST", &path, json!({ "note": "Fixed.", "until": until }).to_string()).await;
    assert_eq!((&later["returned"], &later["hasMore"]), (&json!([]), &json!(false)));
    let (_, other) = server.call(TestCaller::OtherOperator, "POST", &path, r#"{"note":"Fixed."}"#).await;
    assert_eq!((&other["returned"], groups(&server).await.len()), (&json!([]), 1));
    let (code, issues) = server.error("POST", "/escalations/all/return", r#"{"until":"soon","limit":0}"#).await;
    let places: Vec<_> = issues.iter().map(|issue| issue.split(':').next().unwrap()).collect();
    assert_eq!((code.as_str(), places), ("invalid", vec!["group", "note", "until", "limit"]));
}

#[tokio::test]
async fn an_operator_ends_a_claim() {
    let server = with_process().await;
    let run = start(&server).await;
    let path = format!("/runs/{run}/end-claim");
    let end = r#"{"step":"a","reason":"It hangs."}"#;
    for n in 0..4 {
        assert_eq!(server.error("POST", &path, end).await.1, ["not_claimed"]);
        let claimed = claim(&server, &run).await;
        assert!(claimed["extensions"].is_null(), "it counts as no crash: {n}");
        assert_eq!(server.ok("POST", &path, r#"{"step":"a","dryRun":true}"#).await["holder"], "agent-1");
        let of_other = r#"{"step":"a","holder":"agent-2","reason":"It hangs."}"#;
        assert_eq!(server.error("POST", &path, of_other).await.1, ["claimed_by_other"]);
        assert_eq!(server.error("POST", &path, r#"{"step":"a"}"#).await.0, "invalid");
        server.ok("POST", &path, end).await;
        assert_eq!(tool(&server, "renew", json!({ "token": claimed["token"] })).await["error"]["code"], "stale");
        assert_eq!(server.call_tool("demo", "get_work", json!({})).await["data"]["items"][0]["runId"], run);
    }
    let log = server.ok("GET", "/audit/entries?text=claim_ended", "").await;
    assert_eq!((&log["items"][0]["what"], &log["items"][0]["step"]), (&json!("claim_ended"), &json!("a")), "{log}");
}
