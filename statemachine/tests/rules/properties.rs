//! Properties that hold after any sequence of calls.
#![expect(clippy::wildcard_enum_match_arm, reason = "tests")]

use std::collections::BTreeMap;

use agentprocess::time::Span;
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quorate_proto::shard::{ShardCommand, Token, WriteAction};
use quorate_proto::{CallerKind, Code, Entry, Outcome, StuckCause};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::read;
use quorate_statemachine::store::MemoryStore;
use quorate_statemachine::{Machine, digest, transfer};

use crate::support::coverage::Coverage;
use crate::support::ops::{Driver, Op, ops};
use crate::support::{at, guarantees, journal, text};

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn the_guarantees_hold_after_each_entry(ops in ops()) {
        let mut driver = Driver::new();
        for op in &ops {
            execute_and_check(&mut driver, op);
        }
        for (seen, view) in &driver.seen {
            prop_assert_eq!(&driver.world.run_at(seen), view, "a repeated call gets the same run view");
        }
    }

    #[test]
    fn the_log_alone_determines_the_state(ops in ops(), cut in 0..64usize, bytes_max in 1..3000usize) {
        let mut driver = Driver::new();
        for op in &ops {
            if let Some(command) = driver.command(op) {
                let _ = driver.apply(command);
            }
        }
        let log = &driver.world.log;
        let whole = digest(&driver.world.store).unwrap();
        let mut first = MemoryStore::default();
        let (before, after) = log.split_at(cut % log.len());
        replay(&mut first, before);
        // A snapshot that is restored elsewhere leads to the same state.
        let mut second = copy(&first, bytes_max);
        prop_assert_eq!(digest(&first).unwrap(), digest(&second).unwrap());
        replay(&mut first, after);
        replay(&mut second, after);
        prop_assert_eq!(digest(&first).unwrap(), whole);
        prop_assert_eq!(digest(&second).unwrap(), whole);
    }
}

/// With as many sequences of calls as the properties above use.
#[test]
fn random_calls_reach_all_cases() {
    let mut runner = TestRunner::deterministic();
    let mut coverage = Coverage::default();
    for _ in 0..96 {
        let mut driver = Driver::new();
        for op in ops().new_tree(&mut runner).unwrap().current() {
            if let Some(command) = driver.command(&op) {
                let _ = driver.apply(command);
            }
        }
        coverage.add(&driver);
    }
    coverage.assert_minimums();
}

/// Executes one operation, and checks the guarantees.
fn execute_and_check(driver: &mut Driver, op: &Op) {
    let Some(command) = driver.command(op) else { return };
    let (store, claims) = (driver.world.store.clone(), driver.claims.clone());
    let (before, lists) = (guarantees::read_state(&store), guarantees::work_lists(&driver.world));
    let outcome = driver.apply(command.clone());
    let after = guarantees::read_state(&driver.world.store);
    guarantees::check_rows(&driver.world.store, &after);
    guarantees::check_work_lists(&driver.world, &after);
    guarantees::check_topics((&store, &before, &lists), (&driver.world, &after));
    guarantees::check_versions_unchanged(&before, &after);
    for (_, rows, process) in &after.runs {
        journal::check_journal(rows, process, driver.world.context.run_data_bytes_max);
    }
    let ShardCommand::Write { write, .. } = &command else { return };
    guarantees::check_no_timer_due(&after);
    match &write.action {
        WriteAction::Decide(decide) if outcome.is_ok() => {
            assert_eq!(write.caller.kind, CallerKind::Human, "people decide");
            if !driver.writes.iter().rev().skip(1).any(|(old, _)| *old == command) {
                let snapshot = current_snapshot(&store, driver.world.at, decide.run);
                assert_eq!(Some(&decide.snapshot), snapshot.as_ref(), "people decide: on a current snapshot");
            }
        }
        WriteAction::Submit { token, .. } | WriteAction::Renew { token, .. } | WriteAction::Escalate { token, .. }
            if outcome.is_ok() && !driver.writes.iter().rev().skip(1).any(|(old, _)| *old == command) =>
        {
            let newest = claims.iter().rev().find(|c| c.run == token.run && c.step == token.step).unwrap();
            let holds =
                Token { run: newest.run, step: newest.step, number: newest.number, holder: newest.holder.clone() };
            assert_eq!(*token, holds, "one actor at a time: the newest token");
            // A claim outlasts its lease while submitted work is evaluated (CHK-LEASE).
            let end =
                newest.expires.plus(if write.evaluation.is_some() { crate::support::CHECK_TIME } else { Span(0) });
            assert!(driver.world.at < end, "one actor at a time: a live lease");
        }
        _ => {}
    }
    check_refusal(driver, &store, &command, &outcome);
}

/// A refused call changes only the clock and the fence against late copies of the call. A refused submission also adds
/// its issues to the journal (HANDOFF-UNCHANGED), and is counted.
fn check_refusal(driver: &Driver, store: &MemoryStore, command: &ShardCommand, outcome: &Outcome) {
    let Err(refusal) = outcome else { return };
    // Due timers fire in the same entry, and change more.
    if read::is_timer_due(store, None, driver.world.at).unwrap() {
        return;
    }
    let (before, after) = (without_fences(store), without_fences(&driver.world.store));
    assert!(before.keys().all(|key| after.contains_key(key)), "{command:?} deleted a row");
    let changed = after.iter().filter(|(key, value)| before.get(*key) != Some(*value));
    let changed: Vec<_> = changed.map(|(key, _)| Key::decode(key).unwrap()).collect();
    let ShardCommand::Write { write, .. } = command else { return };
    if refusal.code == Code::NotAccepted || write.evaluation.is_some() {
        let is_count = |key: &Key| matches!(key, Key::Usage { .. } | Key::Stuck { cause: StuckCause::Failing, .. });
        let changed: Vec<_> = changed.into_iter().filter(|key| !is_count(key)).collect();
        // The issues can replace earlier ones, and be equal to them.
        let expected = matches!(changed[..], [] | [Key::Journal { .. }] | [Key::Head { .. }, Key::Journal { .. }]);
        assert!(expected, "{command:?}: {changed:?}");
    } else {
        assert!(changed.is_empty(), "{command:?}: {changed:?}");
    }
}

/// All rows but the clock, those of fences, and timers, which depend on the heads alone.
fn without_fences(store: &MemoryStore) -> BTreeMap<&[u8], &[u8]> {
    let is_fence = |key: &[u8]| {
        matches!(
            Key::decode(key).unwrap(),
            Key::Clock
                | Key::Timer { .. }
                | Key::AttemptLast
                | Key::Fence { .. }
                | Key::FenceAge { .. }
                | Key::Fences { .. }
        )
    };
    store.rows().filter(|(key, _)| !is_fence(key)).collect()
}

/// The snapshot that a caller gets who reads the run now.
fn current_snapshot(
    store: &MemoryStore,
    now: agentprocess::time::Timestamp,
    run: quorate_proto::RunId,
) -> Option<String> {
    let (mut store, machine) = (store.clone(), Machine::default());
    let tick = quorate_proto::Command::Shard(ShardCommand::Tick { run: Some(run) });
    machine.apply(&mut store, &Entry { level: 1, at: now, origin: 1, command: tick }).unwrap().unwrap();
    let view = read::get_run(&store, &machine.definitions, "o", run, now).unwrap()?;
    at(&view, "workItems").as_array().unwrap().first().map(|item| text(item, "snapshot"))
}

fn replay(store: &mut MemoryStore, log: &[Entry]) {
    let machine = Machine::default();
    for entry in log {
        let _ = machine.apply(store, entry).unwrap();
    }
}

fn copy(store: &MemoryStore, bytes_max: usize) -> MemoryStore {
    let (mut copy, mut import) = (MemoryStore::default(), transfer::Import::new());
    let mut position = Some(transfer::Position::default());
    while let Some(from) = position {
        let (chunk, next) = transfer::export(store, &from, bytes_max).unwrap();
        assert_eq!(import.write_chunk(&mut copy, &chunk).unwrap(), next.is_none());
        position = next;
    }
    copy
}
