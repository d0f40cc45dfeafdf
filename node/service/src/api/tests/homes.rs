//! Calls before, during and after a move of the homes of request ids: a cluster grows from one shard to six.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use agentprocess::json::Value;
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Command, FileId, GroupId, Outcome, RunId};
use quorate_raft::groups::{GroupState, Groups, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::catalog::read::home_move;
use quorate_statemachine::shard::keys::Key;

use super::server::{TestGroups, TestServer, caller, simple, test_clock, text, wait};
use crate::jobs::homes::move_homes;
use crate::jobs::retention::{Retention, RetentionMetrics, Rules};

pub(super) const SHARDS: u16 = 6;
const NONE: u16 = u16::MAX;

pub(super) struct GrowingGroups {
    pub(super) groups: MemoryGroups,
    total: AtomicU16,
    /// This shard does not answer.
    pub(super) lost: AtomicU16,
    /// After this many proposals, none is answered.
    pub(super) left: AtomicUsize,
    proposed_to: Mutex<Vec<GroupId>>,
    /// All proposals, including those without an answer.
    pub(super) sent: Mutex<Vec<(GroupId, Command)>>,
}

#[async_trait]
impl Groups for GrowingGroups {
    fn shards(&self) -> Shards {
        Shards { initial: 1, total: self.total.load(Relaxed) }
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        self.sent.lock().unwrap().push((group, command.clone()));
        if group == GroupId::Shard(self.lost.load(Relaxed)) || self.left.load(Relaxed) == 0 {
            return Err(Unavailable("lost".to_owned()));
        }
        self.left.fetch_sub(1, Relaxed);
        self.proposed_to.lock().unwrap().push(group);
        self.groups.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.state(group).await
    }

    fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.local_state(group)
    }
}

impl TestGroups for GrowingGroups {
    fn check(&self) {
        self.groups.check();
    }
}

pub(super) type Server = TestServer<GrowingGroups>;

pub(super) fn with_one_shard() -> Server {
    let clock = Arc::new(test_clock());
    let groups = GrowingGroups {
        groups: MemoryGroups::new(SHARDS, Arc::clone(&clock)),
        total: 1.into(),
        lost: NONE.into(),
        left: usize::MAX.into(),
        proposed_to: Mutex::default(),
        sent: Mutex::default(),
    };
    let server = TestServer::over(Arc::new(groups), clock);
    server.publish(&simple("p"));
    server
}

/// Adds the shards, and continues the move with at most this many proposals. Returns whether it has ended.
pub(super) fn grow(server: &Server, proposals: usize) -> bool {
    let (groups, read) = (&*server.groups, || home_move(&server.groups.groups.store(GroupId::Catalog)).unwrap());
    groups.total.store(SHARDS, Relaxed);
    groups.left.store(proposals, Relaxed);
    let has_ended = read().pending(SHARDS).is_none_or(|pending| wait(move_homes(groups, read(), pending)).is_ok());
    groups.left.store(usize::MAX, Relaxed);
    server.api.learn_homes(read());
    has_ended
}

fn start(id: &str) -> String {
    format!(r#"{{"process":"p","inputs":{{}},"requestId":"{id}"}}"#)
}

fn event(run: &str, id: &str) -> String {
    format!(r#"{{"runId":"{run}","name":"n","requestId":"{id}"}}"#)
}

fn cancel(run: &str, id: &str) -> String {
    format!(r#"{{"runId":"{run}","reason":"r","requestId":"{id}"}}"#)
}

fn upload(id: &str) -> String {
    format!(r#"{{"fileName":"f","contentType":"text/plain","contentBase64":"AAEC","requestId":"{id}"}}"#)
}

/// Starts and cancels runs, and uploads files. Returns each tool with its arguments and its result.
fn write(server: &Server, name: &str) -> Vec<(&'static str, String, Value)> {
    let mut calls = Vec::new();
    for n in 0..4 {
        let arguments = start(&format!("{name}-start-{n}"));
        let started = server.ok("olga", "start_run", &arguments);
        let run = text(&started, "run.id");
        calls.push(("start_run", arguments, started));
        let id = if n % 2 == 0 { format!("{run}:cancel") } else { format!("{name}-cancel-{n}") };
        for (tool, arguments) in [("cancel", cancel(&run, &id)), ("upload", upload(&format!("{name}-upload-{n}")))] {
            let result = server.ok("olga", tool, &arguments);
            calls.push((tool, arguments, result));
        }
    }
    calls
}

fn check_replays(server: &Server, calls: &[(&'static str, String, Value)]) {
    for (tool, arguments, result) in calls {
        assert_eq!(server.ok("olga", tool, arguments), *result, "{arguments}");
        let id = arguments.rsplit('"').nth(1).unwrap();
        for (tool, arguments) in [("start_run", start(id)), ("upload", upload(id))] {
            assert_eq!(server.refused("a1", tool, &arguments).1, ["request_id_reused"], "{tool} {id}");
        }
    }
}

#[test]
fn calls_replay_wherever_a_move_is_interrupted() {
    for proposals in [0, 4, 8, 10, 14, 18, 21] {
        let server = with_one_shard();
        let mut calls = write(&server, "before");
        grow(&server, proposals);
        calls.extend(write(&server, "during"));
        check_replays(&server, &calls);
        assert!(grow(&server, usize::MAX));
        check_replays(&server, &calls);
        server.api.learn_homes(quorate_proto::homes::HomeMove::default());
        calls.extend(write(&server, "outdated"));
        check_replays(&server, &calls);
    }
}

#[test]
fn new_runs_and_files_use_all_shards() {
    let server = with_one_shard();
    assert!(grow(&server, usize::MAX));
    let (mut runs, mut files) = (BTreeSet::new(), BTreeSet::new());
    for n in 0..40 {
        let run: RunId = text(&server.ok("a1", "start_run", &start(&format!("s{n}"))), "run.id").parse().unwrap();
        let file: FileId = text(&server.ok("a1", "upload", &upload(&format!("u{n}"))), "id").parse().unwrap();
        runs.insert(run.0.shard);
        files.insert(file.0.shard);
    }
    assert_eq!((runs.len(), files.len()), (6, 6));
}

/// The list comes from a node that has not heard of the added shards. Only the old shard can tell it.
#[test]
fn a_list_finds_the_runs_of_added_shards_wherever_a_move_is_interrupted() {
    for proposals in [0, 1, 4, 8, 10, 14, usize::MAX] {
        let server = with_one_shard();
        let has_ended = grow(&server, proposals);
        let start = |n| text(&server.ok("a1", "start_run", &start(&format!("s{n}"))), "run.id");
        let runs: Vec<_> = (0..12).map(start).collect();
        assert!(!has_ended || runs.iter().any(|run| run.parse::<RunId>().unwrap().0.shard > 0));
        server.groups.total.store(1, Relaxed);
        let list = agentprocess::json::canonical(&server.ok("olga", "list_runs", "{}"));
        assert!(runs.iter().all(|run| list.contains(run)), "after {proposals} proposals: {list}");
    }
}

/// Shard 0 was the only one at first.
#[test]
fn a_lost_shard_stops_only_its_share_of_writes() {
    let server = with_one_shard();
    assert!(grow(&server, usize::MAX));
    let shard_of = |run: &String| run.parse::<RunId>().unwrap().0.shard;
    let runs: Vec<_> =
        (0..40).map(|n| text(&server.ok("a1", "start_run", &start(&format!("s{n}"))), "run.id")).collect();
    for lost in [0, 4] {
        server.groups.lost.store(lost, Relaxed);
        let (mut sent, mut accepted) = (0, 0);
        for (n, run) in runs.iter().enumerate().filter(|(_, run)| shard_of(run) != lost) {
            for round in 0..5 {
                let answer = server.call("a1", "send_event", &event(run, &format!("{lost}-{n}-{round}")));
                sent += 1;
                if super::server::at(&answer, "data").is_some() {
                    accepted += 1;
                } else {
                    assert_eq!(text(&answer, "error.code"), "retry");
                }
            }
            server.groups.proposed_to.lock().unwrap().clear();
            server.ok("a1", "send_event", &event(run, &format!("{run}:{lost}")));
            assert_eq!(*server.groups.proposed_to.lock().unwrap(), [GroupId::Shard(shard_of(run))]);
        }
        assert!(accepted * 100 >= sent * 75 && accepted < sent, "without shard {lost}: {accepted} of {sent}");
    }
}

#[test]
fn deletion_frees_ids_in_their_new_homes() {
    let server = with_one_shard();
    let mut calls = write(&server, "before");
    grow(&server, 0);
    calls.extend(write(&server, "added"));
    assert!(grow(&server, usize::MAX));
    let (api, metrics) = (Arc::clone(&server.api), RetentionMetrics::default());
    let retention =
        Retention { api, node: 1, rules: Rules::default(), archive: None, shares_store: Arc::new(|_| true), metrics };
    for (number, (tool, _, result)) in (0..).zip(&calls) {
        if *tool == "start_run" {
            let (id, run) =
                (ChangeId { request: [number; 16], body: [0; 16] }, text(result, "run.id").parse().unwrap());
            wait(server.api.erase_run(&caller("olga"), id, run, "Asked for.".to_owned())).unwrap();
        } else if *tool == "upload" {
            let file: FileId = text(result, "id").parse().unwrap();
            let delete = Command::Shard(quorate_proto::shard::ShardCommand::DeleteFiles { files: vec![file] });
            wait(server.groups.propose(GroupId::Shard(file.0.shard), delete)).unwrap().unwrap();
        }
    }
    for shard in 0..SHARDS {
        wait(retention.clean(shard)).unwrap();
    }
    for shard in 0..SHARDS {
        let store = server.groups.groups.store(GroupId::Shard(shard));
        let keys = store.rows().filter_map(|(key, _)| Key::decode(key));
        let left: Vec<_> = keys.filter(|key| matches!(key, Key::Request { .. } | Key::FreedRequest { .. })).collect();
        assert_eq!(left, [], "shard {shard}");
    }
    write(&server, "before");
}
