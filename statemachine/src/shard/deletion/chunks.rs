//! Chunks of files that are not complete yet. If an upload never completes its file, the chunks are deleted after a while.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::{Code, FileId, Outcome, Refusal, Reply, codec};

use crate::shard::run::change::WriteBatch;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::storage::rows::IncompleteFile;
use crate::store::{Fatal, Read, Store};

/// How long an incomplete file is kept after its last chunk. An upload stores its chunks one after another, each within
/// seconds.
pub const INCOMPLETE_FILE_TTL: Span = Span(3_600_000);
/// How many chunks one entry deletes at most, so that it does not block the shard.
pub const CHUNKS_DELETED_PER_ENTRY_MAX: u32 = 64;

/// Stores a chunk. A complete file never changes.
pub fn store_chunk(
    store: &mut dyn Store,
    (file, index): (FileId, u32),
    bytes: &[u8],
    at: Timestamp,
) -> Result<Outcome, Fatal> {
    let key = Key::FileChunk { file, index }.encode();
    if read::any_file(store, file)?.is_some() {
        let unchanged = store.get(&key)?.is_some_and(|stored| stored == bytes);
        let refusal = || Refusal::new(Code::Conflict, "The file is complete and cannot change.");
        return Ok(if unchanged { Ok(Reply::Done) } else { Err(refusal()) });
    }
    store.put(key, bytes.to_vec());
    let before: Option<IncompleteFile> = read::row(store, &Key::IncompleteFile { file })?;
    if let Some(before) = before {
        store.delete(Key::FileExpiry { at: before.expires, file }.encode());
    }
    let chunks = before.map_or(0, |before| before.chunks).max(index.saturating_add(1));
    let row = IncompleteFile { expires: at.plus(INCOMPLETE_FILE_TTL), chunks };
    store.put(Key::IncompleteFile { file }.encode(), codec::encode(&row));
    store.put(Key::FileExpiry { at: row.expires, file }.encode(), Vec::new());
    Ok(Ok(Reply::Done))
}

/// Keeps the chunks of a file that is complete now.
pub(crate) fn keep(store: &dyn Read, file: FileId, writes: &mut WriteBatch) -> Result<(), Fatal> {
    if let Some(IncompleteFile { expires, .. }) = read::row(store, &Key::IncompleteFile { file })? {
        writes.delete(&Key::IncompleteFile { file });
        writes.delete(&Key::FileExpiry { at: expires, file });
    }
    Ok(())
}

/// Deletes expired chunks, up to [`CHUNKS_DELETED_PER_ENTRY_MAX`]. Returns whether more have expired.
pub(crate) fn delete_expired(store: &mut dyn Store, at: Timestamp) -> Result<bool, Fatal> {
    let mut left = CHUNKS_DELETED_PER_ENTRY_MAX;
    while let Some((expires, file)) = next_expiry(store)?.filter(|(expires, _)| *expires <= at) {
        if left == 0 {
            return Ok(true);
        }
        let key = Key::IncompleteFile { file };
        let row: Option<IncompleteFile> = read::row(store, &key)?;
        let row = row.ok_or_else(|| Fatal(format!("file {file} expires but has no chunks")))?;
        let rest = row.chunks.saturating_sub(left);
        for index in rest..row.chunks {
            store.delete(Key::FileChunk { file, index }.encode());
        }
        left -= row.chunks - rest;
        if rest == 0 {
            store.delete(key.encode());
            store.delete(Key::FileExpiry { at: expires, file }.encode());
        } else {
            store.put(key.encode(), codec::encode(&IncompleteFile { chunks: rest, ..row }));
        }
    }
    Ok(false)
}

/// The incomplete file that expires first, and when.
pub(crate) fn next_expiry(store: &dyn Read) -> Result<Option<(Timestamp, FileId)>, Fatal> {
    let Some((key, _)) = store.scan(Tag::FileExpiry.all(), false, 1)?.pop() else { return Ok(None) };
    match Key::decode(&key) {
        Some(Key::FileExpiry { at, file }) => Ok(Some((at, file))),
        Some(_) | None => Err(Fatal("an expiry row without an expiry key".to_owned())),
    }
}
