//! A simulated disk. Flushes take time, and a crash loses some or all of the batches that were not flushed.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_cluster::cluster::bootstrap::load_identity;
use quorate_env::engine::buffered::{BufferLimits, Buffered};
use quorate_env::engine::{
    Batch, Change, Engine, EngineError, EngineRead, FlushCallback, Result, Row, StoreHealth, Table,
};
use quorate_env::volume::{Store, Volume};
use tokio::sync::Notify;

use super::rows::{DAMAGE, Rows, View};
use crate::dice::dice;
use crate::invariants::raft;
use crate::shared::Shared;
use crate::stored::{BufferedRows, Step};
use crate::world::{elapsed, world};

/// Like the real store, an idle one forgets how long its flushes took.
const AVERAGE_TTL: Duration = Duration::from_secs(30);

const SINGLE_NODE: u64 = 1;

type Stores = BTreeMap<Store, Arc<Shared<Rows>>>;

/// Clones are the same disk.
#[derive(Clone, Default)]
pub struct Disk {
    stores: Arc<Shared<Stores>>,
    pub faults: Arc<Shared<DiskFaults>>,
    /// After each write and each flush.
    pub activity: Arc<Notify>,
}

/// Faults can overlap, so each is a sum.
#[derive(Clone, Copy, Default)]
pub struct DiskFaults {
    pub slower_ms: u64,
    pub failing: u64,
    /// No flush ends.
    pub hanging: u64,
    pub full: u64,
    /// The free space of a disk that is nearly full.
    pub free_mib: Option<u64>,
}

impl Disk {
    /// What a crash would leave now.
    pub fn copy(&self) -> Self {
        let left = |rows: &mut Rows| {
            // The system may have written some batches by itself.
            if dice().percent(50) {
                rows.flushed = dice().between(rows.flushed, rows.written);
            }
            rows.as_of(rows.flushed)
        };
        let stores = self.stores.get().into_iter().map(|(store, rows)| (store, Arc::new(Shared::new(rows.with(left)))));
        Self { stores: Arc::new(Shared::new(stores.collect())), ..Self::default() }
    }

    pub fn replace(&self, content: &Self) {
        self.stores.set(content.stores.get());
    }

    pub fn damage(&self, keys: Range<Vec<u8>>) {
        self.rows(Store::Current).with(|rows| rows.damaged = Some(keys));
    }

    pub fn is_damaged(&self) -> bool {
        self.has(Store::Current) && self.rows(Store::Current).with(|rows| rows.damaged.is_some())
    }

    /// The number of the node that has its data here. A single node stores none.
    pub fn node(&self) -> Option<u64> {
        let engine = self.has(Store::Current).then(|| self.engine(Store::Current))?;
        Some(load_identity(&*engine).ok()??.node)
    }

    /// The store without a buffer. It lacks the latest changes of a running node.
    pub fn engine(&self, store: Store) -> Arc<dyn Engine> {
        self.open_with(store, |engine| engine)
    }

    fn open_with(&self, store: Store, wrap: impl FnOnce(Arc<dyn Engine>) -> Arc<dyn Engine>) -> Arc<dyn Engine> {
        let (rows, buffered) = (self.rows(store), Arc::default());
        let store = OpenStore { disk: self.clone(), store, rows, buffered, state: Arc::default() };
        Arc::new(Observed { engine: wrap(Arc::new(store.clone())), store })
    }

    fn rows(&self, store: Store) -> Arc<Shared<Rows>> {
        self.stores.with(|stores| Arc::clone(stores.entry(store).or_default()))
    }
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("/data")
    }
}

impl Volume for Disk {
    fn free_bytes(&self) -> Option<u64> {
        let DiskFaults { full, free_mib, .. } = self.faults.get();
        Some(if full > 0 { 100 << 20 } else { free_mib.map_or(100 << 30, |free| free << 20) })
    }

    fn has(&self, store: Store) -> bool {
        self.stores.with(|stores| stores.contains_key(&store))
    }

    fn open(&self, store: Store) -> BoxFuture<'_, Result<Arc<dyn Engine>>> {
        // Each node drains at other moments, so a wrong buffer shows as a different digest.
        let limits = BufferLimits { age: dice().ms(1, 1500), bytes: dice().of(&[2 << 10, 32 << 10, 1 << 20]) };
        Box::pin(async move { Ok(self.open_with(store, |engine| Buffered::start(engine, limits))) })
    }

    fn rename(&self, from: Store, to: Store) -> anyhow::Result<()> {
        anyhow::ensure!(self.has(from) && !self.has(to), "cannot rename {from:?} to {to:?}");
        let rows = self.rows(from);
        self.stores.with(|stores| stores.insert(to, rows));
        self.delete(from)
    }

    fn delete(&self, store: Store) -> anyhow::Result<()> {
        self.stores.with(|stores| stores.remove(&store));
        Ok(())
    }
}

#[derive(Clone)]
struct OpenStore {
    disk: Disk,
    store: Store,
    rows: Arc<Shared<Rows>>,
    /// What the node's buffer must have.
    buffered: Arc<Shared<BufferedRows>>,
    state: Arc<Shared<State>>,
}

#[derive(Default)]
struct State {
    health: StoreHealth,
    flushed_at: Duration,
    hangs_since: Option<Duration>,
    is_closed: bool,
    node: Option<u64>,
    /// Who waits for the next flush. `None`: no flush is running.
    waiting: Option<Vec<FlushCallback>>,
}

impl OpenStore {
    fn current(&self) -> Result<View> {
        if self.state.with(|state| state.is_closed) {
            return Err(EngineError::Closed);
        }
        Ok(View { rows: Arc::clone(&self.rows), batches: self.rows.with(|rows| rows.written) })
    }

    fn node(&self) -> u64 {
        let node = self.state.with(|state| state.node).or_else(|| self.disk.node());
        self.state.with(|state| state.node = node);
        node.unwrap_or(SINGLE_NODE)
    }

    /// Runs a check of the rules of Raft, while they hold.
    fn check(&self, batch: &Batch, buffered: &BufferedRows, check: fn(&Step)) {
        if self.store == Store::Current && !world().record.with(|record| record.is_closed) {
            check(&Step { node: self.node(), batch, rows: &self.rows, buffered });
        }
    }

    /// After one failure, all writes fail until the store is opened again.
    fn check_writable(&self) -> Result<()> {
        self.state.with(|state| {
            if self.disk.faults.get().failing > 0 {
                state.health.failure = Some("Input/output error".to_owned());
            }
            state.health.failure.clone().map_or(Ok(()), |why| Err(EngineError::Failed(why)))
        })
    }

    /// Group commit: one flush serves all who have asked before its start.
    async fn flush_all(self) {
        let next = |state: &mut State| {
            state.waiting.take_if(|waiting| waiting.is_empty());
            state.waiting.as_mut().map(std::mem::take)
        };
        while let Some(waiting) = self.state.with(next) {
            let (batches, longest) =
                (self.rows.with(|rows| rows.written), world().setup.flush_ms + self.disk.faults.get().slower_ms);
            let duration = dice().ms(longest - longest.min(10) + 1, longest);
            tokio::time::sleep(duration).await;
            while self.disk.faults.get().hanging > 0 {
                self.state.with(|state| *state.hangs_since.get_or_insert_with(elapsed));
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            self.state.with(|state| state.hangs_since = None);
            self.state.with(|state| (state.health.flush_duration, state.flushed_at) = (duration, elapsed()));
            if self.check_writable().is_ok() && !(world().late_flush && dice().percent(97)) {
                self.rows.with(|rows| rows.flushed = rows.flushed.max(batches));
            }
            self.disk.activity.notify_waiters();
            for done in waiting {
                done(self.check_writable());
            }
        }
    }
}

impl EngineRead for OpenStore {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.current()?.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        self.current()?.scan(table, range, reverse, limit)
    }
}

impl Engine for OpenStore {
    fn write(&self, batch: Batch) -> Result<()> {
        self.current()?;
        self.check_writable()?;
        self.check(&batch, &BufferedRows::new(), raft::check);
        // Only appends pass the buffer without draining it.
        if batch.0.iter().any(|change| !matches!(change, Change::Put(Table::Log, ..))) {
            self.buffered.with(BufferedRows::clear);
        }
        self.rows.with(|rows| rows.write(batch));
        self.disk.activity.notify_waiters();
        Ok(())
    }

    fn flush(&self, done: FlushCallback) {
        self.state.with(|state| {
            if state.waiting.is_none() {
                tokio::spawn(self.clone().flush_all());
            }
            state.waiting.get_or_insert_default().push(done);
        });
    }

    fn health(&self) -> StoreHealth {
        let damage = self.rows.with(|rows| rows.has_read_damage.get()).then(|| DAMAGE.to_owned());
        let (health, flushed_at) = self.state.with(|state| (state.health.clone(), state.flushed_at));
        let flush_duration = if elapsed() < flushed_at + AVERAGE_TTL { health.flush_duration } else { Duration::ZERO };
        let hangs_since = self.state.with(|state| state.hangs_since);
        let running_flush = hangs_since.map_or(Duration::ZERO, |since| elapsed().saturating_sub(since));
        StoreHealth { damage, flush_duration: flush_duration.max(running_flush), running_flush, ..health }
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>> {
        Ok(Arc::new(self.current()?))
    }

    fn close(&self) -> Result<()> {
        self.state.with(|state| state.is_closed = true);
        self.check_writable()?;
        self.rows.with(|rows| rows.flushed = rows.written);
        Ok(())
    }
}

/// Shows the invariants each batch when a replica writes it. The disk gets the net effect of several, and later.
struct Observed {
    engine: Arc<dyn Engine>,
    store: OpenStore,
}

impl EngineRead for Observed {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.engine.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        self.engine.scan(table, range, reverse, limit)
    }
}

impl Engine for Observed {
    fn write(&self, batch: Batch) -> Result<()> {
        if self.store.store == Store::Current {
            world().record.with(|record| record.observe(&batch));
        }
        self.store.buffered.with(|buffered| {
            self.store.check(&batch, buffered, raft::check_applied);
            buffered.extend(batch.0.iter().filter_map(|change| match change {
                Change::Put(Table::Log, ..) | Change::DeleteRange(..) => None,
                Change::Put(table, key, value) => Some(((*table, key.clone()), Some(value.clone()))),
                Change::Insert(key) => Some(((Table::State, key.clone()), Some(Vec::new()))),
                Change::Delete(table, key) => Some(((*table, key.clone()), None)),
            }));
        });
        self.engine.write(batch)
    }

    fn flush(&self, done: FlushCallback) {
        self.engine.flush(done);
    }

    fn flush_log(&self, done: FlushCallback) {
        self.engine.flush_log(done);
    }

    fn health(&self) -> StoreHealth {
        self.engine.health()
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>> {
        self.engine.view()
    }

    fn close(&self) -> Result<()> {
        self.engine.close()
    }
}
