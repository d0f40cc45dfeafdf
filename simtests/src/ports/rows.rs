//! The rows of a simulated store, with all their versions. A view, a crash and an old copy are each a number of batches.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_env::engine::{Batch, Change, EngineError, EngineRead, Result, Row, Table};

use crate::shared::Shared;

pub const DAMAGE: &str = "Corruption: block checksum mismatch";

/// The number of the batch that wrote a value. `None`: it deleted the row.
type Versions = Vec<(u64, Option<Vec<u8>>)>;

#[derive(Clone, Default)]
pub struct Rows {
    tables: [BTreeMap<Vec<u8>, Versions>; 3],
    /// Number of batches.
    pub written: u64,
    pub flushed: u64,
    /// Reads of these state keys fail, like those of a block with a wrong checksum.
    pub damaged: Option<Range<Vec<u8>>>,
    pub has_read_damage: Cell<bool>,
}

impl Rows {
    pub fn write(&mut self, batch: Batch) {
        self.written += 1;
        for change in batch.0 {
            match change {
                Change::Put(table, key, value) => {
                    self.tables[table as usize].entry(key).or_default().push((self.written, Some(value)));
                }
                Change::Insert(key) => {
                    self.tables[Table::State as usize].entry(key).or_default().push((self.written, Some(Vec::new())));
                }
                Change::Delete(table, key) => {
                    self.tables[table as usize].entry(key).or_default().push((self.written, None));
                }
                Change::DeleteRange(_, range) if range.is_empty() => {}
                Change::DeleteRange(table, range) => {
                    let live = self.tables[table as usize]
                        .range_mut(range)
                        .filter(|(_, versions)| value(versions, u64::MAX).is_some());
                    live.for_each(|(_, versions)| versions.push((self.written, None)));
                }
            }
        }
    }

    /// Also reads damaged rows.
    pub fn latest(&self, table: Table, key: &[u8]) -> Option<&Vec<u8>> {
        value(self.tables[table as usize].get(key)?, u64::MAX)
    }

    /// The store after this number of batches.
    pub fn as_of(&self, batches: u64) -> Self {
        let row = |(key, versions): (&Vec<u8>, &Versions)| {
            Some((key.clone(), vec![(0, Some(value(versions, batches)?.clone()))]))
        };
        let tables = self.tables.each_ref().map(|table| table.iter().filter_map(row).collect());
        Self { tables, written: 0, flushed: 0, damaged: self.damaged.clone(), has_read_damage: Cell::new(false) }
    }

    fn check(&self, table: Table, key: &[u8]) -> Result<()> {
        let is_damaged =
            table == Table::State && self.damaged.as_ref().is_some_and(|keys| keys.contains(&key.to_vec()));
        self.has_read_damage.update(|has| has || is_damaged);
        if is_damaged { Err(EngineError::Failed(DAMAGE.to_owned())) } else { Ok(()) }
    }
}

fn value(versions: &Versions, batches: u64) -> Option<&Vec<u8>> {
    versions.iter().rfind(|(batch, _)| *batch <= batches)?.1.as_ref()
}

pub struct View {
    pub rows: Arc<Shared<Rows>>,
    pub batches: u64,
}

impl EngineRead for View {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.rows.with(|rows| {
            rows.check(table, key)?;
            Ok(rows.tables[table as usize].get(key).and_then(|versions| value(versions, self.batches)).cloned())
        })
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>> {
        if range.is_empty() {
            return Ok(Vec::new());
        }
        self.rows.with(|rows| {
            let found = rows.tables[table as usize].range(range).filter_map(|(key, versions)| {
                let value = value(versions, self.batches)?;
                Some(rows.check(table, key).map(|()| (key.clone(), value.clone())))
            });
            if reverse { found.rev().take(limit).collect() } else { found.take(limit).collect() }
        })
    }
}
