//! Copies a group's whole state as a sequence of chunks: a snapshot of one store into an empty one.
//!
//! Each chunk contains the checksum of the previous one. An import therefore detects a missing or repeated chunk, and a
//! chunk of another snapshot.

use quorate_proto::codec;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::digest::{ROWS_PER_SCAN, hash_with_length, key_after, rows_from};
use crate::store::{Fatal, Read, Row, Store};

/// Takes the place of the previous chunk's checksum in the first chunk.
const START: [u8; 32] = [0; 32];

/// Where an export continues.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Position {
    /// The first key that is not exported yet.
    next: Vec<u8>,
    /// Checksum of the previous chunk.
    previous: [u8; 32],
    /// Size of the rows that are exported.
    bytes: u64,
}

impl Position {
    /// Size of the rows before this position.
    pub fn exported_bytes(&self) -> u64 {
        self.bytes
    }

    /// Checksum of the previous chunk; zeros at the start. An import with the same
    /// [`last_checksum`](Import::last_checksum) continues here.
    pub fn previous_checksum(&self) -> &[u8; 32] {
        &self.previous
    }
}

#[derive(Serialize, Deserialize)]
struct Chunk {
    previous: [u8; 32],
    #[serde(with = "codec::byte_rows")]
    rows: Vec<Row>,
    last: bool,
    checksum: [u8; 32],
}

/// Returns the chunk at `position` and the position after it, `None` after the last chunk. A chunk ends with the first
/// row that brings it to `bytes_max` or more. `store` must be the same snapshot for the whole export.
pub fn export(store: &dyn Read, position: &Position, bytes_max: usize) -> Result<(Vec<u8>, Option<Position>), Fatal> {
    let mut rows: Vec<Row> = Vec::new();
    let (mut bytes, mut next, mut last) = (0, position.next.clone(), false);
    while bytes < bytes_max && !last {
        // One row of an upload can fill a chunk, and rows that do not fit are read in vain. So the rows so far say how many to read.
        // Their number only doubles with each scan, since large rows can follow a small one.
        let expected_rows = (bytes_max - bytes).saturating_mul(rows.len()).checked_div(bytes).unwrap_or(0);
        let limit = expected_rows.min(rows.len()).saturating_add(1).min(ROWS_PER_SCAN);
        let scanned = rows_from(store, next.clone(), limit)?;
        last = scanned.len() < limit;
        for row in scanned {
            if bytes >= bytes_max {
                last = false;
                break;
            }
            bytes += row.0.len() + row.1.len();
            next = key_after(&row.0);
            rows.push(row);
        }
    }
    let checksum = checksum(&position.previous, &rows, last);
    let chunk = Chunk { previous: position.previous, rows, last, checksum };
    let after = (!last).then_some(Position { next, previous: checksum, bytes: position.bytes + bytes as u64 });
    Ok((codec::encode(&chunk), after))
}

/// Writes the chunks of an export into an empty store.
#[derive(Debug, Default)]
pub struct Import {
    /// Checksum of the last chunk that was written.
    previous: [u8; 32],
    finished: bool,
}

impl Import {
    pub fn new() -> Self {
        Self::default()
    }

    /// Checksum of the last chunk that was written; zeros before the first. The export continues after that chunk.
    pub fn last_checksum(&self) -> &[u8; 32] {
        &self.previous
    }

    /// Writes the next chunk, and returns whether it was the last. A damaged or misplaced chunk changes nothing.
    pub fn write_chunk(&mut self, store: &mut dyn Store, bytes: &[u8]) -> Result<bool, Fatal> {
        if self.previous == START && !rows_from(store, Vec::new(), 1)?.is_empty() {
            return Err(Fatal("the store for a snapshot is not empty".to_owned()));
        }
        let chunk: Chunk = codec::decode(bytes)?;
        if self.finished || chunk.previous != self.previous {
            return Err(Fatal("a snapshot chunk is missing, repeated or of another snapshot".to_owned()));
        }
        if checksum(&chunk.previous, &chunk.rows, chunk.last) != chunk.checksum {
            return Err(Fatal("a snapshot chunk is damaged".to_owned()));
        }
        for (key, value) in chunk.rows {
            store.put(key, value);
        }
        (self.previous, self.finished) = (chunk.checksum, chunk.last);
        Ok(chunk.last)
    }
}

fn checksum(previous: &[u8; 32], rows: &[Row], last: bool) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(previous);
    for (key, value) in rows {
        hash_with_length(&mut hash, key);
        hash_with_length(&mut hash, value);
    }
    hash.update([u8::from(last)]);
    hash.finalize().into()
}
