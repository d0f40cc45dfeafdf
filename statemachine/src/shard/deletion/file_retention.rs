//! Deletes files. The bytes in the store of uploads go later, because a restore can bring their files back.

use agentprocess::time::Timestamp;
use quorate_proto::{FileId, Usage, codec};

use crate::replay;
use crate::shard::request_ids::request;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::{deleted_files_after, files_after};
use crate::shard::storage::rows::{FileRow, IncompleteFile};
use crate::shard::storage::{read, usage};
use crate::store::{Fatal, Read, Store};

/// Deletes files, and frees the request ids of their uploads. A tick deletes their chunks.
pub(crate) fn delete_files(store: &mut dyn Store, at: Timestamp, files: &[FileId]) -> Result<(), Fatal> {
    for file in files {
        let Some(row) = read::any_file(store, *file)? else { continue };
        let FileRow { org, request, chunks, bytes, .. } = &row;
        request::forget(store, (org, request), None, file.0.shard)?;
        usage::release(store, org, Usage { open_runs: 0, stored_bytes: *bytes })?;
        store.delete(Key::File { file: *file }.encode());
        let incomplete = IncompleteFile { expires: at, chunks: *chunks };
        store.put(Key::IncompleteFile { file: *file }.encode(), codec::encode(&incomplete));
        store.put(Key::FileExpiry { at, file: *file }.encode(), Vec::new());
        if *chunks == 0 && replay::DELETED_FILES.applies(store)? {
            store.put(Key::DeletedFile { file: *file }.encode(), codec::encode(&at));
        }
    }
    Ok(())
}

/// Keeps the row of a file that was uploaded and deleted again after `until`.
pub(crate) fn forget_files(store: &mut dyn Store, files: &[FileId], until: Timestamp) -> Result<(), Fatal> {
    for file in files {
        let key = Key::DeletedFile { file: *file };
        if read::row::<Timestamp>(store, &key)?.is_some_and(|deleted| deleted <= until) {
            store.delete(key.encode());
        }
    }
    Ok(())
}

/// Returns at most `limit` files after `after`, with the times of their uploads.
pub fn uploads(store: &dyn Read, after: Option<FileId>, limit: usize) -> Result<Vec<(FileId, Timestamp)>, Fatal> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::File { file }) => Ok((file, codec::decode::<FileRow>(&value)?.at)),
        Some(_) | None => Err(Fatal("a file row without a file key".to_owned())),
    };
    store.scan(files_after(after), false, limit)?.into_iter().map(decode).collect()
}

/// Returns at most `limit` deleted files after `after` whose bytes are still in the store of uploads, with the times of their deletion.
pub fn deleted_files(store: &dyn Read, after: Option<FileId>, limit: usize) -> Result<Vec<(FileId, Timestamp)>, Fatal> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::DeletedFile { file }) => Ok((file, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("a deleted file without a key of one".to_owned())),
    };
    store.scan(deleted_files_after(after), false, limit)?.into_iter().map(decode).collect()
}

/// A deleted file exists again after a client has repeated its upload: the id of a file is computed from the call.
pub fn exists(store: &dyn Read, file: FileId) -> Result<bool, Fatal> {
    Ok(read::any_file(store, file)?.is_some())
}
