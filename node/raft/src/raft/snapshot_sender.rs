//! Sends a snapshot to a peer. An interrupted transfer continues where it stopped (ADR 0019).
//!
//! Only one chunk is in flight, because the appends of other groups wait behind it in the same lane. The next one is read meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::future::join;
use openraft::RPCTypes;
use quorate_proto::GroupId;
use quorate_statemachine::shard::usage;
use quorate_statemachine::transfer::{self, Position};

use super::details::SnapshotCopy;
use super::message::{Request, Response};
use super::network::{PeerClient, RpcError, network_error};
use super::snapshot::{CHUNK_BYTES, SnapshotData};
use super::state_rows::StateRows;
use super::type_config::{Snapshot, SnapshotMeta, Vote, name};
use crate::groups::run_blocking;

/// How long to keep a snapshot after the last chunk was sent. An interrupted transfer can continue until then.
const IDLE_TIMEOUT: Duration = Duration::from_mins(1);
/// Until a snapshot is dropped, the log after it and replaced rows stay on disk. So its transfer ends after this time,
/// unless the peer receives it at [`BYTES_PER_S_MIN`].
const SLOW_TRANSFER_MAX: Duration = Duration::from_mins(15);
const BYTES_PER_S_MIN: u64 = 1 << 20;
/// Time limit for installing a snapshot, which takes one flush. If the response is lost, the transfer starts again.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The snapshot that peers are receiving from this replica, if any. All of them receive the same one.
#[derive(Debug, Default)]
pub(super) struct OutgoingSnapshot(Mutex<Option<SnapshotTransfer>>);

#[derive(Debug)]
struct SnapshotTransfer {
    meta: SnapshotMeta,
    rows: StateRows,
    started: Instant,
    last_sent: Instant,
    /// How many bytes the fastest peer has received.
    sent_bytes: u64,
    /// The start and the end of the last chunk that was sent to each peer. It continues at one of them, since its
    /// response may have been lost.
    peers: BTreeMap<u64, [Position; 2]>,
    /// The peers that have installed it.
    finished: BTreeSet<u64>,
}

impl SnapshotTransfer {
    fn is_expired(&self) -> bool {
        self.last_sent.elapsed() >= IDLE_TIMEOUT || self.started.elapsed() >= lifetime_max(self.sent_bytes)
    }
}

/// Maximum time to keep a snapshot of which a peer has received this many bytes.
fn lifetime_max(sent_bytes: u64) -> Duration {
    SLOW_TRANSFER_MAX + Duration::from_secs(sent_bytes / BYTES_PER_S_MIN)
}

impl OutgoingSnapshot {
    fn lock(&self) -> MutexGuard<'_, Option<SnapshotTransfer>> {
        let mut outgoing = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if outgoing.as_ref().is_some_and(SnapshotTransfer::is_expired) {
            *outgoing = None;
        }
        outgoing
    }

    pub(super) fn get(&self) -> Option<(SnapshotMeta, StateRows)> {
        self.lock().as_ref().map(|outgoing| (outgoing.meta.clone(), outgoing.rows.clone()))
    }

    /// How far each peer is.
    pub(super) fn copies(&self, group: GroupId) -> Vec<SnapshotCopy> {
        let outgoing = self.lock();
        let Some(outgoing) = outgoing.as_ref() else { return Vec::new() };
        let used = if group == GroupId::Catalog { Vec::new() } else { usage::all(&outgoing.rows).unwrap_or_default() };
        let copy = |(node, [start, _]): (&u64, &[Position; 2])| SnapshotCopy {
            group,
            node: *node,
            copied_bytes: start.exported_bytes(),
            estimated_bytes: used.iter().map(|(_, used)| used.stored_bytes).sum(),
            seconds: outgoing.started.elapsed().as_secs(),
        };
        outgoing.peers.iter().map(copy).collect()
    }

    pub(super) fn sent_bytes(&self, peer: u64) -> Option<u64> {
        self.lock().as_ref()?.peers.get(&peer).map(|[start, _]| start.exported_bytes())
    }

    pub(super) fn is_active(&self) -> bool {
        self.lock().is_some()
    }

    pub(super) fn drop_expired(&self) {
        drop(self.lock());
    }

    pub(super) fn clear(&self) {
        *self.lock() = None;
    }

    /// Keeps a snapshot, unless another one is being sent.
    fn start(&self, meta: &SnapshotMeta, rows: &StateRows) {
        let now = Instant::now();
        self.lock().get_or_insert_with(|| SnapshotTransfer {
            meta: meta.clone(),
            rows: rows.clone(),
            started: now,
            last_sent: now,
            sent_bytes: 0,
            peers: BTreeMap::new(),
            finished: BTreeSet::new(),
        });
    }

    /// Drops the snapshot if this peer has installed it, and needs one again. The log after it was then purged before it was kept. Peers
    /// whose transfers overlap would otherwise get it again and again. Returns whether it was dropped.
    fn drop_if_outdated(&self, peer: u64) -> bool {
        self.lock().take_if(|outgoing| outgoing.finished.contains(&peer)).is_some()
    }

    /// Where the transfer to a peer continues after the chunk with this checksum.
    fn resume_position(&self, meta: &SnapshotMeta, peer: u64, last_checksum: &[u8; 32]) -> Option<Position> {
        let outgoing = self.lock();
        let outgoing = outgoing.as_ref().filter(|outgoing| outgoing.meta == *meta)?;
        outgoing.peers.get(&peer)?.iter().find(|position| position.previous_checksum() == last_checksum).cloned()
    }

    /// Records that the chunk between two positions is being sent.
    fn record_chunk(&self, meta: &SnapshotMeta, peer: u64, start: &Position, end: &Position) {
        if let Some(outgoing) = self.lock().as_mut().filter(|outgoing| outgoing.meta == *meta) {
            outgoing.last_sent = Instant::now();
            outgoing.sent_bytes = outgoing.sent_bytes.max(start.exported_bytes());
            outgoing.peers.insert(peer, [start.clone(), end.clone()]);
        }
    }

    /// Drops the snapshot after the last peer has received it.
    fn finish_peer(&self, meta: &SnapshotMeta, peer: u64) {
        let mut outgoing = self.lock();
        if let Some(current) = outgoing.as_mut().filter(|outgoing| outgoing.meta == *meta) {
            current.peers.remove(&peer);
            current.finished.insert(peer);
            if current.peers.is_empty() {
                *outgoing = None;
            }
        }
    }
}

struct ExportedChunk {
    start: Position,
    bytes: Vec<u8>,
    /// The position where the chunk ends, or `None` for the last chunk.
    end: Option<Position>,
}

/// Reads and hashes the chunk at `start`, if there is one, without blocking other tasks.
async fn read_chunk(rows: &StateRows, start: Option<Position>) -> Result<Option<ExportedChunk>, RpcError> {
    let Some(start) = start else { return Ok(None) };
    let rows = rows.clone();
    let read =
        move || transfer::export(&rows, &start, CHUNK_BYTES).map(|(bytes, end)| ExportedChunk { start, bytes, end });
    let chunk = run_blocking(read).await.map_err(|e| network_error(&e.0))?;
    chunk.map(Some).map_err(|e| network_error(&format!("cannot read the snapshot: {e}")))
}

impl PeerClient {
    /// Sends all chunks, then the request to install the snapshot. Returns the response to it, or the first error
    /// response.
    pub(super) async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot,
        timeout: Duration,
    ) -> Result<Response, RpcError> {
        let SnapshotData::View(rows) = snapshot.snapshot else {
            return Err(network_error("a received snapshot must be installed before it can be sent"));
        };
        let (meta, outgoing) = (snapshot.meta, &self.shared.outgoing_snapshot);
        if outgoing.drop_if_outdated(self.target) {
            return Err(network_error("the log no longer continues the snapshot"));
        }
        let resumed = self.resume_position(&meta, timeout).await?;
        // After the first response: an unreachable peer must not keep a snapshot.
        outgoing.start(&meta, &rows);
        let mut first = resumed.is_none().then(|| (&meta).into());
        let started = Instant::now();
        let mut next = read_chunk(&rows, Some(resumed.unwrap_or_default())).await?;
        while let Some(ExportedChunk { start, bytes, end }) = next {
            if started.elapsed() >= lifetime_max(start.exported_bytes()) {
                return Err(network_error("the peer receives the snapshot too slowly"));
            }
            if let Some(end) = &end {
                outgoing.record_chunk(&meta, self.target, &start, end);
            }
            let sent =
                self.call(RPCTypes::InstallSnapshot, &Request::SnapshotChunk { first: first.take(), bytes }, timeout);
            let (response, read) = join(sent, read_chunk(&rows, end)).await;
            if !matches!(response, Ok(Response::Done)) {
                return response;
            }
            next = read?;
        }
        let install = Request::InstallSnapshot { vote: vote.into(), meta: (&meta).into() };
        let response = self.call(RPCTypes::InstallSnapshot, &install, INSTALL_TIMEOUT).await?;
        outgoing.finish_peer(&meta, self.target);
        if matches!(response, Response::SnapshotInstalled(_)) {
            let seconds = started.elapsed().as_secs();
            tracing::info!(group = %name(self.group), peer = self.target, seconds, "sent a snapshot");
        }
        Ok(response)
    }

    /// Asks the peer how much of the snapshot it has from an interrupted transfer.
    async fn resume_position(&self, meta: &SnapshotMeta, timeout: Duration) -> Result<Option<Position>, RpcError> {
        let asked = self.call(RPCTypes::InstallSnapshot, &Request::SnapshotProgress(meta.into()), timeout);
        let Response::SnapshotProgress(Some(last_checksum)) = asked.await? else { return Ok(None) };
        let position = self.shared.outgoing_snapshot.resume_position(meta, self.target, &last_checksum);
        if position.is_some() {
            tracing::info!(group = %name(self.group), peer = self.target, "an interrupted snapshot transfer continues");
        }
        Ok(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_of_any_size_is_kept_until_it_has_arrived() {
        for gibibytes in [1, 30, 1000] {
            let bytes = gibibytes << 30;
            assert!(lifetime_max(bytes) > Duration::from_secs(bytes / BYTES_PER_S_MIN), "{gibibytes} GiB");
        }
        assert!(lifetime_max(0) <= Duration::from_mins(15), "a slow peer must not fill this disk");
    }
}
