//! In-memory engine for tests, without threads and files. It can simulate a crash.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{Batch, Change, Engine, EngineError, EngineRead, FlushCallback, Result, Row, TABLES, Table};

type Map = BTreeMap<Vec<u8>, Vec<u8>>;

#[derive(Debug, Default)]
pub struct Memory {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// All written rows. Views share them until the next write.
    current: Rows,
    /// The rows that survive a crash.
    durable: Rows,
    unflushed: Vec<Batch>,
    closed: bool,
}

/// One map for each [`Table`], in their order.
#[derive(Clone, Debug, Default)]
struct Rows([Arc<Map>; TABLES.len()]);

impl Memory {
    pub fn new() -> Self {
        Self::default()
    }

    /// The engine as it would be after a crash now: with flushed rows only.
    #[must_use]
    pub fn crashed(&self) -> Self {
        let durable = self.lock().durable.clone();
        Self { inner: Mutex::new(Inner { current: durable.clone(), durable, ..Inner::default() }) }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        // The maps are valid even after a panic.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open(&self) -> Result<MutexGuard<'_, Inner>> {
        let inner = self.lock();
        if inner.closed { Err(EngineError::Closed) } else { Ok(inner) }
    }
}

impl Rows {
    fn map_mut(&mut self, table: Table) -> &mut Map {
        Arc::make_mut(&mut self.0[table as usize])
    }

    fn apply(&mut self, batch: &Batch) {
        for change in &batch.0 {
            match change {
                Change::Put(table, key, value) => {
                    self.map_mut(*table).insert(key.clone(), value.clone());
                }
                Change::Insert(key) => {
                    self.map_mut(Table::State).insert(key.clone(), Vec::new());
                }
                Change::Delete(table, key) => {
                    self.map_mut(*table).remove(key);
                }
                Change::DeleteRange(table, range) => {
                    if range.start < range.end {
                        self.map_mut(*table).extract_if(range.clone(), |_, _| true).for_each(drop);
                    }
                }
            }
        }
    }
}

impl EngineRead for Rows {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.0[table as usize].get(key).cloned())
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let rows = self.0[table as usize].range(range).map(|(key, value)| (key.clone(), value.clone()));
        Ok(if reverse { rows.rev().take(limit).collect() } else { rows.take(limit).collect() })
    }
}

impl EngineRead for Memory {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.open()?.current.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        self.open()?.current.scan(table, range, reverse, limit)
    }
}

impl Engine for Memory {
    fn write(&self, batch: Batch) -> Result<()> {
        let mut inner = self.open()?;
        inner.current.apply(&batch);
        inner.unflushed.push(batch);
        Ok(())
    }

    fn flush(&self, done: FlushCallback) {
        let result = self.open().map(|mut inner| {
            let inner = &mut *inner;
            for batch in inner.unflushed.drain(..) {
                inner.durable.apply(&batch);
            }
        });
        // After the lock is released, because `done` may call this engine.
        done(result);
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>> {
        Ok(Arc::new(self.open()?.current.clone()))
    }

    fn close(&self) -> Result<()> {
        self.flush(Box::new(|_| ()));
        self.lock().closed = true;
        Ok(())
    }
}
