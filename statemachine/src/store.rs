//! The ordered key-value store that holds a group's state.

use std::collections::BTreeMap;
use std::ops::Range;

use agentprocess::time::Timestamp;

/// A row's key and value.
pub type Row = (Vec<u8>, Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowChange {
    Put(Vec<u8>),
    /// Adds an empty row under a key that has none. If the row is deleted soon, the disk needs neither change.
    Insert,
    Delete,
}

/// The last change of each key.
pub type RowChanges = BTreeMap<Vec<u8>, RowChange>;

impl RowChange {
    /// The value of the row afterwards, or `None` if it is deleted.
    pub fn value(&self) -> Option<&[u8]> {
        match self {
            Self::Put(value) => Some(value),
            Self::Insert => Some(&[]),
            Self::Delete => None,
        }
    }

    fn into_value(self) -> Option<Vec<u8>> {
        match self {
            Self::Put(value) => Some(value),
            Self::Insert => Some(Vec::new()),
            Self::Delete => None,
        }
    }
}

impl From<Option<Vec<u8>>> for RowChange {
    fn from(value: Option<Vec<u8>>) -> Self {
        value.map_or(Self::Delete, Self::Put)
    }
}

/// The store failed, or its data is damaged or from another build. The replica stops. This never becomes a refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fatal(pub String);

impl std::fmt::Display for Fatal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for Fatal {}

impl From<quorate_proto::codec::DecodeError> for Fatal {
    fn from(e: quorate_proto::codec::DecodeError) -> Self {
        Self(e.to_string())
    }
}

/// Values that a replica remembers from its own writes to a shard, to save reads. `None` means: read the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardCache {
    pub clock: Option<Timestamp>,
    /// No timer of the shard is due before this time.
    pub no_timer_before: Option<Timestamp>,
    pub feature_level: Option<u32>,
    /// For each key tag, whether it is known to have no rows. An [`Overlay`] does not look for such keys.
    pub empty_tags: Option<[bool; 256]>,
}

/// Sets [`ShardCache::empty_tags`] to those of these tags that have no rows, unless it is known.
pub(crate) fn find_empty_tags(store: &mut dyn Store, tags: impl Iterator<Item = u8>) -> Result<(), Fatal> {
    if store.cache().is_none_or(|cache| cache.empty_tags.is_some()) {
        return Ok(());
    }
    let mut empty = [false; 256];
    for tag in tags {
        empty[usize::from(tag)] = store.scan(vec![tag]..vec![tag + 1], false, 1)?.is_empty();
    }
    if let Some(cache) = store.cache() {
        cache.empty_tags = Some(empty);
    }
    Ok(())
}

/// Reads one group's state as of one moment.
pub trait Read {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal>;

    /// Returns at most `limit` rows of `range`, in key order or in reverse.
    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal>;
}

/// Reads and writes one group's state.
pub trait Store: Read {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>);
    /// See [`RowChange::Insert`].
    fn insert(&mut self, key: Vec<u8>) {
        self.put(key, Vec::new());
    }
    fn delete(&mut self, key: Vec<u8>);
    /// The remembered values, if this store keeps them.
    fn cache(&mut self) -> Option<&mut ShardCache> {
        None
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryStore {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl MemoryStore {
    pub fn rows(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.rows.iter().map(|(k, v)| (k.as_slice(), v.as_slice()))
    }
}

impl Read for MemoryStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        Ok(self.rows.get(key).cloned())
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let rows = self.rows.range(range).map(|(k, v)| (k.clone(), v.clone()));
        Ok(if reverse { rows.rev().take(limit).collect() } else { rows.take(limit).collect() })
    }
}

impl Store for MemoryStore {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.rows.insert(key, value);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.rows.remove(&key);
    }
}

/// Collects writes on top of a store, to write them as one batch. Reads see them.
pub struct Overlay<'a> {
    base: &'a dyn Read,
    changes: RowChanges,
    cache: ShardCache,
}

impl<'a> Overlay<'a> {
    pub fn new(base: &'a dyn Read) -> Self {
        Self::with_cache(base, ShardCache::default())
    }

    /// An overlay that starts with remembered values of the store below.
    pub fn with_cache(base: &'a dyn Read, cache: ShardCache) -> Self {
        Self { base, changes: BTreeMap::new(), cache }
    }

    /// The writes in key order, where `None` deletes the key, and the remembered values after them.
    pub fn into_writes(self) -> (BTreeMap<Vec<u8>, Option<Vec<u8>>>, ShardCache) {
        (self.changes.into_iter().map(|(key, change)| (key, change.into_value())).collect(), self.cache)
    }

    /// Like [`Self::into_writes`], but tells inserted rows apart.
    pub fn into_changes(self) -> (RowChanges, ShardCache) {
        (self.changes, self.cache)
    }

    fn note_tag(&mut self, key: &[u8]) {
        if let Some((empty, tag)) = self.cache.empty_tags.as_mut().zip(key.first()) {
            empty[usize::from(*tag)] = false;
        }
    }
}

impl Read for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        if self.cache.empty_tags.as_ref().zip(key.first()).is_some_and(|(empty, tag)| empty[usize::from(*tag)]) {
            return Ok(None);
        }
        match self.changes.get(key) {
            Some(change) => Ok(change.value().map(<[u8]>::to_vec)),
            None => self.base.get(key),
        }
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let changes = self.changes.range::<Vec<u8>, _>(&range.start..&range.end);
        let changes = changes.map(|(key, change)| (key.as_slice(), change.value()));
        scan_with_changes(changes, reverse, limit, |limit| self.base.scan(range, reverse, limit))
    }
}

impl Store for Overlay<'_> {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.note_tag(&key);
        self.changes.insert(key, RowChange::Put(value));
    }

    fn insert(&mut self, key: Vec<u8>) {
        debug_assert!(!matches!(self.get(&key), Ok(Some(_))), "the inserted row {key:?} exists");
        self.note_tag(&key);
        // After a deletion, the store below can still have the row.
        self.changes.entry(key).and_modify(|change| *change = RowChange::Put(Vec::new())).or_insert(RowChange::Insert);
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.changes.insert(key, RowChange::Delete);
    }

    fn cache(&mut self) -> Option<&mut ShardCache> {
        Some(&mut self.cache)
    }
}

/// Scans a range of a store as it would be after some changes. `changes` are those of the range in key order, where `None` deletes a row.
/// `scan_store` gets the number of rows to read.
pub fn scan_with_changes<'a, E>(
    mut changes: impl DoubleEndedIterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    reverse: bool,
    limit: usize,
    scan_store: impl FnOnce(usize) -> Result<Vec<Row>, E>,
) -> Result<Vec<Row>, E> {
    let (mut first_changes, mut deletions) = (Vec::new(), 0);
    while first_changes.len() - deletions < limit
        && let Some((key, value)) = if reverse { changes.next_back() } else { changes.next() }
    {
        deletions += usize::from(value.is_none());
        first_changes.push((key, value));
    }
    // A deletion hides at most one row of the store.
    let mut stored = scan_store(limit.saturating_add(deletions))?.into_iter().peekable();
    let mut rows = Vec::new();
    for (key, value) in first_changes {
        let comes_first = |(other, _): &Row| if reverse { **other > *key } else { **other < *key };
        rows.extend(std::iter::from_fn(|| stored.next_if(comes_first)));
        if rows.len() >= limit {
            break;
        }
        stored.next_if(|(replaced, _)| **replaced == *key);
        rows.extend(value.map(|value| (key.to_vec(), value.to_vec())));
    }
    rows.extend(stored);
    rows.truncate(limit);
    Ok(rows)
}
