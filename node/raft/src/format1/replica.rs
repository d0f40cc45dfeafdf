//! Migrates one replica, so that all replicas of its group end with the same state.
//!
//! The replicas stopped at different entries. Converting a state and then applying an entry does not give the same rows as the
//! other order, because format 2 records more. So the group must agree on one replica's result, and Raft does that:
//!
//! 1. Each replica converts its state and applies the rest of its log. Its new log has the resulting rows, as
//!    [`Command::ReplaceRows`]. None of these entries is committed.
//! 2. The ids of the last entries have the same order as those of the old logs ([`rank`]). So only a replica with all committed
//!    writes can be elected.
//! 3. The leader replicates its log as usual, and all replicas apply its rows. Equal replicas have equal ids, and get no copy.
//!
//! An incomplete copy must never win an election. So all entries but the last have term 0, and a replica votes only for a log
//! that ranks at least as high as its own old log ([`MetaKey::MigratedLog`]).

use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Engine, Table};
use quorate_proto::{Command, Entry, GroupId, StateRow, codec};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::verify::{Contents, verify};
use quorate_statemachine::store::{Fatal, Overlay, Read};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::entry::OldEntry;
use super::{LEVEL, OldStore, all_keys, for_each_page, rows};
use crate::raft::stored::{self, AppliedState, LogEntry, LogId, Members, Membership, Payload, Vote};
use crate::raft::{EncodedEntry, StateRows};

/// A new log entry ends with the row that brings it to this size.
const ENTRY_BYTES: usize = 256 << 10;
/// The parts of a [`rank`].
const NODE_BITS: u32 = 12;
const INDEX_BITS: u32 = 40;
/// The tie-breaker of replicas that had applied their whole log: the highest one.
const ALL_APPLIED: u64 = (1 << NODE_BITS) - 1;

/// The value of [`MetaKey::PendingMigration`].
#[derive(Serialize, Deserialize)]
struct PendingMigration {
    applied: AppliedState,
    /// The id of the last entry of the old log.
    last: LogId,
    /// The entries after `applied`, in format 1.
    unapplied: Vec<Vec<u8>>,
}

/// Converts the vote, and moves the unapplied entries out of the way of the new log.
pub(super) fn prepare(engine: &dyn Engine, group: GroupId, batch: &mut Batch) -> Result<(), Fatal> {
    let applied: AppliedState = old_meta(engine, MetaKey::Applied(group))?.unwrap_or_default();
    let (mut last, mut unapplied) = (applied.last_log_id, Vec::new());
    let first = last.map_or(0, |last| last.index + 1);
    for (index, row) in
        (first..).zip(engine.scan(Table::Log, keys::log_range(group, first, None), false, usize::MAX)?)
    {
        let damaged = |why: &str| Fatal(format!("log entry {index} is damaged: {why}"));
        let content = stored::entry_content(&row).map_err(damaged)?;
        let entry: LogEntry<OldEntry> = codec::decode_format_1(content).map_err(|e| damaged(&e.0))?;
        if entry.log_id.index != index {
            return Err(damaged("it is missing"));
        }
        // A snapshot of a later term has replaced these entries.
        if Some(entry.log_id) < last {
            break;
        }
        last = Some(entry.log_id);
        unapplied.push(content.to_vec());
    }
    let vote: Option<Vote> = old_meta(engine, MetaKey::Vote(group))?;
    if let Some(term) = vote.map(|vote| vote.term).max(last.map(|last| last.term)) {
        // Above the term of every rank.
        let vote = Vote { term: term + 2, leader: 0, committed: false };
        batch.put(Table::Meta, MetaKey::Vote(group).encode(), codec::encode(&vote));
    }
    if let Some(deleted) = old_meta::<Option<LogId>>(engine, MetaKey::DeletedLog(group))? {
        // It no longer matters once the node has applied as much again.
        let deleted = deleted.filter(|deleted| Some(*deleted) > applied.last_log_id);
        let deleted = deleted.map(|deleted| rank(deleted, 0)).transpose()?;
        batch.put(Table::Meta, MetaKey::DeletedLog(group).encode(), codec::encode(&deleted));
    }
    batch.delete(Table::Meta, MetaKey::Applied(group).encode());
    batch.delete(Table::Meta, MetaKey::Purged(group).encode());
    if let Some(last) = last {
        let pending = PendingMigration { applied, last, unapplied };
        batch.put(Table::Meta, MetaKey::PendingMigration(group).encode(), codec::encode(&pending));
    }
    Ok(())
}

fn old_meta<T: DeserializeOwned>(engine: &dyn Engine, key: MetaKey) -> Result<Option<T>, Fatal> {
    let value = engine.get(Table::Meta, &key.encode())?.map(|value| codec::decode_format_1(&value));
    value.transpose().map_err(|e| Fatal(format!("the row {key:?} is damaged: {e}")))
}

/// A log id that sorts like `old`, whatever index it gets. Among equal old logs, `tie_breaker` decides.
fn rank(old: LogId, tie_breaker: u64) -> Result<LogId, Fatal> {
    if old.leader.max(tie_breaker) >> NODE_BITS > 0 || old.index >> INDEX_BITS > 0 {
        return Err(Fatal(format!("node numbers must be below 2^{NODE_BITS}, and log indexes below 2^{INDEX_BITS}")));
    }
    let leader = (old.leader << (INDEX_BITS + NODE_BITS)) | (old.index << NODE_BITS) | tie_breaker;
    Ok(LogId { term: old.term + 1, leader, index: 0 })
}

/// Returns what the replica contains. `None` if the node has no replica, or has migrated it before.
pub(super) fn migrate(
    engine: &Arc<dyn Engine>,
    group: GroupId,
    store: OldStore,
    report: &dyn Fn(&str),
) -> Result<Option<Contents>, Fatal> {
    let Some(pending) = engine.get(Table::Meta, &MetaKey::PendingMigration(group).encode())? else { return Ok(None) };
    let PendingMigration { applied, last, unapplied } = codec::decode(&pending)?;
    let generation = applied.generation + 1;
    // The old log, or the remains of an interrupted migration.
    let mut batch = Batch::default();
    batch.delete_range(Table::Log, keys::log_range(group, 0, None));
    batch.delete_range(Table::State, keys::generations(group, generation, None));
    engine.write(batch)?;

    let old = StateRows::new(Arc::clone(engine) as _, group, applied.generation);
    let converted = StateRows::new(Arc::clone(engine) as _, group, generation);
    rows::convert(engine.as_ref(), (group, store.shards), (&old, &converted), report)?;

    // These entries may never have been committed. So their changes go only into the log.
    let (mut state, mut members, machine) = (Overlay::new(&converted), applied.membership.members, Machine::default());
    for content in &unapplied {
        match codec::decode_format_1::<LogEntry<OldEntry>>(content)?.payload {
            Payload::Blank => {}
            Payload::Normal(entry) => entry.apply(&machine, &mut state)?,
            Payload::Membership(later) => members = later,
        }
    }
    report("checking the rows and writing the log");
    let contents = if group == GroupId::Catalog { Contents::default() } else { verify(&state)? };
    let tie_breaker = if unapplied.is_empty() { ALL_APPLIED } else { store.node - 1 };
    write_log(engine.as_ref(), group, &state, members.clone(), rank(last, tie_breaker)?)?;

    // The logs of all replicas start after this entry.
    let start = LogId::default();
    let membership = Membership { log_id: Some(start), members };
    let applied = AppliedState { last_log_id: Some(start), membership, generation };
    let mut batch = Batch::default();
    batch.put(Table::Meta, MetaKey::Applied(group).encode(), codec::encode(&applied));
    batch.put(Table::Meta, MetaKey::Purged(group).encode(), codec::encode(&start));
    batch.put(Table::Meta, MetaKey::MigratedLog(group).encode(), codec::encode(&Some(rank(last, 0)?)));
    batch.delete(Table::Meta, MetaKey::PendingMigration(group).encode());
    batch.delete_range(Table::State, keys::generations(group, 0, Some(generation)));
    engine.write(batch)?;
    Ok(Some(contents))
}

/// Writes a log that turns any state into `state`.
fn write_log(
    engine: &dyn Engine,
    group: GroupId,
    state: &dyn Read,
    members: Members,
    rank: LogId,
) -> Result<(), Fatal> {
    // Raft takes entries with equal ids for equal. So replicas of different ranks need different ids.
    let hash = Sha256::digest(codec::encode(&rank));
    let body = LogId { term: 0, leader: u64::from_be_bytes(std::array::from_fn(|byte| hash[byte])), index: 0 };
    let mut index = 0;
    let mut append = |id: LogId, payload: Payload| {
        index += 1;
        let (key, value) = LogEntry { log_id: LogId { index, ..id }, payload }.to_row(group);
        let mut batch = Batch::default();
        batch.put(Table::Log, key, value);
        engine.write(batch)
    };
    let replace = |keys, rows| {
        let command = Command::ReplaceRows { keys, rows };
        Payload::Normal(EncodedEntry::new(Entry { level: LEVEL, at: Timestamp(0), origin: 0, command }))
    };
    let (mut rest, mut rows, mut bytes) = (all_keys(), Vec::new(), 0);
    for_each_page(state, |page| {
        for (key, value) in page {
            if bytes >= ENTRY_BYTES {
                let keys = std::mem::replace(&mut rest.start, key.clone())..key.clone();
                append(body, replace(keys, std::mem::take(&mut rows)))?;
                bytes = 0;
            }
            let value = if group == GroupId::Catalog { value } else { rows::mark_request(&key, value)? };
            bytes += key.len() + value.len();
            rows.push(StateRow { key, value });
        }
        Ok(())
    })?;
    append(body, replace(rest, rows))?;
    Ok(append(rank, Payload::Membership(members))?)
}
