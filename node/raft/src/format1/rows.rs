//! Converts the rows of a state. The keys of format 1 are still valid, and most values keep their type.

use agentprocess::time::Timestamp;
use quorate_env::engine::{Batch, Engine};
use quorate_proto::{Attempt, Claim, ClientInfo, FileId, GroupId, Reply, Reservation, RunRevision, Usage, codec};
use quorate_statemachine::catalog::rows::AuditRow;
use quorate_statemachine::replay;
use quorate_statemachine::shard::change::WriteBatch;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::rows::{FileRow, RequestRow};
use quorate_statemachine::shard::{Definitions, chunks, read, usage};
use quorate_statemachine::store::{Fatal, Overlay, Read, Store};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{LEVEL, for_each_page, journal, same_type};
use crate::raft::StateRows;

/// Progress is reported after this number of rows.
const REPORT_ROWS: usize = 50_000;
/// Progress is also reported after this many bytes, because the receiver checks the free space then.
const REPORT_BYTES: usize = 16 << 20;

#[derive(Deserialize)]
enum OldRequest {
    Recorded([u8; 32], OldReply),
    Reserved([u8; 32], Reservation),
}

/// The replies that were stored.
#[derive(Deserialize)]
enum OldReply {
    Done,
    Run(RunRevision),
    Claimed(RunRevision, Claim),
    Renewed(Claim),
    EventSent(Option<String>),
    Uploaded(FileId, [u8; 32], u64),
}

#[derive(Deserialize)]
struct OldFile {
    org: String,
    file_name: String,
    content_type: String,
    sha256: [u8; 32],
    bytes: u64,
    chunks: u32,
    by: String,
    at: Timestamp,
}

/// The state of a shard in format 1.
pub(super) struct OldShard<'a> {
    rows: &'a dyn Read,
    pub(super) shards: u16,
    pub(super) definitions: Definitions,
}

/// Writes the rows of `old` to `new`, which is empty.
pub(super) fn convert(
    engine: &dyn Engine,
    (group, shards): (GroupId, u16),
    (old, new): (&StateRows, &StateRows),
    report: &dyn Fn(&str),
) -> Result<(), Fatal> {
    let (old_shard, mut done) = (OldShard { rows: old, shards, definitions: Definitions::new() }, 0);
    let mut unreported_bytes = 0;
    for_each_page(old, |page| {
        let mut writes = Overlay::new(new);
        for (key, value) in page {
            if done % REPORT_ROWS == 0 || unreported_bytes >= REPORT_BYTES {
                report(&format!("{done} rows converted"));
                unreported_bytes = 0;
            }
            unreported_bytes += value.len();
            done += 1;
            let converted = match group {
                GroupId::Catalog => convert_catalog_row(&key, value, &mut writes),
                GroupId::Shard(_) => old_shard.convert_row(&key, value, &mut writes),
            };
            converted.map_err(|e| Fatal(format!("the row {} is damaged: {e}", key.escape_ascii())))?;
        }
        let mut batch = Batch::default();
        new.write(&mut batch, writes.into_writes().0);
        Ok(engine.write(batch)?)
    })
}

fn convert_catalog_row(key: &[u8], value: Vec<u8>, new: &mut dyn Store) -> Result<(), Fatal> {
    replay::raise_catalog(new, LEVEL)?;
    let value = match key.first() {
        Some(b'j') => {
            let (at, by, process, action) = codec::decode_format_1(&value)?;
            codec::encode(&AuditRow { at, by, process, action, client: ClientInfo::default() })
        }
        // An index row and a signing key have no encoding.
        Some(b'a' | b'k') => value,
        Some(_) | None => same_type(value)?,
    };
    new.put(key.to_vec(), value);
    Ok(())
}

impl OldShard<'_> {
    pub(super) fn row<T: DeserializeOwned>(&self, key: &Key) -> Result<Option<T>, Fatal> {
        Ok(self.rows.get(&key.encode())?.map(|value| codec::decode_format_1(&value)).transpose()?)
    }

    /// Call it in key order: runs need their definitions, and files the request ids of their uploads.
    #[expect(clippy::wildcard_enum_match_arm, reason = "format 1 gets no new kinds of rows")]
    fn convert_row(&self, key: &[u8], value: Vec<u8>, new: &mut dyn Store) -> Result<(), Fatal> {
        replay::raise_shard(new, LEVEL)?;
        match Key::decode(key).ok_or_else(|| Fatal("its key is unknown".to_owned()))? {
            Key::Head { run } => {
                let (_, revision): (quorate_proto::RunId, u64) = codec::decode_first(&same_type(value)?)?;
                journal::replay(self, run, revision, new)?;
            }
            // Written with the head of their run.
            Key::Journal { .. } | Key::Ready { .. } | Key::Item { .. } | Key::RunList { .. } | Key::Timer { .. } => {}
            Key::Request { id, .. } => {
                let row = RequestRow::from(codec::decode_format_1::<OldRequest>(&value)?);
                if let RequestRow::Recorded { reply: Reply::Uploaded { file, .. }, .. } = row {
                    self.convert_file(file, id, new)?;
                }
                new.put(key.to_vec(), codec::encode(&row));
            }
            Key::File { .. } => drop(new.get(key)?.ok_or_else(|| Fatal("its upload is missing".to_owned()))?),
            Key::FileChunk { file, .. } if new.get(&Key::File { file }.encode())?.is_some() => {
                new.put(key.to_vec(), value);
            }
            // The chunk of an incomplete upload gets an expiry.
            Key::FileChunk { file, index } => {
                let at = read::clock(new)?;
                chunks::store_chunk(new, (file, index), &value, at)?.map_err(|refusal| Fatal(refusal.message))?;
            }
            _ => new.put(key.to_vec(), same_type(value)?),
        }
        Ok(())
    }

    fn convert_file(&self, file: FileId, request: String, new: &mut dyn Store) -> Result<(), Fatal> {
        let key = Key::File { file };
        let OldFile { org, file_name, content_type, sha256, bytes, chunks, by, at } =
            self.row(&key)?.ok_or_else(|| Fatal(format!("file {file} is missing")))?;
        let mut writes = WriteBatch::default();
        usage::update(new, &mut writes, &org, (Usage::default(), Usage { open_runs: 0, stored_bytes: bytes }))?;
        let row = FileRow { org, file_name, content_type, sha256, bytes, chunks, by, at, request };
        writes.put(&key, codec::encode(&row));
        writes.apply(new);
        Ok(())
    }
}

impl From<OldRequest> for RequestRow {
    fn from(old: OldRequest) -> Self {
        let (fingerprint, reply) = match old {
            OldRequest::Reserved(fingerprint, reservation) => return Self::Reserved { fingerprint, reservation },
            OldRequest::Recorded(fingerprint, reply) => (fingerprint, reply),
        };
        let reply = match reply {
            OldReply::Done => Reply::Done,
            OldReply::Run(revision) => Reply::Run(revision),
            OldReply::Claimed(revision, claim) => Reply::Claimed { revision, claim },
            OldReply::Renewed(claim) => Reply::Renewed { claim },
            OldReply::EventSent(consumed_by) => Reply::EventSent { consumed_by },
            OldReply::Uploaded(file, sha256, bytes) => Reply::Uploaded { file, sha256, bytes },
        };
        Self::Recorded { fingerprint, reply }
    }
}

/// Marks the converted row of a request id as one of format 1, and returns other rows of a shard unchanged. This comes after
/// the unapplied entries: they add such rows, and need the real numbers of attempts.
pub(super) fn mark_request(key: &[u8], value: Vec<u8>) -> Result<Vec<u8>, Fatal> {
    let Some(Key::Request { .. }) = Key::decode(key) else { return Ok(value) };
    let mut row = codec::decode(&value)?;
    match &mut row {
        RequestRow::Reserved { reservation, .. } => reservation.attempt.number = Attempt::MIGRATED,
        RequestRow::Recorded { reply: Reply::Claimed { claim, .. } | Reply::Renewed { claim }, .. } => {
            claim.key |= Claim::FORMAT_1;
        }
        RequestRow::Recorded { .. } => {}
    }
    Ok(codec::encode(&row))
}
