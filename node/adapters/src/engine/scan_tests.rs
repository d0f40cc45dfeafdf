//! Scans across deleted rows: what they cost, and that they miss no row.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::ops::Range;

use agentprocess::time::Timestamp;
use proptest::prelude::*;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Attempt, GroupId, RequestCommand};
use quorate_statemachine::shard::{self, Definitions};
use quorate_statemachine::store::{Fatal, Read, Store};
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

use super::memory::Memory;
use super::rocks::Rocks;
use super::tests::{Folder, put};
use super::{Batch, Change, Engine, EngineRead as _, Row, Table, keys};

fn in_shard(key: &[u8]) -> Vec<u8> {
    [&keys::state_prefix(GroupId::Shard(0), 0), key].concat()
}

const RUN_LIST: u8 = 0x40;
const READY_STEPS: u8 = 0x30;

fn key(tag: u8, row: u32) -> Vec<u8> {
    [in_shard(&[tag]).as_slice(), &row.to_be_bytes()].concat()
}

fn delete(engine: &dyn Engine, tag: u8, rows: Range<u32>) {
    engine.write(Batch(rows.map(|row| Change::Delete(Table::State, key(tag, row))).collect())).unwrap();
}

/// Checks that the last of 5,000 rounds skip no more tombstones, and seek no more often, than early ones.
fn assert_cost_stays(what: &str, mut round: impl FnMut(u32)) {
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    let [_, early, _, late] = [0..1100, 1100..1600, 1600..4500, 4500..5000].map(|rounds| {
        context.reset();
        rounds.for_each(&mut round);
        context.metric(PerfMetric::InternalDeleteSkippedCount) + context.metric(PerfMetric::SeekOnMemtableCount)
    });
    set_perf_stats(PerfStatsLevel::Disable);
    assert!(early > 0 && 2 * late <= 3 * early, "{what}: {early} steps at first, then {late}");
}

struct Shard(Rocks);

impl Read for Shard {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        Ok(self.0.get(Table::State, &in_shard(key))?)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        let rows = self.0.scan(Table::State, in_shard(&range.start)..in_shard(&range.end), reverse, limit)?;
        Ok(rows.into_iter().map(|(key, value)| (key[in_shard(&[]).len()..].to_vec(), value)).collect())
    }
}

impl Store for Shard {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        put(&self.0, Table::State, &in_shard(&key), &value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.0.write(Batch(vec![Change::Delete(Table::State, in_shard(&key))])).unwrap();
    }
}

/// Each refused write adds a fence, and deletes the oldest.
#[test]
fn a_fence_does_not_make_the_next_one_slower() {
    let (folder, definitions) = (Folder::new(), Definitions::new());
    let mut store = Shard(Rocks::open(folder.path()).unwrap());
    assert_cost_stays("fences", |n| {
        let command = RequestCommand::Fence(Attempt { home: 0, number: u64::from(n) + 1 });
        let command = ShardCommand::Request { org: "demo".to_owned(), request: format!("r{n}"), command };
        shard::apply(&mut store, &definitions, Timestamp(0), &command).unwrap().unwrap();
    });
}

#[test]
fn deleted_rows_do_not_make_a_list_slower() {
    for (what, step, reverse) in [
        ("oldest first, like ended runs", 1, false),
        ("newest first, like active runs", u32::MAX, false),
        ("in no order, like deleted runs", 2_654_435_761, false),
        ("backwards, like the audit log", 1, true),
    ] {
        let folder = Folder::new();
        let engine = Rocks::open(folder.path()).unwrap();
        let key = |row| key(RUN_LIST, row);
        let row = |n: u32| (n + 2).wrapping_mul(step);
        put(&engine, Table::State, &key(0), b"stays");
        assert_cost_stays(what, |n| {
            put(&engine, Table::State, &key(row(n + 1)), b"");
            delete(&engine, RUN_LIST, row(n)..row(n) + 1);
            assert_eq!(engine.view().unwrap().scan(Table::State, key(0)..key(u32::MAX), reverse, 9).unwrap().len(), 2);
        });
    }
}

/// One row moves through deleted rows, while other threads scan them.
#[test]
fn scans_miss_no_row_that_is_written_meanwhile() {
    move_a_row_during_scans(RUN_LIST);
    move_a_row_during_scans(READY_STEPS);
}

fn move_a_row_during_scans(tag: u8) {
    let key = |row| key(tag, row);
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    delete(&engine, tag, 0..499);
    put(&engine, Table::State, &key(0), b"");
    let scan = |reverse| assert_eq!(engine.scan(Table::State, key(0)..key(499), reverse, 9).unwrap().len(), 1);
    std::thread::scope(|scope| {
        let readers = [false, true].map(|reverse| scope.spawn(move || (0..1000).for_each(|_| scan(reverse))));
        let mut row = 0;
        for _ in (0..50_000).take_while(|_| !readers.iter().all(std::thread::ScopedJoinHandle::is_finished)) {
            let old = Change::Delete(Table::State, key(row));
            row = (row + 101) % 499;
            engine.write(Batch(vec![old, Change::Put(Table::State, key(row), Vec::new())])).unwrap();
        }
    });
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn old_and_new_views_have_the_rows_of_the_memory_engine(
        steps in prop::collection::vec((0..10_u8, 0..300_u32, 0..300_u32, any::<bool>(), 0..9_usize), 400),
        tag in prop::sample::select(vec![RUN_LIST, READY_STEPS]),
    ) {
        let key = |row| key(tag, row);
        let folder = Folder::new();
        let engines: [&dyn Engine; 2] = [&Rocks::open(folder.path()).unwrap(), &Memory::new()];
        let views = || engines.map(|engine| engine.view().unwrap());
        let mut old = views();
        for (action, a, b, reverse, limit) in steps {
            let (start, end) = (a.min(b), a.max(b));
            for engine in engines {
                match action {
                    0 | 1 => delete(engine, tag, start..end),
                    2..6 => put(engine, Table::State, &key(a), &b.to_be_bytes()),
                    _ => {}
                }
            }
            if action == 9 {
                old = views();
            }
            // Scans of a queue begin at few keys.
            let start = if tag == READY_STEPS { start - start % 100 } else { start };
            for pair in [views(), old.clone()] {
                let [rocks, memory] = pair.map(|view| view.scan(Table::State, key(start)..key(end), reverse, limit));
                prop_assert_eq!(rocks, memory);
            }
        }
    }
}
