//! Competing agents that ask for work many times a second (WORK-SPREAD).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use agentprocess::time::Span;
use futures_util::future::{join, join_all};
use quorate_proto::{Command, GroupId, Outcome, RunId};
use quorate_raft::groups::{Changes, GroupState, Groups, Leader, NoAnswer, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::fleets::{call, claim, compete, list, runs_of, with_paused_time, with_runs};
use super::server::{TestServer, at, caller, text, value};
use crate::api::work::batches::CALLS_MIN;
use crate::api::work::free_steps::WAIT_MAX;
use crate::api::work::offers::OFFER_LIFE;
use crate::api::{Api, Settings};

const READ_TIME: Duration = Duration::from_millis(2);

/// Another node leads shard 0. A current state takes time, and is old when it arrives.
struct TwoNodes {
    groups: Arc<MemoryGroups>,
    other: Arc<Api>,
    is_other_silent: AtomicBool,
    reads: AtomicUsize,
    changed: Notify,
}

#[async_trait]
impl Groups for TwoNodes {
    fn shards(&self) -> Shards {
        self.groups.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        self.changed.notify_waiters();
        self.groups.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.reads.fetch_add(1, SeqCst);
        join(self.groups.state(group), sleep(READ_TIME)).await.0
    }

    async fn state_with_own_writes(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.state(group).await
    }

    fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.local_state(group)
    }

    async fn changes(&self, _: GroupId, after: Option<u64>) -> Changes {
        if after.is_some() {
            self.changed.notified().await;
        }
        Changes { index: 0, topics: None }
    }

    fn leader(&self, group: GroupId) -> Leader {
        if group == GroupId::Shard(0) { Leader::Node(2) } else { Leader::Here }
    }

    async fn send(&self, _: u64, _: GroupId, request: Vec<u8>) -> Result<Vec<u8>, NoAnswer> {
        if self.is_other_silent.load(SeqCst) {
            std::future::pending::<()>().await;
        }
        Ok(self.other.serve(&request).await)
    }
}

/// Runs a test in which the calls of `a2` are batched. It gets the runs of the free steps, oldest first and a minute apart.
fn with_batching(free: usize, test: impl AsyncFnOnce(&TestServer, &TwoNodes, &[String])) {
    let (mut server, runs) = with_runs(1 + free);
    let nodes = Arc::new(TwoNodes {
        groups: server.groups.clone(),
        other: server.api.clone(),
        is_other_silent: false.into(),
        reads: 0.into(),
        changed: Notify::new(),
    });
    let settings = Settings { operators: "g_ops".to_owned(), ..Settings::new("") };
    server.api = Api::new(nodes.clone(), settings, server.clock.clone()).into();
    with_paused_time(async {
        compete(&server).await;
        gather(&server).await;
        test(&server, &nodes, &runs[1..]).await;
    });
}

async fn gather(server: &TestServer) {
    for _ in 0..CALLS_MIN {
        call(server, "a2", "get_work", r#"{"process":"other"}"#).await;
    }
}

fn shard_of(run: &str) -> u16 {
    run.parse::<RunId>().unwrap().0.shard
}

async fn start(server: &TestServer, shard: u16, name: &str) -> String {
    let in_shard = |id: &String| server.api.home_of("demo", id) == shard;
    let id = (0..1000).map(|n| format!("{name}{n}")).find(in_shard).unwrap();
    let arguments = format!(r#"{{"process":"p","inputs":{{}},"requestId":"{id}"}}"#);
    text(&call(server, "mira", "start_run", &arguments).await, "data.run.id")
}

#[test]
fn concurrent_calls_share_reads_and_get_one_step_each() {
    with_batching(200, async |server, nodes, runs| {
        nodes.reads.store(0, SeqCst);
        let pages = join_all(runs.iter().map(|_| list(server, "a2"))).await.concat();
        assert_eq!((pages.len(), BTreeSet::from_iter(&pages)), (runs.len(), BTreeSet::from_iter(runs)));
        assert!(nodes.reads.load(SeqCst) <= 8, "{:?} reads", nodes.reads);
    });
}

#[test]
fn old_steps_come_first_on_whichever_node_they_are() {
    with_batching(160, async |server, _, runs| {
        for run in runs {
            assert_eq!(list(server, "a2").await, [run.as_str()]);
        }
    });
}

#[test]
fn a_local_step_has_a_head_start_and_the_cursor_brings_the_others() {
    with_batching(0, async |server, _, _| {
        let mut runs = Vec::new();
        for (shard, name) in [(0, "remote"), (1, "local"), (1, "later")] {
            server.clock.advance(Span(100));
            runs.push(start(server, shard, name).await);
        }
        let first = call(server, "a2", "get_work", "{}").await;
        assert_eq!(runs_of(at(&first, "data").unwrap()), [runs.remove(1)]);
        let cursor = text(&first, "data.nextCursor");
        let next = call(server, "a2", "get_work", &format!(r#"{{"cursor":"{cursor}"}}"#)).await;
        assert_eq!(runs_of(at(&next, "data").unwrap()), runs);
    });
}

#[test]
fn a_step_that_was_passed_over_comes_with_more_of_its_shard() {
    with_batching(30, async |server, _, runs| {
        assert_eq!(list(server, "a2").await, runs[..1]);
        sleep(OFFER_LIFE).await;
        gather(server).await;
        let of_shard: Vec<_> =
            runs.iter().filter(|run| shard_of(run) == shard_of(&runs[0])).take(20).cloned().collect();
        assert!(of_shard.len() > 1);
        assert_eq!(list(server, "a2").await, of_shard);
        assert_eq!(list(server, "a2").await, runs[1..2]);
    });
}

#[test]
fn a_new_step_wakes_a_waiting_call() {
    with_batching(1, async |server, _, runs| {
        assert_eq!(list(server, "a2").await, runs);
        let asked = Instant::now();
        let (listed, started) = join(list(server, "a2"), start(server, 1, "new")).await;
        assert_eq!(listed, [started]);
        assert!(asked.elapsed() < WAIT_MAX / 2);
    });
}

#[test]
fn a_single_agent_does_not_wait_for_a_local_step() {
    with_batching(1, async |server, _, runs| {
        assert_eq!(list(server, "a2").await, runs);
        let remote = start(server, 0, "remote").await;
        let asked = Instant::now();
        assert_eq!(list(server, "a2").await, [remote]);
        assert_eq!(asked.elapsed(), Duration::ZERO);
    });
}

#[test]
fn a_page_is_empty_only_if_no_step_is_ready() {
    with_batching(1, async |server, _, runs| {
        assert_eq!(join_all((0..9).map(|_| list(server, "a2"))).await, vec![runs; 9]);
        gather(server).await;
        call(server, "a1", "claim", &claim(&runs[0], "last")).await;
        let asked = Instant::now();
        assert_eq!(join_all((0..9).map(|_| list(server, "a2"))).await.concat(), [""; 0]);
        assert!(asked.elapsed() < OFFER_LIFE / 2);
    });
}

/// READ-FRESH
#[test]
fn a_call_gets_no_step_that_was_read_before_it_began() {
    with_batching(0, async |server, _, _| {
        start(server, 1, "first").await;
        server.advance(1);
        let second = start(server, 1, "second").await;
        server.advance(1);
        let third = start(server, 1, "third").await;
        let late = async {
            call(server, "a1", "claim", &claim(&second, "taken")).await;
            list(server, "a2").await
        };
        assert_eq!(join(list(server, "a2"), late).await.1, [third]);
    });
}

/// WORK-MAY
#[test]
fn an_identity_with_fewer_rights_shares_no_answer() {
    with_batching(9, async |server, _, _| {
        let mut limited = caller("a2");
        limited.processes = Some(["other".to_owned()].into());
        let others = join_all((0..3).map(|_| list(server, "a2")));
        let page = value(&join(others, server.api.call(&limited, "get_work", "{}")).await.1.unwrap());
        assert_eq!(runs_of(at(&page, "data").unwrap()), [""; 0]);
    });
}

/// LIST-PARTIAL
#[test]
fn a_silent_leader_leaves_the_steps_of_the_others() {
    with_batching(40, async |server, nodes, _| {
        nodes.is_other_silent.store(true, SeqCst);
        let asked = Instant::now();
        let pages = join_all((0..9).map(|_| list(server, "a2"))).await;
        assert_eq!(pages.iter().map(|page| &page[0]).collect::<BTreeSet<_>>().len(), 9);
        assert!(asked.elapsed() < Duration::from_secs(2));
    });
}
