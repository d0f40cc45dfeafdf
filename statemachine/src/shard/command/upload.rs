//! `upload` (§5). The file's chunks were stored before.

use quorate_proto::{Code, FileId, Refusal, Reply, Usage, codec};

use super::{CommandResult, WriteCall};
use crate::shard::deletion::chunks;
use crate::shard::read;
use crate::shard::run::change::WriteBatch;
use crate::shard::storage::keys::Key;
use crate::shard::storage::rows::FileRow;
use crate::shard::storage::usage;

/// Makes a file available, if all of its chunks are stored.
pub(super) fn execute(call: &WriteCall, file: FileId, row: &FileRow) -> CommandResult {
    call.check_request()?;
    call.check_capacity()?;
    let missing = || Refusal::new(Code::Retry, "The upload is incomplete. Send it again with the same requestId.");
    for index in 0..row.chunks {
        read::file_chunk(call.store, file, index)?.ok_or_else(missing)?;
    }
    if read::any_file(call.store, file)?.is_some() {
        return Err(Refusal::new(Code::Retry, "The file's id is taken. Call again with the same requestId.").into());
    }
    let mut writes = WriteBatch::default();
    writes.put(&Key::File { file }, codec::encode(row));
    chunks::keep(call.store, file, &mut writes)?;
    let stored = Usage { open_runs: 0, stored_bytes: row.bytes };
    usage::update(call.store, &mut writes, &row.org, (Usage::default(), stored))?;
    Ok((writes, Reply::Uploaded { file, sha256: row.sha256, bytes: row.bytes }))
}
