//! Engine on `RocksDB`: one database per node with one write-ahead log. Its column families are in [`super::column_families`].
//!
//! Group commit: writes go to a buffer of the write-ahead log. One thread writes and syncs the buffer for all callers
//! that wait for a flush. A killed process loses its unflushed writes, like a machine that loses power. So tests can
//! find a missing flush by killing the process.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, SendError, Sender, channel};
use std::sync::{Arc, LazyLock, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use rocksdb::{DB, ReadOptions, Snapshot, WriteBatch};
use self_cell::self_cell;

use super::blob_files::CopyLimit;
use super::column_families::{ColumnFamily, move_queues};
use super::rocks_options::{NEW_LOG_BYTES, set_flush_trigger};
use super::scan::{EmptyRanges, Scanner};
use super::scrub::Scrub;
use super::store_health::StoreHealthTracker;
use super::wal_recovery::{self, FlushCounter, failed};
use super::{
    Batch, Change, Engine, EngineError, EngineRead, FlushCallback, Result, Row, ScrubError, ScrubLimits, StoreHealth,
    Table,
};
use crate::free_space::free_bytes;

/// If a flush had at least this number of callers, the next one waits for [`GATHER`], so that more callers share it. On
/// a fast disk, each flush costs more processor time than disk time. The appends of busy leaders arrive at about the same time.
const BUSY_CALLERS_MIN: usize = 2;
const GATHER: Duration = Duration::from_micros(500);

/// What a change needs in a batch of `RocksDB` besides key and value, at most.
const CHANGE_OVERHEAD_BYTES: usize = 12;

/// How often the limit of compactions follows the files and the free space.
const COPY_LIMIT_INTERVAL: Duration = Duration::from_secs(1);

/// Time limit for open views when the store closes.
const VIEWS_TIMEOUT: Duration = Duration::from_secs(5);
const VIEWS_POLL_INTERVAL: Duration = Duration::from_millis(5);

pub struct Rocks {
    /// The database, or `None` once closed.
    database: Arc<RwLock<Option<Arc<DB>>>>,
    flush_requests: Sender<FlushCallback>,
    condition: Arc<StoreHealthTracker>,
    counter: Arc<FlushCounter>,
    empty: Arc<EmptyRanges>,
    /// A scrub holds this lock, because it sets the limit itself.
    copy_limit: Arc<Mutex<CopyLimit>>,
}

impl Rocks {
    /// Creates the store if `folder` has none.
    pub fn open(folder: &Path) -> Result<Self> {
        let prepared = wal_recovery::open(folder).and_then(|(opened, counter)| {
            set_flush_trigger(&opened)?;
            move_queues(&opened)?;
            Ok((opened, counter))
        });
        let (opened, counter) = prepared.map_err(|error| wal_recovery::explain_damage(folder, error))?;
        let database = Arc::new(RwLock::new(Some(Arc::new(opened))));
        let (flush_requests, requests) = channel();
        let (condition, counter) = (Arc::new(StoreHealthTracker::default()), Arc::new(counter));
        let flusher = Flusher {
            database: Arc::clone(&database),
            condition: Arc::clone(&condition),
            counter: Arc::clone(&counter),
        };
        spawn("flush", move || flusher.flush_all(&requests))?;
        let copy_limit = Arc::<Mutex<CopyLimit>>::default();
        let (limited, limit) = (Arc::clone(&database), Arc::clone(&copy_limit));
        spawn("copy-limit", move || limit_copies(&limited, &limit))?;
        Ok(Self { database, flush_requests, condition, counter, empty: Arc::default(), copy_limit })
    }

    fn with<T>(&self, work: impl FnOnce(&Arc<DB>) -> Result<T>) -> Result<T> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        work(database.as_ref().ok_or(EngineError::Closed)?)
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<()> {
    let started = std::thread::Builder::new().name(name.to_owned()).spawn(work);
    started.map(drop).map_err(|e| EngineError::Failed(format!("cannot start the {name} thread: {e}")))
}

/// Runs until the store is closed.
fn limit_copies(database: &RwLock<Option<Arc<DB>>>, limit: &Mutex<CopyLimit>) {
    loop {
        std::thread::sleep(COPY_LIMIT_INTERVAL);
        let database = database.read().unwrap_or_else(PoisonError::into_inner);
        let Some(database) = database.as_ref() else { return };
        if let Ok(mut limit) = limit.try_lock()
            && let Err(error) = limit.update(database, database.path())
        {
            tracing::debug!(%error, "cannot limit the compactions; trying again");
        }
    }
}

/// The flush thread.
struct Flusher {
    database: Arc<RwLock<Option<Arc<DB>>>>,
    condition: Arc<StoreHealthTracker>,
    counter: Arc<FlushCounter>,
}

impl Flusher {
    /// Runs until the engine is dropped.
    fn flush_all(&self, requests: &Receiver<FlushCallback>) {
        let mut last_callers = 0;
        while let Ok(first) = requests.recv() {
            if last_callers >= BUSY_CALLERS_MIN {
                std::thread::sleep(GATHER);
            }
            // Later callers wait for the next flush, since this one may miss their writes.
            let callers: Vec<_> = std::iter::once(first).chain(requests.try_iter()).collect();
            last_callers = callers.len();
            let result = self.flush_now();
            for done in callers {
                done(result.clone());
            }
        }
    }

    /// Fails forever after one failure: the failed flush may have lost writes, even if a later flush would succeed.
    fn flush_now(&self) -> Result<()> {
        self.condition.check()?;
        let open = self.database.read().unwrap_or_else(PoisonError::into_inner).clone();
        let open = open.ok_or(EngineError::Closed)?;
        self.condition.record(self.condition.measure(|| self.counter.flush(&open)))
    }
}

fn get(database: &DB, options: &ReadOptions, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
    database.get_cf_opt(ColumnFamily::of(table, key).handle(database)?, key, options).map_err(failed)
}

fn new_keys(batch: &Batch, family: ColumnFamily) -> impl Iterator<Item = &[u8]> {
    batch.0.iter().filter_map(move |change| {
        let (table, key) = match change {
            Change::Put(table, key, _) => (*table, key),
            Change::Insert(key) => (Table::State, key),
            Change::Delete(..) | Change::DeleteRange(..) => return None,
        };
        (ColumnFamily::of(table, key) == family).then_some(key.as_slice())
    })
}

impl EngineRead for Rocks {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        static LATEST: LazyLock<ReadOptions> = LazyLock::new(ReadOptions::default);
        self.condition.read_keys.fetch_add(1, Ordering::Relaxed);
        self.condition.record_damage(self.with(|database| get(database, &LATEST, table, key)))
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        self.view()?.scan(table, range, reverse, limit)
    }
}

impl Engine for Rocks {
    fn write(&self, batch: Batch) -> Result<()> {
        self.condition.check()?;
        self.condition.written_keys.fetch_add(batch.0.len() as u64, Ordering::Relaxed);
        self.condition.record(self.with(|database| {
            let _writing_state = self.empty.gaps.before_write(new_keys(&batch, ColumnFamily::State));
            let _writing_queues = self.empty.fronts.before_write(new_keys(&batch, ColumnFamily::Queues));
            let bytes = usize::try_from(batch.bytes()).unwrap_or(0) + (batch.0.len() + 1) * CHANGE_OVERHEAD_BYTES;
            let mut writes = WriteBatch::with_capacity_bytes(bytes);
            for change in batch.0 {
                match change {
                    Change::Put(table, key, value) => {
                        writes.put_cf(ColumnFamily::of(table, &key).handle(database)?, key, value);
                    }
                    Change::Insert(key) => {
                        writes.put_cf(ColumnFamily::of(Table::State, &key).handle(database)?, key, []);
                    }
                    Change::Delete(table, key) => {
                        writes.delete_cf(ColumnFamily::of(table, &key).handle(database)?, key);
                    }
                    Change::DeleteRange(_, range) if range.start >= range.end => {}
                    Change::DeleteRange(table, range) => {
                        for family in ColumnFamily::all_of(table, &range) {
                            writes.delete_range_cf(family.handle(database)?, &range.start, &range.end);
                        }
                    }
                }
            }
            database.write(writes).map_err(failed)
        }))
    }

    fn flush(&self, done: FlushCallback) {
        // Fails only if the flush thread has panicked.
        if let Err(SendError(done)) = self.flush_requests.send(done) {
            done(Err(EngineError::Closed));
        }
    }

    fn health(&self) -> StoreHealth {
        self.condition.health()
    }

    fn scrub(&self, limits: ScrubLimits) -> std::result::Result<(), ScrubError> {
        let mut copy_limit = self.copy_limit.lock().unwrap_or_else(PoisonError::into_inner);
        *copy_limit = CopyLimit::default();
        // Without the lock of the database, so that `close` can end the compaction.
        let database = self.with(|database| Ok(Arc::clone(database)))?;
        let (free_bytes, check_open) = (|| free_bytes(database.path()), || self.with(|_| self.condition.check()));
        Scrub {
            database: &database,
            limits,
            new_logs_bytes: 2 * NEW_LOG_BYTES,
            free_bytes: &free_bytes,
            check_open: &check_open,
        }
        .run()
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>> {
        self.with(|database| {
            let sequence = database.latest_sequence_number();
            let snapshot = OwnedSnapshot::new(Arc::clone(database), |database| database.snapshot());
            let (empty, condition) = (Arc::clone(&self.empty), Arc::clone(&self.condition));
            let mut options = ReadOptions::default();
            snapshot.with_dependent(|_, snapshot| options.set_snapshot(snapshot));
            Ok(Arc::new(RocksView { options, snapshot, sequence, empty, condition }) as _)
        })
    }

    fn close(&self) -> Result<()> {
        // The flush thread answers the waiting requests before this one.
        let (done, earlier_requests_done) = channel::<()>();
        self.flush(Box::new(move |_| drop(done)));
        let _ = earlier_requests_done.recv();
        let database = self.database.write().unwrap_or_else(PoisonError::into_inner).take();
        let Some(database) = database else { return Ok(()) };
        let result = self.condition.check().and_then(|()| self.counter.flush(&database));
        wait_for_views(&database);
        result
    }
}

/// A view keeps the database open. If the process exits then, `RocksDB`'s threads use destroyed globals and abort it.
fn wait_for_views(database: &Arc<DB>) {
    let deadline = Instant::now() + VIEWS_TIMEOUT;
    while Arc::strong_count(database) > 1 {
        if Instant::now() >= deadline {
            tracing::error!(views = Arc::strong_count(database) - 1, "closing the store while views of it are open");
            return database.cancel_all_background_work(true);
        }
        std::thread::sleep(VIEWS_POLL_INTERVAL);
    }
}

impl Drop for Rocks {
    fn drop(&mut self) {
        if let Err(e) = self.close() {
            tracing::error!(error = %e, "cannot close the store");
        }
    }
}

self_cell!(
    /// A snapshot with a reference to its database.
    struct OwnedSnapshot {
        owner: Arc<DB>,
        #[not_covariant]
        dependent: Snapshot,
    }
);

struct RocksView {
    /// Read options that point to the snapshot.
    options: ReadOptions,
    snapshot: OwnedSnapshot,
    /// The last sequence number before the snapshot was taken.
    sequence: u64,
    empty: Arc<EmptyRanges>,
    condition: Arc<StoreHealthTracker>,
}

impl EngineRead for RocksView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.condition.read_keys.fetch_add(1, Ordering::Relaxed);
        self.condition.record_damage(get(self.snapshot.borrow_owner(), &self.options, table, key))
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        self.condition.scans.fetch_add(1, Ordering::Relaxed);
        self.snapshot.with_dependent(|database, snapshot| {
            let scanner = Scanner { database, empty: &self.empty, snapshot, sequence: self.sequence };
            self.condition.record_damage(scanner.scan(table, &range, reverse, limit))
        })
    }
}
