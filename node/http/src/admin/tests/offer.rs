use std::sync::Arc;

use quorate_env::clock::Clock;
use quorate_env::engine::memory::Memory;
use quorate_raft::raft::{Options, RaftGroups};
use quorate_service::api::tools;
use serde_json::json;

use super::{BASE, TestServer};

fn all_tools() -> Vec<&'static str> {
    tools().iter().map(|tool| tool.name).collect()
}

const PARALLEL: &str = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it }\n  - { id: b, parallel: [c, e], next: z }\n  - { id: c, agent: do it, next: join }\n  - { id: e, agent: do it, next: join }\n  - { id: z, finish: ok }\n---\n";

/// D/O-01: without the profile, processes with `parallel` cannot be published.
#[tokio::test]
async fn parallel_needs_its_profile() {
    let mut server = TestServer::new();
    server.restart(vec![], all_tools(), None);
    let not_offered = server.import(PARALLEL).await["notOffered"].clone();
    let issue = not_offered[0].as_str().unwrap();
    assert!(issue.starts_with("steps[1].parallel: needs profile parallel-1"), "{issue}");
    let (code, issues) = server.error("POST", "/processes/p/publish", "{}").await;
    assert_eq!((code.as_str(), json!(issues)), ("invalid", not_offered));
    server.restart(vec!["parallel-1"], all_tools(), None);
    server.publish("p", json!({})).await;
}

/// D/O-02: without an evaluator, processes with `check` cannot be published and `describe` does not list the profile.
/// Processes that were published earlier stay.
#[tokio::test]
async fn check_needs_an_evaluator() {
    let mut server = TestServer::new();
    let checked = BASE.replace("next: z", "next: z, check: Is it done?");
    server.import(&checked).await;
    let (_, issues) = server.error("POST", "/processes/p/publish", "{}").await;
    assert!(
        issues.len() == 1 && issues[0].starts_with("steps[0].check: ") && issues[0].contains("check-1"),
        "{issues:?}"
    );
    let described = server.call_tool("demo", "describe", json!({})).await;
    assert_eq!(
        described["data"]["profiles"],
        json!([
            "parallel-1",
            "workflow-1",
            "quorate-claims-1",
            "quorate-access-1",
            "quorate-tools-1",
            "quorate-take-1",
            "quorate-outcomes-1",
            "quorate-actions-1",
            "quorate-gateway-1",
            "quorate-pending-1"
        ])
    );

    server.restart(vec!["parallel-1", "check-1"], all_tools(), None);
    server.publish("p", json!({})).await;
    server.restart(vec!["parallel-1"], all_tools(), None);
    assert_eq!(server.list_processes("demo").await[0]["name"], "p");
    server.import(&checked.replace("Body.", "Two.")).await;
    server.error("POST", "/processes/p/publish", "{}").await;
    assert_eq!(server.ok("GET", "/processes/p", "").await["latestVersion"], 1);
}

/// D/O-03: file evidence requires `upload`, waiting for an event requires `send_event`. `describe` lists the tools.
#[tokio::test]
async fn evidence_and_events_need_their_tools() {
    let mut server = TestServer::new();
    let without = |name: &str| all_tools().into_iter().filter(|tool| *tool != name).collect::<Vec<_>>();
    server.restart(vec!["parallel-1"], without("upload"), None);
    for (evidence, refused) in [("[file]", true), ("[link, file]", true), ("[link]", false)] {
        let draft = server.import(&BASE.replace("next: z", &format!("next: z, evidence: {evidence}"))).await;
        let issues = draft["notOffered"].as_array().unwrap();
        assert_eq!(issues.len(), usize::from(refused), "{draft}");
        assert!(issues.iter().all(|issue| issue.as_str().unwrap().contains("upload")), "{draft}");
        if refused {
            server.error("POST", "/processes/p/publish", "{}").await;
        } else {
            server.publish("p", json!({})).await;
        }
    }
    server.restart(vec!["parallel-1"], without("send_event"), None);
    server.import(&BASE.replace("agent: do it", "wait_for: reply")).await;
    let (_, issues) = server.error("POST", "/processes/p/publish", "{}").await;
    assert!(issues[0].starts_with("steps[0].wait_for: ") && issues[0].contains("send_event"), "{issues:?}");

    let described = server.call_tool("demo", "describe", json!({})).await;
    assert_eq!(described["data"]["tools"], json!(all_tools()));
    assert_eq!(
        described["data"]["profiles"],
        json!([
            "parallel-1",
            "workflow-1",
            "quorate-claims-1",
            "quorate-access-1",
            "quorate-tools-1",
            "quorate-take-1",
            "quorate-outcomes-1",
            "quorate-actions-1",
            "quorate-gateway-1",
            "quorate-pending-1"
        ])
    );
}

#[tokio::test]
async fn workflows_are_checked_and_published() {
    let example = include_str!("../../../../../examples/supplier-screening/PROCESS.md");
    let clock = Arc::new(Clock::system());
    let options = Options::alone(1, Arc::clone(&clock), Arc::new(Memory::new()));
    let server = TestServer::over(RaftGroups::start(options).await.unwrap(), clock);
    let (_, issues) = server.error("POST", "/drafts", example.replace(" : 'decline'", "")).await;
    assert!(issues[0].starts_with("line 29: steps[0].workflow.steps.route.value: CEL: "), "{issues:?}");
    assert_eq!(server.import(example).await["profiles"], json!(["workflow-1"]));
    server.publish("supplier-screening", json!({ "finance-approver": "g_finance" })).await;
}
