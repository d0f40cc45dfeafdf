//! The column families of `RocksDB`. Each [`Table`] has one, except the state: its queues have their own.
//!
//! Deleted rows leave tombstones, which reads skip until `RocksDB` compacts the files. Reads of a queue start where most
//! tombstones are, so the files of queues must be compacted soon. This rewrites the open work only, not all runs (ADR 0057).

use std::ops::Range;

use rocksdb::{DB, WriteBatch};

use super::wal_recovery::failed;
use super::{EngineError, Result, Table, keys};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnFamily {
    Log,
    State,
    Queues,
    Meta,
}

pub(super) const COLUMN_FAMILIES: [ColumnFamily; 4] =
    [ColumnFamily::Log, ColumnFamily::State, ColumnFamily::Queues, ColumnFamily::Meta];

/// A marker key in the default column family: the queues have moved out of [`ColumnFamily::State`].
const QUEUES_MOVED: &[u8] = b"queues moved";
/// Number of rows to move at once.
const MOVED_ROWS: usize = 1_000;

impl ColumnFamily {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::State => "state",
            Self::Queues => "queues",
            Self::Meta => "meta",
        }
    }

    pub(super) fn handle(self, database: &DB) -> Result<&rocksdb::ColumnFamily> {
        let name = self.name();
        database.cf_handle(name).ok_or_else(|| EngineError::Failed(format!("no column family {name}")))
    }

    pub(super) fn of(table: Table, key: &[u8]) -> Self {
        match table {
            Table::Log => Self::Log,
            Table::State if keys::is_in_queue(key) => Self::Queues,
            Table::State => Self::State,
            Table::Meta => Self::Meta,
        }
    }

    pub(super) fn all_of(table: Table, range: &Range<Vec<u8>>) -> &'static [Self] {
        match Self::of(table, &range.start) {
            Self::Log => &[Self::Log],
            Self::Meta => &[Self::Meta],
            Self::State | Self::Queues if !keys::has_one_tag(range) => &[Self::State, Self::Queues],
            Self::State => &[Self::State],
            Self::Queues => &[Self::Queues],
        }
    }
}

/// Moves the queues of a database that is older than their column family.
pub(super) fn move_queues(database: &DB) -> Result<()> {
    if database.get(QUEUES_MOVED).map_err(failed)?.is_some() {
        return Ok(());
    }
    let (state, queues) = (ColumnFamily::State.handle(database)?, ColumnFamily::Queues.handle(database)?);
    let mut rows = database.raw_iterator_cf(state);
    rows.seek_to_first();
    let mut batch = WriteBatch::default();
    while let Some((key, value)) = rows.item() {
        if !keys::is_in_queue(key) {
            let next = keys::next_tag(key);
            rows.seek(next);
            continue;
        }
        batch.put_cf(queues, key, value);
        batch.delete_cf(state, key);
        if batch.len() >= 2 * MOVED_ROWS {
            database.write(std::mem::take(&mut batch)).map_err(failed)?;
        }
        rows.next();
    }
    rows.status().map_err(failed)?;
    batch.put(QUEUES_MOVED, []);
    database.write(batch).map_err(failed)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_proto::GroupId;

    use super::super::rocks::Rocks;
    use super::super::tests::Folder;
    use super::super::{Batch, Engine as _, EngineRead as _, wal_recovery};
    use super::*;

    const READY: u8 = 0x30;
    const TAGS: [u8; 5] = [0x20, READY, 0x40, 0x50, 0x60];

    fn key(group: GroupId, tag: u8, row: u16) -> Vec<u8> {
        [keys::state_prefix(group, 1).as_slice(), &[tag], &row.to_be_bytes()].concat()
    }

    /// The same rows in two shards and the catalog.
    fn rows() -> Vec<Vec<u8>> {
        let groups = [GroupId::Catalog, GroupId::Shard(0), GroupId::Shard(1)];
        let keys = groups.into_iter().flat_map(|group| TAGS.map(|tag| (group, tag)));
        keys.flat_map(|(group, tag)| (0..700).map(move |row| key(group, tag, row))).collect()
    }

    fn all(engine: &Rocks, reverse: bool, limit: usize) -> Vec<Vec<u8>> {
        let found = engine.scan(Table::State, vec![0]..vec![9], reverse, limit).unwrap();
        found.into_iter().map(|(key, _)| key).collect()
    }

    #[test]
    fn reads_and_deletions_cover_queues_and_other_rows() {
        let folder = Folder::new();
        let engine = Rocks::open(folder.path()).unwrap();
        let mut batch = Batch::default();
        for key in rows() {
            batch.put(Table::State, key, Vec::new());
        }
        engine.write(batch).unwrap();
        assert_eq!(all(&engine, false, usize::MAX), rows());
        assert_eq!(all(&engine, false, 1_000), rows()[..1_000]);
        let reversed: Vec<_> = rows().into_iter().rev().take(3_000).collect();
        assert_eq!(all(&engine, true, 3_000), reversed);
        let mut batch = Batch::default();
        batch.delete_range(Table::State, keys::generations(GroupId::Shard(0), 0, None));
        batch.delete_range(Table::State, key(GroupId::Shard(1), READY, 0)..key(GroupId::Shard(1), READY, 699));
        engine.write(batch).unwrap();
        let left = rows().len() - TAGS.len() * 700 - 699;
        assert_eq!(all(&engine, false, usize::MAX).len(), left);
        assert_eq!(engine.get(Table::State, &key(GroupId::Shard(1), READY, 698)), Ok(None));
        assert_eq!(engine.get(Table::State, &key(GroupId::Shard(1), READY, 699)), Ok(Some(Vec::new())));
    }

    #[test]
    fn queues_of_older_databases_are_moved_once() {
        let folder = Folder::new();
        let (database, _) = wal_recovery::open(folder.path()).unwrap();
        for key in rows() {
            database.put_cf(ColumnFamily::State.handle(&database).unwrap(), key, []).unwrap();
        }
        drop(database);
        for _ in 0..2 {
            let engine = Rocks::open(folder.path()).unwrap();
            assert_eq!(all(&engine, false, usize::MAX), rows());
            assert_eq!(engine.get(Table::State, &key(GroupId::Shard(1), READY, 3)), Ok(Some(Vec::new())));
        }
        let (database, _) = wal_recovery::open(folder.path()).unwrap();
        let count = |family: ColumnFamily| {
            let mut rows = database.raw_iterator_cf(family.handle(&database).unwrap());
            rows.seek_to_first();
            std::iter::from_fn(|| rows.valid().then(|| rows.next())).count()
        };
        assert_eq!(
            (count(ColumnFamily::Queues), count(ColumnFamily::State)),
            (2 * 2 * 700, rows().len() - 2 * 2 * 700)
        );
    }
}
