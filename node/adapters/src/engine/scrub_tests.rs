//! The scrub on a disk with little space, and what it leaves after a crash.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rocksdb::DB;

use super::blob_files::{self, CopyLimit};
use super::column_families::ColumnFamily;
use super::rocks::Rocks;
use super::scrub::Scrub;
use super::tests::{Folder, put};
use super::{Engine as _, EngineRead as _, ScrubError, ScrubLimits, Table, leftovers, wal_recovery};

const MIB: u64 = 1 << 20;
const FILES: u8 = 20;
/// Each file has this many values, and 1 MiB.
const VALUES: u8 = 4;

fn value(row: u8) -> Vec<u8> {
    vec![row + 128; 256 << 10]
}

/// Like the ids of uploads, the keys of each file are spread over all keys.
fn store_with_files(folder: &Path) -> DB {
    let (database, _) = wal_recovery::open(folder).unwrap();
    let state = ColumnFamily::State.handle(&database).unwrap();
    for file in 0..FILES {
        for row in (0..VALUES).map(|number| number * FILES + file) {
            database.put_cf(state, [row], value(row)).unwrap();
        }
        database.flush_cf(state).unwrap();
    }
    database
}

/// A file can be deleted meanwhile.
fn used_bytes(folder: &Path) -> u64 {
    let files = std::fs::read_dir(folder).unwrap().filter_map(|file| file.ok()?.metadata().ok());
    files.map(|file| file.len()).sum()
}

fn has_value(folder: &Path, row: u8) -> bool {
    let has = |bytes: Vec<u8>| bytes.as_chunks().0.contains(&[row + 128; 4096]);
    std::fs::read_dir(folder).unwrap().any(|file| std::fs::read(file.unwrap().path()).is_ok_and(has))
}

/// Scrubs on a disk of this size, of which 1 MiB must stay free. Returns the most space that the store has used.
fn scrub(database: &DB, disk_bytes: u64) -> Result<u64, ScrubError> {
    let (folder, is_done) = (database.path(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let most = scope.spawn(|| {
            let mut most = 0;
            while !is_done.load(Ordering::Relaxed) {
                most = used_bytes(folder).max(most);
                std::thread::sleep(Duration::from_micros(200));
            }
            most
        });
        let limits = ScrubLimits { keep_free_bytes: MIB, patience: Duration::from_mins(1) };
        let free_bytes = || Some(disk_bytes.saturating_sub(used_bytes(folder)));
        let scrubbed =
            Scrub { database, limits, new_logs_bytes: 0, free_bytes: &free_bytes, check_open: &|| Ok(()) }.run();
        is_done.store(true, Ordering::Relaxed);
        scrubbed.map(|()| most.join().unwrap())
    })
}

#[test]
fn a_store_that_fills_most_of_its_disk_is_scrubbed_in_pieces() {
    let folder = Folder::new();
    let database = store_with_files(folder.path());
    let state = ColumnFamily::State.handle(&database).unwrap();
    scrub(&database, u64::MAX).unwrap();
    // In the newest file, so that all files are copied.
    let erased = FILES - 1;
    database.delete_cf(state, [erased]).unwrap();

    let refused = scrub(&database, used_bytes(folder.path()) + 5 * MIB / 2).unwrap_err();
    assert!(matches!(refused, ScrubError::NoSpace { free, needed } if free < needed && needed < 4 * MIB), "{refused}");
    assert!(has_value(folder.path(), erased));

    let disk_bytes = used_bytes(folder.path()) * 5 / 4;
    let most = scrub(&database, disk_bytes).unwrap();
    assert!(most <= disk_bytes - MIB, "{most} of {disk_bytes} bytes");
    assert!(!has_value(folder.path(), erased));
    for row in (0..FILES * VALUES).filter(|row| *row != erased) {
        assert!(database.get_cf(state, [row]).unwrap() == Some(value(row)), "row {row}");
    }
}

#[test]
fn a_view_from_before_the_deletion_fails_the_scrub() {
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    put(&engine, Table::State, b"a", &value(1));
    let old = engine.view().unwrap();
    engine.write(super::Batch(vec![super::Change::Delete(Table::State, b"a".to_vec())])).unwrap();
    let new = engine.view().unwrap();
    let impatient = ScrubLimits { keep_free_bytes: 0, patience: Duration::from_millis(50) };
    assert_eq!(engine.scrub(impatient), Err(ScrubError::OldView));
    drop(old);
    engine.scrub(ScrubLimits::default()).unwrap();
    assert!(!has_value(folder.path(), 1));
    drop(new);
}

/// The compaction cannot read a value that it must copy, and says nothing.
#[test]
fn a_failed_compaction_fails_the_scrub() {
    let folder = Folder::new();
    let database = store_with_files(folder.path());
    let state = ColumnFamily::State.handle(&database).unwrap();
    database.delete_cf(state, [FILES - 1]).unwrap();
    let oldest = blob_files::list(&database, state).unwrap()[0].name();
    let mut bytes = std::fs::read(folder.path().join(&oldest)).unwrap();
    bytes[1000] ^= 1;
    std::fs::write(folder.path().join(&oldest), bytes).unwrap();
    let error = scrub(&database, u64::MAX).unwrap_err();
    assert!(matches!(error, ScrubError::Incomplete(_) | ScrubError::Engine(_)), "{error}");
    assert!(has_value(folder.path(), FILES - 1));
}

#[test]
fn ordinary_compactions_copy_no_more_than_their_limit() {
    let folder = Folder::new();
    let database = store_with_files(folder.path());
    let state = ColumnFamily::State.handle(&database).unwrap();
    scrub(&database, u64::MAX).unwrap();
    let files = blob_files::list(&database, state).unwrap();
    assert_eq!(files.len(), usize::from(FILES), "the start copies nothing");
    assert_eq!(blob_files::oldest(&files, 7 * MIB / 2).len(), 3);
    CopyLimit::default().update(&database, folder.path()).unwrap();
    database.put_cf(state, [1, 1], []).unwrap();
    database.compact_range_cf(state, None::<&[u8]>, None::<&[u8]>);
    assert_eq!(blob_files::list(&database, state).unwrap()[0], files[5], "a quarter, on a disk with space");
}

#[test]
fn only_unfinished_files_are_leftovers() {
    let folder = Folder::new();
    let engine = Rocks::open(folder.path()).unwrap();
    for table in [Table::Log, Table::State] {
        put(&engine, table, b"a", &value(1));
    }
    engine.scrub(ScrubLimits::default()).unwrap();
    put(&engine, Table::State, b"b", b"only in the write-ahead log");
    engine.close().unwrap();
    let used = used_bytes(folder.path());
    for name in ["000900.blob", "000901.sst"] {
        std::fs::write(folder.path().join(name), [0; 500]).unwrap();
    }
    assert_eq!(leftovers::remove(folder.path()), Ok(1000));
    assert_eq!(used_bytes(folder.path()), used);
    let engine = Rocks::open(folder.path()).unwrap();
    assert!([Table::Log, Table::State].iter().all(|table| engine.get(*table, b"a") == Ok(Some(value(1)))));
    assert!(engine.get(Table::State, b"b").unwrap().is_some());
    engine.close().unwrap();

    std::fs::write(folder.path().join("000902.sst"), [0; 500]).unwrap();
    std::fs::write(folder.path().join("CURRENT"), "MANIFEST-999999\n").unwrap();
    assert!(leftovers::remove(folder.path()).is_err() && folder.path().join("000902.sst").exists());
}

#[test]
fn leftovers_are_found_while_the_manifest_names_a_write_ahead_log() {
    let folder = Folder::new();
    let (database, flushes) = wal_recovery::open(folder.path()).unwrap();
    // The row of the other column family keeps the first log alive.
    database.put_cf(ColumnFamily::State.handle(&database).unwrap(), [1], [1]).unwrap();
    flushes.flush(&database).unwrap();
    database.flush().unwrap();
    flushes.flush(&database).unwrap();
    drop(database);
    std::fs::write(folder.path().join("000900.blob"), [0; 500]).unwrap();
    assert_eq!(leftovers::remove(folder.path()), Ok(500));
}
