//! Keeps the latest changes of the shards' states in memory, and passes only their net effect to the engine
//! (`docs/contributors/adr/storage.md`).
//!
//! For example, a run writes its head seven times within a second, and adds and deletes nine rows of work lists and timers. The engine
//! gets one head, and none of those rows. A crash loses the buffer, and the replicas apply their logs again.
//!
//! Appends to logs pass the buffer. **Every other write, and each flush, scrub and close, drains it first.** So their callers get the
//! order and the durability of the engine itself.

use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use imbl::OrdMap;
use quorate_statemachine::store::scan_with_changes;
use tokio::sync::Notify;

use super::{
    Batch, Change, Engine, EngineError, EngineRead, FlushCallback, Result, Row, ScrubError, ScrubLimits, StoreHealth,
    TABLES, Table, keys,
};
use crate::task::{AbortOnDropHandle, spawn_blocking};

/// A batch with a larger value goes to the engine at once.
const VALUE_BYTES_MAX: usize = 16 << 10;
/// A scan reads the rows that the buffer has deleted from the engine, and drops them. More than this many start a drain.
const HIDDEN_ROWS_MAX: usize = 64;

/// A drain starts when the buffer reaches one of these.
#[derive(Clone, Copy, Debug)]
pub struct BufferLimits {
    pub age: Duration,
    /// The size of its batches. At twice this size, a write waits for the drain.
    pub bytes: u64,
}

impl Default for BufferLimits {
    fn default() -> Self {
        Self { age: Duration::from_secs(1), bytes: 1 << 20 }
    }
}

pub struct Buffered {
    engine: Arc<dyn Engine>,
    limits: BufferLimits,
    buffer: Mutex<Buffer>,
    /// Locked during a drain.
    draining: Mutex<()>,
    signals: Arc<Signals>,
    _drain_task: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct Signals {
    has_changes: Notify,
    is_full: Notify,
}

#[derive(Default)]
struct Buffer {
    active: Changes,
    /// The size of the batches in `active`.
    bytes: u64,
    /// Older changes that are on their way to the engine.
    frozen: Option<Changes>,
    /// Why all writes fail.
    error: Option<EngineError>,
}

/// One map for each [`Table`]. Clones share their nodes, so a view is cheap.
#[derive(Clone, Default)]
struct Changes([OrdMap<Arc<[u8]>, ChangedRow>; TABLES.len()]);

#[derive(Clone)]
struct ChangedRow {
    /// `None` if the row is deleted.
    value: Option<Arc<[u8]>>,
    /// Whether the key had no row before these changes. Deleting such a row leaves nothing.
    is_new: bool,
}

impl Buffered {
    /// Starts a task that drains the buffer.
    pub fn start(engine: Arc<dyn Engine>, limits: BufferLimits) -> Arc<Self> {
        let signals = Arc::<Signals>::default();
        Arc::new_cyclic(|this| {
            let drain_task = tokio::spawn(drain_regularly(Weak::clone(this), Arc::clone(&signals), limits.age));
            Self {
                engine,
                limits,
                buffer: Mutex::default(),
                draining: Mutex::default(),
                signals,
                _drain_task: AbortOnDropHandle::new(drain_task),
            }
        })
    }

    fn add(&self, batch: Batch) -> Result<()> {
        let mut buffer = lock(&self.buffer);
        buffer.check()?;
        if buffer.bytes == 0 {
            self.signals.has_changes.notify_one();
        }
        buffer.bytes += batch.bytes();
        for change in batch.0 {
            buffer.active.apply(change);
        }
        let bytes = buffer.bytes;
        drop(buffer);
        if bytes >= 2 * self.limits.bytes {
            return self.drain();
        }
        if bytes >= self.limits.bytes {
            self.signals.is_full.notify_one();
        }
        Ok(())
    }

    /// Writes all earlier changes to the engine, as one batch. Reads and new changes do not wait for it.
    fn drain(&self) -> Result<()> {
        let _draining = lock(&self.draining);
        let mut buffer = lock(&self.buffer);
        buffer.check()?;
        if std::mem::take(&mut buffer.bytes) == 0 {
            return Ok(());
        }
        let frozen = std::mem::take(&mut buffer.active);
        buffer.frozen = Some(frozen.clone());
        drop(buffer);
        let written = self.engine.write(frozen.to_batch());
        match &written {
            Ok(()) => lock(&self.buffer).frozen = None,
            Err(error) => lock(&self.buffer).error = Some(error.clone()),
        }
        written
    }
}

/// Runs until a drain fails. The next write reports the error.
async fn drain_regularly(buffered: Weak<Buffered>, signals: Arc<Signals>, age: Duration) {
    loop {
        signals.has_changes.notified().await;
        let _ = tokio::time::timeout(age, signals.is_full.notified()).await;
        let Some(buffered) = buffered.upgrade() else { return };
        if !matches!(spawn_blocking(move || buffered.drain()).await, Ok(Ok(()))) {
            return;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_append(batch: &Batch) -> bool {
    batch.0.iter().all(|change| matches!(change, Change::Put(Table::Log, ..)))
}

/// Whether the batch has only small rows of a shard's state, and the index of their log entry.
fn can_wait(batch: &Batch) -> bool {
    let Some((Change::Put(Table::Meta, last_key, _), rows)) = batch.0.split_last() else { return false };
    let is_small_row = |change: &Change| match change {
        Change::Put(Table::State, _, value) => value.len() <= VALUE_BYTES_MAX,
        Change::Insert(_) | Change::Delete(Table::State, _) => true,
        Change::Put(..) | Change::Delete(..) | Change::DeleteRange(..) => false,
    };
    keys::is_applied_of_shard(last_key) && rows.iter().all(is_small_row)
}

impl Buffer {
    fn check(&self) -> Result<()> {
        self.error.clone().map_or(Ok(()), Err)
    }
}

impl Changes {
    fn apply(&mut self, change: Change) {
        let (table, key, changed) = match change {
            Change::Put(table, key, value) => (table, key, ChangedRow { value: Some(value.into()), is_new: false }),
            Change::Insert(key) => (Table::State, key, ChangedRow { value: Some(Arc::default()), is_new: true }),
            Change::Delete(table, key) => (table, key, ChangedRow { value: None, is_new: false }),
            Change::DeleteRange(..) => unreachable!("such a batch cannot wait"),
        };
        let rows = &mut self.0[table as usize];
        match rows.get_mut(&key[..]) {
            Some(row) if row.is_new && changed.value.is_none() => drop(rows.remove(&key[..])),
            Some(row) => row.value = changed.value,
            None => drop(rows.insert(key.into(), changed)),
        }
    }

    fn get(&self, table: Table, key: &[u8]) -> Option<&ChangedRow> {
        self.0[table as usize].get(key)
    }

    fn to_batch(&self) -> Batch {
        let rows = TABLES.into_iter().zip(&self.0).flat_map(|(table, rows)| rows.iter().map(move |row| (table, row)));
        let changes = rows.map(|(table, (key, row))| match row.to_value() {
            Some(value) => Change::Put(table, key.to_vec(), value),
            None => Change::Delete(table, key.to_vec()),
        });
        Batch(changes.collect())
    }
}

impl ChangedRow {
    fn to_value(&self) -> Option<Vec<u8>> {
        self.value.as_deref().map(<[u8]>::to_vec)
    }
}

impl EngineRead for Buffered {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let buffer = lock(&self.buffer);
        if let Some(row) = buffer.active.get(table, key).or_else(|| buffer.frozen.as_ref()?.get(table, key)) {
            return Ok(row.to_value());
        }
        drop(buffer);
        self.engine.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        self.view()?.scan(table, range, reverse, limit)
    }
}

impl Engine for Buffered {
    fn write(&self, batch: Batch) -> Result<()> {
        if can_wait(&batch) {
            return self.add(batch);
        }
        if !is_append(&batch) {
            self.drain()?;
        }
        self.engine.write(batch)
    }

    fn flush(&self, done: FlushCallback) {
        match self.drain() {
            Ok(()) => self.engine.flush(done),
            Err(error) => done(Err(error)),
        }
    }

    fn flush_log(&self, done: FlushCallback) {
        self.engine.flush_log(done);
    }

    fn health(&self) -> StoreHealth {
        self.engine.health()
    }

    fn scrub(&self, limits: ScrubLimits) -> std::result::Result<(), ScrubError> {
        self.drain()?;
        self.engine.scrub(limits)
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>> {
        // Under the lock, so that the engine has no newer rows than the buffer.
        let buffer = lock(&self.buffer);
        let add = |below, changes: &Changes| -> Arc<dyn EngineRead> {
            Arc::new(View { changes: changes.clone(), below, signals: Arc::clone(&self.signals) })
        };
        Ok(buffer.frozen.iter().chain([&buffer.active]).fold(self.engine.view()?, add))
    }

    fn close(&self) -> Result<()> {
        let drained = self.drain().or_else(|error| if error == EngineError::Closed { Ok(()) } else { Err(error) });
        lock(&self.buffer).error = Some(EngineError::Closed);
        self.engine.close().and(drained)
    }
}

struct View {
    changes: Changes,
    below: Arc<dyn EngineRead>,
    signals: Arc<Signals>,
}

impl EngineRead for View {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.changes.get(table, key).map_or_else(|| self.below.get(table, key), |row| Ok(row.to_value()))
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        let bounds = (Bound::Included(&range.start[..]), Bound::Excluded(&range.end[..]));
        let changes = self.changes.0[table as usize].range::<_, [u8]>(bounds);
        scan_with_changes(changes.map(|(key, row)| (&**key, row.value.as_deref())), reverse, limit, |with_hidden| {
            if with_hidden - limit > HIDDEN_ROWS_MAX {
                self.signals.is_full.notify_one();
            }
            self.below.scan(table, range, reverse, with_hidden)
        })
    }
}
