//! The blob files of a column family, and how many of them a compaction may copy.
//!
//! A compaction copies the values of the oldest blob files, and these are deleted only at its end. `RocksDB` takes their number as a
//! share of all files. A fixed share of a large store does not fit on a disk that is mostly full, so the share follows the free space.

use std::path::Path;

use rocksdb::{ColumnFamily as Handle, DB};

use super::column_families::ColumnFamily;
use super::wal_recovery::failed;
use super::{EngineError, Result};
use crate::free_space::free_bytes;

/// Ordinary compactions copy the values of at most this share of the files.
const OLD_FILES: f64 = 0.25;
/// Maximum size of what ordinary compactions copy. They also copy at most a quarter of the free space.
const COPIED_BYTES_MAX: u64 = 256 << 20;
/// The list and the number of files are two reads, and a flush can come between them.
const LIST_ATTEMPTS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BlobFile {
    /// Newer files have higher numbers.
    pub(super) number: u64,
    pub(super) live_bytes: u64,
    pub(super) has_deleted_values: bool,
}

impl BlobFile {
    pub(super) fn name(self) -> String {
        format!("{:06}.blob", self.number)
    }

    fn parse(line: &str) -> Option<Self> {
        let field = |name: &str| line.split(' ').skip_while(|word| *word != name).nth(1)?.parse::<u64>().ok();
        Some(Self {
            number: field("blob_file_number:")?,
            live_bytes: field("total_blob_bytes:")?.checked_sub(field("garbage_blob_bytes:")?)?,
            has_deleted_values: field("garbage_blob_count:")? > 0,
        })
    }
}

fn count(database: &DB, family: &Handle) -> Result<Option<u64>> {
    database.property_int_value_cf(family, "rocksdb.num-blob-files").map_err(failed)
}

/// Lists the blob files, oldest first. Only a debug text has this list, so it is checked against the number of files.
pub(super) fn list(database: &DB, family: &Handle) -> Result<Vec<BlobFile>> {
    for _ in 0..LIST_ATTEMPTS {
        let text = database.property_value_cf(family, "rocksdb.sstables").map_err(failed)?.unwrap_or_default();
        let files: Vec<_> = text.lines().filter_map(BlobFile::parse).collect();
        if count(database, family)? == Some(files.len() as u64) {
            return Ok(files);
        }
    }
    Err(EngineError::Failed("cannot list the blob files".to_owned()))
}

/// The oldest files whose values have at most `bytes_max` together.
pub(super) fn oldest(files: &[BlobFile], bytes_max: u64) -> &[BlobFile] {
    let mut bytes = 0;
    let fits = |file: &&BlobFile| {
        bytes += file.live_bytes;
        bytes <= bytes_max
    };
    &files[..files.iter().take_while(fits).count()]
}

/// The share with which `RocksDB` copies exactly the oldest `some` of `all` files. It rounds down.
#[expect(clippy::cast_precision_loss, reason = "numbers of files")]
pub(super) fn share(some: usize, all: usize) -> f64 {
    if some == 0 { 0.0 } else { ((some as f64 + 0.5) / all as f64).min(1.0) }
}

pub(super) fn set_copied_share(database: &DB, family: &Handle, share: f64) -> Result<()> {
    database.set_options_cf(family, &[("blob_garbage_collection_age_cutoff", &share.to_string())]).map_err(failed)
}

/// Sets how many files ordinary compactions copy. They copy none until the first call.
#[derive(Debug, Default)]
pub(super) struct CopyLimit {
    log: Applied,
    state: Applied,
}

#[derive(Debug, Default)]
struct Applied {
    /// The number of files, and the limit in units of 16 MiB. The list is read again only if they change.
    reason: (u64, u64),
    share: f64,
}

impl CopyLimit {
    pub(super) fn update(&mut self, database: &DB, folder: &Path) -> Result<()> {
        let bytes_max = free_bytes(folder).map_or(COPIED_BYTES_MAX, |free| COPIED_BYTES_MAX.min(free / 4));
        for (family, applied) in [(ColumnFamily::Log, &mut self.log), (ColumnFamily::State, &mut self.state)] {
            let family = family.handle(database)?;
            let reason = (count(database, family)?.unwrap_or(0), bytes_max >> 24);
            if reason == applied.reason {
                continue;
            }
            let files = list(database, family)?;
            let share = share(oldest(&files, bytes_max).len(), files.len()).min(OLD_FILES);
            if share.total_cmp(&applied.share).is_ne() {
                set_copied_share(database, family, share)?;
            }
            *applied = Applied { reason, share };
        }
        Ok(())
    }
}
