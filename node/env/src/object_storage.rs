//! Stores outside the cluster: for backups, uploaded bytes and the records of deleted runs.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _};
use quorate_proto::{ANSWER_WITHIN, FileId, Refusal, RunId};

/// Opens the store with this URL, within a deadline.
pub type OpenStore = Arc<dyn Fn(String) -> BoxFuture<'static, anyhow::Result<Arc<dyn ObjectStore>>> + Send + Sync>;

/// Time limit for one object, with all retries.
const OBJECT_TIMEOUT: Duration = Duration::from_mins(2);

/// Time limit for a small object that a call waits for. The library's quick retries end earlier, so the caller gets the store's error.
const SMALL_OBJECT_TIMEOUT: Duration = Duration::from_secs(7);

/// Time limit for a list, with all of its pages.
const LIST_TIMEOUT: Duration = Duration::from_mins(10);

/// Limits a call about one object as a whole. The library limits only single requests, and nothing in a mounted folder.
pub async fn in_time<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    within(OBJECT_TIMEOUT, call).await
}

/// Runs a listing of objects within its time limit.
pub async fn listed_in_time<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    within(LIST_TIMEOUT, call).await
}

/// Runs a request for a small object within the short time limit, since a call waits for it.
pub async fn promptly<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    within(SMALL_OBJECT_TIMEOUT, call).await
}

/// Reads a small object. Returns `None` only if the store says that it has no such object.
pub async fn read_small(store: &dyn ObjectStore, path: &Path) -> Result<Option<Vec<u8>>, Error> {
    match promptly(async { store.get(path).await?.bytes().await }).await {
        Err(Error::NotFound { .. }) => Ok(None),
        bytes => Ok(Some(bytes?.into())),
    }
}

/// One line of limited length, with each cause once. The error of a store can contain a whole page of its proxy.
pub fn error_text(error: impl Into<anyhow::Error>) -> String {
    const CHARS_MAX: usize = 600;
    let error: anyhow::Error = error.into();
    let mut text = error.to_string();
    for cause in error.chain().map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text.chars().map(|character| if character.is_control() { ' ' } else { character }).take(CHARS_MAX).collect()
}

async fn within<T>(limit: Duration, call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let silent = |_| Error::Generic { store: "object store", source: format!("no {ANSWER_WITHIN} {limit:?}").into() };
    tokio::time::timeout(limit, call).await.map_err(silent)?
}

/// The size of one part of a file in the store of uploads.
pub const STORED_PART_BYTES: u64 = 1 << 20;

/// Some bytes of a file, and whether there are more.
pub type StoredPart = (Vec<u8>, bool);

pub trait UploadStore: Send + Sync {
    /// Replaces the bytes that an earlier try of the same upload has stored.
    fn put(&self, file: FileId, bytes: Vec<u8>) -> BoxFuture<'_, Result<(), String>>;
    /// Reads at most 1 MiB of a file from `start` on. Returns `None` if the store has no such file.
    fn read(&self, file: FileId, start: u64) -> BoxFuture<'_, Result<Option<StoredPart>, String>>;
    /// Succeeds if there is no such file.
    fn delete(&self, file: FileId) -> BoxFuture<'_, Result<(), String>>;
}

/// The lines of a file. After an error, the file is incomplete.
pub type LineStream = BoxStream<'static, Result<Vec<u8>, Refusal>>;

pub trait RecordArchive: Send + Sync {
    /// Returns once the whole record is stored. Replaces an earlier one.
    fn store<'a>(
        &'a self,
        org: &'a str,
        process: &'a str,
        run: RunId,
        lines: LineStream,
    ) -> BoxFuture<'a, Result<(), String>>;
}
