//! Opens files by signed URL (FILE-URL, FILE-VERIFY).

use std::future::ready;
use std::sync::Arc;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use quorate_env::fair_semaphore::FairPermits;
use quorate_env::object_storage::STORED_PART_BYTES;
use quorate_proto::ask;
use quorate_proto::shard::FileCheck;
use quorate_proto::{FileId, FilePart, GroupId, Refusal};

use super::upload_store::unavailable;
use super::url::UrlQuery;
use crate::api::envelope::retry;
use crate::api::sha256::Sha256;
use crate::api::signing::keys::KeyUse;
use crate::api::{Api, PERMIT_WAIT};

pub struct FileBody {
    /// A label, never a path.
    pub file_name: String,
    pub content_type: String,
    /// The file's length, in bytes.
    pub length: u64,
    /// The bytes. Each part is only read when it is polled.
    pub parts: BoxStream<'static, Result<Vec<u8>, FileError>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileError {
    /// This cluster did not sign the URL, or the URL was changed.
    NotSigned,
    /// The client can read the run again to get a new URL.
    Expired,
    Missing,
    /// The stored bytes no longer match the recorded hash.
    Damaged,
    Unavailable(String),
}

impl From<Refusal> for FileError {
    fn from(e: Refusal) -> Self {
        Self::Unavailable(e.message)
    }
}

impl Api {
    /// The file at `{public_url}/files/{id}?{query}`.
    pub async fn file(self: &Arc<Self>, id: &str, query: &str) -> Result<FileBody, FileError> {
        let query = UrlQuery::parse(query).ok_or(FileError::NotSigned)?;
        let key = self.find_key(query.key).await?;
        // The client can read the run again here, too.
        self.check_withdrawn(query.key, KeyUse::URL).map_err(|_| FileError::Expired)?;
        let key = key.ok_or(FileError::NotSigned)?;
        if !query.is_signed(&key, id) {
            return Err(FileError::NotSigned);
        }
        if self.clock.now() >= query.expires {
            return Err(FileError::Expired);
        }
        let file: FileId = id.parse().map_err(|_| FileError::Missing)?;
        if !self.shard_exists(file.0.shard).await? {
            return Err(FileError::Missing);
        }
        let permits = self.download_permits(&query.org, id).await?;
        let mut download = Download::new(self, query.org, file);
        let first = self.unless_removed(download.part(0)).await??;
        let length = if first.next.is_none() { first.bytes.len() as u64 } else { download.verified_length().await? };
        let rest = stream::try_unfold((download, first.next, permits), |(mut download, next, permits)| async move {
            let Some(chunk) = next else { return Ok(None) };
            let part = download.part(chunk).await?;
            Ok(Some((part.bytes, (download, part.next, permits))))
        });
        let parts = stream::once(ready(Ok(first.bytes))).chain(rest).boxed();
        Ok(FileBody { file_name: first.file_name, content_type: first.content_type, length, parts })
    }

    /// Hold them until the client has received all of `id`.
    pub(crate) async fn download_permits(&self, org: &str, id: &str) -> Result<FairPermits, Refusal> {
        let permits = tokio::time::timeout(PERMIT_WAIT, self.downloads.acquire(org, id, 1)).await;
        permits.ok().flatten().ok_or_else(|| retry("too many downloads by this organization"))
    }
}

/// Reads a file part by part.
pub(crate) struct Download {
    api: Arc<Api>,
    org: String,
    file: FileId,
    hash: Sha256,
}

impl Download {
    /// Starts a download. Its owner must hold a permit of [`Api::downloads`].
    pub(crate) fn new(api: &Arc<Api>, org: String, file: FileId) -> Self {
        Self { api: Arc::clone(api), org, file, hash: Sha256::new() }
    }

    /// The part that starts at `chunk`. Fails at the last one if the file does not match its hash.
    pub(crate) async fn part(&mut self, chunk: u32) -> Result<FilePart, FileError> {
        let query = ask::File { org: self.org.clone(), file: self.file, chunk };
        let Some(mut part) = self.api.query(GroupId::Shard(self.file.0.shard), query).await? else {
            return Err(FileError::Missing);
        };
        // No upload is empty, so its bytes are elsewhere.
        if part.bytes.is_empty()
            && let Some(store) = &self.api.upload_store
        {
            let stored = store.read(self.file, u64::from(chunk) * STORED_PART_BYTES).await;
            let stored = stored.map_err(|error| unavailable(&error))?;
            let (bytes, more) = stored.ok_or(FileError::Damaged)?;
            (part.bytes, part.next) = (bytes, more.then_some(chunk + 1));
        }
        self.hash.update(&part.bytes);
        if part.next.is_none() && self.hash.clone().finalize() != part.sha256 {
            return Err(FileError::Damaged);
        }
        Ok(part)
    }

    /// The leader of the shard checks the whole file before the first byte is sent.
    async fn verified_length(&self) -> Result<u64, FileError> {
        let query = ask::Files { org: self.org.clone(), files: vec![self.file], bytes_max: u64::MAX };
        let answer = self.api.query(GroupId::Shard(self.file.0.shard), query).await?;
        let Some((facts, length)) = answer else { return Err(FileError::Missing) };
        let [(file, fact)] = facts[..] else { return Err(FileError::Missing) };
        match self.api.verify_stored(&self.org, file, fact).await? {
            FileCheck::Verified(_) => Ok(length),
            FileCheck::Missing | FileCheck::Mismatch | FileCheck::NotAFile | FileCheck::Unread => {
                Err(FileError::Damaged)
            }
        }
    }
}
