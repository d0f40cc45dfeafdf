//! The chain of a group: its newest base, and the log files after it. A restore of the latest state reads exactly these.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use futures_util::TryStreamExt as _;
use object_store::{ObjectMeta, ObjectStoreExt as _};
use quorate_env::object_storage::{in_time, listed_in_time};
use quorate_env::task::spawn_blocking;
use quorate_proto::GroupId;

use super::{Base, Keys, Storage, StorageError, folder};
use crate::backup::log::continuous;
use crate::backup::seal::SealError;

/// One check of a group starts no further read after this time, since the log waits for it. The next check continues.
const CHECK_TIME_MAX: Duration = Duration::from_secs(5);

/// The files of a chain that were read and are intact: name, size and time of the last change.
#[derive(Debug, Default)]
pub struct IntactFiles(BTreeSet<(String, u64, i64)>);

fn version(file: &ObjectMeta) -> (String, u64, i64) {
    (file.location.to_string(), file.size, file.last_modified.timestamp_micros())
}

impl Storage {
    /// The files to restore a group up to this log entry. `None`: some are missing.
    async fn chain(&self, group: GroupId, index: u64) -> Result<Option<Vec<ObjectMeta>>, StorageError> {
        let Some(base) = self.bases(group).await?.0.pop() else { return Ok(None) };
        let parts = self.parts(group, &base).await?;
        let mut log = self.log_files(group, base.index).await?;
        let (segments, end) = continuous(base.index, &log.keys().copied().collect::<Vec<_>>());
        let is_complete = parts.len() >= base.parts as usize && end >= index;
        let log = segments.iter().filter_map(|segment| log.remove(segment));
        Ok(is_complete.then(|| parts.into_iter().chain(log).collect()))
    }

    async fn parts(&self, group: GroupId, base: &Base) -> Result<Vec<ObjectMeta>, StorageError> {
        let mut parts =
            listed_in_time(self.store.list_with_delimiter(Some(&self.path(&base.name(group))))).await?.objects;
        let number = |file: &ObjectMeta| file.location.filename()?.parse::<u32>().ok();
        parts.retain(|file| number(file).is_some_and(|number| number < base.parts));
        Ok(parts)
    }

    /// The bases after the last one that lacks a part, oldest first. A restore to a time just after that one would fail.
    pub async fn whole_bases(&self, group: GroupId) -> Result<Vec<Base>, StorageError> {
        let mut whole = Vec::new();
        for base in self.bases(group).await?.0.into_iter().rev() {
            if self.parts(group, &base).await?.len() < base.parts as usize {
                break;
            }
            whole.insert(0, base);
        }
        Ok(whole)
    }

    /// Returns since when the store has a base of each group that has reported its progress. `None` if one has none.
    pub async fn restorable_since(&self) -> Result<Option<Timestamp>, StorageError> {
        let (progress, mut since) = (self.progress().await?, None);
        let groups = std::iter::once(GroupId::Catalog).chain((0..u16::MAX).map(GroupId::Shard));
        for group in groups {
            let Some(reported) = progress.iter().find(|of| of.group == folder(group)) else { break };
            let Some(oldest) = self.whole_bases(group).await?.into_iter().next() else { return Ok(None) };
            // A group has no time before its first command.
            since = since.max(Some(if oldest.at == Timestamp::default() { reported.since } else { oldest.at }));
        }
        Ok(since)
    }

    /// Term and index of the last entry in the chain. `None` without a base that this key can read.
    pub async fn last_entry(&self, group: GroupId) -> Result<Option<(u64, u64)>, StorageError> {
        let Some(base) = self.bases(group).await?.0.pop() else { return Ok(None) };
        let (segments, end) = continuous(base.index, &self.segments(group, base.index).await?);
        let Some(segment) = segments.last() else { return Ok(Some((base.term, end))) };
        match self.read_log(group, *segment).await {
            // The restore reports the damage.
            Err(StorageError::Seal(_)) => Ok(Some((base.term, end))),
            entries => Ok(Some((entries?.last().map_or(base.term, |entry| entry.term), end))),
        }
    }

    /// Fails if the newest base of the catalog has a key that this node lacks. The keys of the other nodes could not
    /// restore what this one stores.
    pub async fn check_key(&self) -> Result<(), StorageError> {
        let listed = listed_in_time(self.store.list_with_delimiter(Some(&self.path("catalog")))).await?.objects;
        let names = listed.iter().filter_map(|file| file.location.filename());
        let Some(newest) = names.filter(|name| name.starts_with("base-")).max() else { return Ok(()) };
        match self.read_readable::<Base>(&format!("catalog/{newest}"), Keys::Own).await {
            Err(error @ StorageError::Seal(SealError::OtherKey(_) | SealError::NoKey(_))) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Whether a node has begun its backup lately, and has not reported all groups yet.
    pub async fn is_starting(&self) -> Result<bool, StorageError> {
        const LATELY_MS: i64 = 300_000;
        let listed = listed_in_time(self.store.list_with_delimiter(Some(&self.path("")))).await?;
        let now = quorate_env::clock::system_time().0;
        let is_running = listed.objects.is_empty()
            || listed.objects.iter().any(|file| now - file.last_modified.timestamp_millis() < LATELY_MS);
        let is_complete = self.progress().await?.len() >= listed.common_prefixes.len().max(2);
        Ok(is_running && !is_complete && self.check_key().await.is_ok())
    }

    /// Whether the files are there to restore a group up to this log entry. Reads only their names.
    pub async fn holds(&self, group: GroupId, index: u64) -> Result<bool, StorageError> {
        Ok(self.chain(group, index).await?.is_some())
    }

    /// Why a group cannot be restored up to this log entry. Reads the files that are new or have changed, the latest first.
    pub async fn find_break(
        &self,
        group: GroupId,
        index: u64,
        intact: &mut IntactFiles,
    ) -> Result<Option<String>, StorageError> {
        let Some(files) = self.chain(group, index).await? else { return Ok(Some("files are missing".to_owned())) };
        let present: BTreeSet<_> = files.iter().map(version).collect();
        intact.0.retain(|file| present.contains(file));
        let start = Instant::now();
        for file in files.iter().rev() {
            if start.elapsed() < CHECK_TIME_MAX && !intact.0.contains(&version(file)) {
                if let Err(damage) = self.read_or_damage(|| self.verify(file)).await? {
                    return Ok(Some(damage.to_string()));
                }
                intact.0.insert(version(file));
            }
        }
        Ok(None)
    }

    async fn verify(&self, file: &ObjectMeta) -> Result<(), StorageError> {
        let sealed = in_time(async { self.store.get(&file.location).await?.bytes().await }).await?;
        let (seal, name) = (Arc::clone(&self.seal), file.location.to_string());
        let opened = spawn_blocking(move || seal.open(&name, &sealed).map(drop)).await;
        Ok(opened.map_err(|_| SealError::Damaged(file.location.to_string()))??)
    }

    /// Tells a bad file from a bad store. The inner error: the file cannot be read twice, although others can.
    pub async fn read_or_damage<T, F: Future<Output = Result<T, StorageError>>>(
        &self,
        read: impl Fn() -> F,
    ) -> Result<Result<T, StorageError>, StorageError> {
        if let Ok(content) = read().await {
            return Ok(Ok(content));
        }
        self.progress().await?;
        Ok(read().await)
    }

    /// Deletes the parts of the bases that this node has not finished. It must not be writing one of this group.
    pub async fn delete_unfinished(&self, group: GroupId, node: u64) -> Result<(), StorageError> {
        let listed = listed_in_time(self.store.list_with_delimiter(Some(&self.path(&folder(group))))).await?;
        let own = format!("-node-{node}");
        for base in listed.common_prefixes.iter().filter(|base| base.as_ref().ends_with(&own)) {
            let manifest = format!("{base}.json");
            if listed.objects.iter().all(|file| file.location.as_ref() != manifest) {
                let parts: Vec<_> = listed_in_time(self.store.list(Some(base)).try_collect()).await?;
                for part in parts {
                    self.delete(&part.location).await?;
                }
            }
        }
        Ok(())
    }
}
