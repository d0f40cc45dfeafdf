//! The rules of Raft hold for each write to a disk.
//!
//! For example, a follower that acknowledges an entry before its flush loses a write only if it crashes in the next milliseconds. This
//! check needs no crash: it fails when any replica applies an entry that no majority has flushed.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Change, Table};
use quorate_proto::GroupId;

use super::{clock, reservations};
use crate::ports::rows::Rows;
use crate::shared::Shared;
use crate::stored::{Applied, Leader, LogEntry, LogId, Members, Payload, Step, Vote, decode, group_of};

static GROUPS: Shared<BTreeMap<GroupId, Group>> = Shared::new(BTreeMap::new());

/// What all replicas of a group have ever written.
#[derive(Default)]
struct Group {
    entries: BTreeMap<LogId, (Payload, Vec<Written>)>,
    votes: BTreeMap<Leader, Vec<Written>>,
    /// Also those that were never committed.
    memberships: Vec<(LogId, Members)>,
    /// The entries that any replica has applied, by index.
    committed: Vec<LogId>,
    /// The state of the replica that has applied the most.
    latest: Applied,
}

/// Where a node has written an entry or a vote.
struct Written {
    node: u64,
    rows: Arc<Shared<Rows>>,
    batch: u64,
}

impl Written {
    fn by(step: &Step) -> Self {
        Self { node: step.node, rows: Arc::clone(step.rows), batch: step.rows.with(|rows| rows.written) + 1 }
    }

    fn is_flushed(&self) -> bool {
        self.rows.with(|rows| rows.flushed >= self.batch)
    }
}

/// The committed members of each group.
pub fn members() -> Vec<(GroupId, Members)> {
    GROUPS.with(|groups| groups.iter().map(|(id, group)| (*id, group.latest.members.clone())).collect())
}

/// The last leader that has committed an entry.
pub fn leader(group: GroupId) -> Option<Leader> {
    GROUPS.with(|groups| Some(groups.get(&group)?.latest.last?.leader))
}

/// For a batch that a replica writes, before the buffer has it.
pub fn check_applied(step: &Step) {
    for change in &step.batch.0 {
        if let Change::Put(Table::Meta, key, row) = change
            && let id = group_of(key)
            && *key == MetaKey::Applied(id).encode()
        {
            GROUPS.with(|groups| groups.entry(id).or_default().apply(step, id, decode(row)));
        }
    }
}

/// For a batch that reaches the disk.
pub fn check(step: &Step) {
    let mut appended = None;
    for change in &step.batch.0 {
        let (Change::Put(table, key, _)
        | Change::Delete(table, key)
        | Change::DeleteRange(table, std::ops::Range { start: key, .. })) = change
        else {
            continue;
        };
        if *table == Table::State {
            continue;
        }
        let id = group_of(key);
        let is = |meta: fn(GroupId) -> MetaKey| *table == Table::Meta && *key == meta(id).encode();
        let with_group = |check: &dyn Fn(&mut Group)| GROUPS.with(|groups| check(groups.entry(id).or_default()));
        match change {
            Change::Put(Table::Log, _, row) => {
                let entry = LogEntry::decode(row);
                check_ends_log(step, id, entry.id);
                check_continues_log(step, id, entry.id, appended.replace(entry.id));
                with_group(&|group| group.append(step, id, &entry));
            }
            Change::Put(_, _, row) if is(MetaKey::Vote) => with_group(&|group| group.vote(step, id, decode(row))),
            Change::Put(_, _, row) if is(MetaKey::Purged) => {
                let purged: LogId = decode(row);
                require!(Some(purged) <= step.applied(id), "node {} purges {purged:?} of {id:?} unapplied", step.node);
            }
            Change::Delete(..) if is(MetaKey::Applied) => {
                let node = step.node;
                return with_group(&|group| {
                    require!(!group.latest.members.has_voter(node), "node {node} deletes {id:?}, where it votes");
                });
            }
            Change::DeleteRange(Table::Log, range) if keys::log_index(&range.end).is_none() => {
                let (from, applied) = (keys::log_index(key), step.applied(id).map(|last| last.index));
                require!(from > applied, "node {} truncates applied entries of {id:?}, from {from:?}", step.node);
            }
            Change::Put(..) | Change::Insert(_) | Change::Delete(..) | Change::DeleteRange(..) => {}
        }
    }
}

/// A log grows only at its end, so a node has deleted the entries of a deposed leader from its disk before it appends others. Otherwise they
/// would return after a restart, but only in the short time until the new entries have overwritten them all.
fn check_ends_log(step: &Step, id: GroupId, entry: LogId) {
    if let Some(stored) = step.first_log_id_from(id, entry.index) {
        violated!("node {} appends {entry:?} of {id:?}, but its disk still has {stored:?}", step.node);
    }
}

/// A log has no hole, and its terms never fall. `previous`: the entry before, if it is in the same batch.
fn check_continues_log(step: &Step, id: GroupId, entry: LogId, previous: Option<LogId>) {
    let Some(index) = entry.index.checked_sub(1) else { return };
    let of_snapshot =
        || step.applied(id).filter(|last| last.index >= index).map(|_| LogId { index, ..LogId::default() });
    let previous = previous.or_else(of_snapshot).or_else(|| step.log_id(id, index));
    require!(
        previous.is_some_and(|previous| previous.index == index && previous < entry),
        "node {} appends {entry:?} of {id:?} after {previous:?}",
        step.node
    );
}

impl Group {
    fn vote(&mut self, step: &Step, id: GroupId, vote: Vote) {
        let before = step.meta(MetaKey::Vote(id));
        require!(before <= Some(vote), "node {} goes back from {before:?} to {vote:?} in {id:?}", step.node);
        self.votes.entry(vote.leader).or_default().push(Written::by(step));
    }

    fn append(&mut self, step: &Step, id: GroupId, entry: &LogEntry) {
        if !self.entries.contains_key(&entry.id) {
            self.check_new_entry(id, entry.id);
            if let Payload::Membership(members) = &entry.payload {
                self.memberships.push((entry.id, members.clone()));
            }
        }
        let (payload, copies) = self.entries.entry(entry.id).or_insert_with(|| (entry.payload.clone(), Vec::new()));
        require!(*payload == entry.payload, "{:?} of {id:?} has another content on node {}", entry.id, step.node);
        copies.push(Written::by(step));
    }

    /// A new leader has the flushed votes of a majority, and all committed entries. A deposed one can still write to its own log.
    fn check_new_entry(&self, id: GroupId, entry: LogId) {
        let last = self.latest.last.unwrap_or_default();
        if entry.leader.term == 0 || entry.leader < last.leader {
            return;
        }
        require!(entry.index > last.index, "the leader of {id:?} writes {entry:?}, but {last:?} is committed");
        let votes = self.votes.get(&entry.leader).map_or_default(Vec::as_slice);
        require!(
            entry.leader == last.leader || self.is_on_majority(votes),
            "{:?} leads {id:?} before a majority has flushed its vote",
            entry.leader
        );
    }

    /// A leader counts by the last members in its log, which may not be committed yet.
    fn is_on_majority(&self, copies: &[Written]) -> bool {
        let since = self.latest.members_since.unwrap_or_default();
        let has_flushed = |node: u64| copies.iter().any(|copy| copy.node == node && copy.is_flushed());
        self.memberships.iter().any(|(entry, members)| entry.index >= since.index && members.has_majority(has_flushed))
    }

    fn apply(&mut self, step: &Step, id: GroupId, applied: Applied) {
        let (node, before) = (step.node, step.applied(id));
        require!(before <= applied.last, "the state of {id:?} on node {node} goes back from {before:?}: {applied:?}");
        let Some(last) = applied.last else { return };
        let known = self.committed.len();
        if let Some(committed) = self.committed.get(usize::try_from(last.index).expect("a short log")) {
            return require!(*committed == last, "node {node} applies {last:?} of {id:?}, another {committed:?}");
        }
        let copies = self.entries.get(&last).map_or_default(|(_, copies)| copies.as_slice());
        require!(self.is_on_majority(copies), "node {node} applies {last:?} of {id:?}, which no majority has flushed");
        for index in known as u64..=last.index {
            let entry = step.log_id(id, index);
            require!(
                entry > self.committed.last().copied(),
                "node {node} applies {entry:?} of {id:?} as entry {index}"
            );
            self.committed.extend(entry);
        }
        self.latest = applied;
        // The other replicas repeat these changes, perhaps much later. After a crash, the step can begin with known entries.
        let entries = self.committed.iter().rev().take_while(|entry| Some(**entry) > before);
        clock::check(step, id, entries.map(|entry| &self.entries[entry].0));
        if let GroupId::Shard(shard) = id {
            reservations::check(step, shard);
        }
    }
}
