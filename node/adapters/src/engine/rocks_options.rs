//! Options of `RocksDB`.

use std::sync::LazyLock;

use rocksdb::{BlockBasedOptions, Cache, DB, DBCompressionType, Options};
use rustix::process::{Resource, getrlimit};

use super::column_families::ColumnFamily;
use super::wal_recovery::failed;

/// Size of the memtable's Bloom filter, as a share of [`WRITE_BUFFER_BYTES`].
const MEMORY_FILTER_RATIO: f64 = 0.02;
/// The block cache, shared by all databases of the process.
static BLOCK_CACHE: LazyLock<Cache> = LazyLock::new(|| Cache::new_lru_cache(128 << 20));
/// Writes stay in memory up to this size, before `RocksDB` writes them to a file.
const WRITE_BUFFER_BYTES: usize = 32 << 20;
/// Each new write-ahead log takes this much of the disk at once.
pub(super) const NEW_LOG_BYTES: u64 = WRITE_BUFFER_BYTES as u64 * 11 / 10;
/// The size of the write buffer for queues. Little of it is left in the file.
const QUEUES_BUFFER_BYTES: usize = 8 << 20;
/// A larger write-ahead log makes `RocksDB` write the oldest data to files.
const WRITE_AHEAD_LOG_BYTES_MAX: u64 = 256 << 20;
/// Number of `RocksDB`'s own text logs to keep.
const TEXT_LOGS_MAX: usize = 4;

/// Work lists and timers are queues: rows are deleted at the front, where each read starts, and leave tombstones that
/// the read must skip. The memtable is flushed when one read skips this number of tombstones. A file is compacted when it has
/// this number within [`TOMBSTONE_WINDOW`].
const TOMBSTONES_MAX: usize = 1_000;
/// The window in which tombstones are counted, in rows.
const TOMBSTONE_WINDOW: usize = 2 * TOMBSTONES_MAX;

/// Values from this size on, mostly chunks of uploads, go to blob files. Compactions then move only their keys.
const BLOB_BYTES_MIN: u64 = 64 << 10;
/// A blob file is copied as a whole, so this is the smallest piece of a scrub.
const BLOB_FILE_BYTES: u64 = 32 << 20;
/// A compaction starts if this share of the bytes in the oldest blob files is deleted.
const OLD_BLOB_GARBAGE_MAX: f64 = 0.5;

pub(super) fn database_options() -> Options {
    // The manifest has the first and last key of each table file. With each change it starts again, without those of deleted files.
    let options = Options::default().get_options_from_string("max_manifest_file_size=1;max_manifest_space_amp_pct=0");
    let mut options = options.expect("options of the linked version of RocksDB");
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // Only `Engine::flush` writes and syncs the write-ahead log.
    options.set_manual_wal_flush(true);
    // The start fails if a write-ahead log that was complete once is missing or shorter now.
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_max_total_wal_size(WRITE_AHEAD_LOG_BYTES_MAX);
    options.set_keep_log_file_num(TEXT_LOGS_MAX);
    options.set_max_background_jobs(2);
    // Concurrent writers would spin while they wait for each other, and ignore the hints of the memtable.
    options.set_allow_concurrent_memtable_write(false);
    options.set_enable_write_thread_adaptive_yield(false);
    options.set_max_open_files(open_files_max());
    options
}

/// A quarter of the files that this process can open. Connections can use half of them, and merging files needs some, too.
/// -1: no limit.
pub(super) fn open_files_max() -> i32 {
    getrlimit(Resource::Nofile).current.map_or(-1, |files| i32::try_from(files / 4).unwrap_or(i32::MAX))
}

/// The options of the default column family, and the base of all others.
pub(super) fn uncompressed() -> Options {
    let mut options = Options::default();
    // The default depends on how the library was built, and the library of a release cannot read compressed files.
    options.set_compression_type(DBCompressionType::None);
    options.set_write_buffer_size(WRITE_BUFFER_BYTES);
    options
}

pub(super) fn family_options(family: ColumnFamily) -> Options {
    // Most rows follow the last one of their group and tag, so the memtable starts its search there.
    let prefix_bytes = if family == ColumnFamily::Log { 2 } else { 7 };
    let hint = format!("memtable_insert_with_hint_prefix_extractor=capped:{prefix_bytes}");
    let mut options = uncompressed().get_options_from_string(hint).expect("options of the linked version of RocksDB");
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(&BLOCK_CACHE);
    if matches!(family, ColumnFamily::State | ColumnFamily::Queues) {
        // Many reads are for missing keys: request ids, and the counts of stuck steps.
        blocks.set_bloom_filter(10.0, false);
        options.set_memtable_whole_key_filtering(true);
        options.set_memtable_prefix_bloom_ratio(MEMORY_FILTER_RATIO);
    }
    options.set_block_based_table_factory(&blocks);
    if matches!(family, ColumnFamily::Log | ColumnFamily::State) {
        options.set_enable_blob_files(true);
        options.set_min_blob_size(BLOB_BYTES_MIN);
        options.set_enable_blob_gc(true);
        options.set_blob_file_size(BLOB_FILE_BYTES);
        // Until `CopyLimit` has looked at the free space.
        options.set_blob_gc_age_cutoff(0.0);
        options.set_blob_gc_force_threshold(OLD_BLOB_GARBAGE_MAX);
    }
    if family == ColumnFamily::Queues {
        options.set_write_buffer_size(QUEUES_BUFFER_BYTES);
        // 0.0: the share of tombstones in the whole file does not matter.
        options.add_compact_on_deletion_collector_factory(TOMBSTONE_WINDOW, TOMBSTONES_MAX, 0.0);
    }
    options
}

/// Sets the option that can be set only after opening the database.
pub(super) fn set_flush_trigger(database: &DB) -> super::Result<()> {
    let queues = ColumnFamily::Queues.handle(database)?;
    let limit = TOMBSTONES_MAX.to_string();
    database.set_options_cf(queues, &[("memtable_op_scan_flush_trigger", &limit)]).map_err(failed)
}
