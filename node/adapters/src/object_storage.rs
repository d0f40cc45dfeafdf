//! Opens a folder or an object store by its URL.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::BoxFuture;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{Error, GetOptions, ObjectStore, ObjectStoreExt as _};
use quorate_env::object_storage::{OpenStore, STORED_PART_BYTES, StoredPart, UploadStore, in_time};
use quorate_proto::FileId;
use reqwest::Url;

use crate::cloud_stores::Cloud;
use crate::folder_store::FolderStore;

const URL_FORMS: &str = "file:///folder, s3://bucket/prefix, az://container/prefix or gs://bucket/prefix";
/// A folder that hangs delays the start of a node by this much.
const START_TIMEOUT: Duration = Duration::from_secs(3);

/// [`open`] for a running server: a mount that hangs blocks no other task.
pub fn opener() -> OpenStore {
    Arc::new(|url| {
        Box::pin(async move {
            let (store, folder) = prepare(&url)?;
            if let Some(folder) = folder {
                in_time(async { Ok(folder.open().await) }).await??;
            }
            Ok(store)
        })
    })
}

/// [`open`] for a server that starts. A folder that hangs is no error: only the calls that need it fail, until it answers.
pub async fn open_at_start(url: &str) -> anyhow::Result<Arc<dyn ObjectStore>> {
    let (store, folder) = prepare(url)?;
    if let Some(folder) = folder {
        let opened = tokio::time::timeout(START_TIMEOUT, folder.open()).await;
        if opened.ok().transpose()?.is_none() {
            tracing::warn!(url, "a store does not answer; starting without it");
        }
    }
    Ok(store)
}

/// The kind of object store that a URL names.
#[derive(Debug, PartialEq, Eq)]
enum Location {
    Folder(PathBuf),
    Bucket { cloud: Cloud, bucket: String, prefix: String },
}

/// Opens `file:///folder`, `s3://bucket/prefix`, `az://container/prefix` or `gs://bucket/prefix`.
///
/// Creates the folder if only its last part is missing, so that a missing mount is an error. Reads the address and the
/// credentials of an object store from the usual environment variables, such as `AWS_ENDPOINT` and `AWS_ACCESS_KEY_ID`.
pub fn open(url: &str) -> anyhow::Result<Arc<dyn ObjectStore>> {
    let (store, folder) = prepare(url)?;
    folder.as_ref().map(FolderStore::open_blocking).transpose()?;
    Ok(store)
}

/// Returns the store, and its folder if it has one. That is not opened yet.
fn prepare(url: &str) -> anyhow::Result<(Arc<dyn ObjectStore>, Option<FolderStore>)> {
    match locate(url).map_err(|error| anyhow!("{url}: {error}"))? {
        Location::Folder(folder) => {
            let folder = FolderStore::new(folder);
            Ok((Arc::new(folder.clone()), Some(folder)))
        }
        Location::Bucket { cloud, bucket, prefix } => {
            Ok((Arc::new(PrefixStore::new(cloud.open(bucket)?, Path::parse(prefix)?)), None))
        }
    }
}

/// Checks the URL without opening it.
pub fn validate(url: &str) -> Result<(), String> {
    locate(url).map(drop)
}

fn locate(text: &str) -> Result<Location, String> {
    let url = Url::parse(text).map_err(|e| format!("not a URL ({e}); write it like {URL_FORMS}"))?;
    if url.query().is_some() || url.fragment().is_some() || !url.username().is_empty() || url.password().is_some() {
        return Err("must not have a user, query or fragment".to_owned());
    }
    match (Cloud::of_scheme(url.scheme()), url.host_str()) {
        (None, None) if url.scheme() == "file" && url.path() != "/" => {
            Ok(Location::Folder(url.to_file_path().map_err(|()| "not the path of a folder".to_owned())?))
        }
        (Some(cloud), Some(bucket)) => {
            let prefix = url.path().trim_matches('/').to_owned();
            Path::parse(&prefix).map_err(|e| e.to_string())?;
            Ok(Location::Bucket { cloud, bucket: bucket.to_owned(), prefix })
        }
        _ => Err(format!("must be like {URL_FORMS}")),
    }
}

/// The bytes of uploaded files.
pub struct Uploads(pub Arc<dyn ObjectStore>);

impl UploadStore for Uploads {
    fn put(&self, file: FileId, bytes: Vec<u8>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(
            async move { in_time(self.0.put(&path(file), bytes.into())).await.map(drop).map_err(|e| e.to_string()) },
        )
    }

    fn read(&self, file: FileId, start: u64) -> BoxFuture<'_, Result<Option<StoredPart>, String>> {
        Box::pin(async move {
            let range = Some((start..start + STORED_PART_BYTES).into());
            let read = in_time(async {
                let part = self.0.get_opts(&path(file), GetOptions { range, ..GetOptions::default() }).await?;
                let more = part.range.end < part.meta.size;
                Ok((part.bytes().await?.into(), more))
            });
            match read.await {
                Err(Error::NotFound { .. }) => Ok(None),
                part => part.map(Some).map_err(|e| e.to_string()),
            }
        })
    }

    fn delete(&self, file: FileId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            match in_time(self.0.delete(&path(file))).await {
                Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
                Err(error) => Err(error.to_string()),
            }
        })
    }
}

fn path(file: FileId) -> Path {
    Path::from(file.to_string())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use quorate_testing::Folder;

    #[test]
    fn nodes_can_open_a_new_folder_at_the_same_time() {
        let folder = Folder::new();
        let url = |number| format!("file://{}/{number}", folder.path().display());
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| (0..300).for_each(|number| drop(open(&url(number)).unwrap())));
            }
        });
    }

    #[test]
    fn urls_lead_to_a_folder_or_a_bucket() {
        assert_eq!(locate("file:///a/b%20c").unwrap(), Location::Folder("/a/b c".into()));
        for (scheme, cloud) in [("s3", Cloud::S3), ("az", Cloud::Azure), ("gs", Cloud::Google)] {
            let bucket =
                |prefix: &str| Location::Bucket { cloud, bucket: "bucket".to_owned(), prefix: prefix.to_owned() };
            assert_eq!(locate(&format!("{scheme}://bucket")).unwrap(), bucket(""));
            assert_eq!(locate(&format!("{scheme}://bucket/a/b/")).unwrap(), bucket("a/b"));
        }
        for wrong in [
            "/a",
            "file://host/a",
            "file:///",
            "s3:///a",
            "s3://b/a//b",
            "s3://key:secret@b/a",
            "s3://b/a?x=1",
            "az://container@account/a",
            "gs:///a",
            "https://a/b",
        ] {
            assert!(validate(wrong).is_err(), "{wrong}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn calls_to_a_store_that_hangs_end() {
        // Without permits, each call waits forever.
        let uploads = Uploads(Arc::new(object_store::limit::LimitStore::new(object_store::memory::InMemory::new(), 0)));
        let file = FileId(quorate_proto::ShardedId { shard: 0, random: [7; 10] });
        let calls = async {
            [uploads.put(file, vec![1]).await, uploads.read(file, 0).await.map(drop), uploads.delete(file).await]
        };
        for result in tokio::time::timeout(Duration::from_hours(1), calls).await.unwrap() {
            assert!(result.unwrap_err().contains("no answer within"));
        }
    }

    #[tokio::test]
    async fn a_new_folder_is_private_and_a_missing_mount_is_an_error() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = Folder::new();
        let url = |name: &str| format!("file://{}/{name}", folder.path().display());
        open(&url("new")).unwrap().put(&Path::from("a/b"), "text".into()).await.unwrap();
        assert_eq!(std::fs::read_to_string(folder.path().join("new/a/b")).unwrap(), "text");
        assert_eq!(std::fs::metadata(folder.path().join("new")).unwrap().permissions().mode() & 0o777, 0o700);
        let error = open(&url("missing/new")).map(drop).unwrap_err();
        assert!(error.to_string().contains("cannot create the folder"), "{error}");
    }
}
