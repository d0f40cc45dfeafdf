//! The rows that a state machine has read lately. Most entries read the same counters, and the head that an earlier entry wrote.
//!
//! Only the state machine writes the state of its group, and it reports each write here. So a cached row is never outdated.

use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_statemachine::store::{Fatal, Read, Row};

/// Each key has one slot, and replaces the row that is there.
const SLOTS: usize = 512;
/// Maximum size of a cached key and its value together.
const ROW_BYTES_MAX: usize = 1024;

/// A key, and its value or that it has none.
type Slot = Option<(Vec<u8>, Option<Vec<u8>>)>;

pub(super) struct RowCache(Mutex<Vec<Slot>>);

impl Default for RowCache {
    fn default() -> Self {
        Self(Mutex::new(vec![None; SLOTS]))
    }
}

impl RowCache {
    /// `None` deletes the row.
    pub(super) fn update(&self, key: &[u8], value: Option<&Vec<u8>>) {
        let slot = &mut self.lock()[slot_of(key)];
        if let Some((key, _)) = slot.take_if(|(cached, _)| cached == key) {
            *slot = fits(&key, value).then(|| (key, value.cloned()));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Slot>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn slot_of(key: &[u8]) -> usize {
    crc32c::crc32c(key) as usize % SLOTS
}

fn fits(key: &[u8], value: Option<&Vec<u8>>) -> bool {
    key.len() + value.map_or(0, Vec::len) <= ROW_BYTES_MAX
}

pub(super) struct CachedRows<'a> {
    pub(super) rows: &'a dyn Read,
    pub(super) cache: &'a RowCache,
}

impl Read for CachedRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        let slot = &mut self.cache.lock()[slot_of(key)];
        if let Some((_, value)) = slot.as_ref().filter(|(cached, _)| cached == key) {
            return Ok(value.clone());
        }
        let value = self.rows.get(key)?;
        if fits(key, value.as_ref()) {
            *slot = Some((key.to_vec(), value.clone()));
        }
        Ok(value)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        self.rows.scan(range, reverse, limit)
    }
}

#[cfg(test)]
mod tests {
    use quorate_statemachine::store::{MemoryStore, Store as _};

    use super::*;

    #[test]
    fn a_read_sees_each_write_whatever_its_size_and_slot() {
        let (mut rows, cache) = (MemoryStore::default(), RowCache::default());
        let values = [Some(vec![1]), None, Some(vec![2]), Some(vec![3; ROW_BYTES_MAX]), Some(vec![4])];
        for key in (0..2 * SLOTS).map(usize::to_be_bytes) {
            assert_eq!(CachedRows { rows: &rows, cache: &cache }.get(&key), Ok(None));
            for value in &values {
                cache.update(&key, value.as_ref());
                match value {
                    Some(value) => rows.put(key.to_vec(), value.clone()),
                    None => rows.delete(key.to_vec()),
                }
                assert_eq!(CachedRows { rows: &rows, cache: &cache }.get(&key), Ok(value.clone()));
            }
            let without_store = CachedRows { rows: &MemoryStore::default(), cache: &cache }.get(&key);
            assert_eq!(without_store, Ok(Some(vec![4])));
        }
    }
}
