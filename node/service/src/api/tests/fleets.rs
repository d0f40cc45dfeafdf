//! Many agents that compete for steps.

use std::collections::BTreeSet;
use std::time::Duration;

use agentprocess::json::Value;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorate_proto::shard::{ShardCommand, Write, WriteAction};
use quorate_proto::{Attempt, Command, GroupId, RequestIdStatus, RunId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::shard::claimable;
use quorate_statemachine::shard::topics::Topic;
use tokio::time::{sleep, timeout};

use super::server::{TestServer, at, caller, simple, text, value, wait};
use crate::api::updates::waves::WidenWaves;
use crate::api::work::offers::OFFER_LIFE;
use crate::api::{Api, Settings, Subscription};
use crate::runner::Job as _;

/// A server with ready steps, and their runs, oldest first.
pub(super) fn with_runs(count: usize) -> (TestServer, Vec<String>) {
    let server = TestServer::new();
    server.publish(&simple("p"));
    let start = |n| {
        server.advance(1);
        text(
            &server.ok("mira", "start_run", &format!(r#"{{"process":"p","inputs":{{}},"requestId":"s{n}"}}"#)),
            "run.id",
        )
    };
    let runs = (0..count).map(start).collect();
    (server, runs)
}

pub(super) fn claim(run: &str, request: &str) -> String {
    format!(r#"{{"runId":"{run}","stepId":"a","requestId":"{request}"}}"#)
}

pub(super) fn runs_of(page: &Value) -> Vec<String> {
    at(page, "items").and_then(Value::as_array).unwrap().iter().map(|item| text(item, "runId")).collect()
}

pub(super) fn with_paused_time(test: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(test);
}

pub(super) async fn call(server: &TestServer, who: &str, tool: &str, arguments: &str) -> Value {
    value(&server.api.call(&caller(who), tool, arguments).await.unwrap())
}

pub(super) async fn list(server: &TestServer, who: &str) -> Vec<String> {
    let answer = call(server, who, "get_work", "{}").await;
    runs_of(at(&answer, "data").unwrap_or_else(|| panic!("{answer}")))
}

/// `a1` gets the first step, and `a2` loses it.
pub(super) async fn compete(server: &TestServer) {
    let first = list(server, "a2").await.remove(0);
    call(server, "a1", "claim", &claim(&first, "won")).await;
    assert_eq!(text(&call(server, "a2", "claim", &claim(&first, "lost")).await, "error.code"), "conflict");
}

/// WORK-SPREAD
#[test]
fn competing_agents_get_different_steps_first() {
    let (server, runs) = with_runs(60);
    with_paused_time(async {
        compete(&server).await;
        // More calls than one page has items.
        let pages = join_all((0..50).map(|_| list(&server, "a2"))).await;
        let firsts: BTreeSet<_> = pages.iter().map(|page| &page[0]).collect();
        assert_eq!(firsts.len(), 50);
        for page in &pages {
            let start = runs.iter().position(|run| *run == page[0]).unwrap();
            assert!(page.len() <= 20 && runs[start..].starts_with(page), "oldest first: {page:?}");
        }
        assert_eq!(list(&server, "a1").await, runs[1..21], "it has lost no claim");
        sleep(OFFER_LIFE).await;
        assert_eq!(list(&server, "a2").await, runs[1..21], "an offer that nobody took ends");
    });
}

#[test]
fn a_list_waits_while_all_steps_are_offered_to_others() {
    let (server, runs) = with_runs(2);
    with_paused_time(async {
        compete(&server).await;
        for _ in 0..2 {
            assert_eq!(list(&server, "a2").await, runs[1..], "it is never empty while a step is ready");
        }
        let arguments = claim(&runs[1], "second");
        let claimed = async {
            sleep(OFFER_LIFE / 10).await;
            call(&server, "a2", "claim", &arguments).await
        };
        let (listed, _) = futures_util::future::join(list(&server, "a2"), claimed).await;
        assert!(listed.is_empty(), "{listed:?}");
    });
}

#[test]
fn spreading_can_be_turned_off() {
    let (mut server, runs) = with_runs(3);
    let settings = Settings { spread_work: false, ..Settings::new("") };
    server.api = Api::new(server.groups.clone(), settings, server.clock.clone()).into();
    with_paused_time(async {
        compete(&server).await;
        for _ in 0..2 {
            assert_eq!(list(&server, "a2").await, runs[1..]);
        }
    });
}

#[test]
fn a_lost_claim_writes_nothing() {
    let (server, runs) = with_runs(1);
    let won = server.ok("a1", "claim", &claim(&runs[0], "won"));
    let rows = || -> Vec<(Vec<u8>, Vec<u8>)> {
        let stores: Vec<_> = (0..4).map(|shard| server.groups.store(GroupId::Shard(shard))).collect();
        stores.iter().flat_map(|store| store.rows().map(|(key, row)| (key.to_vec(), row.to_vec()))).collect()
    };
    let before = rows();
    // Any entry would store the new time. The ids have different home shards.
    server.advance(1);
    for n in 0..12 {
        assert_eq!(server.refused("a2", "claim", &claim(&runs[0], &format!("lost{n}"))).1, ["claimed_by_other"]);
    }
    assert_eq!(rows(), before);
    assert_eq!(server.ok("a1", "claim", &claim(&runs[0], "won")), won);
}

/// ERR-ORDER
#[test]
fn a_used_request_id_comes_before_a_lost_claim() {
    let (server, runs) = with_runs(12);
    server.ok("a1", "claim", &claim(&runs[0], "won"));
    for n in 0..12 {
        assert_eq!(server.refused("a2", "claim", &claim(&runs[0], &format!("s{n}"))).1, ["request_id_reused"]);
    }
}

#[test]
fn a_late_copy_of_a_lost_claim_has_no_effect() {
    let (server, runs) = with_runs(1);
    let run: RunId = runs[0].parse().unwrap();
    // Proposed while the step was ready, and delayed.
    let action = WriteAction::ClaimIfReady { run, step: "a".to_owned(), key: 1, seen: 1, lease_limit: 3 };
    let (request, context) = ("lost".to_owned(), Settings::new("").write_context());
    let write = Write { caller: caller("a2"), request, fingerprint: [1; 32], context, evaluation: None, action };
    let id_status = RequestIdStatus::AtHome(Attempt { home: run.0.shard, number: 1000 });
    let copy = Command::Shard(ShardCommand::Write { id_status, write: Box::new(write) });

    server.ok("a1", "claim", &claim(&runs[0], "won"));
    assert_eq!(server.refused("a2", "claim", &claim(&runs[0], "lost")).1, ["claimed_by_other"]);
    server.advance(10);
    assert_eq!(wait(server.groups.propose(GroupId::Shard(run.0.shard), copy)).unwrap(), Err(claimable::outdated()));
    server.ok("a2", "claim", &claim(&runs[0], "lost"));
}

async fn subscribe(server: &TestServer, uri: &str, count: usize) -> Vec<Subscription> {
    let mut all = Vec::new();
    for n in 0..count {
        all.push(server.api.subscribe(&caller(&format!("a{n}")), [uri.to_owned()].into()).await.unwrap());
    }
    all
}

/// How many have got an update since the last call.
fn told(all: &[Subscription]) -> usize {
    all.iter().filter(|one| one.changed().now_or_never().is_some()).count()
}

#[test]
fn a_wave_widens_until_the_step_is_claimed() {
    let (server, runs) = with_runs(1);
    with_paused_time(async {
        let all = subscribe(&server, "work://ready/p", 50).await;
        let others = subscribe(&server, "work://ready/other", 5).await;
        let notify = || server.api.subscriptions.notify(Some(&Topic::work_in(&caller("a1"), Some("p"))));
        let run_for = |millis| timeout(Duration::from_millis(millis), server.widen_waves());
        notify();
        assert_eq!(told(&all), 1);
        run_for(150).await.unwrap_err();
        assert_eq!(told(&all), 2);
        run_for(5000).await.unwrap_err();
        assert_eq!(told(&all), 47, "all learn of a step that nobody claims, once");

        notify();
        call(&server, "a1", "claim", &claim(&runs[0], "won")).await;
        run_for(5000).await.unwrap_err();
        assert_eq!((told(&all), told(&others)), (1, 0));
        assert!(server.api.subscriptions.waves().is_empty());
    });
}

#[test]
fn the_work_of_one_process_is_a_resource() {
    let (server, runs) = with_runs(1);
    let read = |uri| wait(server.api.read_resource(&caller("a1"), uri));
    let listed = |uri| runs_of(at(&value(&read(uri).unwrap()), "data").unwrap());
    assert_eq!((listed("work://ready/p"), listed("work://ready/other")), (runs, Vec::new()));
    assert_eq!([read("work://ready/"), read("work://ready/p/q")], [None, None]);
}

impl TestServer {
    /// Runs until it is dropped.
    pub(super) async fn widen_waves(&self) {
        let mut job = WidenWaves(&self.api);
        loop {
            job.wait(None).await;
            job.round().await.unwrap();
        }
    }
}
