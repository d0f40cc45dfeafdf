//! The state machine that all groups of a node share.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quorate_proto::{Command, Entry, FeatureLevels, Outcome, Reply, StateRow};

use crate::catalog;
use crate::replay;
use crate::shard;
use crate::shard::Definitions;
use crate::store::{Fatal, ShardCache, Store};

/// Applies entries. Its fields influence no outcome.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    /// The cache of process definitions.
    pub definitions: Arc<Definitions>,
    /// Entries above these levels stop the replica.
    pub levels: FeatureLevels,
}

impl Machine {
    /// Applies one entry to a group's state and returns the caller's reply or refusal.
    ///
    /// `Fatal` stops the replica: another build wrote the state, or the state is damaged.
    pub fn apply(&self, store: &mut dyn Store, entry: &Entry) -> Result<Outcome, Fatal> {
        self.levels.check_data(entry.level, "this node").map_err(Fatal)?;
        match &entry.command {
            Command::Shard(command) => {
                replay::raise_shard(store, entry.level)?;
                shard::apply(store, &self.definitions, entry.at, command)
            }
            Command::Catalog(command) => {
                replay::raise_catalog(store, entry.level)?;
                catalog::apply(store, entry.at, command)
            }
            // The replica computes the digest itself, after this entry.
            Command::ComputeDigest => Ok(Ok(Reply::Done)),
            Command::ReplaceRows { keys, rows } => replace_rows(store, keys, rows).map(|()| Ok(Reply::Done)),
        }
    }
}

/// Writes only the rows that differ.
fn replace_rows(store: &mut dyn Store, keys: &Range<Vec<u8>>, rows: &[StateRow]) -> Result<(), Fatal> {
    let mut before: BTreeMap<_, _> = store.scan(keys.clone(), false, usize::MAX)?.into_iter().collect();
    for StateRow { key, value } in rows {
        if before.remove(key).as_ref() != Some(value) {
            store.put(key.clone(), value.clone());
        }
    }
    for key in before.into_keys() {
        store.delete(key);
    }
    if let Some(cache) = store.cache() {
        *cache = ShardCache::default();
    }
    Ok(())
}
