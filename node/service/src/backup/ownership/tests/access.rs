//! One cluster's way to a bucket, with the faults of real stores.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Behaviour {
    #[default]
    Works,
    /// Each request takes so many milliseconds.
    Slow(u64),
    Throttled,
    /// Refuses writes below this prefix.
    ReadOnly(&'static str),
    WriteOnce,
    /// Ignores the condition of a create-only write.
    Overwrites,
}

#[derive(Debug, Default)]
pub(super) struct Access {
    pub(super) bucket: InMemory,
    pub(super) behaviour: Arc<Mutex<Behaviour>>,
}

impl std::fmt::Display for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Access")
    }
}

fn error(text: &str) -> Error {
    Error::Generic { store: "S3", source: text.into() }
}

impl Access {
    async fn answer(&self) -> Result<Behaviour> {
        let behaviour = *self.behaviour.lock().unwrap();
        if let Behaviour::Slow(ms) = behaviour {
            tokio::time::sleep(Duration::from_millis(ms)).await;
        }
        if behaviour == Behaviour::Throttled { Err(error("503 Slow Down")) } else { Ok(behaviour) }
    }
}

#[quorate_raft::groups::async_trait]
impl ObjectStore for Access {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let mode = match self.answer().await? {
            Behaviour::ReadOnly(prefix) if path.as_ref().starts_with(prefix) => return Err(error("403 Access Denied")),
            Behaviour::WriteOnce => PutMode::Create,
            Behaviour::Overwrites => PutMode::Overwrite,
            Behaviour::Works | Behaviour::Slow(_) | Behaviour::Throttled | Behaviour::ReadOnly(_) => options.mode,
        };
        self.bucket.put_opts(path, payload, mode.into()).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.bucket.put_multipart_opts(path, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.answer().await?;
        self.bucket.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        self.bucket.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.bucket.list(prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.answer().await?;
        self.bucket.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.bucket.copy_opts(from, to, options).await
    }
}
