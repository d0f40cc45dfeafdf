//! Deleted runs: what may be deleted, and late copies of old writes.

use agentprocess::time::Span;
use quorate_proto::shard::{ReservedRequest, ShardCommand, WriteAction};
use quorate_proto::{Attempt, Reply, RequestCommand, RequestIdStatus, RequestReply, RunId};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::retention::{ROWS_PER_ENTRY, deleted_runs};

use crate::support::process::{agent, finish, object, one, process};
use crate::support::{World, person};

const DAY: Span = Span(24 * 3_600_000);

fn world() -> World {
    World::new(&[process("p", &[], vec![agent("a", one(1)), finish("done", "ok")])])
}

fn delete(world: &mut World, run: RunId) {
    world.apply(ShardCommand::DeleteRuns { runs: vec![run], ended_for: DAY }).unwrap();
}

fn has_rows(world: &World, run: RunId) -> bool {
    world.store.rows().any(|(key, _)| key.windows(10).any(|part| part == run.0.random))
}

#[test]
fn only_runs_that_ended_long_ago_without_a_hold_are_deleted() {
    let (mut w, olga) = (world(), person("olga", &["g_ops"]));
    let [active, recent, held, old] = [0; 4].map(|_| w.start(&olga, "p", "{}").unwrap());
    for run in [held, old] {
        w.write(&olga, WriteAction::Cancel { run, reason: "r".to_owned() }).unwrap();
    }
    w.write(&olga, WriteAction::Hold { run: held, reason: "r".to_owned() }).unwrap();
    w.advance(Span(DAY.0 - 1));
    w.write(&olga, WriteAction::Cancel { run: recent, reason: "r".to_owned() }).unwrap();
    delete(&mut w, old);
    assert!(w.peek(old).is_some(), "a millisecond is missing");
    w.advance(Span(1));
    for run in [active, recent, held, old] {
        delete(&mut w, run);
    }
    assert_eq!([active, recent, held, old].map(|run| w.peek(run).is_some()), [true, true, true, false]);
    w.apply(ShardCommand::EraseRuns { runs: vec![active, recent, held, old] }).unwrap();
    assert_eq!([active, recent, held, old].map(|run| has_rows(&w, run)), [true, true, true, false]);
}

#[test]
fn a_long_run_is_deleted_a_little_at_a_time() {
    let (mut w, olga) = (world(), person("olga", &["g_ops"]));
    let run = w.start(&olga, "p", "{}").unwrap();
    for n in 0..2 * ROWS_PER_ENTRY {
        w.event(&olga, run, "e", &format!(r#"{{"n":{n}}}"#)).unwrap();
    }
    w.write(&olga, WriteAction::Cancel { run, reason: "r".to_owned() }).unwrap();
    w.advance(DAY);
    let mut entries = 0;
    while !deleted_runs(&w.store, 1).unwrap().first().is_some_and(|(_, rest)| rest.is_free()) {
        delete(&mut w, run);
        assert_eq!(w.peek(run), None, "it is hidden at once");
        entries += 1;
    }
    assert_eq!(entries, 3);
    while !deleted_runs(&w.store, 1).unwrap().is_empty() {
        let before = w.store.rows().count();
        w.apply(ShardCommand::EraseRuns { runs: vec![run] }).unwrap();
        assert!(before - w.store.rows().count() <= usize::try_from(ROWS_PER_ENTRY).unwrap() + 1);
    }
    assert!(!has_rows(&w, run));
}

/// A message with the start of a run was delayed for as long as the run existed.
#[test]
fn a_late_copy_of_an_old_write_does_not_take_effect() {
    let olga = person("olga", &["g_ops"]);
    for id_status in [
        RequestIdStatus::AtHome(Attempt { home: 0, number: 1 }),
        RequestIdStatus::Reserved(Attempt { home: 3, number: 7 }),
    ] {
        let mut w = world();
        let run = w.new_run();
        let start =
            WriteAction::StartRun { run, process: "p".to_owned(), version: 1, inputs: object("{}"), test: false };
        let ShardCommand::Write { write, .. } = w.write_command(&olga, "r1", start) else { unreachable!() };
        let start = ShardCommand::Write { id_status, write };
        let started = w.apply(start.clone());
        assert!(matches!(started, Ok(Reply::Run(_))), "{started:?}");
        assert_eq!(w.apply(start.clone()), started, "a copy gets the same reply");
        w.write(&olga, WriteAction::Cancel { run, reason: "r".to_owned() }).unwrap();
        w.advance(DAY);
        delete(&mut w, run);
        for _ in 0..2 {
            let late = w.apply(start.clone());
            assert!(matches!(late, Ok(Reply::Request(RequestReply::Stale { .. }))), "{late:?}");
            assert_eq!(w.peek(run), None);
            w.apply(ShardCommand::EraseRuns { runs: vec![run] }).unwrap();
        }
    }
}

/// The home shard frees the id only if it is still reserved for the deleted call.
#[test]
fn a_home_shard_releases_the_ids_of_deleted_calls_only() {
    let mut w = world();
    let reserve = |w: &mut World, fingerprint| {
        let command = RequestCommand::Reserve { home: 0, target: 1, fingerprint: [fingerprint; 32] };
        let request = ShardCommand::Request { org: "o".to_owned(), request: "r1".to_owned(), command };
        let Ok(Reply::Request(RequestReply::Reserved(reservation))) = w.apply(request) else { panic!("not reserved") };
        reservation.attempt
    };
    let release = |w: &mut World, attempt| {
        let request = ReservedRequest { org: "o".to_owned(), request: "r1".to_owned(), attempt };
        w.apply(ShardCommand::ReleaseRequests { requests: vec![request] }).unwrap();
        w.store.rows().any(|(key, _)| matches!(Key::decode(key), Some(Key::Request { .. })))
    };
    let first = reserve(&mut w, 1);
    assert!(!release(&mut w, first), "the id is free");
    let second = reserve(&mut w, 2);
    assert!(second > first);
    assert!(release(&mut w, first), "a repeated release does not free the new call's id");
    assert!(!release(&mut w, second));
}
