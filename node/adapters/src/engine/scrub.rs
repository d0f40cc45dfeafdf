//! Rewrites the files of the store without the deleted rows, in pieces that fit on the disk.
//!
//! First the table files are compacted without copying any large value. That drops the deleted keys, and shows which blob files have
//! deleted values. Then the blob files are copied, some of the oldest at a time, up to the last one with such a value. With 80 GiB
//! of uploads and 17 GiB to spare, that takes ten compactions of 8 GiB.
//!
//! A compaction of `RocksDB` returns no error. So each step ends with a look at the folder: the old files must be gone.

use std::path::Path;
use std::time::{Duration, Instant};

use rocksdb::{BottommostLevelCompaction, ColumnFamily as Handle, CompactOptions, DB};

use super::blob_files::{self, BlobFile, set_copied_share};
use super::column_families::{COLUMN_FAMILIES, ColumnFamily};
use super::wal_recovery::failed;
use super::{EngineError, Result, ScrubError, ScrubLimits};

/// A row in the default column family. Its value has no meaning.
const COMPACTED: &[u8] = b"compacted";
/// `RocksDB` splits a compaction into steps of about this size, and deletes the old table files after each.
const TABLE_STEP_BYTES: u64 = 512 << 20;
/// The default step of table sizes in `RocksDB`.
const ORDINARY_TABLE_STEP_BYTES: u64 = 25 * (64 << 20);
/// Maximum number of pieces of a scrub, since each rewrites all table files of its column family.
const PIECES_MAX: u64 = 20;
/// A piece needs this multiple of its size. New files during its compaction make `RocksDB` copy some more.
const PIECE_MARGIN: u64 = 2;
/// The number of attempts at a piece, since an ordinary compaction at the same time can keep a value in its old file.
const PIECE_ATTEMPTS: usize = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

type ScrubResult<T = ()> = std::result::Result<T, ScrubError>;

pub(super) struct Scrub<'a> {
    pub(super) database: &'a DB,
    pub(super) limits: ScrubLimits,
    /// The space for the write-ahead logs that a flush starts.
    pub(super) new_logs_bytes: u64,
    pub(super) free_bytes: &'a dyn Fn() -> Option<u64>,
    /// Fails once the store is closed or has failed.
    pub(super) check_open: &'a dyn Fn() -> Result<()>,
}

impl Scrub<'_> {
    /// Afterwards, compactions copy no blob files.
    pub(super) fn run(&self) -> ScrubResult {
        let families = COLUMN_FAMILIES.into_iter().map(|family| family.handle(self.database));
        let families = families.collect::<Result<Vec<_>>>()?;
        for family in &families {
            set_copied_share(self.database, family, 0.0)?;
        }
        self.wait_for_old_views()?;
        self.flush(&families)?;
        // The log is first, because it gives most space back.
        for (name, family) in COLUMN_FAMILIES.into_iter().zip(&families) {
            self.rewrite_tables(name, family)?;
        }
        for family in &families {
            self.rewrite_blobs(family)?;
        }
        // This starts a manifest without the keys of the old files.
        self.database.put(COMPACTED, []).map_err(failed)?;
        Ok(self.database.flush().map_err(failed)?)
    }

    /// A compaction keeps the rows that a view can see.
    fn wait_for_old_views(&self) -> ScrubResult {
        let now = self.database.latest_sequence_number();
        let are_closed = self.wait_until(|| {
            let oldest = self.database.property_int_value("rocksdb.oldest-snapshot-sequence").map_err(failed)?;
            // 0: there is none.
            Ok(oldest.is_some_and(|oldest| oldest == 0 || oldest >= now))
        })?;
        if are_closed { Ok(()) } else { Err(ScrubError::OldView) }
    }

    /// Moves all rows from the memory to files, so that the write-ahead logs are deleted.
    fn flush(&self, families: &[&Handle]) -> ScrubResult {
        let in_memory = families.iter().map(|family| self.number(family, "rocksdb.cur-size-all-mem-tables"));
        let largest = in_memory.collect::<Result<Vec<_>>>()?.into_iter().max();
        self.require(largest.unwrap_or(0) + self.new_logs_bytes)?;
        let mut logs = file_names(self.database.path())?;
        logs.retain(|name| Path::new(name).extension().is_some_and(|extension| extension == "log"));
        // Without a write, no new log would start.
        self.database.put(COMPACTED, []).map_err(failed)?;
        self.database.flush().map_err(failed)?;
        for family in families {
            self.database.flush_cf(family).map_err(failed)?;
        }
        // The new log takes its space now, before the free space is measured.
        self.database.put(COMPACTED, []).map_err(failed)?;
        self.wait_for_deletion(&logs)
    }

    fn rewrite_tables(&self, name: ColumnFamily, family: &Handle) -> ScrubResult {
        let tables = || -> Result<Vec<String>> {
            let files = self.database.live_files().map_err(failed)?.into_iter();
            let files = files.filter(|file| file.column_family_name == name.name());
            Ok(files.map(|file| file.name.trim_start_matches('/').to_owned()).collect())
        };
        self.require(self.table_bytes(family)?)?;
        let (mut old, old_blobs) = (tables()?, blob_files::list(self.database, family)?);
        self.compact(family, 0.0)?;
        if let Some(left) = tables()?.into_iter().find(|table| old.contains(table)) {
            return Err(ScrubError::Incomplete(left));
        }
        // These had only deleted values.
        let blobs = blob_files::list(self.database, family)?;
        let is_dropped = |old: &BlobFile| blobs.binary_search_by_key(&old.number, |file| file.number).is_err();
        old.extend(old_blobs.into_iter().filter(is_dropped).map(BlobFile::name));
        self.wait_for_deletion(&old)
    }

    fn rewrite_blobs(&self, family: &Handle) -> ScrubResult {
        let mut files = blob_files::list(self.database, family)?;
        // Newer files get only values that were not deleted when the scrub began.
        let Some(newest) = files.last().map(|file| file.number) else { return Ok(()) };
        let mut attempts = 0;
        while let Some(last) = files.iter().rposition(|file| file.has_deleted_values && file.number <= newest) {
            let piece = self.next_piece(family, &files[..=last])?.to_vec();
            self.compact(family, blob_files::share(piece.len(), files.len()))?;
            files = blob_files::list(self.database, family)?;
            let is_left = |old: &&BlobFile| files.first().is_some_and(|oldest| oldest.number <= old.number);
            if let Some(left) = piece.iter().find(is_left) {
                attempts += 1;
                if attempts == PIECE_ATTEMPTS {
                    return Err(ScrubError::Incomplete(left.name()));
                }
                continue;
            }
            attempts = 0;
            self.wait_for_deletion(&piece.into_iter().map(BlobFile::name).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Returns the files to scrub next: as many of the oldest as fit, and at least one.
    fn next_piece<'f>(&self, family: &Handle, files: &'f [BlobFile]) -> ScrubResult<&'f [BlobFile]> {
        let (tables, all) = (self.table_bytes(family)?, files.iter().map(|file| file.live_bytes).sum::<u64>());
        let smallest = files.first().map_or(0, |oldest| oldest.live_bytes).max(all / PIECES_MAX);
        let room = self.require(tables + PIECE_MARGIN * smallest)?;
        Ok(blob_files::oldest(files, (room - tables) / PIECE_MARGIN))
    }

    /// The space for the new table files of one step. A step takes more files if they overlap.
    fn table_bytes(&self, family: &Handle) -> Result<u64> {
        Ok(self.number(family, "rocksdb.live-sst-files-size")?.min(2 * TABLE_STEP_BYTES))
    }

    /// Returns the space that may be used, if that is at least `bytes`.
    fn require(&self, bytes: u64) -> ScrubResult<u64> {
        let (free, keep) = ((self.free_bytes)().unwrap_or(u64::MAX), self.limits.keep_free_bytes);
        let needed = keep.saturating_add(bytes);
        if free < needed { Err(ScrubError::NoSpace { free, needed }) } else { Ok(free - keep) }
    }

    /// Rewrites all table files, and this share of the blob files.
    fn compact(&self, family: &Handle, blob_share: f64) -> Result<()> {
        let set_step = |bytes: u64| {
            self.database.set_options_cf(family, &[("max_compaction_bytes", &bytes.to_string())]).map_err(failed)
        };
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        (self.check_open)()?;
        let prepared = set_step(TABLE_STEP_BYTES).and_then(|()| set_copied_share(self.database, family, blob_share));
        if prepared.is_ok() {
            self.database.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        }
        prepared.and(set_copied_share(self.database, family, 0.0)).and(set_step(ORDINARY_TABLE_STEP_BYTES))
    }

    /// `RocksDB` deletes a file after its last reader.
    fn wait_for_deletion(&self, names: &[String]) -> ScrubResult {
        let left = || names.iter().find(|name| !matches!(self.database.path().join(name).try_exists(), Ok(false)));
        self.wait_until(|| Ok(left().is_none()))?;
        left().map_or(Ok(()), |name| Err(ScrubError::Incomplete(name.clone())))
    }

    /// Returns whether the condition came true in time.
    fn wait_until(&self, condition: impl Fn() -> Result<bool>) -> Result<bool> {
        let start = Instant::now();
        while !condition()? {
            if start.elapsed() >= self.limits.patience {
                return Ok(false);
            }
            (self.check_open)()?;
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(true)
    }

    fn number(&self, family: &Handle, property: &str) -> Result<u64> {
        let value = self.database.property_int_value_cf(family, property).map_err(failed)?;
        value.ok_or_else(|| EngineError::Failed(format!("no property {property}")))
    }
}

pub(super) fn file_names(folder: &Path) -> Result<Vec<String>> {
    let name = |entry: std::io::Result<std::fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let names = std::fs::read_dir(folder).and_then(|entries| entries.map(name).collect::<std::io::Result<Vec<_>>>());
    names.map_err(|e| EngineError::Failed(format!("cannot read {}: {e}", folder.display())))
}
