//! A cache for rows that are read often and take long to decode, such as the rules of a process.
//!
//! Its key is the content of a row. So no entry is ever outdated, and the cache influences no outcome.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use quorate_proto::codec;
use serde::de::DeserializeOwned;

use super::keys::KeyRef;
use crate::store::{Fatal, Read};

/// The cache is emptied when its rows have this size.
const ROW_BYTES_MAX: usize = 4 << 20;

/// `T` must be cheap to clone.
pub(crate) struct DecodedRows<T> {
    entries: Mutex<Entries<T>>,
    default: OnceLock<T>,
}

struct Entries<T> {
    by_row: BTreeMap<Vec<u8>, T>,
    row_bytes: usize,
}

impl<T> Entries<T> {
    const EMPTY: Self = Self { by_row: BTreeMap::new(), row_bytes: 0 };
}

impl<T: Clone> DecodedRows<T> {
    pub(crate) const fn new() -> Self {
        Self { entries: Mutex::new(Entries::EMPTY), default: OnceLock::new() }
    }

    /// Reads a row of the type `Stored`, or returns the default if there is none.
    pub(crate) fn read<Stored>(&self, store: &dyn Read, key: &KeyRef) -> Result<T, Fatal>
    where
        Stored: DeserializeOwned + Into<T>,
        T: Default,
    {
        match store.get(key.writer().as_bytes())? {
            Some(row) => self.decode::<Stored>(row),
            None => Ok(self.default.get_or_init(T::default).clone()),
        }
    }

    pub(crate) fn decode<Stored>(&self, row: Vec<u8>) -> Result<T, Fatal>
    where
        Stored: DeserializeOwned + Into<T>,
    {
        let lock = || self.entries.lock().unwrap_or_else(PoisonError::into_inner);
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
            store.put(KeyRef::Clock.encode(), codec::encode(&text));
            let found = cache.read::<String>(&store, &KeyRef::Clock).expect("a valid row");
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
