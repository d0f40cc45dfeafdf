//! Runs are deleted some time after their end, and nothing of them is left.

use std::fs;
use std::sync::Arc;

use agentprocess::time::Span;
use futures_util::TryStreamExt as _;
use quorate_adapters::archive::Archive;
use quorate_audit::record::verify;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, RunId};
use quorate_raft::groups::Groups;
use quorate_statemachine::shard::keys::Key;
use quorate_testing::Folder;

use super::server::{SUPPLIER, TestGroups, TestServer, caller, page, text, wait};
use super::supplier::run_supplier_process;
use crate::jobs::retention::{FileCursors, Retention, RetentionMetrics, Rules};
use crate::jobs::timers::fire_due_timers;

const SHARDS: u16 = 4;
pub(super) const DAY_MINUTES: u64 = 24 * 60;

pub(super) fn days(days: u64) -> Span {
    Span(days * DAY_MINUTES * 60_000)
}

pub(super) fn keep_for(number: u64) -> Rules {
    Rules { default: Some(days(number)), ..Rules::default() }
}

/// That of a node that has reported its rules.
pub(super) fn on_node<G: TestGroups>(server: &TestServer<G>, node: u64, rules: Rules) -> Retention {
    server.catalog(CatalogCommand::ReportRetention { node, rules: rules.clone() });
    Retention {
        api: Arc::clone(&server.api),
        node,
        rules,
        archive: None,
        shares_store: Arc::new(|_| true),
        metrics: RetentionMetrics::default(),
    }
}

fn retention(server: &TestServer, days: u64, archive: Option<Archive>) -> Retention {
    Retention { archive: archive.map(|archive| Arc::new(archive) as _), ..on_node(server, 1, keep_for(days)) }
}

/// Deletes all that is due.
pub(super) fn clean<G: Groups>(server: &TestServer<G>, retention: &Retention) {
    wait(async {
        for shard in 0..server.groups.shards().total {
            while retention.clean(shard).await.unwrap() {}
        }
        for shard in 0..server.groups.shards().total {
            retention.clean_files(shard, &mut FileCursors::default()).await.unwrap();
        }
        fire_due_timers(&*server.groups).await.unwrap();
    });
}

/// The rows of all shards.
pub(super) fn rows(server: &TestServer) -> Vec<(Key, Vec<u8>)> {
    let stores = (0..SHARDS).map(|shard| server.groups.store(GroupId::Shard(shard)));
    let rows = stores.flat_map(|store| {
        store.rows().map(|(key, value)| (Key::decode(key).unwrap(), value.to_vec())).collect::<Vec<_>>()
    });
    rows.collect()
}

fn only_run(server: &TestServer) -> RunId {
    text(&server.ok("a1", "list_runs", "{}"), "items.0.id").parse().unwrap()
}

#[test]
fn nothing_of_a_deleted_run_remains() {
    let server = TestServer::new();
    let retention = retention(&server, 30, None);
    // The second time, all request ids are free again.
    for _ in 0..2 {
        run_supplier_process(&server);
        let run = only_run(&server);
        server.advance(29 * DAY_MINUTES);
        clean(&server, &retention);
        assert_eq!(only_run(&server), run, "29 days are not enough");
        server.advance(2 * DAY_MINUTES);
        let shares_store = Arc::new(|name: &str| name != crate::jobs::settings::ARCHIVE);
        clean(&server, &Retention { shares_store, ..on_node(&server, 1, keep_for(30)) });
        assert_eq!(only_run(&server), run, "the other nodes have an archive");
        clean(&server, &retention);
        assert_eq!(server.refused("a1", "get_run", &format!(r#"{{"runId":"{run}"}}"#)).0, "not_found");
        for (key, value) in rows(&server) {
            // Fences are about refused calls. Their number is limited.
            let stays = matches!(
                key,
                Key::Clock
                    | Key::OutboxNext
                    | Key::AttemptLast
                    | Key::FeatureLevel
                    | Key::AuditLast
                    | Key::Version { .. }
                    | Key::Definition { .. }
                    | Key::Workflow { .. }
                    | Key::Source { .. }
                    | Key::Fence { .. }
                    | Key::FenceAge { .. }
                    | Key::Fences { .. }
            );
            assert!(stays, "{key:?}");
            assert!(!value.windows(10).any(|part| part == run.0.random), "{key:?} names the run");
        }
    }
}

pub(super) fn upload<G: TestGroups>(server: &TestServer<G>, n: u64) -> String {
    let upload =
        format!(r#"{{"fileName":"r","contentType":"text/plain","contentBase64":"aGVsbG8=","requestId":"u{n}"}}"#);
    text(&server.ok("a1", "upload", &upload), "id")
}

/// Starts a run and submits this file.
pub(super) fn start_and_submit(server: &TestServer, n: u64, file: &str) -> RunId {
    let start =
        format!(r#"{{"process":"supplier-onboarding","inputs":{{"vendorName":"A","amount":1}},"requestId":"s{n}"}}"#);
    let run = text(&server.ok("mira", "start_run", &start), "run.id");
    let claim = format!(r#"{{"runId":"{run}","stepId":"check_vendor","requestId":"c{n}"}}"#);
    let token = text(&server.ok("a1", "claim", &claim), "token");
    let submit = format!(
        r#"{{"token":"{token}","output":{{"cleared":true,"summary":"s"}},"evidence":[{{"kind":"file","ref":"{file}"}}],
            "summary":"Done.","next":"approve","reason":"Clear.","requestId":"w{n}"}}"#
    );
    server.ok("a1", "submit", &submit);
    run.parse().unwrap()
}

pub(super) fn cancel<G: TestGroups>(server: &TestServer<G>, n: u64, run: RunId) {
    let cancel = format!(r#"{{"runId":"{run}","reason":"Enough.","requestId":"x{n}"}}"#);
    server.ok("olga", "cancel", &cancel);
}

/// Starts a run, submits a file, and cancels the run.
pub(super) fn run_once(server: &TestServer, n: u64) -> RunId {
    let run = start_and_submit(server, n, &upload(server, n));
    cancel(server, n, run);
    run
}

#[test]
fn a_file_stays_until_its_last_run_is_deleted() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let (retention, file) = (retention(&server, 30, None), upload(&server, 0));
    let runs = [0, 1].map(|n| start_and_submit(&server, n, &file));
    let stored = || rows(&server).iter().filter(|(key, _)| matches!(key, Key::FileChunk { .. })).count();
    for (n, left) in [(0, 1), (1, 0)] {
        cancel(&server, n, runs[usize::try_from(n).unwrap()]);
        server.advance(31 * DAY_MINUTES);
        clean(&server, &retention);
        assert_eq!(stored(), left, "after the end of {} run(s)", n + 1);
    }
}

#[test]
fn disk_use_levels_off_under_constant_load() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let retention = retention(&server, 7, None);
    let mut sizes = Vec::new();
    for day in 0..28 {
        for n in 0..4 {
            run_once(&server, 4 * day + n);
        }
        server.advance(DAY_MINUTES);
        clean(&server, &retention);
        let rows = rows(&server);
        let bytes: usize = rows.iter().map(|(key, value)| key.encode().len() + value.len()).sum();
        sizes.push((rows.len(), bytes));
    }
    let average = |days: &[(usize, usize)]| {
        let (rows, bytes) = days.iter().fold((0, 0), |sum, day| (sum.0 + day.0, sum.1 + day.1));
        (rows / days.len(), bytes / days.len())
    };
    // Runs differ a little: a request id with another home shard has two rows.
    let (early, late) = (average(&sizes[8..14]), average(&sizes[22..28]));
    assert!(late.0 <= early.0 * 21 / 20 && late.1 <= early.1 * 21 / 20, "{early:?} {late:?}: {sizes:?}");
}

/// The node fails between the steps of a deletion. Meanwhile, clients use the same request ids for new runs.
#[test]
fn an_interrupted_deletion_spares_new_calls_with_the_same_request_ids() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let retention = retention(&server, 7, None);
    let old: Vec<_> = (0..8).map(|n| run_once(&server, n)).collect();
    server.advance(8 * DAY_MINUTES);
    for shard in 0..SHARDS {
        let runs = old.iter().copied().filter(|run| run.0.shard == shard).collect();
        let delete = Command::Shard(ShardCommand::DeleteRuns { runs, ended_for: Span(0) });
        wait(server.groups.propose(GroupId::Shard(shard), delete)).unwrap().unwrap();
    }
    assert_eq!(page(&server.ok("mira", "list_runs", "{}")).0, 0);
    let new: Vec<_> = (0..8).map(|n| run_once(&server, n)).collect();
    assert!(new.iter().all(|run| !old.contains(run)));
    clean(&server, &retention);
    assert!(!rows(&server).iter().any(|(key, _)| matches!(key, Key::DeletedRun { .. })));
    // Repeated calls get their new runs, whose files are still there.
    assert_eq!((0..8).map(|n| run_once(&server, n)).collect::<Vec<_>>(), new);
    for run in new {
        let lines = wait(async { server.api.run_record("demo", run).await?.try_collect::<Vec<_>>().await });
        verify(&lines.unwrap().concat()[..], None).unwrap();
    }
}

#[test]
fn a_legal_hold_keeps_a_run() {
    let server = TestServer::new();
    run_supplier_process(&server);
    let (run, retention) = (only_run(&server), retention(&server, 30, None));
    let set = |request: u8, who: &str, is_held| {
        let id = ChangeId { request: [request; 16], body: [0; 16] };
        let caller = caller(who);
        let set = server.api.set_legal_hold(&caller, id, run, is_held, "Case 1.".to_owned());
        wait(set).map_err(|refusal| refusal.code.as_str())
    };
    assert_eq!(set(1, "fin", true), Err("forbidden"));
    assert_eq!(set(2, "olga", true), Ok(()));
    assert_eq!(set(2, "olga", true), Ok(()), "a repeated request");
    assert_eq!(set(3, "olga", true), Err("conflict"));
    server.advance(90 * DAY_MINUTES);
    clean(&server, &retention);
    assert_eq!(only_run(&server), run);
    assert_eq!(set(4, "olga", false), Ok(()));
    clean(&server, &retention);
    assert_eq!(server.refused("a1", "get_run", &format!(r#"{{"runId":"{run}"}}"#)).0, "not_found");
    assert_eq!(set(5, "olga", true), Err("not_found"));
}

#[test]
fn a_run_is_deleted_only_after_its_record_was_stored() {
    let (server, folder) = (TestServer::new(), Folder::new());
    run_supplier_process(&server);
    let (run, path) = (only_run(&server), folder.path().join("archive"));
    let archive = Archive::open(&format!("file://{}", path.display())).unwrap();
    let retention = retention(&server, 30, Some(archive));
    server.advance(31 * DAY_MINUTES);
    // The archive has failed.
    fs::remove_dir(&path).unwrap();
    fs::write(&path, "").unwrap();
    clean(&server, &retention);
    assert_eq!(only_run(&server), run);
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    clean(&server, &retention);
    assert_eq!(server.refused("a1", "get_run", &format!(r#"{{"runId":"{run}"}}"#)).0, "not_found");
    let record = fs::read(path.join(format!("demo/supplier-onboarding/{run}.jsonl"))).unwrap();
    verify(&record[..], None).unwrap();
}
