//! Business keys (RUN-KEY), in a cluster that grows from one shard to six.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use agentprocess::json::{self, Value};
use quorate_proto::bindings::{Access, Bindings, RunRules};
use quorate_proto::catalog::{CatalogCommand, ChangeId, SetBindings};
use quorate_proto::homes::HomeMove;
use quorate_proto::{Code, GroupId, Refusal, RunId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::layout::Layout;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::restore::{Repair, finish_move, repair_request_ids};
use quorate_statemachine::shard::run_keys::{is_key_id, key_id, key_text, repair_keys};
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::store::{MemoryStore, Store as _};

use super::homes::{SHARDS, Server, grow, with_one_shard};
use super::server::{TestGroups, TestServer, at, caller, page, text, wait};
use crate::api::EventByKey;
use crate::jobs::homes::move_homes;
use crate::jobs::retention::{Retention, RetentionMetrics, Rules};

const PAY: &str = "---\nname: pay\ndescription: d\ninputs: { invoice: string }\nsteps:\n  \
    - { id: payment, wait_for: paid, timeout: 1h, on_timeout: end }\n  - { id: end, finish: paid }\n---\n";
const GROWN: Layout = Layout { initial: 1, shards: SHARDS };

fn bind<G: TestGroups>(server: &TestServer<G>, key: Option<&str>, access: Access) {
    let rules = RunRules { key: key.map(str::to_owned), access, ..RunRules::default() };
    let bindings = Bindings { rules, ..Bindings::default() };
    let set = SetBindings { org: "demo".to_owned(), process: "pay".to_owned(), bindings, ..SetBindings::default() };
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
}

fn keyed() -> Server {
    let server = with_one_shard();
    server.publish(PAY);
    bind(&server, Some("invoice"), Access::default());
    server
}

/// A key that moves to shard 1 when there are two shards, and to another one when there are six.
fn moving_key() -> String {
    let home = |shards, key: &str| Layout { initial: 1, shards }.home("demo", &key_id("pay", key, false));
    (0..100).map(|n| n.to_string()).find(|key| home(2, key) == 1 && home(SHARDS, key) > 1).unwrap()
}

fn start(key: &str, request: &str) -> String {
    format!(r#"{{"process":"pay","inputs":{{"invoice":"{key}"}},"requestId":"{request}"}}"#)
}

fn started(server: &Server, key: &str, request: &str) -> String {
    text(&server.ok("a1", "start_run", &start(key, request)), "run.id")
}

fn event(key: &str, name: &str, request: &str) -> EventByKey {
    let [process, key, name, request] = ["pay", key, name, request].map(str::to_owned);
    EventByKey { process, key, test: false, name, data: None, request }
}

/// Ends the run with the key, and returns its id.
fn pay(server: &Server, key: &str, request: &str) -> Result<String, Code> {
    let sent = wait(server.api.send_event_by_key(&caller("a1"), event(key, "paid", request)));
    sent.map(|result| text(&result, "runId")).map_err(|refusal| refusal.code)
}

fn find(server: &Server, who: &str, key: &str) -> Result<String, Refusal> {
    wait(server.api.run_by_key(&caller(who), "pay", key, false)).map(|run| run.to_string())
}

#[track_caller]
fn assert_has_key(server: &Server, key: &str, run: &str) {
    assert_eq!(find(server, "a1", key).unwrap(), run);
    let (code, issues) = server.refused("a2", "start_run", &start(key, "another"));
    assert_eq!((code.as_str(), issues), ("conflict", vec!["key_in_use".to_owned(), run.to_owned()]));
}

fn open_runs(server: &Server) -> usize {
    page(&server.ok("olga", "list_runs", r#"{"state":"waiting"}"#)).0
}

fn stores(server: &Server) -> Vec<MemoryStore> {
    (0..SHARDS).map(|shard| server.groups.groups.store(GroupId::Shard(shard))).collect()
}

fn key_rows(server: &Server) -> Vec<Key> {
    let is_of_key = |key: &Key| {
        matches!(key, Key::RunKey { .. } | Key::Stuck { .. })
            || matches!(key, Key::Request { id, .. } | Key::FreedRequest { id, .. } | Key::Fence { id, .. } if is_key_id(id))
    };
    stores(server)
        .iter()
        .flat_map(MemoryStore::rows)
        .filter_map(|(key, _)| Key::decode(key))
        .filter(is_of_key)
        .collect()
}

fn clean(server: &Server) {
    let (api, metrics) = (Arc::clone(&server.api), RetentionMetrics::default());
    let retention =
        Retention { api, node: 1, rules: Rules::default(), archive: None, shares_store: Arc::new(|_| true), metrics };
    for shard in 0..SHARDS {
        wait(retention.clean(shard)).unwrap();
    }
}

/// A copy of each proposal so far reaches its shard.
fn deliver_late_copies(server: &Server) {
    let sent = server.groups.sent.lock().unwrap().clone();
    for (group, command) in sent.into_iter().filter(|(group, _)| *group != GroupId::Catalog) {
        wait(server.groups.groups.propose(group, command)).unwrap().ok();
    }
}

/// Leaves an open run with a key, which holds an event that no step awaits.
pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    server.publish(&PAY.replace("1h", "30d"));
    bind(server, Some("invoice"), Access::default());
    server.ok("a1", "start_run", &start("4711", "keyed"));
    wait(server.api.send_event_by_key(&caller("a1"), event("4711", "pai", "by-key"))).unwrap();
}

#[test]
fn a_key_is_free_as_soon_as_its_run_ends_in_any_way() {
    let server = keyed();
    let first = started(&server, "7", "first");
    assert_has_key(&server, "7", &first);
    assert_eq!(pay(&server, "7", "pay"), Ok(first));
    assert_eq!(find(&server, "a1", "7").unwrap_err().issues, ["no_open_run"]);
    let second = started(&server, "7", "second");
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{second}","reason":"r","requestId":"cancel"}}"#));
    started(&server, "7", "third");
    server.advance(60);
    assert_eq!(pay(&server, "7", "late"), Err(Code::NotFound));
    // The refusal has left its request id free.
    started(&server, "7", "another");
}

#[test]
fn a_run_that_ends_at_its_start_takes_no_key() {
    let server = keyed();
    server
        .publish("---\nname: pay\ndescription: d\ninputs: { invoice: string }\nsteps: [{ id: z, finish: ok }]\n---\n");
    assert_ne!(started(&server, "7", "first"), started(&server, "7", "second"));
    assert_eq!(key_rows(&server), []);
}

#[test]
fn test_runs_processes_and_organizations_have_keys_of_their_own() {
    let server = keyed();
    let live = started(&server, "7", "live");
    let test = |request| start("7", request).replacen('{', r#"{"mode":"test","#, 1);
    let run = text(&server.ok("a1", "start_run", &test("test")), "run.id");
    assert_eq!(server.refused("a1", "start_run", &test("again")).1, ["key_in_use", run.as_str()]);
    assert_eq!(wait(server.api.run_by_key(&caller("a1"), "pay", "7", true)).unwrap().to_string(), run);
    assert_has_key(&server, "7", &live);
    assert!(wait(server.api.run_by_key(&caller("a1"), "p", "7", false)).is_err());
    assert!(find(&server, "b1", "7").is_err());
}

#[test]
fn numbers_and_strings_have_one_reading() {
    let read = |text: &str| key_text(&json::parse(text.as_bytes(), 9).unwrap());
    for same in ["4711", "4711.0", "4.711e3", r#""4711""#] {
        assert_eq!(read(same).unwrap(), "4711");
    }
    assert_eq!(read(r#""04711.0""#).unwrap(), "04711.0");
    for bad in ["1e21", "true", "[1]", r#""""#, r#""7 ""#, &Value::from("x".repeat(201)).to_string()] {
        assert!(read(bad).is_err(), "{bad}");
    }
    let server = keyed();
    let issues = server.refused("a1", "start_run", &start(" 7", "blank")).1;
    assert_eq!(issues, ["inputs.invoice: a key must not start or end with white space"]);
    let run = started(&server, "4711", "text");
    server.publish(&PAY.replace("string", "number"));
    let number = start("?", "number").replace(r#""?""#, "4711.0");
    assert_eq!(server.refused("a1", "start_run", &number).1, ["key_in_use", run.as_str()]);
}

#[test]
fn no_client_can_use_the_id_of_a_key() {
    let (server, id) = (keyed(), key_id("pay", "7", false));
    assert!(id.starts_with("key 8f9ffb9820784396"), "homes store {id}, so it must never change");
    assert_eq!(server.refused("a1", "start_run", &start("8", &id)).0, "invalid");
    assert_eq!(pay(&server, "8", &id), Err(Code::Invalid));
}

#[test]
fn only_a_reader_learns_which_run_has_the_key() {
    let server = keyed();
    bind(&server, Some("invoice"), Access { readers: Some([].into()), ..Access::default() });
    let run = text(&server.ok("mira", "start_run", &start("7", "own")), "run.id");
    assert_eq!(server.refused("mira", "start_run", &start("7", "again")).1, ["key_in_use", run.as_str()]);
    let refused = server.call("fin", "start_run", &start("7", "other")).to_string();
    assert!(refused.contains("key_in_use") && !refused.contains(&run), "{refused}");
    assert_eq!(find(&server, "fin", "7"), find(&server, "fin", "8"));
    assert_eq!(pay(&server, "7", "outsider"), Err(Code::NotFound));
    assert_eq!(find(&server, "mira", "7"), Ok(run));
}

#[test]
fn a_run_keeps_its_key_when_the_process_is_unbound_and_retired() {
    let (server, key) = (keyed(), moving_key());
    assert!(grow(&server, usize::MAX));
    let run = started(&server, &key, "first");
    bind(&server, None, Access::default());
    assert_ne!(started(&server, &key, "second"), run);
    let [org, process, by] = ["demo", "pay", "olga"].map(str::to_owned);
    server.catalog(CatalogCommand::Retire { org, process, retired: true, by });
    assert_eq!(started(&server, &key, "first"), run);
    assert_eq!(pay(&server, &key, "pay"), Ok(run));
    assert_eq!(key_rows(&server), []);
}

#[test]
fn keys_hold_and_calls_replay_wherever_a_move_is_interrupted() {
    let key = &moving_key();
    for proposals in [0, 7, 8, 9, 10, 11, 12, 16, 30] {
        let server = keyed();
        let first = started(&server, key, "first");
        grow(&server, proposals);
        assert_has_key(&server, key, &first);
        assert_eq!(pay(&server, key, "pay"), Ok(first.clone()));
        assert_eq!(pay(&server, key, "pay"), Ok(first.clone()), "the key has no run");
        let second = started(&server, key, "second");
        deliver_late_copies(&server);
        assert!(grow(&server, usize::MAX));
        for known in [HomeMove::settled(SHARDS), HomeMove::default()] {
            server.api.learn_homes(known);
            assert_eq!(started(&server, key, "first"), first);
            assert_eq!(pay(&server, key, "pay"), Ok(first.clone()), "the key has another run");
            assert_eq!(pay(&server, key, "first"), Err(Code::Conflict));
            assert_has_key(&server, key, &second);
        }
        assert_eq!(pay(&server, key, "last"), Ok(second));
        deliver_late_copies(&server);
        clean(&server);
        assert_eq!((open_runs(&server), key_rows(&server)), (0, vec![]), "after {proposals} proposals");
    }
}

#[test]
fn a_key_holds_through_two_moves_and_is_erased_with_its_run() {
    let (server, key) = (keyed(), moving_key());
    let run = started(&server, &key, "first");
    let settled = HomeMove::default();
    wait(move_homes(&*server.groups, settled, settled.pending(2).unwrap())).unwrap();
    assert!(grow(&server, usize::MAX));
    assert_has_key(&server, &key, &run);
    wait(server.api.send_event_by_key(&caller("a1"), event(&key, "pai", "misspelt"))).unwrap();
    pay(&server, &key, "pay").unwrap();
    let id = ChangeId { request: [1; 16], body: [1; 16] };
    wait(server.api.erase_run(&caller("olga"), id, run.parse().unwrap(), "Asked for.".to_owned())).unwrap();
    clean(&server);
    assert_eq!(key_rows(&server), []);
    assert_eq!(stores(&server).iter().map(|store| verify(store).unwrap().request_ids).sum::<u64>(), 0);
    deliver_late_copies(&server);
    assert_eq!(open_runs(&server), 0);
}

#[test]
fn a_crashed_start_neither_blocks_its_key_nor_arrives_late() {
    let key = &moving_key();
    for (moved, proposals) in [0, usize::MAX].into_iter().flat_map(|moved| (0..4).map(move |left| (moved, left))) {
        let server = keyed();
        // The first answer of a server takes one more proposal, for the signing key.
        server.ok("a1", "start_run", r#"{"process":"p","inputs":{},"requestId":"other"}"#);
        grow(&server, moved);
        server.groups.left.store(proposals, Relaxed);
        if at(&server.call("a1", "start_run", &start(key, "crashed")), "data").is_some() {
            assert_eq!(proposals, 3, "the rules and the version come first");
            continue;
        }
        assert!(grow(&server, usize::MAX));
        let run = started(&server, key, "next");
        deliver_late_copies(&server);
        assert_eq!(open_runs(&server), 1, "after {proposals} proposals");
        assert_eq!(pay(&server, key, "pay"), Ok(run));
        assert_has_key(&server, key, &started(&server, key, "crashed"));
    }
}

#[test]
fn a_crashed_event_that_is_repeated_reaches_only_the_new_run() {
    let (server, key) = (keyed(), moving_key());
    started(&server, &key, "first");
    assert!(grow(&server, usize::MAX));
    let request = (0..100).map(|n| format!("crashed-{n}")).find(|id| GROWN.home("demo", id) != 0).unwrap();
    // Its request id is reserved for the shard of the first run.
    server.groups.left.store(1, Relaxed);
    assert_eq!(pay(&server, &key, &request), Err(Code::Retry));
    server.groups.left.store(usize::MAX, Relaxed);
    pay(&server, &key, "other").unwrap();
    let second = started(&server, &key, "second");
    assert_eq!(pay(&server, &key, &request), Ok(second.clone()));
    let third = started(&server, &key, "third");
    deliver_late_copies(&server);
    assert_eq!(pay(&server, &key, &request), Ok(second));
    assert_has_key(&server, &key, &third);
}

/// Replaces the shards, with the repairs of a restore. Returns the cancelled runs.
fn restore(server: &Server, mut shards: Vec<MemoryStore>) -> Vec<RunId> {
    let write = |repairs: Vec<Repair>, shards: &mut [MemoryStore]| {
        for (shard, repair) in shards.iter_mut().zip(repairs) {
            for (key, value) in repair {
                match value {
                    Some(value) => shard.put(key, value),
                    None => shard.delete(key),
                }
            }
        }
    };
    let (repairs, cancelled) = repair_keys(&shards).unwrap();
    write(repairs, &mut shards);
    write(finish_move(&shards, GROWN).unwrap(), &mut shards);
    write(repair_request_ids(&shards, |_, used| GROWN.home(&used.org, &used.id)).unwrap(), &mut shards);
    for (shard, store) in (0..).zip(shards) {
        verify(&store).unwrap();
        server.groups.groups.set_store(GroupId::Shard(shard), store);
    }
    cancelled
}

#[test]
fn a_key_has_one_open_run_whichever_moments_are_restored() {
    let (server, key) = (keyed(), &moving_key());
    let mut moments = vec![stores(&server)];
    let first = started(&server, key, "first");
    moments.push(stores(&server));
    assert!(grow(&server, usize::MAX));
    moments.push(stores(&server));
    pay(&server, key, "pay").unwrap();
    clean(&server);
    moments.push(stores(&server));
    let second = started(&server, key, "second");
    moments.push(stores(&server));
    for (old_home, others) in (0..5).flat_map(|one| (0..5).map(move |others| (one, others))) {
        let shards = [&moments[old_home][..1], &moments[others][1..]].concat();
        let (has_first, has_second) = (matches!(old_home, 1 | 2), others == 4);
        let cancelled: Vec<_> = restore(&server, shards).iter().map(RunId::to_string).collect();
        assert_eq!(cancelled, Vec::from_iter((has_first && has_second).then(|| first.clone())));
        if let Some(run) = has_second.then_some(&second).or(has_first.then_some(&first)) {
            assert_has_key(&server, key, run);
            pay(&server, key, "after").unwrap();
        }
        clean(&server);
        assert_eq!((open_runs(&server), key_rows(&server)), (0, vec![]), "moments {old_home} and {others}");
        started(&server, key, "third");
    }
}
