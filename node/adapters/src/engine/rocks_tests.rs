//! Tests of the `RocksDB` engine only.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::fs::File;
use std::time::{Duration, Instant};

use quorate_proto::GroupId;
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::column_families::{COLUMN_FAMILIES, ColumnFamily};
use super::rocks::Rocks;
use super::tests::Folder;
use super::{Batch, Engine as _, Table, keys, wal_recovery};

const ROWS: u32 = 50_000;

/// The key of a ready step.
fn key(row: u32) -> Vec<u8> {
    [keys::state_prefix(GroupId::Shard(0), 0).as_slice(), &[0x30], &row.to_be_bytes()].concat()
}

/// The number of tombstones that a read of the first two rows skips. It reads through a new view, like the node does:
/// `RocksDB` cannot remove tombstones that an old view needs.
fn skipped_tombstones(engine: &Rocks) -> u64 {
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    context.reset();
    let first = engine.view().unwrap().scan(Table::State, key(0)..key(u32::MAX), false, 2).unwrap();
    let skipped = context.metric(PerfMetric::InternalDeleteSkippedCount);
    set_perf_stats(PerfStatsLevel::Disable);
    assert_eq!(first.len(), 2);
    skipped
}

/// Work lists are queues: rows deleted behind one that stays must not slow down later reads.
#[test]
fn reading_the_front_of_a_queue_stays_cheap() {
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    for row in 0..=ROWS {
        let mut batch = Batch::default();
        batch.put(Table::State, key(row), vec![7; 20]);
        engine.write(batch).unwrap();
    }
    for row in 1..ROWS {
        let mut batch = Batch::default();
        batch.delete(Table::State, key(row));
        engine.write(batch).unwrap();
    }
    assert!(skipped_tombstones(&engine) >= u64::from(ROWS - 1), "no tombstones to clean up");
    let start = Instant::now();
    loop {
        // The read above requested a flush of the memory. The next write starts it.
        let mut batch = Batch::default();
        batch.put(Table::State, key(ROWS), Vec::new());
        engine.write(batch).unwrap();
        let skipped = skipped_tombstones(&engine);
        if skipped <= 1_000 {
            break;
        }
        assert!(start.elapsed() < Duration::from_secs(30), "a read still skips {skipped} tombstones");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_scan_of_a_queue_starts_behind_the_rows_that_earlier_scans_have_missed() {
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    for row in 0..500 {
        let mut batch = Batch::default();
        batch.delete(Table::State, key(row));
        batch.put(Table::State, key(row + 1), Vec::new());
        batch.put(Table::State, key(row + 2), Vec::new());
        engine.write(batch).unwrap();
        assert!(skipped_tombstones(&engine) <= 2, "row {row}");
    }
}

/// A library with LZ4 or Snappy, which `ROCKSDB_LIB_DIR` can name, compresses by default.
#[test]
fn no_column_family_is_compressed() {
    let folder = Folder::new();
    Rocks::open(folder.path()).unwrap().close().unwrap();
    let files = std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path());
    let newest = files.filter(|path| path.to_string_lossy().contains("/OPTIONS-")).max().unwrap();
    let options = std::fs::read_to_string(newest).unwrap();
    for name in ["compression=", "blob_compression_type="] {
        let values: Vec<_> = options.lines().filter_map(|line| line.trim().strip_prefix(name)).collect();
        assert_eq!(values, ["kNoCompression"; COLUMN_FAMILIES.len() + 1], "{name}");
    }
}

#[test]
fn closing_waits_for_open_views() {
    const VIEW_LIFETIME: Duration = Duration::from_millis(200);
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    let (view, start) = (engine.view().unwrap(), Instant::now());
    std::thread::scope(|scope| {
        scope.spawn(move || {
            std::thread::sleep(VIEW_LIFETIME);
            drop(view);
        });
        engine.close().unwrap();
        assert!(start.elapsed() >= VIEW_LIFETIME);
    });
    Rocks::open(folder.path()).unwrap().close().unwrap();
}

#[test]
fn the_store_leaves_files_for_connections() {
    let (folder, limit) = (Folder::new(), getrlimit(Resource::Nofile));
    setrlimit(Resource::Nofile, Rlimit { current: Some(400), ..limit }).unwrap();
    let (database, _) = wal_recovery::open(folder.path()).unwrap();
    let family = ColumnFamily::State.handle(&database).unwrap();
    database.set_options_cf(family, &[("disable_auto_compactions", "true")]).unwrap();
    for row in 0..300_u16 {
        database.put_cf(family, row.to_be_bytes(), []).unwrap();
        // Creates a file.
        database.flush_cf(family).unwrap();
    }
    let connections: Vec<_> = (0..200).map(|_| File::open(folder.path())).collect();
    assert!(connections.iter().all(Result::is_ok), "{connections:?}");
    for row in 0..300_u16 {
        assert!(database.get_cf(family, row.to_be_bytes()).unwrap().is_some());
    }
}
