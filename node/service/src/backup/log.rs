//! Stores the log of a group that this node leads.

use agentprocess::time::Timestamp;
use quorate_proto::{GroupId, Usage};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::shard::usage;

use super::BackupError;
use super::base::{Retry, write_origin};
use super::storage::{Base, GroupProgress, IntactFiles, Segment, Storage, folder};

/// Approximate size of the entries in one file.
const SEGMENT_BYTES: usize = 4 << 20;

/// What is stored of a group that this node leads.
#[derive(Debug, Default)]
pub(super) struct StoredGroup {
    /// The term in which this node leads. In another term, another node may have stored more.
    pub(super) term: u64,
    /// All complete bases, oldest first.
    pub(super) bases: Vec<Base>,
    /// The stored log has no gap since this entry.
    pub(super) start: u64,
    /// The first entry that is not stored. `None`: nothing is stored yet.
    pub(super) next: Option<u64>,
    /// The point up to which the group can be restored.
    pub(super) progress: Option<GroupProgress>,
    /// The group is an added shard whose empty state is not stored yet. Any other first base would lose the times before it.
    pub(super) needs_origin: bool,
    /// Set if the last base has failed, be it the origin or a later one.
    pub(super) retry: Option<Retry>,
    intact: IntactFiles,
}

/// The segments that continue after the entry `index` without a gap, and the last entry. `segments` must be sorted.
pub(super) fn continuous(index: u64, segments: &[Segment]) -> (Vec<Segment>, u64) {
    let (mut chosen, mut end) = (Vec::new(), index);
    for segment in segments {
        if segment.first <= end + 1 && segment.last > end {
            chosen.push(*segment);
            end = segment.last;
        }
    }
    (chosen, end)
}

/// Refuses a backup that ends after the log of this node.
async fn check_is_not_behind(groups: &RaftGroups, group: GroupId, end: u64) -> Result<(), BackupError> {
    if groups.confirmed_state(group).await?.index < end {
        let group = folder(group);
        return Err(BackupError::Group(format!(
            "the backup of {group} has later data than this node, which was started with an older copy of its data folder; set \
             another backup.url"
        )));
    }
    Ok(())
}

fn log_break(group: GroupId, why: &str) {
    tracing::warn!(group = folder(group), why, "the backup cannot be restored; storing a new base");
}

impl StoredGroup {
    /// Finds what earlier leaders have stored.
    pub(super) async fn find(
        storage: &Storage,
        groups: &RaftGroups,
        (group, term): (GroupId, u64),
        progress: &[GroupProgress],
    ) -> Result<Self, BackupError> {
        let (bases, unreadable) = storage.bases(group).await?;
        for error in unreadable {
            tracing::warn!(%error, "ignoring a base of the backup");
        }
        let progress = progress.iter().find(|progress| progress.group == folder(group)).cloned();
        let Some(newest) = bases.last() else { return Ok(Self { term, progress, ..Self::default() }) };
        let (segments, end) = continuous(newest.index, &storage.segments(group, newest.index).await?);
        check_is_not_behind(groups, group, end).await?;
        let last = match segments.last() {
            Some(segment) => match storage.read_or_damage(|| storage.read_log(group, *segment)).await? {
                Ok(mut entries) => entries.pop(),
                Err(damage) => {
                    log_break(group, &damage.to_string());
                    return Ok(Self { term, bases, ..Self::default() });
                }
            },
            None => None,
        };
        // After a start with an older copy of the data folder, the log of this node does not continue the stored one.
        let own = groups.archived_entries(group, (end, end), 1).await?.and_then(|mut entries| entries.pop());
        let is_same_log = own.is_some_and(|own| last.map_or(own.term == newest.term, |last| last == own));
        let (start, next) = (newest.index + 1, is_same_log.then_some(end + 1));
        Ok(Self { term, bases, start, next, progress, ..Self::default() })
    }

    /// Checks the chain's files. If one is missing or damaged, the group needs a new base. Older bases that are gone no longer count.
    pub(super) async fn check(&mut self, storage: &Storage, group: GroupId) -> Result<(), BackupError> {
        if let Some(next) = self.next
            && self.has_base()
            && let Some(why) = storage.find_break(group, next - 1, &mut self.intact).await?
        {
            log_break(group, &why);
            *self = Self { term: self.term, start: next, next: Some(next), retry: self.retry, ..Self::default() };
        }
        if self.bases.len() > 1 {
            let (whole, known) = (storage.whole_bases(group).await?, self.bases.len());
            self.bases.retain(|base| whole.contains(base));
            if self.bases.len() < known {
                tracing::warn!(group = folder(group), "older bases of the backup are gone, and so are their times");
            }
        }
        Ok(())
    }

    /// Whether the newest base and the log after it have no gap.
    pub(super) fn has_base(&self) -> bool {
        self.bases.last().is_some_and(|base| base.index + 1 >= self.start)
    }

    /// False during the pause after a failed base.
    pub(super) fn may_write_base(&self) -> bool {
        self.retry.as_ref().is_none_or(Retry::is_due)
    }

    /// Starts a longer pause if an attempt to write a base has failed, and ends the pauses otherwise.
    pub(super) fn note_attempt<T>(&mut self, written: &Result<T, BackupError>) {
        self.retry = written.is_err().then(|| Retry::after(self.retry));
    }

    /// Stores the new entries. Then every write that was answered before `through`, a past time, is stored.
    /// `catalog_since`: the earliest time to which the catalog can be restored.
    pub(super) async fn store_log(
        &mut self,
        storage: &Storage,
        groups: &RaftGroups,
        group: GroupId,
        through: Timestamp,
        catalog_since: Option<Timestamp>,
    ) -> Result<u64, BackupError> {
        let state = groups.confirmed_state(group).await?;
        let mut bytes = 0;
        let is_added = matches!(group, GroupId::Shard(shard) if shard >= groups.shards().initial);
        // Only a log with the entry 0 begins with an empty state. That of a restored shard has none.
        let begins_empty =
            is_added && self.bases.is_empty() && groups.archived_entries(group, (0, 0), 1).await?.is_some();
        if begins_empty && self.next.is_none() {
            (self.start, self.next) = (1, Some(1));
        }
        self.needs_origin = begins_empty && self.start == 1;
        while self.next.is_none_or(|next| next <= state.index) {
            let first = self.next.unwrap_or_default();
            let entries = match self.next {
                Some(_) => groups.archived_entries(group, (first, state.index), SEGMENT_BYTES).await?,
                None => None,
            };
            if let Some(entries) = entries {
                bytes += storage.write_log(group, first, &entries).await?;
                self.next = Some(first + entries.len() as u64);
            } else {
                // The log was purged, or nothing is stored yet. Continue after a new base.
                self.start = state.index + 1;
                self.next = Some(self.start);
                self.needs_origin = false;
            }
        }
        // After the log, so that each origin has one.
        if self.needs_origin && self.may_write_base() {
            let written = write_origin(storage, groups, group).await;
            self.note_attempt(&written);
            let (origin, size) = written?;
            self.bases.push(origin);
            self.needs_origin = false;
            bytes += size;
        }
        if let Some(oldest) = self.bases.first().filter(|_| self.has_base()) {
            let used = match group {
                GroupId::Catalog => Some(Vec::new()),
                GroupId::Shard(_) => usage::all(&state.rows).ok(),
            };
            let used = used.map(|all| all.into_iter().fold(Usage::default(), |sum, (_, used)| sum.plus(used)));
            // The origin of an added shard is as old as the backup. So is the base of a group that has had no command yet.
            let has_no_time = oldest.index == 0 || oldest.at == Timestamp::default();
            self.progress = Some(GroupProgress {
                group: folder(group),
                index: state.index,
                through,
                since: if has_no_time { catalog_since.unwrap_or(through) } else { oldest.at },
                open_runs: used.map(|used| used.open_runs),
                stored_bytes: used.map(|used| used.stored_bytes),
            });
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_segments_are_continuous_and_gaps_end_them() {
        let check = |segments: &[(u64, u64)], chosen: &[(u64, u64)]| {
            let mut segments: Vec<_> =
                segments.iter().map(|(first, last)| Segment { last: *last, first: *first }).collect();
            segments.sort();
            let (found, end) = continuous(10, &segments);
            let found: Vec<_> = found.iter().map(|segment| (segment.first, segment.last)).collect();
            assert_eq!((found.as_slice(), end), (chosen, chosen.last().map_or(10, |(_, last)| *last)));
        };
        check(&[], &[]);
        check(&[(12, 20)], &[]);
        check(&[(5, 10), (11, 20), (21, 22), (24, 30)], &[(11, 20), (21, 22)]);
        // Two leaders stored the same entries.
        check(&[(8, 15), (14, 18), (11, 20), (16, 17)], &[(8, 15), (16, 17), (14, 18), (11, 20)]);
        check(&[(15, 18), (11, 20), (21, 25)], &[(11, 20), (21, 25)]);
    }
}
