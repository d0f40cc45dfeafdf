//! Checks all rows of a shard against each other, for restored backups.

use std::ops::AddAssign;

use quorate_proto::{FileId, codec};
use sha2::{Digest, Sha256};

use super::keys::{Key, Tag};
use super::read::{self, for_each};
use super::rows::FileRow;
use crate::shard::access::readers;
use crate::shard::request_ids::run_keys;
use crate::shard::run::fold::fold_rows;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::tools::unreconciled;
use crate::store::{Fatal, Read};

/// What a shard contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    pub runs: u64,
    pub files: u64,
    pub request_ids: u64,
}

impl AddAssign for Contents {
    fn add_assign(&mut self, other: Self) {
        self.runs += other.runs;
        self.files += other.files;
        self.request_ids += other.request_ids;
    }
}

/// Checks that each run has the state that its journal describes, and is in its lists; and that each file has its digest.
pub fn verify(shard: &dyn Read) -> Result<Contents, Fatal> {
    let mut contents = Contents::default();
    for_each(shard, Tag::Head.all(), |_, head| {
        contents.runs += 1;
        verify_run(shard, &codec::decode(head)?)
    })?;
    for_each(shard, Tag::UnreconciledCall.all(), |key, _| verify_unreconciled_call(shard, key))?;
    for tag in [Tag::ListedCall, Tag::CallList] {
        for_each(shard, tag.all(), |key, _| crate::shard::call_index::rows::verify(shard, key))?;
    }
    for_each(shard, Tag::Request.all(), |_, _| {
        contents.request_ids += 1;
        Ok(())
    })?;
    for_each(shard, Tag::File.all(), |key, row| {
        contents.files += 1;
        match Key::decode(key) {
            Some(Key::File { file }) => verify_file(shard, file, &codec::decode(row)?),
            Some(_) | None => Err(Fatal("a file row without a file key".to_owned())),
        }
    })?;
    Ok(contents)
}

/// The files whose bytes are in the store of uploads, each with its SHA-256 hash.
pub fn stored_files(shard: &dyn Read) -> Result<Vec<(FileId, [u8; 32])>, Fatal> {
    let mut files = Vec::new();
    for_each(shard, Tag::File.all(), |key, row| {
        if let (Some(Key::File { file }), FileRow { chunks: 0, sha256, .. }) = (Key::decode(key), codec::decode(row)?) {
            files.push((file, sha256));
        }
        Ok(())
    })?;
    Ok(files)
}

fn verify_run(shard: &dyn Read, head: &Head) -> Result<(), Fatal> {
    let journal = Journal::new(shard, head.run);
    if fold_rows(head.run, (1..=head.revision).map(|revision| journal.row(revision)))? != *head {
        return Err(Fatal(format!("run {} differs from its journal", head.run)));
    }
    run_keys::verify(shard, head)?;
    if !readers::is_intact(shard, head)? {
        return Err(Fatal(format!("the readers of run {} differ from its journal", head.run)));
    }
    for key in unreconciled::index_rows(shard, head)? {
        if shard.get(&key)?.is_none() {
            return Err(Fatal(format!("run {} is missing in a list", head.run)));
        }
    }
    Ok(())
}

fn verify_unreconciled_call(shard: &dyn Read, key: &[u8]) -> Result<(), Fatal> {
    if let Some(Key::UnreconciledCall { place, .. }) = Key::decode(key)
        && let Some(head) = read::any_head(shard, place.run)?
        && unreconciled::index_rows(shard, &head)?.contains(key)
    {
        return Ok(());
    }
    Err(Fatal("the list of unsettled calls has one that does not wait".to_owned()))
}

fn verify_file(shard: &dyn Read, file: FileId, row: &FileRow) -> Result<(), Fatal> {
    // Its bytes are in the store of uploads.
    if row.chunks == 0 {
        return Ok(());
    }
    let mut hash = Sha256::new();
    for index in 0..row.chunks {
        let chunk = shard.get(Key::FileChunk { file, index }.writer().as_bytes())?;
        hash.update(chunk.ok_or_else(|| Fatal(format!("chunk {index} of file {file} is missing")))?);
    }
    if hash.finalize()[..] == row.sha256 { Ok(()) } else { Err(Fatal(format!("file {file} is damaged"))) }
}
