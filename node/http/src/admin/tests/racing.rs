//! D/B-03: two operators publish different files of one process at the same time, on real Raft groups.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_env::engine::memory::Memory;
use quorate_raft::raft::{Options, RaftGroups};
use serde_json::{Value, json};
use tokio::sync::Barrier;

use super::{BASE, TestCaller, TestServer, with_role};

const ROUNDS: u64 = 10;

const ATTEMPTS_MAX: usize = 100;

/// D/B-03: publishing with a hash never publishes another file.
#[tokio::test]
async fn a_draft_is_published_by_its_hash() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    let hash = |draft: &Value| json!({ "hash": draft["hash"] }).to_string();
    let file = |name: &str| BASE.replace("Body.", name);
    let one = server.import(&file("One.")).await;
    let two = server.import(&file("Two.")).await;
    let (status, refused) = server.call(TestCaller::Operator, "POST", "/processes/p/publish", hash(&one)).await;
    let message = refused["error"]["message"].as_str().unwrap();
    assert_eq!((status.as_u16(), &refused["error"]["code"]), (409, &json!("conflict")));
    assert!(message.contains("is not the one you saw") && message.contains(two["hash"].as_str().unwrap()), "{message}");
    let published = server.ok("POST", "/processes/p/publish", hash(&two)).await;
    assert_eq!((&published["version"]["version"], &published["version"]["hash"]), (&json!(2), &two["hash"]));
    // The first operator imports again and gets the next version.
    let again = server.import(&file("One.")).await;
    assert_eq!(again["hash"], one["hash"]);
    let published = server.ok("POST", "/processes/p/publish", hash(&again)).await;
    assert_eq!((&published["version"]["version"], &published["version"]["hash"]), (&json!(3), &one["hash"]));
    // The error is about the stale hash, not about issues of the other draft.
    server.import(&with_role("Three.")).await;
    let (code, issues) = server.error("POST", "/processes/p/publish", hash(&again)).await;
    assert_eq!((code.as_str(), issues.len()), ("conflict", 0));
}

/// D/B-03: each operator gets the next free number, and that version has the operator's own file.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_operators_get_different_versions() {
    let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
    let groups = RaftGroups::start(Options::alone(2, Arc::clone(&clock), Arc::new(Memory::new()))).await.unwrap();
    let server = Arc::new(TestServer::over(Arc::clone(&groups), clock));
    let first = server.import(BASE).await;
    let request = json!({ "hash": first["hash"] }).to_string();
    assert_eq!(server.ok("POST", "/processes/p/publish", request).await["version"]["version"], 1);
    let (barrier, mut published) = (Arc::new(Barrier::new(2)), Vec::new());
    let racers = ["One", "Two"].map(|who| tokio::spawn(race(Arc::clone(&server), Arc::clone(&barrier), who)));
    for racer in racers {
        published.extend(racer.await.unwrap());
    }
    for (number, file) in &published {
        let source = server.ok("GET", &format!("/processes/p/versions/{number}/source"), "").await;
        assert_eq!(source, json!(file), "version {number}");
    }
    let mut numbers: Vec<u64> = published.iter().map(|(number, _)| *number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (2..2 + 2 * ROUNDS).collect::<Vec<_>>());
    groups.shutdown().await;
}

/// Publishes a different file in each round. Returns each version's number and file.
async fn race(server: Arc<TestServer<RaftGroups>>, barrier: Arc<Barrier>, who: &str) -> Vec<(u64, String)> {
    let mut published = Vec::new();
    for round in 0..ROUNDS {
        let file = BASE.replace("Body.", &format!("{who} {round}."));
        barrier.wait().await;
        published.push((publish(&server, &file).await, file));
    }
    published
}

/// Imports and publishes the file. Tries again when the other operator was faster.
async fn publish(server: &TestServer<RaftGroups>, file: &str) -> u64 {
    for _ in 0..ATTEMPTS_MAX {
        let (status, draft) = server.call(TestCaller::Operator, "POST", "/drafts", file.to_owned()).await;
        let request = json!({ "hash": draft["hash"] }).to_string();
        let (status, answer) = match status.as_u16() {
            200 => server.call(TestCaller::Operator, "POST", "/processes/p/publish", request).await,
            _ => (status, draft),
        };
        match status.as_u16() {
            200 => {
                assert_eq!(answer["created"], true, "{answer}");
                return answer["version"]["version"].as_u64().unwrap();
            }
            409 => {}
            _ => panic!("{answer}"),
        }
        tokio::task::yield_now().await;
    }
    panic!("{file} was never published");
}
