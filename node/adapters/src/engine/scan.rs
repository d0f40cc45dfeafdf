//! Reads ranges of `RocksDB`, at a cost that does not grow with the number of deleted rows.
//!
//! An iterator steps over each tombstone until a compaction removes it. Queues are compacted soon ([`super::column_families`]), and
//! their scans start at a known [front](Fronts). The rest of the state is too large for that. There, a scan that meets many tombstones looks for the next row between the known
//! [`Gaps`]. If that is costly too, it remembers a new gap.

use rocksdb::{DB, ErrorKind, ReadOptions, Snapshot};

use super::column_families::ColumnFamily;
use super::fronts::Fronts;
use super::gaps::{Gaps, Keys, RangeScan, after};
use super::wal_recovery::failed;
use super::{Result, Row, Table};

/// A scan that steps over more tombstones and old versions than this counts as costly.
const SKIPS_MAX: u64 = 64;
/// No limit on skipped keys, which `RocksDB` writes as 0.
const ANY_SKIPS: u64 = 0;
/// A scan that jumps over more gaps than this between two rows counts as costly.
const JUMPS_MAX: usize = 8;
/// A range that has got this many rows since a scan found it empty is no gap.
const NEW_ROWS_MAX: usize = 256;

/// The ranges of keys that are known to have only tombstones.
#[derive(Default)]
pub(super) struct EmptyRanges {
    pub(super) gaps: Gaps,
    pub(super) fronts: Fronts,
}

pub(super) struct Scanner<'a> {
    pub(super) database: &'a DB,
    pub(super) empty: &'a EmptyRanges,
    pub(super) snapshot: &'a Snapshot<'a>,
    /// A sequence number that is not higher than the snapshot's.
    pub(super) sequence: u64,
}

impl Scanner<'_> {
    pub(super) fn scan(&self, table: Table, range: &Keys, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        let (families, mut rows) = (ColumnFamily::all_of(table, range), Vec::new());
        for family in families {
            rows.extend(if *family == ColumnFamily::State {
                self.scan_state(range.clone(), reverse, limit)?
            } else if families == [ColumnFamily::Queues] && !reverse {
                self.scan_queue(range, limit)?
            } else {
                self.iterate(*family, range, reverse, limit, ANY_SKIPS)?.0
            });
        }
        // Rare: a snapshot reads the whole state.
        if families.len() > 1 {
            rows.sort_unstable();
            if reverse {
                rows.reverse();
            }
            rows.truncate(limit);
        }
        Ok(rows)
    }

    fn scan_queue(&self, range: &Keys, limit: usize) -> Result<Vec<Row>> {
        let fronts = &self.empty.fronts;
        let rest = fronts.first(&range.start, self.sequence)..range.end.clone();
        let (rows, _) = self.iterate(ColumnFamily::Queues, &rest, false, limit, ANY_SKIPS)?;
        if limit > 0 {
            let first = rows.first().map_or(&range.end, |(key, _)| key);
            fronts.advance(&range.start, first, self.sequence, || self.database.latest_sequence_number());
        }
        Ok(rows)
    }

    fn scan_state(&self, mut rest: Keys, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        let mut rows = Vec::new();
        loop {
            let (found, is_complete) =
                self.iterate(ColumnFamily::State, &rest, reverse, limit - rows.len(), SKIPS_MAX)?;
            rows.extend(found);
            if is_complete {
                return Ok(rows);
            }
            if let Some(last) = rows.last() {
                (_, rest) = around(rest, Some(only(last)), reverse);
            }
            let (next, is_costly) = self.next_row(rest.clone(), reverse)?;
            let (empty, behind) = around(rest, next.as_ref().map(only), reverse);
            if is_costly && !empty.is_empty() {
                self.empty.gaps.learn(empty.clone(), || self.survey(empty))?;
            }
            rows.extend(next);
            rest = behind;
        }
    }

    /// The first row of a range, and whether it was costly to find in spite of the known gaps.
    fn next_row(&self, mut rest: Keys, reverse: bool) -> Result<(Option<Row>, bool)> {
        let (mut row, mut jumps, mut is_costly) = (None, 0, false);
        while row.is_none() && !rest.is_empty() {
            let gap = self.empty.gaps.first(&rest, reverse, self.sequence);
            let (part, behind) = around(rest, gap, reverse);
            let first = |skips_max| self.iterate(ColumnFamily::State, &part, reverse, 1, skips_max);
            let (mut found, is_complete) = first(SKIPS_MAX)?;
            row = if is_complete { found.pop() } else { first(ANY_SKIPS)?.0.pop() };
            is_costly |= !is_complete || jumps > JUMPS_MAX;
            (rest, jumps) = (behind, jumps + 1);
        }
        Ok((row, is_costly))
    }

    /// Reads a range again in a new snapshot, since this one lacks the latest rows. `None` if a new gap would not help.
    fn survey(&self, mut rest: Keys) -> Result<Option<RangeScan>> {
        let (sequence, snapshot) = (self.database.latest_sequence_number(), self.database.snapshot());
        let current = Scanner { database: self.database, empty: self.empty, snapshot: &snapshot, sequence };
        let mut survey = RangeScan { keys: Vec::new(), sequence: self.database.latest_sequence_number() };
        let mut helps = false;
        while survey.keys.len() < NEW_ROWS_MAX {
            let (row, is_costly) = current.next_row(rest.clone(), false)?;
            helps |= is_costly;
            let Some((key, _)) = row else { return Ok(helps.then_some(survey)) };
            rest.start = after(&key);
            survey.keys.push(key);
        }
        Ok(None)
    }

    /// Returns the rows of a range, and whether they are complete: the iterator gives up after `skips_max` steps without a row.
    fn iterate(
        &self,
        family: ColumnFamily,
        range: &Keys,
        reverse: bool,
        limit: usize,
        skips_max: u64,
    ) -> Result<(Vec<Row>, bool)> {
        let mut rows = Vec::new();
        if range.is_empty() || limit == 0 {
            return Ok((rows, true));
        }
        let mut options = ReadOptions::default();
        options.set_snapshot(self.snapshot);
        options.set_iterate_range(range.clone());
        options.set_max_skippable_internal_keys(skips_max);
        let mut at = self.database.raw_iterator_cf_opt(family.handle(self.database)?, options);
        if reverse {
            at.seek_to_last();
        } else {
            at.seek_to_first();
        }
        while let Some((key, value)) = at.item() {
            rows.push((key.to_vec(), value.to_vec()));
            // One more step could cross many tombstones.
            if rows.len() == limit {
                break;
            }
            if reverse {
                at.prev();
            } else {
                at.next();
            }
        }
        match at.status() {
            Ok(()) => Ok((rows, true)),
            Err(error) if skips_max != ANY_SKIPS && error.kind() == ErrorKind::Incomplete => Ok((rows, false)),
            Err(error) => Err(failed(error)),
        }
    }
}

/// The range with only this row.
fn only((key, _): &Row) -> Keys {
    key.clone()..after(key)
}

/// The parts of a range before and behind `middle`, in the direction of the scan. Without it, the whole range comes before.
fn around(range: Keys, middle: Option<Keys>, reverse: bool) -> (Keys, Keys) {
    let Some(middle) = middle else { return (range, Keys::default()) };
    let (low, high) = (range.start..middle.start, middle.end..range.end);
    if reverse { (high, low) } else { (low, high) }
}
