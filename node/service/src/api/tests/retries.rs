//! Repeated and concurrent calls.

use std::sync::Arc;

use agentprocess::json;
use quorate_proto::catalog::CatalogCommand;
use quorate_raft::groups::Unavailable;

use super::server::{TestServer, caller, page, simple, text, value, wait};
use crate::api::{Api, Settings, envelope};

const START: &str = r#"{"process":"p1","inputs":{},"requestId":"r1"}"#;

/// R/I-05
#[test]
fn identical_calls_start_one_run() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    let who = caller("a1");
    let calls = (0..8).map(|_| server.api.call(&who, "start_run", START));
    let answers = wait(futures_util::future::join_all(calls));
    let first = text(&value(answers[0].as_ref().unwrap()), "data.run.id");
    assert!(answers.iter().all(|a| text(&value(a.as_ref().unwrap()), "data.run.id") == first));
    assert_eq!(page(&server.ok("a1", "list_runs", "{}")).0, 1);
}

/// R/I-02 R/I-03 and IDEM-IDENTITY
#[test]
fn start_run_can_be_repeated_after_its_process_has_changed() {
    let server = TestServer::new();
    assert_eq!(server.refused("a1", "start_run", START).0, "not_found");
    server.publish(&simple("p1"));
    let started = server.ok("a1", "start_run", START);
    assert_eq!(server.publish(&simple("p1").replace("Work.", "Work well.")), 2);
    assert_eq!(server.ok("a1", "start_run", START), started);
    let retire = |retired| {
        server.catalog(CatalogCommand::Retire {
            org: "demo".to_owned(),
            process: "p1".to_owned(),
            retired,
            by: "u_olga".to_owned(),
        })
    };
    retire(true);
    assert_eq!(server.ok("a1", "start_run", START), started);
    // The refusal for a missing process comes before that for a used request id (ERR-TOOLS).
    let other = START.replace("{}", r#"{"n":1}"#);
    assert_eq!(server.refused("a1", "start_run", &other).0, "not_found");
    assert_eq!(server.refused("a2", "start_run", START).0, "not_found");
    assert_eq!(server.refused("a1", "start_run", &START.replace("r1", "r2")).0, "not_found");
    let pinned = r#"{"process":"p1","version":1,"inputs":{},"requestId":"r3"}"#;
    assert_eq!(server.refused("a1", "start_run", pinned).0, "not_found");
    retire(false);
    let reused = ("conflict".to_owned(), vec!["request_id_reused".to_owned()]);
    assert_eq!(server.refused("a1", "start_run", &other), reused);
    assert_eq!(server.refused("a2", "start_run", START), reused);
    let pinned = server.ok("a1", "start_run", pinned);
    assert_eq!(json::Value::from(1), super::server::at(&pinned, "run.version").unwrap().clone());
    for version in ["9", "4294967296", "9007199254740991"] {
        let call = format!(r#"{{"process":"p1","version":{version},"inputs":{{}},"requestId":"v"}}"#);
        assert_eq!(server.refused("a1", "start_run", &call).0, "not_found");
    }
}

/// Each node can verify the tokens that another node signed.
#[test]
fn nodes_share_the_key_ring() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    let other =
        Api::new(Arc::clone(&server.groups) as _, Settings::new("https://q.example"), Arc::clone(&server.clock));
    let run = text(&server.ok("a1", "start_run", START), "run.id");
    server.catalog(CatalogCommand::AddKey { secret: [9; 32] });
    let claim = format!(r#"{{"runId":"{run}","stepId":"a","requestId":"c"}}"#);
    let call = |tool: &'static str, arguments: &str| value(&wait(other.call(&caller("a1"), tool, arguments)).unwrap());
    // The other node signs with the newer key. This node reads that key when it sees the token.
    let token = text(&call("claim", &claim), "data.token");
    let renewed = server.ok("a1", "renew", &format!(r#"{{"token":"{token}","requestId":"n"}}"#));
    let escalate = format!(r#"{{"token":"{}","note":"x","requestId":"e"}}"#, text(&renewed, "token"));
    assert_eq!(text(&call("escalate", &escalate), "data.run.state"), "waiting");
    // A repeated call signs with the same key, so the token is the same on each node.
    assert_eq!(text(&server.ok("a1", "claim", &claim), "token"), token);
}

#[test]
fn an_unknown_tool_is_none_and_an_unknown_outcome_is_retry() {
    let server = TestServer::new();
    assert_eq!(wait(server.api.call(&caller("a1"), "nope", "null")), None);
    let refusal = Unavailable("no leader".to_owned()).into();
    assert_eq!(envelope::refused(&refusal).code(), "retry");
}
