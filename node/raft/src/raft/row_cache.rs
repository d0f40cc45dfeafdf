//! The rows that a state machine has read lately. Most entries read the same counters, and the head that an earlier entry wrote.
//!
//! Only the state machine writes the state of its group, and it reports each write here. So a cached row is never outdated.
//!
//! It also keeps the first rows of queues. The engine would otherwise pass over deleted rows in each scan.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_statemachine::store::{Fatal, Read, Row};

/// The number of cache slots. Each key has one, and replaces the row that is there.
const SLOTS: usize = 512;
/// Maximum size of a cached key and its value together.
const ROW_BYTES_MAX: usize = 1024;
/// Maximum number of cached range starts, since each write is compared with all. A new one replaces the least recently used.
const FRONTS_MAX: usize = 8;
/// Maximum number of rows in a front. A scan reads this many from the engine when the front runs out.
const FRONT_ROWS: usize = 32;

/// A key, and its value or that it has none.
type Slot = Option<(Vec<u8>, Option<Vec<u8>>)>;

/// The start of a range that was scanned. `keys` are all rows in `range`. None has a value, as in an index.
struct CachedRangeStart {
    range: Range<Vec<u8>>,
    keys: BTreeSet<Vec<u8>>,
}

impl CachedRangeStart {
    /// Forgets the rows from `end` on.
    fn cut(&mut self, end: Vec<u8>) {
        self.keys.split_off(&end);
        self.range.end = end;
    }

    fn update(&mut self, key: &[u8], value: Option<&[u8]>) {
        if key < &*self.range.start || &*self.range.end <= key {
            return;
        }
        match value {
            None => drop(self.keys.remove(key)),
            Some([]) => drop(self.keys.insert(key.to_vec())),
            Some(_) => self.cut(key.to_vec()),
        }
        if let Some(last) = self.keys.last().filter(|_| self.keys.len() > FRONT_ROWS) {
            self.cut(last.clone());
        }
    }
}

pub(super) struct RowCache {
    slots: Mutex<Vec<Slot>>,
    fronts: Mutex<Vec<CachedRangeStart>>,
}

impl Default for RowCache {
    fn default() -> Self {
        Self { slots: Mutex::new(vec![None; SLOTS]), fronts: Mutex::default() }
    }
}

impl RowCache {
    /// Updates a cached row. `None` deletes it.
    pub(super) fn update(&self, key: &[u8], value: Option<&[u8]>) {
        for front in lock(&self.fronts).iter_mut() {
            front.update(key, value);
        }
        let slot = &mut lock(&self.slots)[slot_of(key)];
        if let Some((key, _)) = slot.take_if(|(cached, _)| cached == key) {
            *slot = fits(&key, value).then(|| (key, value.map(<[u8]>::to_vec)));
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn slot_of(key: &[u8]) -> usize {
    crc32c::crc32c(key) as usize % SLOTS
}

fn fits(key: &[u8], value: Option<&[u8]>) -> bool {
    key.len() + value.map_or(0, <[u8]>::len) <= ROW_BYTES_MAX
}

pub(super) struct CachedRows<'a> {
    pub(super) rows: &'a dyn Read,
    pub(super) cache: &'a RowCache,
}

impl Read for CachedRows<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        let slot = &mut lock(&self.cache.slots)[slot_of(key)];
        if let Some((_, value)) = slot.as_ref().filter(|(cached, _)| cached == key) {
            return Ok(value.clone());
        }
        let value = self.rows.get(key)?;
        if fits(key, value.as_deref()) {
            *slot = Some((key.to_vec(), value.clone()));
        }
        Ok(value)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        if reverse || limit == 0 {
            return self.rows.scan(range, reverse, limit);
        }
        let mut fronts = lock(&self.cache.fronts);
        let known = fronts.iter().position(|front| front.range.start == range.start).map(|at| fronts.remove(at));
        let mut front = known
            .unwrap_or_else(|| CachedRangeStart { range: range.start.clone()..range.start, keys: BTreeSet::new() });
        let keys = front.keys.iter().take_while(|key| **key < range.end).take(limit);
        let mut rows: Vec<Row> = keys.map(|key| (key.clone(), Vec::new())).collect();
        if rows.len() < limit && front.range.end < range.end {
            // Rows with values can be large, so only an index is read ahead.
            let wanted = (limit - rows.len()).max(if rows.is_empty() { 0 } else { FRONT_ROWS - rows.len() });
            let found = self.rows.scan(front.range.end.clone()..range.end.clone(), false, wanted)?;
            let last = found.last().filter(|_| found.len() == wanted);
            front.range.end = last.map_or(range.end, |(key, _)| [key.as_slice(), &[0]].concat());
            for (key, value) in &found {
                front.update(key, Some(value));
            }
            rows.extend(found);
            rows.truncate(limit);
        }
        if fronts.len() == FRONTS_MAX {
            fronts.remove(0);
        }
        fronts.push(front);
        Ok(rows)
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
                cache.update(&key, value.as_deref());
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

    #[test]
    fn a_scan_returns_what_the_store_has_after_any_write() {
        let (mut rows, cache, mut state) = (MemoryStore::default(), RowCache::default(), 1u32);
        let mut next = |bound: u8| {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            state.to_be_bytes()[0] % bound
        };
        for round in 0..20_000 {
            // From a few rows to more than a front holds, with and without values.
            let is_put = next(8) <= [0, 6, 2, 7][round / 5000];
            let (key, value) = (vec![next(120)], is_put.then(|| vec![1; usize::from(next(60) == 0)]));
            cache.update(&key, value.as_deref());
            match value {
                Some(value) => rows.put(key, value),
                None => rows.delete(key),
            }
            let start = 3 * next(10);
            let (range, limit) = (vec![start]..vec![start + 1 + next(100)], [0, 1, 2, 2, 2, 50][usize::from(next(6))]);
            let cached = CachedRows { rows: &rows, cache: &cache }.scan(range.clone(), false, limit);
            assert_eq!(cached, rows.scan(range, false, limit));
        }
    }
}
