//! Copying a state in chunks.

use std::cell::Cell;
use std::ops::Range;

use quorate_statemachine::digest;
use quorate_statemachine::store::{Fatal, MemoryStore, Read, Row, Store};
use quorate_statemachine::transfer::{Import, Position, export};

fn store(rows: u32) -> MemoryStore {
    let mut store = MemoryStore::default();
    for n in 0..rows {
        store.put(n.to_be_bytes().to_vec(), vec![n.to_le_bytes()[0]; 10]);
    }
    store
}

fn chunks(store: &dyn Read, bytes_max: usize) -> Vec<Vec<u8>> {
    let (mut chunks, mut position) = (Vec::new(), Some(Position::default()));
    while let Some(from) = position {
        let (chunk, next) = export(store, &from, bytes_max).unwrap();
        chunks.push(chunk);
        position = next;
    }
    chunks
}

#[test]
fn a_copy_equals_its_original_with_any_chunk_size() {
    for rows in [0, 1, 63, 64, 65, 200] {
        for bytes_max in [1, 13, 14, 15, 896, 100_000] {
            let from = store(rows);
            let (mut to, mut import) = (MemoryStore::default(), Import::new());
            let chunks = chunks(&from, bytes_max);
            for (n, chunk) in chunks.iter().enumerate() {
                assert_eq!(import.write_chunk(&mut to, chunk).unwrap(), n + 1 == chunks.len());
            }
            assert_eq!(to, from, "{rows} rows, {bytes_max} bytes");
            assert_eq!(digest(&to).unwrap(), digest(&from).unwrap());
        }
    }
}

/// Counts the rows that scans return.
struct CountingStore(MemoryStore, Cell<usize>);

impl Read for CountingStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        self.0.get(key)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        self.0.scan(range, reverse, limit).inspect(|rows| self.1.set(self.1.get() + rows.len()))
    }
}

#[test]
fn an_export_reads_each_row_at_most_twice() {
    for bytes_max in [14, 100, 1000] {
        let from = CountingStore(store(200), Cell::new(0));
        assert!(chunks(&from, bytes_max).len() > 1);
        assert!(from.1.get() <= 400, "{} rows for chunks of {bytes_max} bytes", from.1.get());
    }
}

#[test]
fn an_export_reads_large_rows_once_and_few_of_them_after_a_small_one() {
    let mut from = CountingStore(store(1), Cell::new(0));
    for n in 1..100_u32 {
        from.0.put(n.to_be_bytes().to_vec(), vec![7; 1000]);
    }
    chunks(&from, 1000);
    assert_eq!(from.1.get(), 101);
}

#[test]
fn an_import_refuses_damaged_missing_repeated_and_foreign_chunks() {
    let chunks = chunks(&store(200), 500);
    let other = self::chunks(&store(199), 500);
    assert!(chunks.len() > 4);
    for position in [0, 1, chunks[1].len() / 2, chunks[1].len() - 1] {
        let mut damaged = chunks[1].clone();
        damaged[position] ^= 1;
        let (mut to, mut import) = (MemoryStore::default(), Import::new());
        import.write_chunk(&mut to, &chunks[0]).unwrap();
        let before = to.clone();
        import.write_chunk(&mut to, &damaged).unwrap_err();
        assert_eq!(to, before);
        import.write_chunk(&mut to, &chunks[1]).unwrap();
    }
    for wrong in [&chunks[0], &chunks[2], &other[other.len() - 1]] {
        let (mut to, mut import) = (MemoryStore::default(), Import::new());
        import.write_chunk(&mut to, &chunks[0]).unwrap();
        import.write_chunk(&mut to, wrong).unwrap_err();
    }
    Import::new().write_chunk(&mut store(1), &chunks[0]).unwrap_err();
}

#[test]
fn different_states_have_different_digests() {
    let mut moved = MemoryStore::default();
    moved.put(vec![1, 2], vec![3]);
    let mut other = MemoryStore::default();
    other.put(vec![1], vec![2, 3]);
    assert_ne!(digest(&moved).unwrap(), digest(&other).unwrap());
}
