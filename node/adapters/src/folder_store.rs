//! An object store in a folder, which can be on a mount that hangs.
//!
//! Each operation blocks a thread, and a caller's time-out does not free it. So an operation keeps a permit of its folder until it has
//! really ended. A folder that hangs loses its few threads, and further callers wait without one. Other folders are not affected.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use anyhow::{Context, bail};
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt as _, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use tokio::sync::Semaphore;

/// Maximum number of blocking threads for each folder. The runtime has 512.
const THREADS_MAX: usize = 32;
/// How many objects a list reads with one permit.
const LIST_CHUNK: usize = 1024;

#[derive(Clone, Debug)]
pub(crate) struct FolderStore {
    folder: PathBuf,
    threads: Arc<Semaphore>,
    files: Arc<OnceLock<Arc<LocalFileSystem>>>,
}

impl FolderStore {
    /// Does not touch the folder yet. The first operation opens it.
    pub(crate) fn new(folder: PathBuf) -> Self {
        // A store is opened again after each failure, while its old threads still hang.
        static THREADS: Mutex<BTreeMap<PathBuf, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());
        let mut all = THREADS.lock().unwrap_or_else(PoisonError::into_inner);
        let threads = all.entry(folder.clone()).or_insert_with(|| Arc::new(Semaphore::new(THREADS_MAX)));
        Self { folder, threads: Arc::clone(threads), files: Arc::default() }
    }

    /// Creates the folder if only its last part is missing, so that a missing mount is an error.
    pub(crate) fn open_blocking(&self) -> anyhow::Result<Arc<LocalFileSystem>> {
        if let Some(point) = missing_mount(&self.folder) {
            bail!("{} is listed in /etc/fstab, but is not mounted; mount it", point.display());
        }
        // Backups and exports contain data of all organizations.
        let created = DirBuilder::new().mode(0o700).create(&self.folder);
        // Another node can create it at the same moment.
        if !self.folder.is_dir() {
            created.with_context(|| format!("cannot create the folder {}", self.folder.display()))?;
        }
        let files = LocalFileSystem::new_with_prefix(&self.folder)?.with_fsync(true).with_automatic_cleanup(true);
        Ok(Arc::clone(self.files.get_or_init(|| Arc::new(files))))
    }

    pub(crate) async fn open(&self) -> anyhow::Result<Arc<LocalFileSystem>> {
        if let Some(files) = self.files.get() {
            return Ok(Arc::clone(files));
        }
        let (store, permit) = (self.clone(), Arc::clone(&self.threads).acquire_owned().await?);
        let open = move || {
            let _permit = permit;
            store.open_blocking()
        };
        tokio::task::spawn_blocking(open).await?
    }

    async fn run<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        operation: impl FnOnce(Arc<LocalFileSystem>) -> F,
    ) -> Result<T> {
        let failed = |error: anyhow::Error| Error::Generic { store: "folder", source: error.into() };
        let files = self.open().await.map_err(failed)?;
        let permit = Arc::clone(&self.threads).acquire_owned().await.map_err(|closed| failed(closed.into()))?;
        let operation = operation(files);
        let holding_permit = async move {
            let _permit = permit;
            operation.await
        };
        tokio::spawn(holding_permit).await?
    }

    fn list_in_chunks(&self, prefix: Option<&Path>, offset: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let (store, prefix, offset) = (self.clone(), prefix.cloned(), offset.cloned());
        let chunks = async move {
            let start = async move |files: Arc<LocalFileSystem>| match offset {
                Some(offset) => Ok(files.list_with_offset(prefix.as_ref(), &offset)),
                None => Ok(files.list(prefix.as_ref())),
            };
            let objects = store.run(start).await?;
            Ok::<_, Error>(stream::try_unfold(objects, move |objects| store.clone().next_chunk(objects)))
        };
        stream::once(chunks).try_flatten().map_ok(stream::iter).try_flatten().boxed()
    }

    /// Returns the next chunk of a listing and the rest of it, or `None` at its end.
    async fn next_chunk(self, mut objects: Objects) -> Result<Option<(Vec<Result<ObjectMeta>>, Objects)>> {
        self.run(|_| async move {
            let chunk: Vec<_> = objects.by_ref().take(LIST_CHUNK).collect().await;
            // A short chunk has reached the end, and an ended stream must not be polled again.
            let rest = if chunk.len() < LIST_CHUNK { stream::empty().boxed() } else { objects };
            Ok((!chunk.is_empty()).then_some((chunk, rest)))
        })
        .await
    }
}

type Objects = BoxStream<'static, Result<ObjectMeta>>;

impl fmt::Display for FolderStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.folder.display().fmt(f)
    }
}

#[tonic::async_trait]
impl ObjectStore for FolderStore {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        let path = path.clone();
        self.run(|files| async move { files.put_opts(&path, payload, options).await }).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        let path = path.clone();
        self.run(|files| async move { files.put_multipart_opts(&path, options).await }).await
    }

    /// Reads the bytes at once: a file can open from a cache, and hang only then.
    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        let (path, is_head) = (path.clone(), options.head);
        self.run(|files| async move {
            let mut result = files.get_opts(&path, options).await?;
            if is_head {
                return Ok(result);
            }
            let payload = std::mem::replace(&mut result.payload, GetResultPayload::Stream(stream::empty().boxed()));
            let file = GetResult {
                payload,
                meta: result.meta.clone(),
                range: result.range.clone(),
                attributes: result.attributes.clone(),
                extensions: result.extensions.clone(),
            };
            result.payload = GetResultPayload::Stream(stream::iter([file.bytes().await]).boxed());
            Ok(result)
        })
        .await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        const CONCURRENT_MAX: usize = 10;
        let store = self.clone();
        let delete = move |path: Result<Path>| {
            let store = store.clone();
            async move {
                let path = path?;
                store.run(|files| async move { files.delete(&path).await.map(|()| path) }).await
            }
        };
        paths.map(delete).buffered(CONCURRENT_MAX).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> Objects {
        self.list_in_chunks(prefix, None)
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> Objects {
        self.list_in_chunks(prefix, Some(offset))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let prefix = prefix.cloned();
        self.run(|files| async move { files.list_with_delimiter(prefix.as_ref()).await }).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let (from, to) = (from.clone(), to.clone());
        self.run(|files| async move { files.copy_opts(&from, &to, options).await }).await
    }
}

/// An empty mount point looks like an empty store, so only the table of file systems tells them apart.
fn missing_mount(folder: &std::path::Path) -> Option<PathBuf> {
    // `mount` reads the same variable.
    let table = std::env::var_os("LIBMOUNT_FSTAB").unwrap_or_else(|| "/etc/fstab".into());
    let mount_points = |text: String| -> Vec<PathBuf> {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with('#') && !line.contains("noauto"));
        let points = lines.filter_map(|line| line.split_whitespace().nth(1)).filter(|point| *point != "/");
        points.map(|point| point.replace("\\040", " ").into()).collect()
    };
    let wanted = mount_points(std::fs::read_to_string(table).ok()?);
    let mounted = mount_points(std::fs::read_to_string("/proc/self/mounts").ok()?);
    let is_mounted = |point: &PathBuf| point.canonicalize().is_ok_and(|point| mounted.contains(&point));
    wanted.into_iter().find(|point| folder.starts_with(point) && !is_mounted(point))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::time::Duration;

    use quorate_testing::Folder;
    use tokio::time::timeout;

    use super::*;

    /// Opening a named pipe blocks until it has a writer.
    #[test]
    fn a_folder_that_hangs_leaves_threads_for_others() {
        let (sick, healthy) = (Folder::new(), Folder::new());
        let made = std::process::Command::new("mkfifo").arg(sick.path().join("stuck")).status().unwrap();
        assert!(made.success());
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().max_blocking_threads(THREADS_MAX + 1).build().unwrap();
        runtime.block_on(async {
            let path = Path::from("stuck");
            for _ in 0..4 * THREADS_MAX {
                let store = FolderStore::new(sick.path().to_owned());
                timeout(Duration::from_millis(10), store.get(&path)).await.unwrap_err();
            }
            let store = FolderStore::new(healthy.path().to_owned());
            timeout(Duration::from_mins(1), store.put(&path, "text".into())).await.unwrap().unwrap();
            assert_eq!(store.get(&path).await.unwrap().bytes().await.unwrap(), "text");
        });
        runtime.shutdown_background();
    }

    #[tokio::test]
    async fn a_list_has_all_objects_across_chunks() {
        for count in [0, LIST_CHUNK, LIST_CHUNK + 1] {
            let folder = Folder::new();
            for number in 0..count {
                std::fs::write(folder.path().join(format!("{number:04}")), "").unwrap();
            }
            let store = FolderStore::new(folder.path().to_owned());
            assert_eq!(store.list(None).try_collect::<Vec<_>>().await.unwrap().len(), count);
            let later = store.list_with_offset(None, &"0009".into()).try_collect::<Vec<_>>().await.unwrap();
            assert_eq!(later.len(), count.saturating_sub(10));
        }
    }
}
