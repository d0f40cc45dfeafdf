//! Remembers gaps: key ranges of the state that have many tombstones and no row. Scans jump over them ([`super::scan`]).
//!
//! A gap has been empty from its sequence number until now, because a write splits it before the row becomes visible. Gaps are only
//! in memory, and forgetting one costs only time.
//!
//! For example, a queue has deleted its first 100,000 rows. One scan steps over their tombstones, and records that range as a gap.
//! Later scans start right behind it.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use super::Result;

/// Maximum number of known gaps. Beyond it, all are forgotten. Scans find those that matter again.
const GAPS_MAX: usize = 16_384;

pub(super) type Keys = Range<Vec<u8>>;

#[derive(Default)]
pub(super) struct Gaps {
    /// Shared by running writes. A survey starts between writes, so that each write is visible to it or reported to it.
    writing: RwLock<()>,
    known: Mutex<KnownGaps>,
}

#[derive(Default)]
struct KnownGaps {
    /// The gaps by their first key. They do not overlap.
    by_start: BTreeMap<Vec<u8>, Gap>,
    /// The range of the running survey, and the keys that were written to it meanwhile.
    surveyed: Option<(Keys, Vec<Vec<u8>>)>,
}

struct Gap {
    end: Vec<u8>,
    /// A sequence number of `RocksDB`. Older views can have rows in the gap.
    since: u64,
}

/// All rows of a range in a new view.
pub(super) struct RangeScan {
    pub(super) keys: Vec<Vec<u8>>,
    /// A sequence number that is not lower than the view's.
    pub(super) sequence: u64,
}

/// The first possible key after this one.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

impl Gaps {
    fn known(&self) -> MutexGuard<'_, KnownGaps> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Announces new rows. Keep the guard until they are written.
    pub(super) fn before_write<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> RwLockReadGuard<'_, ()> {
        let writing = self.writing.read().unwrap_or_else(PoisonError::into_inner);
        let mut known = self.known();
        for key in keys {
            known.split(key);
            if let Some((range, written)) = &mut known.surveyed
                && (range.start.as_slice()..range.end.as_slice()).contains(&key)
            {
                written.push(key.to_vec());
            }
        }
        writing
    }

    /// The first gap, or the last one, that overlaps a range and holds for a view with at least this sequence number.
    pub(super) fn first(&self, range: &Keys, reverse: bool, sequence: u64) -> Option<Keys> {
        let known = self.known();
        let mut valid = known.overlapping(range).filter(|(_, gap)| gap.since <= sequence);
        let (start, gap) = if reverse { valid.next_back() } else { valid.next() }?;
        Some(start.clone()..gap.end.clone())
    }

    /// Remembers the gaps between the rows that `survey` finds in a range. Does nothing if it would have to wait for a write or
    /// another survey.
    pub(super) fn learn(&self, range: Keys, survey: impl FnOnce() -> Result<Option<RangeScan>>) -> Result<()> {
        {
            let Ok(_between_writes) = self.writing.try_write() else { return Ok(()) };
            let mut known = self.known();
            if known.surveyed.is_some() {
                return Ok(());
            }
            known.surveyed = Some((range, Vec::new()));
        }
        let survey = survey();
        let mut known = self.known();
        if let (Some((range, written)), Some(RangeScan { keys, sequence })) = (known.surveyed.take(), survey?) {
            known.merge(range, sequence);
            keys.iter().chain(&written).for_each(|key| known.split(key));
        }
        Ok(())
    }
}

impl KnownGaps {
    fn containing(&self, key: &[u8]) -> Option<&Vec<u8>> {
        let (start, gap) = self.by_start.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < gap.end.as_slice()).then_some(start)
    }

    /// `range` must not be empty.
    fn overlapping<'a>(&'a self, range: &'a Keys) -> impl DoubleEndedIterator<Item = (&'a Vec<u8>, &'a Gap)> {
        self.by_start.range::<Vec<u8>, _>(self.containing(&range.start).unwrap_or(&range.start)..&range.end)
    }

    fn merge(&mut self, mut range: Keys, since: u64) {
        let starts: Vec<_> = self.overlapping(&range).map(|(start, _)| start.clone()).collect();
        for (start, gap) in starts.iter().filter_map(|start| self.by_start.remove_entry(start)) {
            range = range.start.min(start)..range.end.max(gap.end);
        }
        self.insert(range, since);
    }

    fn split(&mut self, key: &[u8]) {
        let Some(start) = self.containing(key).cloned() else { return };
        if let Some(Gap { end, since }) = self.by_start.remove(&start) {
            self.insert(start..key.to_vec(), since);
            self.insert(after(key)..end, since);
        }
    }

    fn insert(&mut self, range: Keys, since: u64) {
        if self.by_start.len() >= GAPS_MAX {
            self.by_start.clear();
        }
        if !range.is_empty() {
            self.by_start.insert(range.start, Gap { end: range.end, since });
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_gap_has_no_row_that_is_written_during_its_survey() {
        let (gaps, all) = (Gaps::default(), vec![0]..vec![9]);
        let empty = || Ok(Some(RangeScan { keys: Vec::new(), sequence: 7 }));
        let write = || gaps.before_write([&[5_u8][..]].into_iter());
        let running = write();
        gaps.learn(all.clone(), empty).unwrap();
        drop(running);
        assert_eq!(gaps.first(&all, false, 7), None, "the survey could not see the running write");
        let overtaken = || {
            drop(write());
            empty()
        };
        gaps.learn(all.clone(), overtaken).unwrap();
        assert_eq!(gaps.first(&all, false, 7), Some(vec![0]..vec![5]));
        assert_eq!(gaps.first(&all, true, 7), Some(vec![5, 0]..vec![9]));
        assert_eq!(gaps.first(&all, false, 6), None, "an older view");
    }
}
