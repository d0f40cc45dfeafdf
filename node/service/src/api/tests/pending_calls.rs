//! The tools of `quorate-pending-1`. The tests of the gateway have the rules for retries and the order.

use std::time::Duration;

use agentprocess::json::Value;
use tokio::time::{Instant, sleep};

use super::fleets::{call, with_paused_time, with_runs};
use super::server::{TestServer, at, caller, text, wait};
use crate::api::ToolId;

const PROCESS: &str = "---
name: calls
description: A call.
inputs: { agent: string, tool: string, arguments: object, digest: string, position: number }
steps:
  - { id: approval, wait_for: approved }
  - { id: end, finish: done }
---
Body.
";

fn ask(server: &TestServer, tool: &str, question: &str) -> Value {
    let answer = wait(call(server, "a1", tool, question));
    at(&answer, "data").unwrap_or_else(|| panic!("{answer}")).clone()
}

fn find(server: &TestServer, digest: &str) -> Value {
    let limits = r#""repeatWindowMs":60000,"openMax":2"#;
    let question = format!(r#"{{"process":"calls","tool":"a/b","arguments":{{}},"digest":"{digest}",{limits}}}"#);
    ask(server, "quorate_find_call", &question)
}

fn start(server: &TestServer, digest: &str) -> String {
    let found = find(server, digest);
    let (request, position) = (text(&found, "requestId"), at(&found, "position").unwrap());
    let inputs = format!(r#"{{"agent":"a1","tool":"a/b","arguments":{{}},"digest":"{digest}","position":{position}}}"#);
    let start = format!(r#"{{"process":"calls","inputs":{inputs},"requestId":"{request}"}}"#);
    text(&server.ok("a1", "start_run", &start), "run.id")
}

fn approval(run: &str) -> String {
    format!(r#"{{"runId":"{run}","name":"approved","requestId":"{run}:e"}}"#)
}

#[test]
fn a_call_is_a_retry_until_its_window_ends_by_the_clock_of_the_cluster() {
    let server = TestServer::new();
    server.publish(PROCESS);
    let run = start(&server, "x");
    assert_eq!(at(&find(&server, "y"), "room").and_then(Value::as_u64), Some(1));
    server.ok("a1", "send_event", &approval(&run));
    assert_eq!(text(&find(&server, "x"), "call.id"), run);
    server.advance(1);
    assert_eq!(text(&find(&server, "x"), "requestId"), format!("held-x-{run}"));
}

#[test]
fn a_wait_for_a_call_ends_with_its_change_or_with_its_time() {
    let server = TestServer::new();
    server.publish(PROCESS);
    let (first, second) = (start(&server, "x"), start(&server, "y"));
    let turn = ask(&server, "quorate_turn", &format!(r#"{{"runId":"{second}"}}"#));
    assert_eq!(text(&turn, "obstacle.runId"), first);
    let question = format!(r#"{{"runId":"{first}","etag":"{}","waitSeconds":20}}"#, text(&turn, "obstacle.etag"));
    assert_eq!(ask(&server, "quorate_pending_call", &question).to_string(), r#"{"call":null}"#);
    with_paused_time(async {
        let agent = caller("a1");
        let change =
            || server.api.wait_for_answer(&agent, ToolId::PendingCall.tool(), question.as_bytes(), Instant::now());
        assert!(!change().await);
        let approve = async {
            sleep(Duration::from_secs(1)).await;
            call(&server, "a1", "send_event", &approval(&first)).await
        };
        assert!(tokio::join!(change(), approve).0);
    });
    assert_eq!(text(&ask(&server, "quorate_pending_call", &question), "call.id"), first);
}

#[test]
fn another_run_is_no_pending_call() {
    let (server, runs) = with_runs(1);
    for tool in ["quorate_pending_call", "quorate_turn"] {
        for id in [&runs[0], "nonsense"] {
            assert_eq!(server.refused("a1", tool, &format!(r#"{{"runId":"{id}"}}"#)).0, "not_found");
        }
    }
}
