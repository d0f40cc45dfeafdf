//! The store of these tests, and its other uses: uploads and the archive.

use futures_util::{StreamExt as _, stream};
use quorate_adapters::archive::Archive;
use quorate_adapters::object_storage::{Uploads, open};
use quorate_env::object_storage::{RecordArchive as _, UploadStore as _};
use quorate_proto::{FileId, RunId, ShardedId};

use crate::support::binary::{Folder, store_variables};

/// The endpoint comes first.
const S3_VARIABLES: &[&str] =
    &["AWS_ENDPOINT", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION", "AWS_ALLOW_HTTP"];
const AZURITE_VARIABLES: &[&str] = &[
    "AZURITE_BLOB_STORAGE_URL",
    "AZURE_STORAGE_USE_EMULATOR",
    "AZURE_STORAGE_ACCOUNT_NAME",
    "AZURE_STORAGE_ACCOUNT_KEY",
];

/// A new prefix in the store of `make check NAME=backup-s3` or `make check NAME=backup-azure`, or else `backup` in the folder.
///
/// Panics unless the environment has exactly a loopback endpoint and static credentials. With fewer or other variables, a client
/// could ask a metadata service or a real cloud.
pub(super) fn url(folder: &Folder) -> String {
    let Ok(store) = std::env::var("TEST_BACKUP_URL") else { return format!("file://{}/backup", folder.0.display()) };
    let expected = match store.split_once("://") {
        Some(("s3", _)) => S3_VARIABLES,
        Some(("az", _)) => AZURITE_VARIABLES,
        _ => panic!("TEST_BACKUP_URL must start with s3:// or az://"),
    };
    let found: Vec<_> = store_variables().map(|(name, _)| name).collect();
    let is_exact = found.len() == expected.len() && found.iter().all(|name| expected.contains(&name.as_str()));
    assert!(is_exact, "set exactly {expected:?}, not {found:?}");
    let endpoint = std::env::var(expected[0]).unwrap();
    assert!(endpoint.starts_with("http://127.0.0.1:"), "{} must be a loopback address", expected[0]);
    format!("{store}/{}", uuid::Uuid::new_v4())
}

/// The record has more than 10 MiB, so it is stored in several parts.
#[tokio::test]
async fn uploads_and_records_are_stored_whole() {
    let folder = Folder::new();
    let url = url(&folder);
    let id = ShardedId { shard: 0, random: [7; 10] };
    let (uploads, file) = (Uploads(open(&url).unwrap()), FileId(id));
    let bytes: Vec<u8> = (0..=250).cycle().take((1 << 20) + 5).collect();
    uploads.put(file, bytes.clone()).await.unwrap();
    let (first, more) = uploads.read(file, 0).await.unwrap().unwrap();
    let (last, even_more) = uploads.read(file, 1 << 20).await.unwrap().unwrap();
    assert!(more && !even_more && [first, last].concat() == bytes);
    for _ in 0..2 {
        uploads.delete(file).await.unwrap();
        assert!(uploads.read(file, 0).await.unwrap().is_none());
    }

    let lines = stream::iter(vec![bytes.clone(); 11]).map(Ok).boxed();
    Archive::open(&url).unwrap().store("acme", "refund", RunId(id), lines).await.unwrap();
    let stored: Vec<_> = uploads.0.list(None).map(Result::unwrap).collect().await;
    let stored: Vec<_> = stored.iter().map(|object| (object.location.to_string(), object.size)).collect();
    assert_eq!(stored, [(format!("acme/refund/{}.jsonl", RunId(id)), 11 * u64::try_from(bytes.len()).unwrap())]);
}
