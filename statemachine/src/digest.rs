//! A hash over a group's whole state, to compare replicas.

use sha2::{Digest as _, Sha256};

use crate::store::{Fatal, Read, Row};

/// The number of rows to read at once. Some rows have a quarter of a megabyte.
pub(crate) const ROWS_PER_SCAN: usize = 64;

/// SHA-256 over all rows in key order. The length comes before each key and value.
pub fn digest(store: &dyn Read) -> Result<[u8; 32], Fatal> {
    let mut digesting = IncrementalDigest::default();
    loop {
        if let Some(digest) = digesting.advance(store, usize::MAX)? {
            return Ok(digest);
        }
    }
}

/// Computes a [`digest`] in steps, so that other work can run in between.
#[derive(Clone, Debug, Default)]
pub struct IncrementalDigest {
    hash: Sha256,
    /// The first key that is not hashed yet.
    next: Vec<u8>,
}

impl IncrementalDigest {
    /// Hashes about `bytes_max` more bytes. Returns the digest after the last row. All calls need the same snapshot.
    pub fn advance(&mut self, store: &dyn Read, bytes_max: usize) -> Result<Option<[u8; 32]>, Fatal> {
        let mut bytes: usize = 0;
        while bytes < bytes_max {
            let rows = rows_from(store, self.next.clone(), ROWS_PER_SCAN)?;
            let Some((last, _)) = rows.last() else { return Ok(Some(self.hash.clone().finalize().into())) };
            self.next = key_after(last);
            for (key, value) in &rows {
                hash_with_length(&mut self.hash, key);
                hash_with_length(&mut self.hash, value);
                bytes = bytes.saturating_add(key.len() + value.len());
            }
        }
        Ok(None)
    }
}

/// Returns at most `limit` rows, starting at the key `from`.
pub(crate) fn rows_from(store: &dyn Read, from: Vec<u8>, limit: usize) -> Result<Vec<Row>, Fatal> {
    // No key starts with byte 255.
    store.scan(from..vec![255], false, limit)
}

/// The smallest key that is greater than `key`.
pub(crate) fn key_after(key: &[u8]) -> Vec<u8> {
    let mut next = key.to_vec();
    next.push(0);
    next
}

/// Hashes the length of `bytes`, then `bytes`: moving a byte from one field to the next changes the hash.
pub(crate) fn hash_with_length(hash: &mut Sha256, bytes: &[u8]) {
    hash.update((bytes.len() as u64).to_be_bytes());
    hash.update(bytes);
}
