//! The ordered key-value store of a node: Raft logs, states and Raft metadata of all its groups.
//!
//! There are two engines with the same tests: `rocks` for production, [`memory`] for tests. A node has [`buffered`] in front of its engine.
//!
//! Writes are visible at once, and durable after the next flush. A crash loses only the last batches, never one from
//! the middle. So only log entries and votes wait for a flush. Lost changes of a state are recovered by applying the
//! log again.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

pub mod buffered;
#[cfg(test)]
mod buffered_tests;
pub mod keys;
pub mod memory;

pub use quorate_statemachine::store::Row;

/// A separate key space of the store, like a column family of `RocksDB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Table {
    /// Raft logs.
    Log,
    /// States of the groups.
    State,
    /// Metadata of Raft and of the store itself.
    Meta,
}

pub const TABLES: [Table; 3] = [Table::Log, Table::State, Table::Meta];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreHealth {
    /// The error of a failed write or flush. The content of the disk is unknown then, so all later writes fail.
    pub failure: Option<String>,
    /// The first error that was caused by a damaged file. A restart does not repair it.
    pub damage: Option<String>,
    /// Average duration of recent flushes, or that of the running one if it is longer.
    pub flush_duration: Duration,
    /// How long the present flush has been running. Zero if there is none.
    pub running_flush: Duration,
    /// Number of flushes since the start.
    pub flush_count: u64,
    pub flush_total: Duration,
    /// Number of changes in all batches since the start.
    pub written_keys: u64,
    /// Number of single keys that were looked up since the start.
    pub read_keys: u64,
    /// Number of ranges that were read since the start.
    pub scans: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Stores a value under a key.
    Put(Table, Vec<u8>, Vec<u8>),
    /// Adds an empty row of a state under a key that has no row.
    Insert(Vec<u8>),
    Delete(Table, Vec<u8>),
    DeleteRange(Table, Range<Vec<u8>>),
}

/// Changes that are applied atomically, in this order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch(pub Vec<Change>);

impl Batch {
    pub fn put(&mut self, table: Table, key: Vec<u8>, value: Vec<u8>) {
        self.0.push(Change::Put(table, key, value));
    }

    pub fn delete(&mut self, table: Table, key: Vec<u8>) {
        self.0.push(Change::Delete(table, key));
    }

    /// Approximate size of the changes.
    pub fn bytes(&self) -> u64 {
        let bytes = |change: &Change| match change {
            Change::Put(_, key, value) => key.len() + value.len(),
            Change::Insert(key) | Change::Delete(_, key) => key.len(),
            Change::DeleteRange(_, range) => range.start.len() + range.end.len(),
        };
        self.0.iter().map(bytes).map(|bytes| bytes as u64).sum()
    }

    pub fn delete_range(&mut self, table: Table, range: Range<Vec<u8>>) {
        self.0.push(Change::DeleteRange(table, range));
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EngineError {
    #[error("the store is closed")]
    Closed,
    #[error("the data folder {0} is in use by another process or node; stop it, or use another folder")]
    InUse(String),
    #[error("the store failed: {0}")]
    Failed(String),
}

pub type Result<T> = std::result::Result<T, EngineError>;

/// The limits of one call of [`Engine::scrub`].
#[derive(Clone, Copy, Debug)]
pub struct ScrubLimits {
    /// The scrub leaves this much of the disk free.
    pub keep_free_bytes: u64,
    /// How long it waits for readers of the old files.
    pub patience: Duration,
}

impl Default for ScrubLimits {
    fn default() -> Self {
        Self { keep_free_bytes: 0, patience: Duration::from_mins(1) }
    }
}

/// Why deleted rows are still in the files.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScrubError {
    #[error("its disk has {} MiB left, and rewriting the files needs {} MiB; add disk space", free >> 20, needed.div_ceil(1 << 20))]
    NoSpace { free: u64, needed: u64 },
    #[error("a backup, a comparison or a copy of a replica is still reading them")]
    OldView,
    #[error("its file {0} was not rewritten; see the file LOG beside it")]
    Incomplete(String),
    #[error(transparent)]
    Engine(#[from] EngineError),
}

impl From<EngineError> for std::io::Error {
    fn from(e: EngineError) -> Self {
        Self::other(e)
    }
}

impl From<EngineError> for quorate_statemachine::store::Fatal {
    fn from(e: EngineError) -> Self {
        Self(e.to_string())
    }
}

/// Reads from the current data ([`Engine`]) or from a snapshot ([`Engine::view`]).
pub trait EngineRead: Send + Sync {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>>;

    /// The first `limit` rows of `range` in key order, or the last ones in reverse order.
    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>>;
}

pub type FlushCallback = Box<dyn FnOnce(Result<()>) + Send>;

pub trait Engine: EngineRead + 'static {
    /// The batch is visible when this returns, and durable after the next flush.
    fn write(&self, batch: Batch) -> Result<()>;

    /// Calls `done` when everything written so far is durable, or the flush has failed. Concurrent calls share one.
    fn flush(&self, done: FlushCallback);

    /// Like [`Self::flush`], but only the writes to logs must be durable.
    fn flush_log(&self, done: FlushCallback) {
        self.flush(done);
    }

    fn health(&self) -> StoreHealth {
        StoreHealth::default()
    }

    /// Rewrites the files without the rows that were deleted before this call, and checks that the old files are gone. Blocks until it
    /// is done. After an error, the next call continues.
    fn scrub(&self, _: ScrubLimits) -> std::result::Result<(), ScrubError> {
        Ok(())
    }

    /// A snapshot of the current data.
    fn view(&self) -> Result<Arc<dyn EngineRead>>;

    /// Flushes and closes the store. Later calls fail with [`EngineError::Closed`]. Open views keep the files open.
    fn close(&self) -> Result<()>;
}

/// [`Engine::flush`] as a future.
pub async fn flush(engine: &dyn Engine) -> Result<()> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    engine.flush(Box::new(move |result| drop(sender.send(result))));
    receiver.await.unwrap_or(Err(EngineError::Closed))
}
