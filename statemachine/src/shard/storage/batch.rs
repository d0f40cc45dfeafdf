//! Rows that are written together, or not at all.

use super::keys::Key;
use super::ranges::timer_at;
use crate::store::Store;

/// The rows that a command writes, by key. `None` deletes a row.
#[derive(Debug, Default)]
pub struct WriteBatch(pub(crate) Vec<(Vec<u8>, Option<Vec<u8>>)>);

impl WriteBatch {
    pub fn put(&mut self, key: &Key, value: Vec<u8>) {
        self.0.push((key.encode(), Some(value)));
    }

    pub fn delete(&mut self, key: &Key) {
        self.0.push((key.encode(), None));
    }

    /// The value that was last put for this key.
    pub(crate) fn get(&self, key: &Key) -> Option<&[u8]> {
        let key = key.encode();
        self.0.iter().rfind(|(written, _)| *written == key)?.1.as_deref()
    }

    pub fn apply(self, store: &mut dyn Store) {
        for (key, value) in self.0 {
            match value {
                Some(value) => {
                    if let (Some(at), Some(cache)) = (timer_at(&key), store.cache()) {
                        cache.no_timer_before = cache.no_timer_before.map(|from| from.min(at));
                    }
                    store.put(key, value);
                }
                None => store.delete(key),
            }
        }
    }
}
