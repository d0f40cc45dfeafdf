//! A cache of decoded definitions. Definitions never change, so the cache influences no outcome.
//!
//! Its key is the version and not the content hash: two versions whose files differ only in the order of keys or the
//! spelling of numbers have the same hash, but each must show its own file.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_proto::codec;

use super::keys::KeyRef;
use super::rows::Definition;
use crate::shard::run::head::Head;
use crate::store::{Fatal, Read};

const DEFINITIONS_MAX: usize = 512;

/// The decoded definitions of one node, by row key. Its shards share them, since a version's row is the same in each.
#[derive(Debug, Default)]
pub struct Definitions {
    decoded: Mutex<BTreeMap<Vec<u8>, Arc<Definition>>>,
}

impl Definitions {
    pub fn new() -> Self {
        Self::default()
    }

    /// The definition of a run's version.
    pub fn of(&self, store: &dyn Read, head: &Head) -> Result<Arc<Definition>, Fatal> {
        self.get(store, &head.org, &head.process, head.version)
    }

    pub fn get(&self, store: &dyn Read, org: &str, process: &str, version: u32) -> Result<Arc<Definition>, Fatal> {
        let key = KeyRef::Definition { org, process, version }.writer();
        let cached = self.decoded.lock().unwrap_or_else(PoisonError::into_inner).get(key.as_bytes()).cloned();
        if let Some(definition) = cached {
            return Ok(definition);
        }
        let bytes = store
            .get(key.as_bytes())?
            .ok_or_else(|| Fatal(format!("no definition of {process}, version {version}")))?;
        let definition = Arc::new(codec::decode::<Definition>(&bytes)?);
        let mut decoded = self.decoded.lock().unwrap_or_else(PoisonError::into_inner);
        if decoded.len() >= DEFINITIONS_MAX {
            decoded.clear();
        }
        decoded.insert(key.done(), Arc::clone(&definition));
        Ok(definition)
    }
}
