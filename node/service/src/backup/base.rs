//! Stores the whole state of a group, as of one log entry.

use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use quorate_env::backoff::Backoff;
use quorate_proto::GroupId;
use quorate_raft::groups::{Groups as _, run_blocking};
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::store::MemoryStore;
use quorate_statemachine::transfer::{Position, export};

use super::BackupError;
use super::storage::{Base, Storage, folder};

/// Approximate size of a part, before compression.
const PART_BYTES: usize = 8 << 20;
/// The maximum rate of writing a base, since clients need the disk and the network, too.
const BYTES_PER_SECOND_MAX: usize = 32 << 20;
/// Ratio of the pause after reading a part to the duration of the reading.
const PAUSE_FACTOR: u32 = 3;
const RETRY: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_mins(5));

/// When a group may try again after a failed base.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retry {
    at: tokio::time::Instant,
    backoff: Backoff,
}

impl Retry {
    pub(super) fn after(previous: Option<Self>) -> Self {
        let mut backoff = previous.map_or(RETRY, |previous| previous.backoff);
        Self { at: tokio::time::Instant::now() + backoff.next_delay(), backoff }
    }

    pub(super) fn is_due(&self) -> bool {
        self.at <= tokio::time::Instant::now()
    }
}

/// Writes a base, or leaves nothing of it. Fails if this node does not lead the group any more. Returns the size, too.
pub(super) async fn write_base(
    storage: &Storage,
    groups: &RaftGroups,
    group: GroupId,
) -> Result<(Base, u64), BackupError> {
    // A crash leaves parts, too. They may take the space that this base needs.
    delete_unfinished(storage, groups.node(), group).await;
    let written = write_files(storage, groups, group).await;
    if written.is_err() {
        delete_unfinished(storage, groups.node(), group).await;
    }
    written
}

/// A store that refuses to delete still gets new bases.
async fn delete_unfinished(storage: &Storage, node: u64, group: GroupId) {
    if let Err(error) = storage.delete_unfinished(group, node).await {
        tracing::warn!(group = folder(group), %error, "cannot delete the parts of unfinished bases");
    }
}

async fn write_files(storage: &Storage, groups: &RaftGroups, group: GroupId) -> Result<(Base, u64), BackupError> {
    let state = groups.confirmed_state(group).await?;
    let mut base = Base {
        index: state.index,
        term: state.term,
        at: state.rows.at,
        node: groups.node(),
        parts: 0,
        feature_level: groups.feature_level(),
        initial_shards: groups.shards().initial,
    };
    let (mut next, mut written) = (Some(Position::default()), 0);
    while let Some(position) = next {
        let (rows, start) = (state.rows.clone(), Instant::now());
        let exported = run_blocking(move || export(&rows, &position, PART_BYTES)).await?;
        let (part, after) = exported.map_err(|e| BackupError::Group(e.0))?;
        let pause = (start.elapsed() * PAUSE_FACTOR)
            .max(Duration::from_millis((part.len() * 1000 / BYTES_PER_SECOND_MAX) as u64));
        written += storage.write_base_part(group, &base, base.parts, part).await?;
        base.parts += 1;
        next = after;
        if next.is_some() {
            tokio::time::sleep(pause.saturating_sub(start.elapsed())).await;
        }
        if !groups.leads(group) {
            return Err(BackupError::Group("another node leads the group now, and stores its state".to_owned()));
        }
    }
    storage.write_manifest(group, &base).await?;
    Ok((base, written))
}

/// Writes the empty state before the first log entry of an added shard. With it and its whole log, the shard can be restored as of
/// any time, also one before its first real base.
pub(super) async fn write_origin(
    storage: &Storage,
    groups: &RaftGroups,
    group: GroupId,
) -> Result<(Base, u64), BackupError> {
    let (feature_level, initial_shards) = (groups.feature_level(), groups.shards().initial);
    let base =
        Base { index: 0, term: 0, at: Timestamp(0), node: groups.node(), parts: 1, feature_level, initial_shards };
    let exported = export(&MemoryStore::default(), &Position::default(), PART_BYTES);
    let (part, _) = exported.map_err(|e| BackupError::Group(e.0))?;
    let bytes = storage.write_base_part(group, &base, 0, part).await?;
    storage.write_manifest(group, &base).await?;
    Ok((base, bytes))
}

/// The oldest base that must stay, if older ones can be deleted: to restore each time since `keep_since`.
pub(super) fn oldest_needed(bases: &[Base], keep_since: Timestamp) -> Option<&Base> {
    bases.iter().skip(1).rfind(|base| base.at <= keep_since)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bases_are_kept_as_long_as_a_time_needs_them() {
        let base =
            |at| Base { index: 1, term: 1, at: Timestamp(at), node: 1, parts: 1, feature_level: 1, initial_shards: 1 };
        let bases = [10, 20, 30].map(base);
        let oldest = |since| oldest_needed(&bases, Timestamp(since)).map(|base| base.at.0);
        assert_eq!([5, 10, 19, 20, 29, 30, 99].map(oldest), [None, None, None, Some(20), Some(20), Some(30), Some(30)]);
        assert_eq!(oldest_needed(&bases[..1], Timestamp(99)), None);
    }
}
