//! Keys of the engine. They start with the group, so that the rows of a group are adjacent.
//!
//! | Table | Key | Value |
//! |---|---|---|
//! | log | group, index | checksum, then a Raft entry ([`quorate_raft::raft`]) |
//! | state | group, generation, key of the state machine | row of the state machine |
//! | meta | `ff ff`, `s` | feature level, release, node, shards ([`quorate_raft::raft`]) |
//! | meta | `ff ff`, `f` | the node's part in creating its cluster, and its membership ([`quorate_cluster::cluster`]) |
//! | meta | `ff ff`, `b` | random id of a single node's data folder, for its backups |
//! | meta | `ff ff`, `k` | the private key with which the node proves its number ([`quorate_cluster::peers`]) |
//! | meta | `ff ff`, `w` | why the node has stopped with writes that the other nodes have lost |
//! | meta | `ff ff`, `r` | the id of the node's cluster, and which restored cluster has replaced it |
//! | meta | `ff ff`, `x` | group and log index of the last deletion of data |
//! | meta | `ff ff`, `y` | the last deletion that the files no longer contain, and since when |
//! | meta | group, `t` | log ids of the first entries of the last leaders |
//! | meta | group, `v` | Raft vote |
//! | meta | group, `p` | log id of the last purged entry |
//! | meta | group, `a` | last applied log id, membership, generation |
//! | meta | group, `c` | why the state differs from the majority's ([`quorate_raft::raft`]) |
//! | meta | group, `d` | end of the log of a replica that moved to another node, after its rows were deleted |
//! | meta | group, `1` | the unapplied log of a replica that waits for its migration from format 1 |
//! | meta | group, `m` | rank of the log before that migration |
//!
//! All numbers are big-endian. A group has two bytes: 0 for the catalog, k + 1 for shard k. An index has eight bytes, a
//! generation four. A snapshot is written as a new generation, which then replaces the old one in one batch.

use std::ops::Range;

use quorate_proto::GroupId;
use quorate_statemachine::shard;

/// Prefix of keys that belong to no group. [`SHARDS_MAX`] keeps it free.
const NO_GROUP: [u8; 2] = [0xff; 2];

/// Position of the state machine's tag in a state key, after the group and the generation.
const TAG: usize = 6;

pub const SHARDS_MAX: u16 = 4096;

/// A key of [`Table::Meta`](super::Table::Meta).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetaKey {
    Store,
    Bootstrap,
    DataFolder,
    NodeKey,
    /// The other nodes have lost writes that this one has. It starts again only after a recovery.
    Diverged,
    LastDeletion,
    LastScrub,
    /// A key that exists only during a recovery, in the store with the end of the backup.
    Recovery,
    /// A restored cluster has taken over the stores of this node's cluster.
    Replaced,
    /// The id of that cluster.
    Successor,
    /// When this machine has booted, by the time of the cluster.
    BootTime,
    FirstEntries(GroupId),
    /// A random mark for each of the last terms, which its leader has drawn.
    TermMarks(GroupId),
    Vote(GroupId),
    Purged(GroupId),
    Applied(GroupId),
    /// The state differs from the majority's. The replica never starts again.
    Corrupt(GroupId),
    /// The replica moved to another node, and its rows were deleted.
    DeletedLog(GroupId),
    PendingMigration(GroupId),
    /// A candidate whose log ends before this id gets no vote.
    MigratedLog(GroupId),
}

impl MetaKey {
    pub fn encode(self) -> Vec<u8> {
        let (group, tag) = match self {
            Self::Store => (NO_GROUP, b's'),
            Self::Bootstrap => (NO_GROUP, b'f'),
            Self::DataFolder => (NO_GROUP, b'b'),
            Self::NodeKey => (NO_GROUP, b'k'),
            Self::Diverged => (NO_GROUP, b'w'),
            Self::LastDeletion => (NO_GROUP, b'x'),
            Self::LastScrub => (NO_GROUP, b'y'),
            Self::Recovery => (NO_GROUP, b'R'),
            Self::Replaced => (NO_GROUP, b'r'),
            Self::Successor => (NO_GROUP, b'U'),
            Self::BootTime => (NO_GROUP, b'T'),
            Self::TermMarks(group) => (group_bytes(group), b'h'),
            Self::FirstEntries(group) => (group_bytes(group), b't'),
            Self::Vote(group) => (group_bytes(group), b'v'),
            Self::Purged(group) => (group_bytes(group), b'p'),
            Self::Applied(group) => (group_bytes(group), b'a'),
            Self::Corrupt(group) => (group_bytes(group), b'c'),
            Self::DeletedLog(group) => (group_bytes(group), b'd'),
            Self::PendingMigration(group) => (group_bytes(group), b'1'),
            Self::MigratedLog(group) => (group_bytes(group), b'm'),
        };
        vec![group[0], group[1], tag]
    }
}

pub fn log(group: GroupId, index: u64) -> Vec<u8> {
    [&group_bytes(group)[..], &index.to_be_bytes()].concat()
}

pub fn log_index(key: &[u8]) -> Option<u64> {
    key.get(2..)?.try_into().ok().map(u64::from_be_bytes)
}

/// Log entries from `start` to before `end`. `None`: to the last entry.
pub fn log_range(group: GroupId, start: u64, end: Option<u64>) -> Range<Vec<u8>> {
    let end = end.map_or_else(|| group_end(group), |end| log(group, end));
    log(group, start)..end
}

pub fn state_prefix(group: GroupId, generation: u32) -> Vec<u8> {
    [&group_bytes(group)[..], &generation.to_be_bytes()].concat()
}

/// Whether this row of the state belongs to a queue. Only shards have queues: the catalog uses the same tags for other rows.
pub fn is_in_queue(key: &[u8]) -> bool {
    !key.starts_with(&group_bytes(GroupId::Catalog)) && key.get(TAG).is_some_and(|tag| shard::keys::is_queue(*tag))
}

/// Whether this is the [`MetaKey::Applied`] of a shard.
pub(super) fn is_applied_of_shard(key: &[u8]) -> bool {
    matches!(*key, [first, second, b'a'] if ![NO_GROUP, group_bytes(GroupId::Catalog)].contains(&[first, second]))
}

/// Whether all state keys in the range have the same tag.
pub fn has_one_tag(range: &Range<Vec<u8>>) -> bool {
    range.start.len() > TAG && range.end <= next_tag(&range.start)
}

/// The first possible state key with another tag after this one.
pub fn next_tag(key: &[u8]) -> Vec<u8> {
    let mut next = key[..key.len().min(TAG + 1)].to_vec();
    while let Some(last) = next.pop() {
        if last < u8::MAX {
            next.push(last + 1);
            break;
        }
    }
    next
}

/// All keys in the generations from `start` to before `end`. `None`: to the last generation.
pub fn generations(group: GroupId, start: u32, end: Option<u32>) -> Range<Vec<u8>> {
    let end = end.map_or_else(|| group_end(group), |end| state_prefix(group, end));
    state_prefix(group, start)..end
}

fn group_bytes(group: GroupId) -> [u8; 2] {
    match group {
        GroupId::Catalog => [0; 2],
        GroupId::Shard(number) => number.saturating_add(1).to_be_bytes(),
    }
}

/// The first possible key after those of the group: the prefix of the next group.
fn group_end(group: GroupId) -> Vec<u8> {
    let number = u16::from_be_bytes(group_bytes(group));
    number.saturating_add(1).to_be_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meta_keys_differ() {
        let groups = [GroupId::Catalog, GroupId::Shard(0), GroupId::Shard(SHARDS_MAX - 1)];
        let mut all = vec![MetaKey::Store, MetaKey::Bootstrap, MetaKey::DataFolder, MetaKey::NodeKey];
        let of = |g: GroupId| {
            [MetaKey::Vote(g), MetaKey::Purged(g), MetaKey::Applied(g), MetaKey::Corrupt(g), MetaKey::DeletedLog(g)]
        };
        all.extend(groups.into_iter().flat_map(of));
        let mut bytes: Vec<_> = all.iter().map(|key| key.encode()).collect();
        bytes.sort();
        bytes.dedup();
        assert_eq!(bytes.len(), all.len());
    }

    #[test]
    fn ranges_with_one_tag_are_recognized() {
        let key = |tag: u8, rest: &[u8]| [&state_prefix(GroupId::Shard(0), 255), [tag].as_slice(), rest].concat();
        assert!(has_one_tag(&(key(0x30, b"a")..key(0x30, b"b"))) && has_one_tag(&(key(0x30, b"")..key(0x31, b""))));
        assert!(!has_one_tag(&(key(0x30, b"")..key(0x31, b"a"))));
        assert!(!has_one_tag(&generations(GroupId::Shard(0), 1, Some(2))), "all rows of a generation");
        assert_eq!(next_tag(&key(0xff, b"a")), state_prefix(GroupId::Shard(0), 256)[..5].to_vec());
    }

    #[test]
    fn ranges_contain_only_their_group() {
        let (one, two) = (GroupId::Shard(0), GroupId::Shard(1));
        let range = log_range(one, 0, None);
        assert!(range.contains(&log(one, 0)) && range.contains(&log(one, u64::MAX)) && !range.contains(&log(two, 0)));
        assert_eq!(log_index(&log(one, 513)), Some(513));
        let range = log_range(one, 3, Some(5));
        assert!(range.contains(&log(one, 4)) && !range.contains(&log(one, 5)) && !range.contains(&log(one, 2)));
        let range = generations(one, 1, None);
        assert!(range.contains(&state_prefix(one, u32::MAX)) && !range.contains(&state_prefix(one, 0)));
        assert!(!range.contains(&state_prefix(two, 0)));
        // The number of the next group has another first byte.
        let (last, next) = (GroupId::Shard(254), GroupId::Shard(255));
        let range = log_range(last, 0, None);
        assert!(range.contains(&log(last, u64::MAX)) && !range.contains(&log(next, 0)));
    }
}
