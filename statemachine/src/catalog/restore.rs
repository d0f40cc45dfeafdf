//! Turns the catalog of a backup into that of a new cluster.

use std::collections::BTreeSet;

use quorate_proto::bindings::InstallRules;
use quorate_proto::codec;
use quorate_proto::homes::HomeMove;

use super::keys::{self, Key, Tag};
use super::read;
use super::rows::{DeletionRow, HeadRow, Pause, VersionRow};
use crate::shard;
use crate::shard::storage::keys::Key as ShardKey;
use crate::shard::storage::rows::{Definition, InstalledVersion};
use crate::store::{Fatal, Read, Store};

/// Removes the nodes, and all that depends on them. The new cluster adds its own nodes when it starts. `node` gets the shards
/// that were added to the old cluster.
///
/// Also pauses deletion, because the backup may lack legal holds.
pub fn forget_nodes(store: &mut dyn Store, node: u64) -> Result<(), Fatal> {
    for tag in
        [Tag::Node, Tag::NodeKey, Tag::Drain, Tag::Placement, Tag::RetentionRules, Tag::Settings, Tag::FinalRemoval]
    {
        for (key, _) in store.scan(keys::all(tag), false, usize::MAX)? {
            store.delete(key);
        }
    }
    store.delete(Key::ReplicationFactor.encode());
    for (key, _) in store.scan(keys::all(Tag::InitialVoters), false, usize::MAX)? {
        store.put(key, codec::encode(&BTreeSet::from([node])));
    }
    let paused = DeletionRow { pause: Some(Pause::Restore), ..read::deletion(store)? };
    store.put(Key::Deletion.encode(), codec::encode(&paused));
    Ok(())
}

/// Records that all request ids are in their homes of this layout.
pub fn settle_homes(store: &mut dyn Store, layout: u16) {
    if layout > 0 {
        store.put(Key::HomeMove.encode(), codec::encode(&HomeMove::settled(layout)));
    }
}

/// The number of shards of a cluster that had `initial` shards at first.
pub fn total_shards(store: &dyn Read, initial: u16) -> Result<u16, Fatal> {
    Ok(read::shards(store)?.unwrap_or(initial).max(initial))
}

/// Adds the versions that a shard has installed and the catalog does not know, because it is as of an earlier moment. Otherwise, the
/// catalog would give their numbers to other versions, which the shard refuses.
pub fn add_installed_versions(store: &mut dyn Store, shard: &dyn Read) -> Result<(), Fatal> {
    for (key, row) in shard.scan(crate::shard::keys::Tag::Version.all(), false, usize::MAX)? {
        let Some(ShardKey::Version { org, process, version: number }) = ShardKey::decode(&key) else { continue };
        if store.get(&Key::Version(&org, &process, number).encode())?.is_some() {
            continue;
        }
        let definition = ShardKey::Definition { org: org.clone(), process: process.clone(), version: number };
        let Some(definition) = shard.get(&definition.encode())? else { continue };
        let Definition { process: content, body } = codec::decode(&definition)?;
        let InstalledVersion { hash, roles, mapping, escalations, .. } = codec::decode(&row)?;
        let head = read::head(store, &org, &process)?.unwrap_or_default();
        let version = VersionRow {
            number,
            hash,
            process: content,
            body,
            roles,
            mapping,
            escalations: Some(escalations),
            published_at: shard::read::clock(shard)?,
            by: "restore".to_owned(),
            retired: head.retired,
        };
        store.put(Key::Version(&org, &process, number).encode(), codec::encode(&version));
        // Other shards get the workflows of the version from its source.
        let source = ShardKey::Source { org: org.clone(), process: process.clone(), version: number };
        if let Some(source) = shard.get(&source.encode())? {
            store.put(Key::Source(&org, &process, number).encode(), source);
        }
        let head = HeadRow { latest: head.latest.max(number), ..head };
        store.put(Key::Head(&org, &process).encode(), codec::encode(&head));
        if !head.retired {
            store.put(Key::Active(&org, &process).encode(), Vec::new());
        }
    }
    Ok(())
}

/// Takes over the rules and pauses that a shard has and the catalog does not know. Otherwise, a restricted process could start without its
/// restriction in another shard.
pub fn adopt_rules(store: &mut dyn Store, shard: &dyn Read) -> Result<(), Fatal> {
    let at = read::clock(store)?;
    for install in shard::rules::all(shard)? {
        super::command::bindings::adopt(store, at, &install)?;
    }
    super::pauses::adopt(store, at, shard)
}

/// The rules of the catalog that a shard lacks.
pub fn missing_rules(store: &dyn Read, shard: &dyn Read) -> Result<Vec<InstallRules>, Fatal> {
    let mut missing = Vec::new();
    for (org, process, row) in super::bindings::all(store)? {
        let install = InstallRules { org, process, number: row.number, rules: row.bindings.rules };
        if shard::rules::lacks(shard, &install)? {
            missing.push(install);
        }
    }
    Ok(missing)
}
