//! A cache for rows that are read often and take long to decode, such as the rules of a process.
//!
//! Its key is the content of a row. So no entry is ever outdated, and the cache influences no outcome.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use quorate_proto::codec;
use serde::de::DeserializeOwned;

use super::keys::Key;
use crate::store::{Fatal, Read};

/// The cache is emptied when its rows have this size.
const ROW_BYTES_MAX: usize = 4 << 20;

/// `T` must be cheap to clone.
pub(crate) struct DecodedRows<T>(Mutex<Entries<T>>);

struct Entries<T> {
    by_row: BTreeMap<Vec<u8>, T>,
    row_bytes: usize,
}

impl<T> Entries<T> {
    const EMPTY: Self = Self { by_row: BTreeMap::new(), row_bytes: 0 };
}

impl<T: Clone> DecodedRows<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(Entries::EMPTY))
    }

    /// Reads a row of the type `Stored`.
    pub(crate) fn read<Stored>(&self, store: &dyn Read, key: &Key) -> Result<Option<T>, Fatal>
    where
        Stored: DeserializeOwned + Into<T>,
    {
        store.get(&key.encode())?.map(|row| self.decode::<Stored>(row)).transpose()
    }

    pub(crate) fn decode<Stored>(&self, row: Vec<u8>) -> Result<T, Fatal>
    where
        Stored: DeserializeOwned + Into<T>,
    {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(decoded) = lock().by_row.get(&row) {
            return Ok(decoded.clone());
        }
        let decoded: T = codec::decode::<Stored>(&row)?.into();
        let mut entries = lock();
        if entries.row_bytes >= ROW_BYTES_MAX {
            *entries = Entries::EMPTY;
        }
        entries.row_bytes += row.len();
        entries.by_row.insert(row, decoded.clone());
        Ok(decoded)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::store::{MemoryStore, Store as _};

    #[test]
    fn a_row_is_decoded_once_until_it_changes_or_the_cache_is_full() {
        let (cache, mut store) = (DecodedRows::<Arc<String>>::new(), MemoryStore::default());
        let mut write_and_read = |text: &str| {
            store.put(Key::Clock.encode(), codec::encode(&text));
            let found = cache.read::<String>(&store, &Key::Clock).expect("a valid row").expect("a row");
            assert_eq!(*found, text);
            found
        };
        let first = write_and_read("first");
        write_and_read("second");
        assert!(Arc::ptr_eq(&first, &write_and_read("first")));
        write_and_read(&"x".repeat(ROW_BYTES_MAX));
        write_and_read("third");
        assert!(!Arc::ptr_eq(&first, &write_and_read("first")));
    }
}
