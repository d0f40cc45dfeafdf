//! Opens the database after a crash, and tells a torn write-ahead log from a damaged one.
//!
//! A power cut can leave anything behind the last flushed write: half a record, zeros, or later records without earlier
//! ones. Nobody was told that these writes are durable, so they are dropped. If a flushed write is missing, the log is
//! damaged, and the node must not start. `RocksDB` does not know the difference. So each flush has a number, which is written
//! to the log before the flush, and to a file after it.

use std::fs::{DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use rocksdb::{ColumnFamilyDescriptor, DB, DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME, ErrorKind};

use super::column_families::COLUMN_FAMILIES;
use super::rocks_options::{database_options, family_options, uncompressed};
use super::{EngineError, Result};

/// The file with the number of the last flush, in the folder of the database.
const FILE: &str = "LAST_FLUSH";
/// The row with the number of the last flush, in the default column family.
const ROW: &[u8] = b"last flush";

/// The errors of `RocksDB` for a database that is locked by another process, and by this one.
const LOCKED: [&str; 2] = ["IO error: While lock file", "IO error: lock hold by current process"];
const AFTER_DAMAGE: &str = "Replace this node or restore its backup (see \"Damage\" in the guide)";

pub(super) struct FlushCounter {
    last: AtomicU64,
    /// Overwritten after each flush, but not flushed itself: it is exact after a kill, and can be half a minute old after a
    /// power cut.
    file: File,
}

impl FlushCounter {
    /// Makes all writes durable.
    pub(super) fn flush(&self, database: &DB) -> Result<()> {
        let number = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        database.put(ROW, number.to_be_bytes()).map_err(failed)?;
        database.flush_wal(true).map_err(failed)?;
        // Always the same length, so that no digit of an earlier number remains.
        let written = self.file.write_all_at(format!("{number:020}\n").as_bytes(), 0);
        written.map_err(|e| EngineError::Failed(format!("cannot write {FILE}: {e}")))
    }
}

/// Creates the database if `folder` has none.
pub(super) fn open(folder: &Path) -> Result<(DB, FlushCounter)> {
    let (file, flushed) = open_file(folder)
        .map_err(|e| EngineError::Failed(format!("cannot open {}: {e}", folder.join(FILE).display())))?;
    // Refuses any damage, so that the log is unchanged when it is examined below.
    let database = match open_database(folder, DBRecoveryMode::AbsoluteConsistency) {
        Err(e) if e.kind() == ErrorKind::Corruption => {
            let readable =
                DB::open_for_read_only(&options(DBRecoveryMode::PointInTime), folder, false).map_err(failed)?;
            check_last_flush(&readable, flushed, e.as_ref())?;
            drop(readable);
            // The damage may be in another file, and then this fails, too.
            open_database(folder, DBRecoveryMode::PointInTime).inspect(|_| {
                tracing::warn!(reason = %e, "dropped the torn end of the write-ahead log; no flushed write was lost");
            })
        }
        opened => opened,
    };
    let database = database.map_err(|e| {
        // RocksDB has no error code for a locked database, only these texts.
        let in_use = LOCKED.iter().any(|text| e.as_ref().starts_with(text));
        if in_use { EngineError::InUse(folder.display().to_string()) } else { failed(e) }
    })?;
    // A log that was cut between two records looks intact.
    let last = check_last_flush(&database, flushed, "its end is missing")?;
    Ok((database, FlushCounter { last: AtomicU64::new(last), file }))
}

/// Fails if the database lacks writes that were flushed.
pub(super) fn check_complete(database: &DB) -> Result<()> {
    let (_, flushed) =
        open_file(database.path()).map_err(|e| EngineError::Failed(format!("cannot open {FILE}: {e}")))?;
    check_last_flush(database, flushed, "its end is missing").map(drop)
}

/// Says what to do if an error of the start is about a damaged or missing file.
pub(super) fn explain_damage(folder: &Path, error: EngineError) -> EngineError {
    match error {
        EngineError::Failed(why) if why.starts_with("Corruption") => {
            EngineError::Failed(format!("a file in {} is damaged: {why}. {AFTER_DAMAGE}", folder.display()))
        }
        EngineError::Failed(_) | EngineError::Closed | EngineError::InUse(_) => error,
    }
}

/// Returns the file and its number. It is 0 for a new folder, and if a power cut left the file empty.
fn open_file(folder: &Path) -> std::io::Result<(File, u64)> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let path = folder.join(FILE);
    let file = File::options().create(true).truncate(false).write(true).open(&path)?;
    let number = String::from_utf8_lossy(&std::fs::read(path)?).trim().parse();
    Ok((file, number.unwrap_or(0)))
}

/// Returns the number of the last flush in the database. Fails if later writes were flushed.
fn check_last_flush(database: &DB, flushed: u64, reason: &str) -> Result<u64> {
    let found = database.get(ROW).map_err(failed)?.and_then(|number| number.try_into().ok());
    let found = found.map_or(0, u64::from_be_bytes);
    if found >= flushed {
        return Ok(found);
    }
    Err(EngineError::Failed(format!(
        "the write-ahead log in {} is damaged: flush {flushed} was completed, but the log can be read only up to flush {found} \
         ({reason}). {AFTER_DAMAGE}",
        database.path().display()
    )))
}

fn open_database(folder: &Path, recovery: DBRecoveryMode) -> std::result::Result<DB, rocksdb::Error> {
    let column_families =
        COLUMN_FAMILIES.map(|family| ColumnFamilyDescriptor::new(family.name(), family_options(family)));
    let default = ColumnFamilyDescriptor::new(DEFAULT_COLUMN_FAMILY_NAME, uncompressed());
    DB::open_cf_descriptors(&options(recovery), folder, column_families.into_iter().chain([default]))
}

pub(super) fn options(recovery: DBRecoveryMode) -> rocksdb::Options {
    let mut options = database_options();
    options.set_wal_recovery_mode(recovery);
    options
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
pub(super) fn failed(e: rocksdb::Error) -> EngineError {
    EngineError::Failed(e.to_string())
}
