//! The audit log over HTTP.

use agentprocess::hex;
use quorate_audit::record::{Content, verify};
use quorate_proto::ClientInfo;
use sha2::{Digest, Sha256};

use super::*;

/// Calls a tool as an operator with a known client.
async fn call(server: &TestServer, tool: &str, arguments: Value) -> Value {
    let caller = Caller {
        operator: true,
        client: ClientInfo { address: Some("192.0.2.7".to_owned()), id: Some("portal".to_owned()) },
        ..Caller::new("demo", CallerKind::Human, "olga")
    };
    let answer = server.api.call(&caller, tool, arguments.to_string()).await.unwrap();
    serde_json::from_str(&answer.text).unwrap()
}

async fn log(server: &TestServer, who: TestCaller, query: &str) -> String {
    let (status, log) = server.call(who, "GET", &format!("/audit{query}"), "").await;
    assert_eq!(status, StatusCode::OK, "{log}");
    // A single line is parsed already.
    log.as_str().map_or_else(|| format!("{log}\n"), str::to_owned)
}

fn parse(log: &str) -> Vec<Value> {
    log.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn the_audit_log_has_the_acts_of_people_and_operators() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    let started = call(&server, "start_run", json!({ "process": "p", "inputs": {}, "requestId": "r1" })).await;
    let run = started["data"]["run"]["id"].clone();
    let by_agent =
        server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "r2" })).await;
    assert_eq!(by_agent["ok"], true, "{by_agent}");
    let claimed = json!({ "runId": run, "stepId": "a", "requestId": "r3" });
    assert_eq!(server.call_tool("demo", "claim", claimed).await["ok"], true);

    let first = log(&server, TestCaller::Operator, "").await;
    let entries = parse(&first);
    let mut acts: Vec<_> = entries.iter().map(|entry| (&entry["what"], &entry["by"])).collect();
    acts.pop();
    acts.sort_by_key(|(what, by)| format!("{what}{by}"));
    let ops = "ops@example.com";
    let expected = [("imported", ops), ("published", ops), ("started", "agent-1"), ("started", "olga")];
    assert_eq!(
        acts.iter().map(|(what, by)| (what.as_str().unwrap(), by.as_str().unwrap())).collect::<Vec<_>>(),
        expected
    );
    let start = entries.iter().find(|entry| entry["by"] == "olga").unwrap();
    assert_eq!((&start["run"], &start["process"]), (&run, &json!("p")));
    assert_eq!(start["from"], json!({ "address": "192.0.2.7", "client": "portal" }));
    let published = entries.iter().find(|entry| entry["what"] == "published").unwrap();
    assert_eq!(start["hash"], published["hash"], "the run has the published version");
    assert_eq!(published["from"]["client"], "quorate-dev-login");

    // The log continues after the last line, and both parts are one chain.
    let more = async |last: &str| {
        let last = last.split_inclusive('\n').next_back().unwrap();
        let next = parse(last)[0]["next"].clone();
        let query = format!("?after={}&prev={}", next.as_str().unwrap(), hex(&Sha256::digest(last)));
        log(&server, TestCaller::Operator, &query).await
    };
    assert_eq!(more(&first).await, "", "nothing new");
    call(&server, "cancel", json!({ "runId": run, "reason": "A mistake.", "requestId": "r4" })).await;
    let second = more(&first).await;
    assert_eq!((parse(&second).len(), &parse(&second)[0]["what"]), (2, &json!("cancelled")));
    let both = format!("{first}{second}");
    assert_eq!(verify(both.as_bytes(), None).unwrap().content, Content::Log { entries: 5 });
    let without_one: String = both.split_inclusive('\n').enumerate().filter(|(n, _)| *n != 1).map(|(_, l)| l).collect();
    assert_eq!(verify(without_one.as_bytes(), None).unwrap_err().line, 2);

    let other = log(&server, TestCaller::OtherOperator, "").await;
    assert_eq!(parse(&other).len(), 1, "another organization sees nothing: {other}");
    assert_eq!(server.call(TestCaller::Person, "GET", "/audit", "").await.0, StatusCode::FORBIDDEN);
    let (code, issues) = server.error("GET", "/audit?since=soon&until=x&after=y", "").await;
    assert_eq!((code.as_str(), issues.len()), ("invalid", 3));
}

#[tokio::test]
async fn the_audit_log_can_be_limited_in_time() {
    let server = TestServer::new();
    for (day, name) in [(15, "one"), (16, "two"), (17, "three")] {
        // The test clock starts at 2027-01-15T08:00:00Z.
        server.import(&BASE.replace("name: p", &format!("name: {name}"))).await;
        let range = format!("?since=2027-01-{day}&until=2027-01-{}", day + 1);
        let entries = parse(&log(&server, TestCaller::Operator, &range).await);
        assert_eq!((entries.len(), &entries[0]["process"]), (2, &json!(name)));
        server.ok("POST", "/test/clock", r#"{"advance":"1d"}"#).await;
    }
    assert_eq!(parse(&log(&server, TestCaller::Operator, "").await).len(), 4);
    for until in ["2027-01-15", "2027-01-16"] {
        let (code, issues) = server.error("GET", &format!("/audit?since=2027-01-16&until={until}"), "").await;
        assert_eq!((code.as_str(), issues.len()), ("invalid", 1), "{until}");
    }
    log(&server, TestCaller::Operator, "?since=2027-01-16T00:00:00Z&until=2027-01-16T00:00:00Z").await;
}
