//! The ordered key-value store that holds a group's state.

use std::collections::BTreeMap;
use std::ops::Range;

use agentprocess::time::Timestamp;

/// A row's key and value.
pub type Row = (Vec<u8>, Vec<u8>);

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
    writes: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    cache: ShardCache,
}

impl<'a> Overlay<'a> {
    pub fn new(base: &'a dyn Read) -> Self {
        Self::with_cache(base, ShardCache::default())
    }

    /// An overlay that starts with remembered values of the store below.
    pub fn with_cache(base: &'a dyn Read, cache: ShardCache) -> Self {
        Self { base, writes: BTreeMap::new(), cache }
    }

    /// The writes in key order, where `None` deletes the key, and the remembered values after them.
    pub fn into_writes(self) -> (BTreeMap<Vec<u8>, Option<Vec<u8>>>, ShardCache) {
        (self.writes, self.cache)
    }
}

impl Read for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        if self.cache.empty_tags.as_ref().zip(key.first()).is_some_and(|(empty, tag)| empty[usize::from(*tag)]) {
            return Ok(None);
        }
        match self.writes.get(key) {
            Some(written) => Ok(written.clone()),
            None => self.base.get(key),
        }
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        if range.start >= range.end {
            return Ok(Vec::new());
        }
        let writes = self.writes.range(range.clone());
        // A deletion hides at most one row of the store below: reading that many more rows is enough.
        let deletes = writes.clone().filter(|(_, v)| v.is_none()).count();
        let mut rows: BTreeMap<_, _> =
            self.base.scan(range, reverse, limit.saturating_add(deletes))?.into_iter().collect();
        for (key, value) in writes {
            match value {
                Some(value) => rows.insert(key.clone(), value.clone()),
                None => rows.remove(key),
            };
        }
        Ok(if reverse { rows.into_iter().rev().take(limit).collect() } else { rows.into_iter().take(limit).collect() })
    }
}

impl Store for Overlay<'_> {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        if let Some((empty, tag)) = self.cache.empty_tags.as_mut().zip(key.first()) {
            empty[usize::from(*tag)] = false;
        }
        self.writes.insert(key, Some(value));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.writes.insert(key, None);
    }

    fn cache(&mut self) -> Option<&mut ShardCache> {
        Some(&mut self.cache)
    }
}
