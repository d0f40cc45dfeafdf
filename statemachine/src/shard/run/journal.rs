//! Reads a run's journal, including the row that is not stored yet.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use agentprocess::time::Timestamp;
use quorate_proto::{RunId, codec};

use super::event::{Event, JournalRow};
use super::head::Pointer;
use crate::shard::storage::keys::Key;
use crate::store::{Fatal, Read};

/// The journal of one run. It reads each row once, when it is first needed.
pub struct Journal<'a> {
    pub(super) store: &'a dyn Read,
    pub(super) run: RunId,
    /// The rows that were read, by revision.
    cache: RefCell<BTreeMap<u64, JournalRow>>,
    /// The row that the current log entry adds, with its revision.
    pub(crate) pending: Option<(u64, JournalRow)>,
}

impl<'a> Journal<'a> {
    pub fn new(store: &'a dyn Read, run: RunId) -> Self {
        Self { store, run, cache: RefCell::default(), pending: None }
    }

    /// Returns what `f` extracts from the event at `place`. Fails if `f` expects another event there.
    pub fn find<T>(&self, place: Pointer, f: impl FnOnce(&Event, Timestamp) -> Option<T>) -> Result<T, Fatal> {
        let found = self.with_row(place.revision, |row| f(row.events.get(place.index as usize)?, row.at))?;
        found.ok_or_else(|| Fatal(format!("run {}: unexpected event at {place:?} of the journal", self.run)))
    }

    pub(crate) fn with_row<T>(&self, revision: u64, f: impl FnOnce(&JournalRow) -> T) -> Result<T, Fatal> {
        let mut cache = self.cache.borrow_mut();
        Ok(f(match &self.pending {
            Some((pending, row)) if *pending == revision => row,
            Some(_) | None => match cache.entry(revision) {
                Entry::Occupied(cached) => cached.into_mut(),
                Entry::Vacant(missing) => missing.insert(self.row(revision)?),
            },
        }))
    }

    pub(crate) fn row(&self, revision: u64) -> Result<JournalRow, Fatal> {
        let bytes = self.store.get(Key::Journal { run: self.run, revision }.writer().as_bytes())?;
        let bytes = bytes.ok_or_else(|| Fatal(format!("run {} has no journal row {revision}", self.run)))?;
        Ok(codec::decode(&bytes)?)
    }
}
