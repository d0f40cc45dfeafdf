//! The files of a backup. Names and manifests are readable; parts are sealed ([`super::seal`]).
//!
//! ```text
//! CLUSTER/node-1.json                         how far node 1 has stored the groups that it leads
//! CLUSTER/shard-0/base-INDEX-node-1.json      describes a base: the state of the shard as of the log entry INDEX
//! CLUSTER/shard-0/base-INDEX-node-1/000000    its parts
//! CLUSTER/shard-0/log/LAST-from-FIRST         the log entries from FIRST to LAST
//! ```
//!
//! Several nodes can write at the same time, for example after a change of the leader: they never write the same name, and log
//! entries with the same index are equal, since they are committed. Other files are ignored, such as the empty object that the console of
//! S3 creates for a folder.

mod chain;

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use futures_util::TryStreamExt as _;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt as _};
use quorate_env::object_storage::{OpenStore, in_time, listed_in_time};
use quorate_proto::{GroupId, codec};
use quorate_raft::raft::ArchivedEntry;
use quorate_statemachine::catalog::held::SourceRow;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use super::seal::{BackupCipher, SealError};

pub use chain::IntactFiles;

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{0}")]
    Store(#[from] object_store::Error),
    #[error(transparent)]
    Seal(#[from] SealError),
}

/// The state of a group as of one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Base {
    pub index: u64,
    pub term: u64,
    /// The group's time as of this entry.
    #[serde(with = "rfc3339")]
    pub at: Timestamp,
    /// The node that wrote it.
    pub node: u64,
    pub parts: u32,
    pub feature_level: u32,
    /// The number of shards with which the cluster was created. The homes of request ids depend on it.
    pub initial_shards: u16,
}

/// Log entries in one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Segment {
    pub last: u64,
    pub first: u64,
}

/// How far a node has stored the groups that it leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeProgress {
    pub node: u64,
    pub groups: Vec<GroupProgress>,
    /// The node's `public_url`. A restored cluster asks there whether this one still runs. Release 0.4.0 does not store it.
    pub address: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupProgress {
    /// The group's folder, such as `catalog` or `shard-0`.
    pub group: String,
    /// The last stored log entry.
    pub index: u64,
    /// Every write that was answered before this time is stored.
    #[serde(with = "rfc3339")]
    pub through: Timestamp,
    /// The group can be restored as of any time since then.
    #[serde(with = "rfc3339")]
    pub since: Timestamp,
    /// The number of open runs as of the last stored entry. Backups of release 896ce22 have no numbers.
    pub open_runs: Option<u64>,
    /// Size of all runs and files, open or not.
    pub stored_bytes: Option<u64>,
}

/// A readable file: its content, and a checksum that nobody can compute without the key.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Signed {
    content: Box<RawValue>,
    key_id: Option<String>,
    checksum: String,
}

/// The keys whose readable files are accepted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keys {
    Own,
    /// Also accept files whose checksum this node cannot check. They may stop a release, but nothing is restored from them.
    Any,
}

/// The backup of one cluster.
#[derive(Clone)]
pub struct Storage {
    store: Arc<dyn ObjectStore>,
    seal: Arc<BackupCipher>,
    cluster: String,
    /// The store's URL, set by [`Self::with_url`].
    url: Option<String>,
    /// Opens the other stores of the cluster's history. Set by [`Self::with_opener`].
    opener: Option<OpenStore>,
}

pub fn folder(group: GroupId) -> String {
    match group {
        GroupId::Catalog => "catalog".to_owned(),
        GroupId::Shard(number) => format!("shard-{number}"),
    }
}

impl Base {
    fn name(&self, group: GroupId) -> String {
        format!("{}/base-{:020}-node-{}", folder(group), self.index, self.node)
    }
}

impl Segment {
    fn name(self, group: GroupId) -> String {
        format!("{}/log/{:020}-from-{:020}", folder(group), self.last, self.first)
    }

    fn parse(name: &str) -> Option<Self> {
        let (last, first) = name.split_once("-from-")?;
        Some(Self { last: last.parse().ok()?, first: first.parse().ok()? })
    }
}

/// The ids of the clusters in a store. Ignores other folders, such as `lost+found`.
pub async fn clusters(store: &dyn ObjectStore) -> Result<Vec<String>, StorageError> {
    let folders = listed_in_time(store.list_with_delimiter(None)).await?.common_prefixes;
    let names = folders.iter().filter_map(Path::filename);
    Ok(names.filter(|name| uuid::Uuid::try_parse(name).is_ok()).map(str::to_owned).collect())
}

impl Storage {
    pub fn new(store: Arc<dyn ObjectStore>, seal: Arc<BackupCipher>, cluster: String) -> Self {
        Self { store, seal, cluster, url: None, opener: None }
    }

    /// Sets the store's URL for a restore or a recovery. The new cluster looks there again before its release.
    #[must_use]
    pub fn with_url(self, url: &str) -> Self {
        Self { url: Some(url.to_owned()), ..self }
    }

    /// Lets a restore or a recovery open the other stores of the cluster's history.
    #[must_use]
    pub fn with_opener(self, opener: OpenStore) -> Self {
        Self { opener: Some(opener), ..self }
    }

    pub fn url(&self) -> Option<&str> {
        self.url.as_deref()
    }

    pub(super) fn opener(&self) -> Option<&OpenStore> {
        self.opener.as_ref()
    }

    pub(super) fn store(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.store)
    }

    /// Returns another cluster's backup in the same store.
    pub(super) fn of_cluster(&self, cluster: &str) -> Self {
        Self { cluster: cluster.to_owned(), ..self.clone() }
    }

    /// Returns a related cluster's backup in another store, with the same keys.
    pub(super) fn relative(&self, store: &Arc<dyn ObjectStore>, url: &str, cluster: &str) -> Self {
        Self { store: Arc::clone(store), url: Some(url.to_owned()), cluster: cluster.to_owned(), ..self.clone() }
    }

    /// Where the backup is, and how far it goes now. `None` without a URL.
    pub async fn source(&self) -> Result<Option<SourceRow>, StorageError> {
        let Some(url) = self.url.clone() else { return Ok(None) };
        let stored = self.progress().await?.into_iter().map(|group| (group.group, (group.index, group.through)));
        Ok(Some(SourceRow { url, cluster: self.cluster.clone(), stored: stored.collect() }))
    }

    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    fn path(&self, name: &str) -> Path {
        Path::from(self.full_name(name))
    }

    fn full_name(&self, name: &str) -> String {
        format!("{}/{name}", self.cluster)
    }

    /// Compresses and encrypts on a thread of its own. Returns the size of the file.
    async fn write(&self, name: String, content: Vec<u8>) -> Result<u64, StorageError> {
        let (seal, full_name) = (Arc::clone(&self.seal), self.full_name(&name));
        let sealed = quorate_env::task::spawn_blocking(move || seal.seal(&full_name, &content)).await;
        let sealed = sealed.map_err(|_| SealError::Damaged(name.clone()))??;
        let bytes = sealed.len() as u64;
        in_time(self.store.put(&self.path(&name), sealed.into())).await?;
        Ok(bytes)
    }

    async fn read(&self, name: &str) -> Result<Vec<u8>, StorageError> {
        let sealed = in_time(async { self.store.get(&self.path(name)).await?.bytes().await }).await?;
        Ok(self.seal.open(&self.full_name(name), &sealed)?)
    }

    async fn write_readable(&self, name: &str, content: &impl Serialize) -> Result<(), StorageError> {
        let damaged = |_| SealError::Damaged(name.to_owned());
        let content = serde_json::value::to_raw_value(content).map_err(damaged)?;
        let checksum = self.seal.sign(&self.full_name(name), content.get());
        let signed = Signed { content, key_id: self.seal.key_id(), checksum };
        let text = serde_json::to_vec(&signed).map_err(damaged)?;
        in_time(self.store.put(&self.path(name), text.into())).await?;
        Ok(())
    }

    async fn read_readable<T: DeserializeOwned>(&self, name: &str, keys: Keys) -> Result<T, StorageError> {
        let (text, full_name) =
            (in_time(async { self.store.get(&self.path(name)).await?.bytes().await }).await?, self.full_name(name));
        let damaged = |_| SealError::Damaged(full_name.clone());
        let signed: Signed = serde_json::from_slice(&text).map_err(damaged)?;
        let content = || serde_json::from_str(signed.content.get()).map_err(damaged);
        match (self.seal.with_id(signed.key_id.as_deref()), &signed.key_id) {
            (Some(seal), _) if signed.checksum == seal.sign(&full_name, signed.content.get()) => Ok(content()?),
            (Some(_), _) => Err(SealError::Damaged(full_name).into()),
            (None, _) if keys == Keys::Any => Ok(content()?),
            (None, None) => Err(SealError::NotEncrypted(full_name).into()),
            (None, Some(_)) if self.seal.key_id().is_none() => Err(SealError::NoKey(full_name).into()),
            (None, Some(_)) => Err(SealError::OtherKey(full_name).into()),
        }
    }

    pub async fn write_base_part(
        &self,
        group: GroupId,
        base: &Base,
        part: u32,
        content: Vec<u8>,
    ) -> Result<u64, StorageError> {
        self.write(format!("{}/{part:06}", base.name(group)), content).await
    }

    pub async fn read_base_part(&self, group: GroupId, base: &Base, part: u32) -> Result<Vec<u8>, StorageError> {
        self.read(&format!("{}/{part:06}", base.name(group))).await
    }

    /// Completes a base. Without its manifest, its parts are ignored.
    pub async fn write_manifest(&self, group: GroupId, base: &Base) -> Result<(), StorageError> {
        self.write_readable(&format!("{}.json", base.name(group)), base).await
    }

    /// The complete bases of a group, oldest first, and those that cannot be read.
    pub async fn bases(&self, group: GroupId) -> Result<(Vec<Base>, Vec<StorageError>), StorageError> {
        let (mut bases, mut unreadable) = (Vec::new(), Vec::new());
        for file in listed_in_time(self.store.list_with_delimiter(Some(&self.path(&folder(group))))).await?.objects {
            let name = file.location.filename().unwrap_or_default();
            if !name.starts_with("base-") || file.location.extension() != Some("json") {
                continue;
            }
            match self.read_readable::<Base>(&format!("{}/{name}", folder(group)), Keys::Own).await {
                Ok(base) => bases.push(base),
                // Deleted since it was listed.
                Err(StorageError::Store(object_store::Error::NotFound { .. })) => {}
                Err(error @ StorageError::Store(_)) => return Err(error),
                Err(error @ StorageError::Seal(_)) => unreadable.push(error),
            }
        }
        bases.sort_by_key(|base| (base.index, base.node));
        Ok((bases, unreadable))
    }

    pub async fn write_log(&self, group: GroupId, first: u64, entries: &[ArchivedEntry]) -> Result<u64, StorageError> {
        let segment = Segment { first, last: first + entries.len() as u64 - 1 };
        self.write(segment.name(group), codec::encode(&entries)).await
    }

    pub async fn read_log(&self, group: GroupId, segment: Segment) -> Result<Vec<ArchivedEntry>, StorageError> {
        let name = segment.name(group);
        let entries: Option<Vec<ArchivedEntry>> = codec::decode(&self.read(&name).await?).ok();
        let complete = entries.filter(|entries| segment.first + entries.len() as u64 == segment.last + 1);
        Ok(complete.ok_or_else(|| SealError::Damaged(self.full_name(&name)))?)
    }

    /// The log files with entries after `index`, in their order.
    pub async fn segments(&self, group: GroupId, index: u64) -> Result<Vec<Segment>, StorageError> {
        Ok(self.log_files(group, index).await?.into_keys().collect())
    }

    async fn log_files(&self, group: GroupId, index: u64) -> Result<BTreeMap<Segment, ObjectMeta>, StorageError> {
        let log = self.path(&format!("{}/log", folder(group)));
        let offset = self.path(&format!("{}/log/{:020}", folder(group), index.saturating_add(1)));
        let files: Vec<_> = listed_in_time(self.store.list_with_offset(Some(&log), &offset).try_collect()).await?;
        Ok(files.into_iter().filter_map(|file| Some((Segment::parse(file.location.filename()?)?, file))).collect())
    }

    pub async fn write_progress(&self, progress: &NodeProgress) -> Result<(), StorageError> {
        self.write_readable(&format!("node-{}.json", progress.node), progress).await
    }

    /// The latest progress of each group. Ignores files that cannot be read, such as those with another key.
    pub async fn progress(&self) -> Result<Vec<GroupProgress>, StorageError> {
        self.progress_until(Timestamp(i64::MAX), Keys::Own).await
    }

    /// Reads the progress whatever its key, for a restored cluster that looks for the old one. The key can differ, as after a leak.
    pub(super) async fn progress_with_any_key(&self) -> Result<Vec<GroupProgress>, StorageError> {
        self.progress_until(Timestamp(i64::MAX), Keys::Any).await
    }

    /// Like [`Self::progress`], without claims about the future. They are from a clock that was ahead, and would cover later writes.
    pub async fn credible_progress(&self, now: Timestamp) -> Result<Vec<GroupProgress>, StorageError> {
        // Far more than the clocks of healthy nodes differ.
        const SKEW_MAX: Span = Span(60_000);
        self.progress_until(now.plus(SKEW_MAX), Keys::Own).await
    }

    /// The `public_url` of each node, whichever key it had.
    pub async fn addresses(&self) -> Result<Vec<String>, StorageError> {
        Ok(self.progress_of_nodes(Keys::Any).await?.into_iter().filter_map(|node| node.address).collect())
    }

    async fn progress_of_nodes(&self, keys: Keys) -> Result<Vec<NodeProgress>, StorageError> {
        let mut files = listed_in_time(self.store.list_with_delimiter(Some(&self.path("")))).await?.objects;
        files.retain(|file| file.location.extension() == Some("json"));
        let names = files.iter().filter_map(|file| file.location.filename()).filter(|name| name.starts_with("node-"));
        let reads: Vec<_> = names.map(|name| self.read_readable::<NodeProgress>(name, keys)).collect();
        let mut nodes = Vec::new();
        for read in futures_util::future::join_all(reads).await {
            match read {
                Ok(progress) => nodes.push(progress),
                // Deleted since it was listed.
                Err(StorageError::Store(object_store::Error::NotFound { .. })) => {}
                Err(error @ StorageError::Store(_)) => return Err(error),
                Err(StorageError::Seal(error)) => {
                    tracing::debug!(%error, "cannot read the progress of a node's backup");
                }
            }
        }
        Ok(nodes)
    }

    async fn progress_until(&self, end: Timestamp, keys: Keys) -> Result<Vec<GroupProgress>, StorageError> {
        let mut latest: Vec<GroupProgress> = Vec::new();
        for NodeProgress { groups, .. } in self.progress_of_nodes(keys).await? {
            for group in groups.into_iter().filter(|group| group.through <= end) {
                match latest.iter_mut().find(|other| other.group == group.group) {
                    Some(other) if (other.index, other.through) < (group.index, group.through) => *other = group,
                    Some(_) => {}
                    None => latest.push(group),
                }
            }
        }
        Ok(latest)
    }

    /// Deletes the bases before `oldest`, and the log files before it. Unfinished bases are deleted a day after their last part:
    /// until then, another node may still write them.
    pub async fn delete_before(&self, group: GroupId, oldest: &Base, now: Timestamp) -> Result<usize, StorageError> {
        const DAY_MS: i64 = 24 * 3_600_000;
        let (prefix, first_log) = (self.path(&folder(group)), format!("log/{:020}", oldest.index));
        let (first_base, prefix_text) = (format!("base-{:020}", oldest.index), format!("{prefix}/"));
        let files: Vec<_> = listed_in_time(self.store.list(Some(&prefix)).try_collect()).await?;
        let is_old = |file: &ObjectMeta| {
            let name = file.location.as_ref().strip_prefix(&prefix_text).unwrap_or_default();
            let unused_since = now.0 - file.last_modified.timestamp_millis();
            (name.strip_prefix("log/").and_then(Segment::parse).is_some() && name < first_log.as_str())
                || (name.starts_with("base-") && name < first_base.as_str() && unused_since > DAY_MS)
        };
        // Manifests first, so that no base has a manifest but misses parts.
        let mut old: Vec<_> = files.iter().filter(|file| is_old(file)).map(|file| file.location.clone()).collect();
        old.sort_by_key(|path| path.extension() != Some("json"));
        for path in &old {
            self.delete(path).await?;
        }
        Ok(old.len())
    }

    async fn delete(&self, path: &Path) -> Result<(), StorageError> {
        match in_time(self.store.delete(path)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

/// The RFC 3339 form of times in the backup's readable files.
mod rfc3339 {
    use serde::de::Error as _;

    use super::{Deserialize, Deserializer, Serializer, Timestamp};

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde calls it with a reference")]
    pub fn serialize<S: Serializer>(at: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(at)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
        let text = String::deserialize(deserializer)?;
        Timestamp::parse(&text).ok_or_else(|| D::Error::custom(format!("{text} is not a time")))
    }
}
