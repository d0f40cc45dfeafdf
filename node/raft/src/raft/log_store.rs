//! The log of a group for openraft: entries and the vote in the engine.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::{Stream, StreamExt, stream};
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Engine, Row, Table, flush};
use quorate_proto::{GroupId, codec};

use super::log_cache::LogCache;
use super::state_machine::GroupShared;
use super::stored;
use super::type_config::{LogEntry, LogId, TypeConfig, Vote, name};

/// Maximum number of entries to hold in memory for one read.
const READ_ENTRIES_MAX: u64 = 64;
/// Limits the entries of one append request: the entry that exceeds it is the last.
const APPEND_BYTES: usize = 512 << 10;
/// Maximum number of entries to read at once for an append request. The first read takes one, since entries can be large.
const APPEND_SCAN_ENTRIES: u64 = 16;

#[derive(Clone)]
pub(super) struct LogStore {
    engine: Arc<dyn Engine>,
    group: GroupId,
    cache: Arc<Mutex<LogCache>>,
    shared: Arc<GroupShared>,
}

impl LogStore {
    pub(super) fn new(engine: Arc<dyn Engine>, group: GroupId) -> Self {
        Self { engine, group, cache: Arc::default(), shared: Arc::default() }
    }

    pub(super) fn with_shared(self, shared: Arc<GroupShared>) -> Self {
        Self { shared, ..self }
    }

    fn cache(&self) -> MutexGuard<'_, LogCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn meta<T: serde::de::DeserializeOwned>(&self, key: MetaKey) -> io::Result<Option<T>> {
        let Some(bytes) = self.engine.get(Table::Meta, &key.encode())? else { return Ok(None) };
        codec::decode(&bytes).map(Some).map_err(|e| invalid_data(format!("the row {key:?} is damaged: {e}")))
    }

    /// The log id of the last entry that is stored. It may be purged, and only kept for the backup.
    fn last_entry(&self) -> io::Result<Option<LogId>> {
        let last = self.engine.scan(Table::Log, keys::log_range(self.group, 0, None), true, 1)?;
        last.first().map(|row| Ok(decode_entry(self.group, row)?.log_id())).transpose()
    }

    /// Entries from `start` to before `end`.
    fn entries(&self, start: u64, end: Option<u64>) -> io::Result<Vec<LogEntry>> {
        if let Some(cached) = end.and_then(|end| self.cache().range(start, end)) {
            return Ok(cached);
        }
        let rows = self.engine.scan(Table::Log, keys::log_range(self.group, start, end), false, usize::MAX)?;
        self.decode(&rows)
    }

    fn decode(&self, rows: &[Row]) -> io::Result<Vec<LogEntry>> {
        let entries: Vec<_> = rows.iter().map(|row| decode_entry(self.group, row)).collect::<Result<_, _>>()?;
        if entries.windows(2).any(|two| two[0].index() + 1 != two[1].index()) {
            return Err(invalid_data(format!("entries are missing in the log of {}", name(self.group))));
        }
        Ok(entries)
    }
}

fn invalid_data(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

fn decode_entry(group: GroupId, row: &Row) -> io::Result<LogEntry> {
    let damaged = |why: &str| {
        let index = keys::log_index(&row.0).map_or_else(|| "?".to_owned(), |index| index.to_string());
        invalid_data(format!("log entry {index} of {} is damaged: {why}", name(group)))
    };
    let content = stored::entry_content(row).map_err(damaged)?;
    codec::decode::<stored::LogEntry>(content).map(Into::into).map_err(|e| damaged(&e.0))
}

/// The first index of a range, and the one after the last.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, Option<u64>) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.checked_add(1),
        Bound::Excluded(end) => Some(*end),
        Bound::Unbounded => None,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let (start, end) = bounds(&range);
        self.entries(start, end)
    }

    /// Reads a few entries at a time: a replica that applies a long log after a restart must not hold all of it in
    /// memory.
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = Result<LogEntry, io::Error>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = bounds(&range);
        let log = self.clone();
        let batches = stream::unfold(Some(start), move |from| {
            let batch = from.filter(|from| end.is_none_or(|end| *from < end)).map(|from| {
                let to = from.saturating_add(READ_ENTRIES_MAX).min(end.unwrap_or(u64::MAX));
                match log.entries(from, Some(to)) {
                    Ok(entries) => {
                        let next = entries.last().map(|last| last.index() + 1);
                        (entries.into_iter().map(Ok).collect(), next)
                    }
                    Err(e) => (vec![Err(e)], None),
                }
            });
            std::future::ready(batch)
        });
        // The caller needs a stream that is `Unpin`.
        Box::pin(batches.flat_map(stream::iter))
    }

    /// The entries for one append request.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<LogEntry>, io::Error> {
        let end = end.min(start.saturating_add(READ_ENTRIES_MAX));
        if let Some(cached) = self.cache().limited_range(start, end, APPEND_BYTES) {
            return Ok(cached);
        }
        let (mut rows, mut bytes, mut from) = (Vec::new(), 0, start);
        while from < end && bytes < APPEND_BYTES {
            let to = from.saturating_add((from - start).clamp(1, APPEND_SCAN_ENTRIES)).min(end);
            for row in self.engine.scan(Table::Log, keys::log_range(self.group, from, Some(to)), false, usize::MAX)? {
                if bytes < APPEND_BYTES {
                    bytes += row.1.len();
                    rows.push(row);
                }
            }
            from = to;
        }
        self.decode(&rows)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        let vote = self.meta::<stored::Vote>(MetaKey::Vote(self.group))?.map(Vote::from);
        Ok(vote.inspect(|vote| self.shared.record_vote(*vote)))
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let last_purged_log_id = self.meta::<stored::LogId>(MetaKey::Purged(self.group))?.map(LogId::from);
        let last_log_id = self.last_entry()?.max(last_purged_log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.shared.record_vote(*vote);
        let mut batch = Batch::default();
        batch.put(Table::Meta, MetaKey::Vote(self.group).encode(), codec::encode(&stored::Vote::from(*vote)));
        self.engine.write(batch)?;
        Ok(flush(self.engine.as_ref()).await?)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (mut batch, mut appended) = (Batch::default(), Vec::new());
        for entry in entries {
            let (key, value) = stored::LogEntry::from(&entry).to_row(self.group);
            appended.push((value.len(), entry));
            batch.put(Table::Log, key, value);
        }
        self.engine.write(batch)?;
        let mut cache = self.cache();
        for (bytes, entry) in appended {
            cache.push(bytes, entry);
        }
        drop(cache);
        self.engine.flush_log(Box::new(move |result| callback.io_completed(result.map_err(io::Error::from))));
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let from = last_log_id.map_or(0, |last| last.index() + 1);
        let mut batch = Batch::default();
        batch.delete_range(Table::Log, keys::log_range(self.group, from, None));
        self.cache().truncate(from);
        Ok(self.engine.write(batch)?)
    }

    /// Needs no flush: entries that return after a crash do no harm. The state that contains them is durable, since
    /// building a snapshot flushes. For the same reason, entries that the backup still needs can stay.
    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let mut end = log_id.index() + 1;
        let needed = self.shared.needed_entry.load(Ordering::Relaxed);
        // If a snapshot was installed, the log may end before it, and have entries that were never committed.
        if (1..end).contains(&needed) && self.last_entry()? >= Some(log_id) {
            end = needed;
        }
        let mut batch = Batch::default();
        batch.put(Table::Meta, MetaKey::Purged(self.group).encode(), codec::encode(&stored::LogId::from(log_id)));
        batch.delete_range(Table::Log, keys::log_range(self.group, 0, Some(end)));
        self.cache().purge(log_id.index());
        Ok(self.engine.write(batch)?)
    }
}
