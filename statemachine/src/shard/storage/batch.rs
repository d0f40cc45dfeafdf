//! Rows that are written together, or not at all.

use super::keys::ShardKey;
use super::ranges::timer_at;
use crate::key_bytes::Part;
use crate::store::{RowChange, Store};

/// The rows that a command writes, by key.
#[derive(Debug, Default)]
pub struct WriteBatch(pub(crate) Vec<(Vec<u8>, RowChange)>);

impl WriteBatch {
    pub fn put(&mut self, key: &ShardKey<impl Part>, value: Vec<u8>) {
        self.0.push((key.encode(), RowChange::Put(value)));
    }

    pub fn delete(&mut self, key: &ShardKey<impl Part>) {
        self.0.push((key.encode(), RowChange::Delete));
    }

    /// `None` deletes a row.
    pub(crate) fn extend(&mut self, writes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>) {
        self.0.extend(writes.into_iter().map(|(key, value)| (key, value.into())));
    }

    /// The value that was last put for this key.
    pub(crate) fn get(&self, key: &ShardKey<impl Part>) -> Option<&[u8]> {
        let key = key.writer();
        self.0.iter().rfind(|(written, _)| written == key.as_bytes())?.1.value()
    }

    pub fn apply(self, store: &mut dyn Store) {
        for (key, change) in self.0 {
            if let (Some(_), Some(at), Some(cache)) = (change.value(), timer_at(&key), store.cache()) {
                cache.no_timer_before = cache.no_timer_before.map(|from| from.min(at));
            }
            match change {
                RowChange::Put(value) => store.put(key, value),
                RowChange::Insert => store.insert(key),
                RowChange::Delete => store.delete(key),
            }
        }
    }
}
