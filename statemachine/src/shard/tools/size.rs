//! Limits what the tool calls of one run store.

use quorate_proto::{RunId, codec};

use crate::shard::run::change::Change;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// The size in MiB beyond which a run records no more reads and refusals, and only the start of each result.
pub(crate) const MIB_MAX: u64 = 8;

fn bytes(store: &dyn Read, run: RunId) -> Result<u64, Fatal> {
    Ok(read::row(store, &Key::CallBytes { run })?.unwrap_or_default())
}

pub(crate) fn is_full(store: &dyn Read, run: RunId) -> Result<bool, Fatal> {
    Ok(bytes(store, run)? >= MIB_MAX << 20)
}

pub(super) fn add(change: &mut Change, added: usize) -> Result<(), Fatal> {
    let run = change.head.run;
    let total = bytes(change.store, run)?.saturating_add(added as u64);
    change.rows.put(&Key::CallBytes { run }, codec::encode(&total));
    Ok(())
}
