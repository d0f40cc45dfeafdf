//! The same tests for both engines, and tests of crashes.
#![expect(clippy::unwrap_used, reason = "tests")]

use super::memory::Memory;
use super::{Batch, Change, Engine, EngineError, EngineRead, TABLES, Table};

pub(super) use quorate_testing::Folder;
pub(super) use quorate_testing::engine::flush_now;

pub(super) fn put(engine: &dyn Engine, table: Table, key: &[u8], value: &[u8]) {
    engine.write(Batch(vec![Change::Put(table, key.to_vec(), value.to_vec())])).unwrap();
}

fn range(engine: &dyn EngineRead, table: Table, from: &[u8], to: &[u8], reverse: bool, limit: usize) -> String {
    let rows = engine.scan(table, from.to_vec()..to.to_vec(), reverse, limit).unwrap();
    let rows: Vec<_> = rows.iter().map(|(k, v)| format!("{}={}", k.escape_ascii(), v.escape_ascii())).collect();
    rows.join(" ")
}

fn suite(engine: &dyn Engine) {
    for table in TABLES {
        for key in [b"a", b"b", b"c", b"d"] {
            put(engine, table, key, format!("{}{table:?}", key.escape_ascii()).as_bytes());
        }
    }
    assert_eq!(engine.get(Table::Meta, b"b").unwrap().unwrap(), b"bMeta");
    assert_eq!(engine.get(Table::Meta, b"x").unwrap(), None);
    assert_eq!(range(engine, Table::Log, b"b", b"d", false, 9), "b=bLog c=cLog");
    assert_eq!(range(engine, Table::Log, b"b", b"d", true, 9), "c=cLog b=bLog");
    assert_eq!(range(engine, Table::Log, b"a", b"z", true, 1), "d=dLog");
    assert_eq!(range(engine, Table::Log, b"a", b"z", false, 0), "");
    assert_eq!(range(engine, Table::Log, b"d", b"a", false, 9), "");

    let before = engine.view().unwrap();
    let mut batch = Batch::default();
    batch.put(Table::State, b"b".to_vec(), b"new".to_vec());
    batch.delete(Table::State, b"a".to_vec());
    batch.delete_range(Table::Log, b"b".to_vec()..b"d".to_vec());
    batch.delete_range(Table::Log, b"z".to_vec()..b"a".to_vec());
    batch.put(Table::Log, b"c".to_vec(), b"again".to_vec());
    engine.write(batch).unwrap();
    assert_eq!(range(engine, Table::State, b"a", b"z", false, 9), "b=new c=cState d=dState");
    assert_eq!(range(engine, Table::Log, b"a", b"z", false, 9), "a=aLog c=again d=dLog");
    assert_eq!(range(before.as_ref(), Table::State, b"a", b"c", false, 9), "a=aState b=bState");
    assert_eq!(range(before.as_ref(), Table::Log, b"b", b"d", true, 9), "c=cLog b=bLog");
    assert_eq!(before.get(Table::State, b"a").unwrap().unwrap(), b"aState");
    drop(before);

    flush_now(engine).unwrap();
    engine.close().unwrap();
    engine.close().unwrap();
    assert_eq!(engine.get(Table::Log, b"a"), Err(EngineError::Closed));
    assert_eq!(engine.write(Batch::default()), Err(EngineError::Closed));
    assert_eq!(flush_now(engine), Err(EngineError::Closed));
    assert!(engine.view().is_err());
}

#[test]
fn memory_engine() {
    suite(&Memory::new());
}

#[test]
fn rocks_engine() {
    let folder = Folder::new();
    suite(&super::rocks::Rocks::open(folder.path()).unwrap());
    let again = super::rocks::Rocks::open(folder.path()).unwrap();
    assert_eq!(range(&again, Table::State, b"a", b"z", false, 9), "b=new c=cState d=dState");
}

#[test]
fn a_folder_cannot_be_opened_twice() {
    let folder = Folder::new();
    let first = super::rocks::Rocks::open(folder.path()).unwrap();
    let second = super::rocks::Rocks::open(folder.path()).err().unwrap();
    assert!(second.to_string().contains("is in use by another process"), "{second}");
    drop(first);
    super::rocks::Rocks::open(folder.path()).unwrap();
}

#[test]
fn a_crash_keeps_flushed_rows_only() {
    let engine = Memory::new();
    put(&engine, Table::Log, b"a", b"1");
    flush_now(&engine).unwrap();
    put(&engine, Table::Log, b"b", b"2");
    let crashed = engine.crashed();
    assert_eq!(range(&crashed, Table::Log, b"a", b"z", false, 9), "a=1");
    assert_eq!(range(&engine, Table::Log, b"a", b"z", false, 9), "a=1 b=2");
}

/// Copies the files of an open store, as if the process had been killed now.
pub(super) fn killed(folder: &Folder) -> Folder {
    let copy = Folder::new();
    for file in std::fs::read_dir(folder.path()).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    copy
}

#[test]
fn a_kill_leaves_what_was_flushed() {
    let folder = Folder::new();
    let engine = super::rocks::Rocks::open(folder.path()).unwrap();
    put(&engine, Table::Log, b"a", b"1");
    flush_now(&engine).unwrap();
    put(&engine, Table::Log, b"b", b"2");
    let left = |folder: &Folder| {
        let engine = super::rocks::Rocks::open(folder.path()).unwrap();
        range(&engine, Table::Log, b"a", b"z", false, 9)
    };
    assert_eq!(left(&killed(&folder)), "a=1");
    flush_now(&engine).unwrap();
    assert_eq!(left(&killed(&folder)), "a=1 b=2");
}

#[test]
fn many_threads_can_flush() {
    let folder = Folder::new();
    let engine = super::rocks::Rocks::open(folder.path()).unwrap();
    std::thread::scope(|scope| {
        for thread in 0..8u8 {
            let engine = &engine;
            scope.spawn(move || {
                for round in 0..20u8 {
                    put(engine, Table::Log, &[thread, round], b"x");
                    flush_now(engine).unwrap();
                }
            });
        }
    });
    assert_eq!(engine.scan(Table::Log, vec![0]..vec![9], false, 999).unwrap().len(), 160);
}
