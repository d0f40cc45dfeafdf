//! Limits on what an organization uses in all shards.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::json::Value;
use quorate_proto::{Capacity, GroupId, Usage};
use quorate_statemachine::shard::keys::Key;

use super::server::{TestServer, caller, simple, text, value, wait};
use crate::api::{AllUsageLimits, Api, Settings, UsageLimits};

/// A node whose settings have these limits for `demo`, but none for other organizations.
fn node(server: &TestServer, limits: UsageLimits) -> Api {
    let organizations = [("demo".to_owned(), limits)].into();
    let usage_limits = AllUsageLimits { default: UsageLimits::default(), organizations };
    let settings = Settings { usage_limits, operators: "g_ops".to_owned(), ..Settings::new("https://q.example") };
    Api::new(Arc::clone(&server.groups) as _, settings, Arc::clone(&server.clock))
}

fn call(node: &Api, who: &str, tool: &str, arguments: &str) -> Value {
    value(&wait(node.call(&caller(who), tool, arguments)).unwrap())
}

fn start(node: &Api, request: &str, more: &str) -> Value {
    call(node, "a1", "start_run", &format!(r#"{{"process":"p","inputs":{{}},"requestId":"{request}"{more}}}"#))
}

fn code(envelope: &Value) -> String {
    if envelope.as_object().unwrap().get("data").is_some() { "ok".to_owned() } else { text(envelope, "error.code") }
}

#[test]
fn open_runs_are_limited_over_all_shards_and_nodes() {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let limits = UsageLimits { open_runs: Some(6), stored_bytes: None };
    let nodes = [node(&server, limits), node(&server, limits)];
    let started: Vec<_> = (0..6).map(|n| start(&nodes[n % 2], &format!("r{n}"), "")).collect();
    assert!(started.iter().all(|envelope| code(envelope) == "ok"), "{started:?}");
    for node in &nodes {
        let refused = start(node, "more", "");
        assert_eq!(code(&refused), "retry");
        assert!(text(&refused, "error.message").contains("demo has 6 open runs, and its limit is 6"), "{refused}");
        assert_eq!(code(&start(node, "r3", "")), "ok", "a repeated call gets its original result");
        assert_eq!(code(&start(node, "test", r#","mode":"test""#)), "ok", "test runs do not count");
    }
    assert_eq!(wait(nodes[0].usage("demo")).unwrap().0.open_runs, 6);

    // Work goes on, and then another run can start.
    let run = text(&started[0], "data.run.id");
    let cancel = format!(r#"{{"runId":"{run}","reason":"r","requestId":"c"}}"#);
    assert_eq!(code(&call(&nodes[0], "olga", "cancel", &cancel)), "ok");
    let since = Instant::now();
    while code(&start(&nodes[0], "more", "")) != "ok" {
        assert!(since.elapsed() < Duration::from_secs(5), "it is still refused");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_call_that_still_runs_counts() {
    let node = node(&TestServer::new(), UsageLimits { open_runs: Some(1), stored_bytes: None });
    let admit = || wait(node.admit("demo", Usage { open_runs: 1, stored_bytes: 0 }));
    let running = admit();
    assert_eq!(running.capacity, Capacity::Free);
    assert!(matches!(admit().capacity, Capacity::LimitReached(_)));
}

#[test]
fn files_beyond_the_limit_are_not_stored() {
    let server = TestServer::new();
    let node = node(&server, UsageLimits { open_runs: None, stored_bytes: Some(100) });
    let upload = |who: &str, request: &str, length: usize| {
        let content = "AAAA".repeat(length / 3);
        let file = format!(r#""fileName":"f","contentType":"t","contentBase64":"{content}""#);
        call(&node, who, "upload", &format!(r#"{{{file},"requestId":"{request}"}}"#))
    };
    assert_eq!(code(&upload("a1", "u1", 60)), "ok");
    let chunks = || {
        let stores = (0..4).map(|shard| server.groups.store(GroupId::Shard(shard)));
        let is_chunk = |key: &[u8]| matches!(Key::decode(key), Some(Key::FileChunk { .. }));
        stores.map(|store| store.rows().filter(|(key, _)| is_chunk(key)).count()).sum::<usize>()
    };
    let refused = upload("a1", "u2", 60);
    assert_eq!(code(&refused), "retry");
    assert!(text(&refused, "error.message").contains("demo stores 60 bytes, and its limit is 100"), "{refused}");
    assert_eq!(chunks(), 1, "nothing of the refused file is stored");
    assert_eq!(code(&upload("a1", "u3", 30)), "ok", "a smaller file fits");
    assert_eq!(code(&upload("a1", "u1", 60)), "ok", "a repeated call gets its original result");
    assert_eq!(code(&upload("b1", "u2", 300)), "ok", "other organizations have other limits");
    assert_eq!(wait(node.usage("demo")).unwrap().0, Usage { open_runs: 0, stored_bytes: 90 });
}
