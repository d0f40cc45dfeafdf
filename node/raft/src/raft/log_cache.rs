//! The last entries of a group's log in memory. Replication and the state machine read mostly these.

use std::collections::VecDeque;

use openraft::entry::RaftEntry as _;

use super::type_config::LogEntry;

/// Maximum size of the entries for each group, encoded.
const BYTES_MAX: usize = 256 << 10;
/// Maximum number of entries for each group.
const ENTRIES_MAX: usize = 256;

/// A contiguous range of entries at the end of the log.
#[derive(Default)]
pub(super) struct LogCache {
    /// The cached log entries, each with its encoded size.
    entries: VecDeque<(usize, LogEntry)>,
    bytes: usize,
}

impl LogCache {
    pub(super) fn push(&mut self, bytes: usize, entry: LogEntry) {
        if self.entries.back().is_some_and(|(_, last)| last.index() + 1 != entry.index()) {
            self.entries.clear();
            self.bytes = 0;
        }
        self.bytes += bytes;
        self.entries.push_back((bytes, entry));
        while self.bytes > BYTES_MAX || self.entries.len() > ENTRIES_MAX {
            let Some((bytes, _)) = self.entries.pop_front() else { break };
            self.bytes -= bytes;
        }
    }

    /// Removes the entries from `index` on.
    pub(super) fn truncate(&mut self, index: u64) {
        while let Some((bytes, _)) = self.entries.pop_back_if(|(_, entry)| entry.index() >= index) {
            self.bytes -= bytes;
        }
    }

    /// Removes the entries up to and including `index`.
    pub(super) fn purge(&mut self, index: u64) {
        while let Some((bytes, _)) = self.entries.pop_front_if(|(_, entry)| entry.index() <= index) {
            self.bytes -= bytes;
        }
    }

    /// The entries from `start` to before `end`, if the cache contains all of them.
    pub(super) fn range(&self, start: u64, end: u64) -> Option<Vec<LogEntry>> {
        let entries = self.iter_from(start)?.take(usize::try_from(end.saturating_sub(start)).ok()?);
        let entries: Vec<_> = entries.map(|(_, entry)| entry.clone()).collect();
        entries.last().is_some_and(|last| last.index() + 1 == end).then_some(entries)
    }

    /// Entries from `start` to before `end`, up to the first one that brings them to `bytes_max` or more. `None` if the
    /// cache does not contain `start`.
    pub(super) fn limited_range(&self, start: u64, end: u64, bytes_max: usize) -> Option<Vec<LogEntry>> {
        let mut bytes = 0;
        let entries = self.iter_from(start)?.take_while(|(size, entry)| {
            let fits = bytes < bytes_max && entry.index() < end;
            bytes += size;
            fits
        });
        let entries: Vec<_> = entries.map(|(_, entry)| entry.clone()).collect();
        (!entries.is_empty()).then_some(entries)
    }

    fn iter_from(&self, start: u64) -> Option<impl Iterator<Item = &(usize, LogEntry)>> {
        let (_, first) = self.entries.front()?;
        let skipped = usize::try_from(start.checked_sub(first.index())?).ok()?;
        Some(self.entries.iter().skip(skipped))
    }
}

#[cfg(test)]
mod tests {
    use super::super::type_config::{LogId, Vote};
    use super::*;

    fn entry(index: u64) -> LogEntry {
        LogEntry::new_blank(LogId::new(Vote::new_committed(1, 1).leader_id, index))
    }

    fn cache(indexes: std::ops::Range<u64>, bytes: usize) -> LogCache {
        let mut cache = LogCache::default();
        indexes.for_each(|index| cache.push(bytes, entry(index)));
        cache
    }

    fn indexes(entries: Option<Vec<LogEntry>>) -> Option<Vec<u64>> {
        entries.map(|entries| entries.iter().map(LogEntry::index).collect())
    }

    #[test]
    fn a_range_is_complete_or_none() {
        let cache = cache(5..9, 10);
        assert_eq!(indexes(cache.range(6, 8)), Some(vec![6, 7]));
        assert_eq!(indexes(cache.range(5, 9)), Some(vec![5, 6, 7, 8]));
        for (start, end) in [(4, 8), (6, 10), (9, 10), (0, 3), (7, 7)] {
            assert_eq!(cache.range(start, end), None, "{start}..{end}");
        }
    }

    #[test]
    fn a_limited_range_ends_at_the_limit_or_at_the_last_entry() {
        let cache = cache(5..9, 10);
        assert_eq!(indexes(cache.limited_range(6, 20, 1000)), Some(vec![6, 7, 8]));
        assert_eq!(indexes(cache.limited_range(6, 20, 11)), Some(vec![6, 7]));
        assert_eq!(indexes(cache.limited_range(6, 7, 1000)), Some(vec![6]));
        assert_eq!((cache.limited_range(4, 7, 1000), cache.limited_range(9, 12, 1000)), (None, None));
    }

    #[test]
    fn truncated_and_purged_entries_are_removed() {
        let mut cache = cache(5..15, 10);
        cache.truncate(12);
        cache.purge(6);
        assert_eq!(indexes(cache.limited_range(7, 99, 1000)), Some(vec![7, 8, 9, 10, 11]));
        assert_eq!((cache.limited_range(6, 99, 1000), cache.bytes), (None, 50));
        cache.push(10, entry(12));
        assert_eq!(indexes(cache.range(11, 13)), Some(vec![11, 12]));
    }

    #[test]
    fn an_entry_after_a_gap_replaces_all_others() {
        let mut cache = cache(5..15, 10);
        cache.push(10, entry(20));
        assert_eq!((cache.range(12, 13), indexes(cache.range(20, 21)), cache.bytes), (None, Some(vec![20]), 10));
    }

    #[test]
    fn the_size_is_limited() {
        let many = cache(1..1000, 1);
        assert_eq!(many.entries.len(), ENTRIES_MAX);
        let large = cache(1..10, BYTES_MAX / 2);
        assert_eq!((large.entries.len(), large.bytes), (2, BYTES_MAX));
        let mut huge = large;
        huge.push(BYTES_MAX + 1, entry(10));
        assert_eq!((huge.entries.len(), huge.bytes), (0, 0));
        huge.push(1, entry(11));
        assert_eq!(indexes(huge.range(11, 12)), Some(vec![11]));
    }
}
