//! Large values are in blob files.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;

use quorate_proto::GroupId;
use rocksdb::{DB, Options};

use super::column_families::{COLUMN_FAMILIES, ColumnFamily};
use super::rocks::Rocks;
use super::tests::Folder;
use super::{Batch, Engine as _, EngineRead as _, ScrubLimits, Table, keys};

fn key(row: u8) -> Vec<u8> {
    [keys::state_prefix(GroupId::Shard(0), 0).as_slice(), &[0x71, row]].concat()
}

fn chunk(row: u8) -> Vec<u8> {
    vec![b'a' + row; 256 << 10]
}

/// Has the chunks 0 and 1 in one blob file of the log, and in one of the state.
fn store_with_chunks(folder: &Path) -> Rocks {
    let (engine, mut batch) = (Rocks::open(folder).unwrap(), Batch::default());
    for (table, row) in [(Table::Log, 0), (Table::Log, 1), (Table::State, 0), (Table::State, 1)] {
        batch.put(table, key(row), chunk(row));
    }
    engine.write(batch).unwrap();
    engine.scrub(ScrubLimits::default()).unwrap();
    engine
}

/// The extensions of the files that have a part of a chunk.
fn files_with(folder: &Path, row: u8) -> Vec<String> {
    let part = &chunk(row)[..64];
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let found = paths.filter(|path| std::fs::read(path).unwrap().windows(part.len()).any(|bytes| bytes == part));
    found.map(|path| path.extension().unwrap_or_default().to_string_lossy().into_owned()).collect()
}

#[test]
fn a_deleted_value_leaves_the_blob_file_that_it_shares() {
    let folder = Folder::new();
    let (engine, mut batch) = (store_with_chunks(folder.path()), Batch::default());
    batch.delete(Table::State, key(0));
    batch.delete_range(Table::Log, key(0)..key(1));
    engine.write(batch).unwrap();
    engine.scrub(ScrubLimits::default()).unwrap();
    assert_eq!(engine.get(Table::State, &key(1)), Ok(Some(chunk(1))));
    engine.close().unwrap();
    assert_eq!(files_with(folder.path(), 0), [""; 0]);
    assert_eq!(files_with(folder.path(), 1), ["blob", "blob"]);
}

/// Release 896ce22 opens the store without the options for blob files.
#[test]
fn blob_files_can_be_read_without_their_options() {
    let folder = Folder::new();
    store_with_chunks(folder.path()).close().unwrap();
    let database = DB::open_cf(&Options::default(), folder.path(), COLUMN_FAMILIES.map(ColumnFamily::name)).unwrap();
    let state = ColumnFamily::State.handle(&database).unwrap();
    database.delete_cf(state, key(0)).unwrap();
    database.compact_range_cf(state, None::<&[u8]>, None::<&[u8]>);
    assert_eq!([0, 1].map(|row| database.get_cf(state, key(row)).unwrap()), [None, Some(chunk(1))]);
}
