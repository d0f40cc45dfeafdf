//! `upload` (UPLOAD-LIMIT): stores the chunks of a file, then the file itself.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_proto::ask;
use quorate_proto::homes::{HomesCommand, MovedId};
use quorate_proto::shard::{ShardCommand, WriteAction};
use quorate_proto::{
    Attempt, Capacity, Command, FileId, GroupId, Refusal, Reply, RequestCommand, RequestReply, ShardedId, Usage,
};
use quorate_statemachine::layout::Layout;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::{ToolError, ToolResult, invalid, retry};
use crate::api::files::upload_store::unavailable;
use crate::api::sha256::Sha256;
use crate::api::signing::keys::KeyUse;
use crate::api::usage_limits::Admission;

/// The size of a file's chunks. Each is one log entry.
const CHUNK_BYTES: usize = 256 * 1024;
/// How many homes an upload tries while its request id moves.
const HOMES_MAX: usize = 3;

impl Api {
    /// Stores the file in the home shard of the request id. The call is not forwarded, since a file can exceed the size
    /// limit of a message between nodes. Instead, this node proposes each chunk.
    pub(crate) async fn upload(&self, call: &ApiCall) -> ToolResult {
        let mut shard = None;
        for _ in 0..HOMES_MAX {
            match self.upload_to(call, shard).await {
                Err(ToolError::RetryInShard(home)) => shard = Some(home),
                result => return result,
            }
        }
        Err(retry("the requestId is moving to another shard").into())
    }

    /// `shard`: the new home, if the id has moved during an earlier try.
    async fn upload_to(&self, call: &ApiCall, shard: Option<u16>) -> ToolResult {
        let (a, org) = (&call.arguments, &call.caller.org);
        let content = a.str("contentBase64").unwrap_or_default();
        let bytes = decode_base64(content, self.settings.upload_bytes_max).map_err(|issue| invalid(vec![issue]))?;
        let request = a.required_string("requestId")?;
        let shard = match shard {
            Some(shard) => shard,
            None => self.find_home(org, &request).await?,
        };
        let group = GroupId::Shard(shard);
        // This hashes the whole content, so it is done once.
        let fingerprint = call.fingerprint();
        let file = self.file_id(org, &fingerprint, shard).await?;
        // If the id is used, the call is a repetition or a conflict. Neither needs new chunks. If the other call is refused
        // meanwhile, this one gets `retry`.
        let is_used = self.query(group, ask::RequestUsed { org: org.clone(), request }).await?;
        let (sha256, length) = (Sha256::digest(&bytes), bytes.len() as u64);
        let store = self.writable_upload_store()?;
        let chunks = if store.is_some() && !is_used { 0 } else { bytes.chunks(CHUNK_BYTES).len() };
        let mut admission = Admission::FREE;
        if !is_used {
            admission = self.admit(org, Usage { open_runs: 0, stored_bytes: length }).await;
            if admission.capacity == Capacity::Free {
                match store {
                    Some(store) => store.put(file, bytes).await.map_err(|error| unavailable(&error))?,
                    None => self.store_chunks(group, file, &bytes).await?,
                }
            }
        }
        let action = WriteAction::Upload {
            file,
            file_name: a.required_string("fileName")?,
            content_type: a.required_string("contentType")?,
            sha256,
            bytes: length,
            chunks: u32::try_from(chunks).unwrap_or(u32::MAX),
        };
        self.write_new(&admission, call, shard, self.write_with_fingerprint(call, fingerprint, action)?).await
    }

    /// Asks the old home of an id that is about to move, so that the bytes are not stored for the wrong shard.
    async fn find_home(&self, org: &str, request: &str) -> Result<u16, Refusal> {
        let future = Layout { initial: self.groups.shards().initial, shards: self.homes.get().to };
        let old = self.home_of(org, request);
        if old == future.home(org, request) {
            return Ok(old);
        }
        // No reservation has this number, so nothing changes.
        let command = RequestCommand::Release(Attempt { home: old, number: u64::MAX });
        let ask = ShardCommand::Request { org: org.to_owned(), request: request.to_owned(), command };
        let reply = self.groups.propose(GroupId::Shard(old), Command::Shard(ask)).await??;
        let Reply::Request(RequestReply::Moved { home, holder }) = reply else { return Ok(old) };
        if let Some(holder) = holder {
            let id = MovedId { org: org.to_owned(), request: request.to_owned(), holder };
            let receive = ShardCommand::Homes(HomesCommand::Receive(vec![id]));
            self.groups.propose(GroupId::Shard(home), Command::Shard(receive)).await??;
        }
        Ok(home)
    }

    async fn store_chunks(&self, group: GroupId, file: FileId, bytes: &[u8]) -> Result<(), Refusal> {
        for (index, chunk) in (0..).zip(bytes.chunks(CHUNK_BYTES)) {
            let chunk = ShardCommand::StoreChunk { file, index, bytes: chunk.to_vec() };
            self.groups.propose(group, Command::Shard(chunk)).await??;
        }
        Ok(())
    }

    /// Computes the file id from the call, so that a repeated call overwrites its chunks and leaves no orphans. The id
    /// is a MAC, so nobody can guess it.
    async fn file_id(&self, org: &str, fingerprint: &[u8; 32], shard: u16) -> Result<FileId, Refusal> {
        let mac = self.signing_key().await?.sign(KeyUse::UPLOAD, &[org.as_bytes(), fingerprint]);
        let mut random = [0; 10];
        random.copy_from_slice(&mac[..10]);
        Ok(FileId(ShardedId { shard, random }))
    }
}

pub(crate) fn too_large_issue(max: u64) -> String {
    format!("contentBase64: over {max} bytes")
}

/// Decodes at most `max` bytes of strict base64. Returns an issue if the text is invalid.
fn decode_base64(text: &str, max: u64) -> Result<Vec<u8>, String> {
    // Four characters encode three bytes, of which two can be padding. Check this before decoding, which needs memory.
    if (text.len() as u64 / 4).saturating_mul(3).saturating_sub(2) > max {
        return Err(too_large_issue(max));
    }
    let bytes = STANDARD
        .decode(text)
        .map_err(|_| "contentBase64: expected standard base64 with padding and without white space".to_owned())?;
    if bytes.is_empty() {
        return Err("contentBase64: must not be empty".to_owned());
    }
    if bytes.len() as u64 > max { Err(too_large_issue(max)) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::decode_base64;

    /// R/F-01
    #[test]
    fn only_strict_base64_within_the_limit() {
        assert_eq!(decode_base64("AAEC", 3), Ok(vec![0, 1, 2]));
        assert_eq!(decode_base64("AA==", 1), Ok(vec![0]));
        for bad in ["", "A", "AAE", "AA", "AB==", "AAEC\n", " AAEC", "AA E", "-_-_", "AA==AA==", "====", "é==="] {
            assert!(decode_base64(bad, 100).is_err(), "{bad:?}");
        }
        assert_eq!(decode_base64("AAECAw==", 3), Err("contentBase64: over 3 bytes".to_owned()));
        assert_eq!(decode_base64(&"A".repeat(4000), 3), Err("contentBase64: over 3 bytes".to_owned()));
    }
}
