//! Deletes the unfinished files of a flush or a compaction that a crash has interrupted.
//!
//! `RocksDB` deletes them at the end of its start, but it must write before that. If these files fill the disk, it never gets there.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::Path;

use rocksdb::{DB, DBRecoveryMode};
use rustix::fs::{FlockOperation, fcntl_lock};

use super::blob_files::{self, BlobFile};
use super::scrub::file_names;
use super::wal_recovery::{check_complete, failed, options};
use super::{EngineError, Result};

/// Deletes the table and blob files that the manifest does not name, and returns their size. It writes nothing, and deletes
/// nothing if the store is damaged or another process uses it. This process must not have it open: it would share the lock.
pub fn remove(folder: &Path) -> Result<u64> {
    let cannot =
        |what: &str, e: std::io::Error| EngineError::Failed(format!("cannot {what} in {}: {e}", folder.display()));
    // The lock of `RocksDB`. The unfinished files of a running node are not leftovers.
    let lock = File::options().write(true).open(folder.join("LOCK")).map_err(|e| cannot("open LOCK", e))?;
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive)
        .map_err(|_| EngineError::InUse(folder.display().to_string()))?;
    let (needed, mut bytes) = (needed_files(folder)?, 0);
    for name in file_names(folder)? {
        let path = folder.join(&name);
        if path.extension().is_some_and(|extension| extension == "sst" || extension == "blob")
            && !needed.contains(&name)
        {
            bytes += path.metadata().map_or(0, |metadata| metadata.len());
            std::fs::remove_file(path).map_err(|e| cannot(&format!("delete {name}"), e))?;
        }
    }
    Ok(bytes)
}

fn needed_files(folder: &Path) -> Result<BTreeSet<String>> {
    // With its default options, `RocksDB` crashes if the manifest names a write-ahead log.
    let options = options(DBRecoveryMode::PointInTime);
    let families = DB::list_cf(&options, folder).map_err(failed)?;
    let database = DB::open_cf_for_read_only(&options, folder, &families, false).map_err(failed)?;
    check_complete(&database)?;
    let tables = database.live_files().map_err(failed)?;
    let mut needed: BTreeSet<_> = tables.iter().map(|file| file.name.trim_start_matches('/').to_owned()).collect();
    for name in &families {
        let family = database.cf_handle(name).ok_or_else(|| EngineError::Failed(format!("no column family {name}")))?;
        needed.extend(blob_files::list(&database, family)?.into_iter().map(BlobFile::name));
    }
    Ok(needed)
}
