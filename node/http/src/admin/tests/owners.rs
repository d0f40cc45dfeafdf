//! What owners and auditors do with processes and runs.

use agentprocess::time::Span;
use quorate_proto::{Grant, GroupId};
use quorate_service::api::{Session, extension_tools, tools};
use quorate_statemachine::catalog::read::person;

use super::agent_keys::tool;
use super::*;

const PROCESS: &str = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, approve: Fine?, person: lead, due: 1h }\n  - { id: z, finish: ok }\n---\n";

/// [`TestCaller::Person`] owns the process `p`, but not `q`.
pub(super) async fn server() -> TestServer {
    let server = TestServer::new();
    for name in ["name: p", "name: q"] {
        server.import_and_publish(&PROCESS.replace("name: p", name), json!({ "lead": "g_leads" })).await;
    }
    server.ok("PUT", "/processes/p/bindings", "access: { owners: [group:g_seen] }").await;
    server
}

/// Returns the ids of the run and of its work item.
async fn start(server: &TestServer, process: &str) -> (Value, Value) {
    let started =
        server.call_tool("demo", "start_run", json!({ "process": process, "inputs": {}, "requestId": process })).await;
    (started["data"]["run"]["id"].clone(), started["data"]["workItems"][0]["id"].clone())
}

#[tokio::test]
async fn an_owner_sees_and_repairs_only_the_stuck_runs_of_her_process() {
    let server = server().await;
    let post = async |path: &str, body: Value| {
        let (status, answer) = server.call(TestCaller::Person, "POST", path, body.to_string()).await;
        assert_eq!(status, StatusCode::OK, "{path}: {answer}");
        answer
    };
    for (process, is_own) in [("p", true), ("q", false)] {
        let (run, item) = start(&server, process).await;
        server.ok("POST", "/test/clock", r#"{"advance":"2h"}"#).await;
        let (_, stuck) = server.call(TestCaller::Person, "GET", "/runs/stuck", "").await;
        assert_eq!(stuck.to_string().contains(run.as_str().unwrap()), is_own, "{stuck}");
        let reminded = post("/runs/remind", json!({ "runs": [run] })).await;
        assert_eq!(reminded["runs"][0]["items"][0] == item, is_own, "{reminded}");
        let moved = post("/work/reassign", json!({ "items": [item], "to": { "group": "g_2" }, "reason": "r" })).await;
        assert_eq!(moved["items"][0]["error"].is_null(), is_own, "{moved}");
        for dry_run in [true, false] {
            let cancelled = post("/runs/cancel", json!({ "runs": [run], "reason": "r", "dryRun": dry_run })).await;
            assert_eq!(cancelled["runs"][0]["error"].is_null(), is_own, "{cancelled}");
        }
    }
}

#[tokio::test]
async fn an_owner_lists_her_processes_until_the_bindings_change() {
    let server = server().await;
    for path in ["/drafts", "/processes"] {
        let (_, page) = server.call(TestCaller::Person, "GET", path, "").await;
        assert!(page["items"][0]["process"] == "p" && page["items"][1].is_null(), "{page}");
        assert_eq!(
            server.call(TestCaller::Agent, "GET", path, "").await.0,
            StatusCode::FORBIDDEN,
            "an agent in the same group"
        );
    }
    server.ok("PUT", "/processes/p/bindings", "access: { owners: [hana@example.com] }").await;
    assert_eq!(server.call(TestCaller::Person, "GET", "/drafts", "").await.0, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn an_auditor_reads_a_restricted_run_and_writes_with_no_tool() {
    let server = server().await;
    let (run, _) = start(&server, "p").await;
    server.ok("PUT", "/processes/p/bindings", "access: { readers: [group:g_hr], owners: [ada@example.com] }").await;
    let token = server.token(TestCaller::Auditor);
    assert_eq!(tool(&server, token, "get_run", json!({ "runId": run })).await["ok"], true);
    for write in tools().iter().chain(extension_tools()).filter(|tool| tool.writes) {
        assert_eq!(tool(&server, token, write.name, json!({})).await["error"]["code"], "forbidden", "{}", write.name);
    }
    for path in ["/deputies/remove", "/processes/p/retire"] {
        assert_eq!(server.call(TestCaller::Auditor, "POST", path, "").await.0, StatusCode::FORBIDDEN, "{path}");
    }
}

#[tokio::test]
async fn the_session_of_an_auditor_keeps_its_grant_out_of_the_directory() {
    let server = TestServer::new();
    let mut caller = server.authenticator.get().authenticate(server.token(TestCaller::Auditor)).await.unwrap();
    caller.groups.extend((0..100).map(|_| uuid::Uuid::new_v4().to_string()));
    let session = Session { caller, expires: server.api.clock().now().plus(Span(1000)), issuer: None };
    let cookie = server.api.sign_session(&session).await.unwrap();
    assert!(session.caller.has(Grant::Auditor));
    assert_eq!(server.api.session(&cookie).await.unwrap(), Some(session));
    let known = person(&server.groups.state(GroupId::Catalog).await.unwrap(), "demo", "ada@example.com");
    assert_eq!(known.unwrap().unwrap().groups.len(), 101);
}
