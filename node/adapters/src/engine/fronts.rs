//! Remembers where the rows of a queue begin, so that a scan need not step over the deleted rows before them.
//!
//! For example, agents have claimed steps 1 to 900, and step 901 is ready. One scan passes 900 tombstones, and the next ones start at 901.
//! If the lease of step 17 ends, the write of its row moves the front back. Fronts are only in memory, and forgetting one costs only time.

use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

/// Each new row of a queue is compared with all fronts. A new front replaces the one that has not moved for the longest time.
const FRONTS_MAX: usize = 32;

#[derive(Default)]
pub(super) struct Fronts {
    /// Shared by running writes. A front advances only between writes, when all rows that it has been told of are visible.
    writing: RwLock<()>,
    known: Mutex<Vec<Front>>,
}

/// No view from the sequence number `since` on has a row from `start` to before `first`.
struct Front {
    start: Vec<u8>,
    first: Vec<u8>,
    since: u64,
    /// The lowest key from `start` on that was written after `since`. The view of a running scan may lack it.
    lowest_new: Option<Vec<u8>>,
}

impl Fronts {
    fn known(&self) -> MutexGuard<'_, Vec<Front>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Announces new rows. Keep the guard until they are written.
    pub(super) fn before_write<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> RwLockReadGuard<'_, ()> {
        let writing = self.writing.read().unwrap_or_else(PoisonError::into_inner);
        for key in keys {
            for front in self.known().iter_mut().filter(|front| *front.start <= *key) {
                if key < &*front.first {
                    key.clone_into(&mut front.first);
                }
                if front.lowest_new.as_deref().is_none_or(|lowest| key < lowest) {
                    front.lowest_new = Some(key.to_vec());
                }
            }
        }
        writing
    }

    /// Where a scan from `start` can begin, in a view with at least this sequence number.
    pub(super) fn first(&self, start: &[u8], sequence: u64) -> Vec<u8> {
        let known = self.known();
        let front = known.iter().find(|front| front.start == start && front.since <= sequence);
        front.map_or(start, |front| &front.first).to_vec()
    }

    /// A view with at least this sequence number has no row from `start` to before `first`. Does nothing while a write runs.
    pub(super) fn advance(&self, start: &[u8], first: &[u8], sequence: u64, latest_sequence: impl FnOnce() -> u64) {
        let Ok(_between_writes) = self.writing.try_write() else { return };
        let mut known = self.known();
        let Some(front) = known.iter_mut().find(|front| front.start == start) else {
            if known.len() == FRONTS_MAX {
                known.sort_unstable_by_key(|front| front.since);
                known.remove(0);
            }
            // Nobody has kept track of the writes since that view, so only a later scan can move this front.
            known.push(Front {
                start: start.to_vec(),
                first: start.to_vec(),
                since: latest_sequence(),
                lowest_new: None,
            });
            return;
        };
        if front.since <= sequence {
            let lowest_new = front.lowest_new.take();
            let first = lowest_new.as_deref().map_or(first, |lowest| lowest.min(first));
            if *front.first < *first {
                first.clone_into(&mut front.first);
            }
            front.since = latest_sequence();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_front_passes_no_row_that_its_scan_could_not_see() {
        let fronts = Fronts::default();
        fronts.advance(&[0], &[9], 1, || 1);
        let running = fronts.before_write([&[5_u8][..]].into_iter());
        fronts.advance(&[0], &[9], 1, || 1);
        drop(running);
        assert_eq!(fronts.first(&[0], 2), [0], "a write was running");
        fronts.advance(&[0], &[9], 1, || 2);
        assert_eq!(fronts.first(&[0], 2), [5], "the view of the scan lacks the new row");
        fronts.advance(&[0], &[9], 1, || 3);
        assert_eq!(fronts.first(&[0], 3), [5], "the view is older than the front");
        fronts.advance(&[0], &[9], 3, || 3);
        assert_eq!([2, 3].map(|sequence| fronts.first(&[0], sequence)), [[0], [9]]);
        drop(fronts.before_write([&[7_u8][..]].into_iter()));
        assert_eq!(fronts.first(&[0], 4), [7]);
    }
}
