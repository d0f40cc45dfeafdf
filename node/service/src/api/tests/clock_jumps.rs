//! A single node that has taken a wrong time, as after a boot with a wrong clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use agentprocess::time::Timestamp;
use futures_util::TryStreamExt as _;
use quorate_env::clock::{Clock, MachineClocks, system_time};
use quorate_env::engine::memory::Memory;
use quorate_proto::{GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{Options, RaftGroups};
use quorate_statemachine::catalog::read::audit_rows;
use tokio::runtime::Runtime;

use super::deletion::{exists, resume};
use super::retention::{cancel, clean, keep_for, on_node};
use super::server::{TestServer, simple, text, wait};
use crate::api::AuditRange;
use crate::jobs::retention::{Retention, RetentionMetrics, RetentionWatch, may_delete, problems};

const YEAR_MS: i64 = 365 * 24 * 3_600_000;

struct Node {
    server: TestServer<RaftGroups>,
    ahead_ms: Arc<AtomicI64>,
    retention: Retention,
    watch: RetentionWatch,
    /// Has just ended. Runs are kept for a day.
    ended: RunId,
}

fn start_run(server: &TestServer<RaftGroups>, request: &str) -> RunId {
    let start = format!(r#"{{"process":"p","inputs":{{}},"requestId":"{request}"}}"#);
    text(&server.ok("mira", "start_run", &start), "run.id").parse().unwrap()
}

fn new_watch(server: &TestServer<RaftGroups>) -> RetentionWatch {
    RetentionWatch::new(Arc::clone(&server.groups), Arc::clone(&server.clock), keep_for(1), RetentionMetrics::default())
}

impl Node {
    fn start() -> Self {
        let ahead_ms = Arc::new(AtomicI64::new(0));
        let ahead = Arc::clone(&ahead_ms);
        let clock = Arc::new(Clock::steady(
            MachineClocks::with_system(move || Timestamp(system_time().0 + ahead.load(Ordering::Relaxed))),
            u64::MAX,
        ));
        let groups = wait(RaftGroups::start(Options::alone(1, Arc::clone(&clock), Arc::new(Memory::new())))).unwrap();
        let server = TestServer::over(groups, clock);
        server.publish(&simple("p"));
        let ended = start_run(&server, "ended");
        cancel(&server, 0, ended);
        let (retention, mut watch) = (on_node(&server, 1, keep_for(1)), new_watch(&server));
        for _ in 0..2 {
            wait(watch.step()).unwrap();
        }
        Self { server, ahead_ms, retention, watch, ended }
    }

    fn set_clock(&self, ahead_ms: i64) {
        self.ahead_ms.store(ahead_ms, Ordering::Relaxed);
    }

    /// One round of all background work. Retention comes first, before the jump is noticed.
    fn work(&mut self) {
        clean(&self.server, &self.retention);
        wait(self.watch.step()).unwrap();
        clean(&self.server, &self.retention);
    }

    fn problems(&self) -> String {
        problems(&self.server.groups, &self.server.clock).join("\n")
    }

    fn may_delete_backups(&self) -> bool {
        wait(may_delete(&*self.server.groups, &self.server.clock, self.server.clock.now()))
    }

    /// How many whole minutes a new claim lasts. The setting is 10.
    fn lease_minutes(&self, request: &str) -> i64 {
        let run = start_run(&self.server, request);
        let claim = format!(r#"{{"runId":"{run}","stepId":"a","requestId":"claim-{request}"}}"#);
        let before = self.server.clock.now();
        let expires = Timestamp::parse(&text(&self.server.ok("a1", "claim", &claim), "expiresAt")).unwrap();
        (expires.0 - before.0) / 60_000
    }
}

#[test]
fn a_clock_that_is_a_year_ahead_for_a_moment_deletes_nothing_and_is_repaired() {
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    for is_at_start in [false, true] {
        let mut node = Node::start();
        assert!(node.may_delete_backups() && node.problems().is_empty());
        node.set_clock(YEAR_MS);
        if is_at_start {
            node.watch = new_watch(&node.server);
        }
        assert!(!node.may_delete_backups());
        node.work();
        node.server.publish(&simple("q"));
        assert!(exists(&node.server, node.ended));
        assert!(node.problems().contains("Deletion is paused because the clock jumped"), "{}", node.problems());

        node.set_clock(0);
        for group in ["shard 0", "the catalog group"] {
            assert!(node.problems().contains(&format!("The clock of {group} is in the future")), "{}", node.problems());
        }
        node.work();
        assert_eq!(node.lease_minutes("later"), 10);
        assert!(node.problems().lines().count() == 1 && !node.may_delete_backups(), "{}", node.problems());
        let catalog = wait(node.server.groups.state(GroupId::Catalog)).unwrap();
        let audit = audit_rows(&catalog, "demo", None, 10).unwrap();
        assert!(audit.len() == 4 && audit.iter().all(|(_, row)| row.at <= catalog.at), "{audit:?}");

        resume(&node.server);
        node.work();
        assert!(exists(&node.server, node.ended) && node.may_delete_backups() && node.problems().is_empty());
    }
}

#[test]
fn after_a_long_shutdown_only_deletion_waits_for_an_operator() {
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let mut node = Node::start();
    node.set_clock(YEAR_MS);
    node.watch = new_watch(&node.server);
    node.work();
    assert!(node.lease_minutes("later") == 10 && exists(&node.server, node.ended));
    resume(&node.server);
    node.work();
    assert!(!exists(&node.server, node.ended) && node.problems().is_empty());
}

/// Otherwise, the runs that end meanwhile would look a year old afterwards.
#[test]
fn groups_follow_a_clock_far_into_the_past_only_after_a_confirmation() {
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let mut node = Node::start();
    let log = |node: &Node, after| {
        let range = AuditRange { after, ..AuditRange::default() };
        wait(async {
            node.server.api.audit_log("demo", range, |_| agentprocess::json::Object::new()).await?.try_concat().await
        })
    };
    let lines = String::from_utf8(log(&node, None).unwrap()).unwrap();
    let signature: serde_json::Value = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    let position = Some((signature["next"].as_str().unwrap().to_owned(), [0; 32]));
    node.set_clock(-YEAR_MS);
    node.work();
    assert!(node.lease_minutes("wrong") > 10 && node.problems().contains("paused"), "{}", node.problems());
    resume(&node.server);
    node.work();
    assert!(node.lease_minutes("confirmed") == 10 && node.problems().is_empty(), "{}", node.problems());
    let refusal = log(&node, position).unwrap_err();
    assert!(refusal.issues[0].contains("the clock was set back"), "{refusal:?}");
}
