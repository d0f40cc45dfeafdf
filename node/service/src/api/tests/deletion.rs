//! Deleting is deliberate: all nodes agree on the rules, a pause stops them, and operators erase runs.

use std::sync::Arc;

use futures_util::StreamExt as _;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use quorate_adapters::object_storage::Uploads;
use quorate_proto::catalog::{CatalogCommand, ChangeId, Node, NodeCommand};
use quorate_proto::{GroupId, RunId};
use quorate_statemachine::catalog::read::audit_rows;
use quorate_statemachine::catalog::restore::forget_nodes;
use quorate_statemachine::catalog::rows::AuditAction;
use quorate_statemachine::shard::keys::Key;

use super::retention::{DAY_MINUTES, cancel, clean, days, keep_for, on_node, rows, run_once, start_and_submit, upload};
use super::server::{SUPPLIER, TestGroups, TestServer, at, caller, wait};
use crate::jobs::retention::{OrganizationRules, Retention, RetentionAgreement, Rules};

pub(super) fn exists<G: TestGroups>(server: &TestServer<G>, run: RunId) -> bool {
    at(&server.call("mira", "get_run", &format!(r#"{{"runId":"{run}"}}"#)), "data").is_some()
}

pub(super) fn resume<G: TestGroups>(server: &TestServer<G>) {
    let (org, by, now) = ("demo".to_owned(), "olga".to_owned(), server.clock.now());
    server.catalog(CatalogCommand::ResumeDeletion { org, by, now });
}

fn pause(server: &TestServer) {
    let [org, by, reason] = ["demo", "olga", "Why."].map(str::to_owned);
    server.catalog(CatalogCommand::PauseDeletion { org, by, reason });
}

/// A server with a run that ended two days ago.
fn with_old_run() -> (TestServer, RunId) {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let run = run_once(&server, 0);
    server.advance(2 * DAY_MINUTES);
    (server, run)
}

fn agreement(server: &TestServer) -> RetentionAgreement {
    RetentionAgreement::read(&server.groups.store(GroupId::Catalog)).unwrap()
}

/// The number of runs in the preview.
fn expired(server: &TestServer) -> u64 {
    let expired = wait(server.api.expired_runs(agreement(server).rules, server.clock.now())).unwrap();
    expired.iter().map(|expired| expired.runs).sum()
}

fn count_files(server: &TestServer) -> usize {
    rows(server).iter().filter(|(key, _)| matches!(key, Key::File { .. })).count()
}

#[test]
fn the_longest_time_of_all_nodes_counts() {
    let (server, run) = with_old_run();
    let node =
        |number: u8| (u64::from(number), Node { address: format!("n{number}"), instance: [number; 16], zone: None });
    let nodes = [1, 2, 3].map(node).into();
    server.catalog(CatalogCommand::Node(NodeCommand::AddInitialNodes {
        nodes,
        replication_factor: 3,
        shards: [].into(),
    }));
    let short = on_node(&server, 1, keep_for(1));
    // The others have reported nothing, then `forever`, then a longer time.
    for others in [None, Some(Rules::default()), Some(keep_for(3))] {
        for node in [2, 3] {
            drop(others.clone().map(|rules| on_node(&server, node, rules)));
        }
        clean(&server, &short);
        assert!(exists(&server, run) && expired(&server) == 0, "{others:?}");
        let problems = agreement(&server).problems();
        assert!(problems.len() == 1 && problems[0].contains("between node 1 and nodes 2, 3"), "{problems:?}");
    }
    on_node(&server, 2, keep_for(1));
    server.catalog(CatalogCommand::Node(NodeCommand::Remove { node: 3 }));
    assert_eq!((expired(&server), agreement(&server).problems()), (1, vec![]));
    clean(&server, &short);
    assert!(!exists(&server, run));
}

#[test]
fn a_node_does_not_delete_by_the_settings_before_its_restart() {
    let (server, run) = with_old_run();
    clean(&server, &Retention { rules: Rules::default(), ..on_node(&server, 1, keep_for(1)) });
    assert!(exists(&server, run));
}

#[test]
fn a_misspelt_name_protects_all_runs_that_it_may_mean() {
    for (org, process, time, is_kept, problem) in [
        ("demo", "suplier-onboarding", None, true, "organizations.demo.retention.processes.suplier-onboarding names"),
        ("dmeo", "supplier-onboarding", None, true, "organizations.dmeo.retention names"),
        ("demo", "refund", Some(days(1)), false, "processes.refund names"),
    ] {
        let (server, run) = with_old_run();
        let of_org = OrganizationRules { default: Some(days(1)), processes: [(process.to_owned(), time)].into() };
        let rules = Rules { organizations: [(org.to_owned(), of_org)].into(), ..keep_for(1) };
        clean(&server, &on_node(&server, 1, rules));
        assert_eq!(exists(&server, run), is_kept, "{org} {process}");
        let problems = agreement(&server).problems();
        assert!(problems.len() == 1 && problems[0].contains(problem), "{problems:?}");
    }
}

#[test]
fn a_restore_pauses_deletion() {
    let (server, run) = with_old_run();
    let mut catalog = server.groups.store(GroupId::Catalog);
    forget_nodes(&mut catalog, 1).unwrap();
    server.groups.set_store(GroupId::Catalog, catalog);
    let retention = on_node(&server, 1, keep_for(1));
    clean(&server, &retention);
    assert!(exists(&server, run) && expired(&server) == 1);
    resume(&server);
    clean(&server, &retention);
    assert!(!exists(&server, run));
}

#[test]
fn stored_bytes_stay_for_the_window_of_the_backup() {
    let store = Arc::new(InMemory::new());
    let server = TestServer::new().with_upload_store(Arc::new(Uploads(Arc::clone(&store) as _)));
    server.publish(SUPPLIER);
    let retention = on_node(&server, 1, Rules { backup_window: days(15), ..keep_for(1) });
    let stored_after = |days: u64| {
        server.advance(days * DAY_MINUTES);
        clean(&server, &retention);
        wait(store.list(None).count())
    };
    let runs = [0, 1].map(|n| run_once(&server, n));
    assert_eq!(stored_after(2), 2);
    assert!(!exists(&server, runs[0]) && count_files(&server) == 0);
    // The same call gives the same file again.
    upload(&server, 1);
    assert_eq!(stored_after(14), 2);
    pause(&server);
    assert_eq!(stored_after(2), 2);
    resume(&server);
    assert_eq!(stored_after(0), 1);
    assert!(!rows(&server).iter().any(|(key, _)| matches!(key, Key::DeletedFile { .. })));
}

#[test]
fn uploads_that_no_run_cites_expire() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    start_and_submit(&server, 0, &upload(&server, 0));
    upload(&server, 1);
    server.advance(8 * DAY_MINUTES);
    upload(&server, 2);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    assert_eq!(count_files(&server), 3, "not by default");
    let retention = on_node(&server, 1, Rules { unused_uploads: Some(days(7)), ..Rules::default() });
    pause(&server);
    clean(&server, &retention);
    assert_eq!(count_files(&server), 3);
    resume(&server);
    clean(&server, &retention);
    assert_eq!(count_files(&server), 2, "the cited and the new one stay");
}

#[test]
fn an_operator_erases_an_ended_run_without_a_legal_hold() {
    let (server, olga) = (TestServer::new(), caller("olga"));
    server.publish(SUPPLIER);
    let run = start_and_submit(&server, 0, &upload(&server, 0));
    let id = |request: u8| ChangeId { request: [request; 16], body: [0; 16] };
    let erase = |who: &str, request| {
        let erased = wait(server.api.erase_run(&caller(who), id(request), run, "Asked for.".to_owned()));
        erased.map_err(|refusal| format!("{} {}", refusal.code.as_str(), refusal.issues.concat()).trim().to_owned())
    };
    let hold = |request, is_held| wait(server.api.set_legal_hold(&olga, id(request), run, is_held, "r".to_owned()));
    assert_eq!(erase("olga", 1).unwrap_err(), "conflict not_ended");
    cancel(&server, 0, run);
    hold(2, true).unwrap();
    assert_eq!(erase("olga", 3).unwrap_err(), "conflict held");
    hold(4, false).unwrap();
    assert!(erase("bob", 5).unwrap_err().starts_with("not_found"), "another organization");
    pause(&server);
    assert_eq!([erase("olga", 6), erase("olga", 6)], [Ok(()), Ok(())], "also when it is repeated");
    assert!(!exists(&server, run) && erase("olga", 7).unwrap_err().starts_with("not_found"));
    clean(&server, &on_node(&server, 1, Rules::default()));
    let is_left =
        |key: &Key| matches!(key, Key::Journal { .. } | Key::File { .. } | Key::FileChunk { .. } | Key::Request { .. });
    assert!(!rows(&server).iter().any(|(key, _)| is_left(key)));
    let audit = audit_rows(&server.groups.store(GroupId::Catalog), "demo", None, 100).unwrap();
    let erasures: Vec<_> =
        audit.into_iter().filter(|(_, row)| matches!(row.action, AuditAction::ErasureRequested { .. })).collect();
    assert!(erasures.len() == 1 && erasures[0].1.by == "olga", "{erasures:?}");
}
