//! Reads the catalog's state. Functions that take an organization treat the rows of others as absent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::homes::HomeMove;
use quorate_proto::retention::Rules;
use quorate_proto::settings::SettingsReport;
use quorate_proto::{AuditKey, codec};
use serde::de::DeserializeOwned;

use super::keys::{self, Key, Tag};
pub use super::rows::{
    AuditRow, DeletionRow, DraftRow, DrainRow, HeadRow, NodeRow, PersonRow, VersionRow, WithdrawnKeyRow,
};
use crate::store::{Fatal, Read};

pub(super) fn row<T: DeserializeOwned>(store: &dyn Read, key: &Key<'_>) -> Result<Option<T>, Fatal> {
    Ok(store.get(&key.encode())?.map(|bytes| codec::decode(&bytes)).transpose()?)
}

pub(super) fn all_rows<T: DeserializeOwned>(store: &dyn Read, keys: Range<Vec<u8>>) -> Result<Vec<T>, Fatal> {
    store.scan(keys, false, usize::MAX)?.into_iter().map(|(_, row)| Ok(codec::decode(&row)?)).collect()
}

/// The last bytes of a key, which encode a number.
pub(super) fn suffix<const LENGTH: usize>(key: &[u8]) -> Result<[u8; LENGTH], Fatal> {
    key.last_chunk().copied().ok_or_else(|| Fatal(format!("the catalog has the invalid key {key:?}")))
}

/// The group's clock: the time of its last entry.
pub fn clock(store: &dyn Read) -> Result<Timestamp, Fatal> {
    Ok(row(store, &Key::Clock)?.unwrap_or_default())
}

/// The feature level of the cluster. 0 before the first entry of the catalog.
pub fn feature_level(store: &dyn Read) -> Result<u32, Fatal> {
    Ok(row(store, &Key::FeatureLevel)?.unwrap_or_default())
}

/// The signing keys by number. The last one signs, and all verify.
pub fn keys(store: &dyn Read) -> Result<Vec<(u32, [u8; 32])>, Fatal> {
    let rows = store.scan(keys::all(Tag::SigningKey), false, usize::MAX)?;
    let ring = rows.into_iter().map(|(key, secret)| {
        let secret = secret.try_into().map_err(|_| Fatal("a signing key does not have 32 bytes".to_owned()))?;
        Ok((u32::from_be_bytes(suffix(&key)?), secret))
    });
    ring.collect()
}

/// When each signing key was added, by number. Lacks those that were added below feature level 5.
pub fn key_times(store: &dyn Read) -> Result<BTreeMap<u32, Timestamp>, Fatal> {
    let rows = store.scan(keys::all(Tag::SigningKeyAdded), false, usize::MAX)?;
    rows.into_iter().map(|(key, at)| Ok((u32::from_be_bytes(suffix(&key)?), codec::decode(&at)?))).collect()
}

/// The signing keys that were withdrawn, by number.
pub fn withdrawn_keys(store: &dyn Read) -> Result<BTreeMap<u32, WithdrawnKeyRow>, Fatal> {
    let rows = store.scan(keys::all(Tag::WithdrawnKey), false, usize::MAX)?;
    rows.into_iter().map(|(key, row)| Ok((u32::from_be_bytes(suffix(&key)?), codec::decode(&row)?))).collect()
}

/// All nodes by number, also removed ones. Empty until the initial nodes are added.
pub fn nodes(store: &dyn Read) -> Result<Vec<(u64, NodeRow)>, Fatal> {
    let rows = store.scan(keys::all(Tag::Node), false, usize::MAX)?;
    rows.into_iter().map(|(key, node)| Ok((u64::from_be_bytes(suffix(&key)?), codec::decode(&node)?))).collect()
}

/// The public keys with which nodes prove their numbers. A new node may have none yet.
pub fn node_keys(store: &dyn Read) -> Result<BTreeMap<u64, [u8; 32]>, Fatal> {
    let rows = store.scan(keys::all(Tag::NodeKey), false, usize::MAX)?;
    rows.into_iter().map(|(key, row)| Ok((u64::from_be_bytes(suffix(&key)?), codec::decode(&row)?))).collect()
}

/// The removed nodes that must not join again by themselves.
pub fn final_removals(store: &dyn Read) -> Result<BTreeSet<u64>, Fatal> {
    let rows = store.scan(keys::all(Tag::FinalRemoval), false, usize::MAX)?;
    rows.into_iter().map(|(key, _)| Ok(u64::from_be_bytes(suffix(&key)?))).collect()
}

pub fn drained(store: &dyn Read) -> Result<BTreeMap<u64, DrainRow>, Fatal> {
    let rows = store.scan(keys::all(Tag::Drain), false, usize::MAX)?;
    rows.into_iter().map(|(key, drain)| Ok((u64::from_be_bytes(suffix(&key)?), codec::decode(&drain)?))).collect()
}

/// The retention rules of a node. It deletes nothing until it has reported some.
pub fn retention_rules(store: &dyn Read, node: u64) -> Result<Rules, Fatal> {
    Ok(row(store, &Key::RetentionRules(node))?.unwrap_or_default())
}

/// Returns a node's settings report, or `None` until it has sent one.
pub fn settings_report(store: &dyn Read, node: u64) -> Result<Option<SettingsReport>, Fatal> {
    row(store, &Key::Settings(node))
}

pub fn deletion(store: &dyn Read) -> Result<DeletionRow, Fatal> {
    Ok(row(store, &Key::Deletion)?.unwrap_or_default())
}

/// Where the homes of request ids are.
pub fn home_move(store: &dyn Read) -> Result<HomeMove, Fatal> {
    Ok(row(store, &Key::HomeMove)?.unwrap_or_default())
}

/// The replication factor. `None` until the initial nodes are added.
pub fn replication_factor(store: &dyn Read) -> Result<Option<u16>, Fatal> {
    row(store, &Key::ReplicationFactor)
}

/// The nodes that should have a replica of each shard. Empty until the initial nodes are added.
pub fn placement(store: &dyn Read) -> Result<BTreeMap<u16, BTreeSet<u64>>, Fatal> {
    let rows = store.scan(keys::all(Tag::Placement), false, usize::MAX)?;
    rows.into_iter().map(|(key, nodes)| Ok((u16::from_be_bytes(suffix(&key)?), codec::decode(&nodes)?))).collect()
}

/// The number of shards. `None` if the catalog does not know it: the cluster then has its initial shards.
pub fn shards(store: &dyn Read) -> Result<Option<u16>, Fatal> {
    if let Some(shards) = row(store, &Key::Shards)? {
        return Ok(Some(shards));
    }
    let initial = u16::try_from(placement(store)?.len()).unwrap_or(u16::MAX);
    Ok((initial > 0).then_some(initial))
}

/// The initial voters of a shard that was added later.
pub fn initial_voters(store: &dyn Read, shard: u16) -> Result<Option<BTreeSet<u64>>, Fatal> {
    row(store, &Key::InitialVoters(shard))
}

/// Returns a process's head row, or `None` if it was never published.
pub fn head(store: &dyn Read, org: &str, process: &str) -> Result<Option<HeadRow>, Fatal> {
    row(store, &Key::Head(org, process))
}

/// The latest version. `None` if the process was never published, or is retired (VERSIONS).
pub fn latest(store: &dyn Read, org: &str, process: &str) -> Result<Option<VersionRow>, Fatal> {
    match head(store, org, process)? {
        Some(head) if !head.retired => version(store, org, process, head.latest),
        Some(_) | None => Ok(None),
    }
}

/// One version. Also returns retired versions: check `retired`.
pub fn version(store: &dyn Read, org: &str, process: &str, number: u32) -> Result<Option<VersionRow>, Fatal> {
    let Some(head) = head(store, org, process)? else { return Ok(None) };
    let version: Option<VersionRow> = row(store, &Key::Version(org, process, number))?;
    let retired = is_retired(store, (org, process), head, number)?;
    Ok(version.map(|version| VersionRow { number, retired, ..version }))
}

/// The latest version is retired only with its process.
fn is_retired(store: &dyn Read, (org, process): (&str, &str), head: HeadRow, number: u32) -> Result<bool, Fatal> {
    if head.retired || number == head.latest {
        return Ok(head.retired);
    }
    Ok(store.get(&Key::RetiredVersion(org, process, number).encode())?.is_some())
}

/// Returns at most `limit` versions of a process with numbers below `before`, newest first.
pub fn versions(
    store: &dyn Read,
    org: &str,
    process: &str,
    before: Option<u32>,
    limit: usize,
) -> Result<Vec<VersionRow>, Fatal> {
    let Some(head) = head(store, org, process)? else { return Ok(Vec::new()) };
    let rows = store.scan(keys::versions(org, process, before.unwrap_or(u32::MAX)), true, limit)?;
    let all = rows.into_iter().map(|(key, version)| {
        let number = u32::from_be_bytes(suffix(&key)?);
        let retired = is_retired(store, (org, process), head, number)?;
        Ok(VersionRow { number, retired, ..codec::decode(&version)? })
    });
    all.collect()
}

/// The file of a version as it was imported.
pub fn source(store: &dyn Read, org: &str, process: &str, number: u32) -> Result<Option<String>, Fatal> {
    row(store, &Key::Source(org, process, number))
}

/// The latest version of each process that can be started, by name after `after` (PROC-PAGE).
pub fn list(store: &dyn Read, org: &str, after: Option<&str>, limit: usize) -> Result<Vec<VersionRow>, Fatal> {
    let rows = store.scan(keys::processes(Tag::Active, org, after), false, limit)?;
    let all = rows.into_iter().map(|(key, _)| {
        let name = name(&key)?;
        latest(store, org, &name)?.ok_or_else(|| Fatal(format!("{name} is listed but has no version")))
    });
    all.collect()
}

/// All published processes, also retired ones, by name after `after`.
pub fn heads(store: &dyn Read, org: &str, after: Option<&str>, limit: usize) -> Result<Vec<(String, HeadRow)>, Fatal> {
    let rows = store.scan(keys::processes(Tag::Head, org, after), false, limit)?;
    rows.into_iter().map(|(key, value)| Ok((name(&key)?, codec::decode(&value)?))).collect()
}

/// Whether an organization other than `org` has published a process.
pub fn has_other_organization(store: &dyn Read, org: &str) -> Result<bool, Fatal> {
    let (all, own) = (keys::all(Tag::Head), keys::processes(Tag::Head, org, None));
    Ok(!store.scan(all.start..own.start, false, 1)?.is_empty() || !store.scan(own.end..all.end, false, 1)?.is_empty())
}

pub fn draft(store: &dyn Read, org: &str, process: &str) -> Result<Option<DraftRow>, Fatal> {
    row(store, &Key::Draft(org, process))
}

/// Drafts by process name, after `after`.
pub fn drafts(store: &dyn Read, org: &str, after: Option<&str>, limit: usize) -> Result<Vec<DraftRow>, Fatal> {
    let rows = store.scan(keys::processes(Tag::Draft, org, after), false, limit)?;
    rows.into_iter().map(|(_, value)| Ok(codec::decode(&value)?)).collect()
}

/// Returns at most `limit` rows of the audit record with sequence numbers below `before`, newest first.
pub fn audit_rows(
    store: &dyn Read,
    org: &str,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<(u64, AuditRow)>, Fatal> {
    let rows = store.scan(keys::audit_rows(org, before), true, limit)?;
    rows.into_iter().map(|(key, row)| Ok((u64::from_be_bytes(suffix(&key)?), codec::decode(&row)?))).collect()
}

/// Returns at most `limit` rows of the audit record after `after`, oldest first. The number of a key is the sequence number.
pub fn audit_rows_after(
    store: &dyn Read,
    org: &str,
    after: AuditKey,
    limit: usize,
) -> Result<Vec<(AuditKey, AuditRow)>, Fatal> {
    let (mut found, mut next) = (Vec::new(), after.number.saturating_add(1));
    // After a restore, new rows reuse the numbers of lost ones. Only their time shows that they come after `after`.
    while let Some((number, row)) = audit_rows(store, org, Some(next), 1)?.pop()
        && row.at > after.at
    {
        next = number;
    }
    while found.len() < limit {
        let rows = store.scan(keys::audit_rows_from(org, next), false, limit)?;
        let Some((last, _)) = rows.last() else { break };
        next = u64::from_be_bytes(suffix(last)?) + 1;
        for (key, row) in rows {
            let row: AuditRow = codec::decode(&row)?;
            let key = AuditKey { at: row.at, number: u64::from_be_bytes(suffix(&key)?) };
            if key > after && found.len() < limit {
                found.push((key, row));
            }
        }
    }
    Ok(found)
}

/// A person of an organization. `None` if the person has not signed in to the pages for a long time.
pub fn person(store: &dyn Read, org: &str, id: &str) -> Result<Option<PersonRow>, Fatal> {
    row(store, &Key::Person(org, id))
}

/// All people of an organization who have signed in to the pages, with their identity ids.
pub fn people(store: &dyn Read, org: &str) -> Result<Vec<(String, PersonRow)>, Fatal> {
    first_people(store, org, usize::MAX)
}

/// Returns the first `limit` of [`people`], in the order of their ids.
pub fn first_people(store: &dyn Read, org: &str, limit: usize) -> Result<Vec<(String, PersonRow)>, Fatal> {
    let rows = store.scan(keys::people(org), false, limit)?;
    // The end of these keys has the same form as that of a process's.
    rows.into_iter().map(|(key, person)| Ok((name(&key)?, codec::decode(&person)?))).collect()
}

/// Returns at most `limit` rows of the audit record before `before`, newest first. The number of a key is the sequence number.
pub fn audit_rows_before(
    store: &dyn Read,
    org: &str,
    before: AuditKey,
    limit: usize,
) -> Result<Vec<(AuditKey, AuditRow)>, Fatal> {
    let (mut found, mut next) = (Vec::new(), Some(before.number));
    while found.len() < limit {
        let rows = audit_rows(store, org, next, limit)?;
        let Some((last, _)) = rows.last() else { break };
        next = Some(*last);
        let rows = rows.into_iter().filter(|(_, row)| row.at <= before.at);
        found.extend(rows.map(|(number, row)| (AuditKey { at: row.at, number }, row)));
    }
    found.truncate(limit);
    Ok(found)
}

fn name(key: &[u8]) -> Result<String, Fatal> {
    keys::process_of(key).ok_or_else(|| Fatal("a process's key is not what this build writes".to_owned()))
}
