//! Snapshots of a group's state, and how a replica receives one.
//!
//! Building a snapshot copies nothing: it is a view of the engine. `snapshot_sender` serializes the view in chunks
//! while it sends them. The receiver writes the chunks to an unused generation of rows. Installing the snapshot is one
//! small batch that makes this generation the current state.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_env::engine::{Batch, Engine, EngineRead, Table, flush, keys};
use quorate_proto::GroupId;
use quorate_statemachine::store::{Fatal, Overlay, Read};
use quorate_statemachine::transfer::{self, Import, Position};

use super::group::Group;
use super::groups::RaftGroups;
use super::scrub::mark_deletion;
use super::state_rows::StateRows;
use super::type_config::{Snapshot, SnapshotMeta};

/// Approximate size of a chunk.
pub(super) const CHUNK_BYTES: usize = 256 << 10;
/// The sender waits for a flush after this many bytes. Otherwise it could outrun the disk, and delay the flushes of other groups.
const FLUSH_BYTES: u64 = 2 << 20;
/// Free space is measured once a second. With less than this, a transfer at full speed could fill the disk unnoticed.
const LOW_SPACE_BYTES: u64 = 8 << 30;
/// The pause after each chunk then, for about 32 MiB/s.
const LOW_SPACE_PAUSE: Duration = Duration::from_millis(8);

pub(crate) enum SnapshotData {
    /// A view of this replica's own state.
    View(StateRows),
    Received(ReceivedSnapshot),
}

/// A received snapshot that is not installed yet. Dropping it deletes its rows.
pub(crate) struct ReceivedSnapshot {
    engine: Arc<dyn Engine>,
    group: GroupId,
    generation: u32,
    installed: bool,
}

impl ReceivedSnapshot {
    /// Keeps the rows, and returns their generation.
    pub(super) fn install(mut self) -> u32 {
        self.installed = true;
        self.generation
    }
}

impl Drop for ReceivedSnapshot {
    fn drop(&mut self) {
        if !self.installed {
            let mut batch = Batch::default();
            batch.delete_range(Table::State, generation_range(self.group, self.generation));
            // Its rows take space until then, and this node may never hear of their deletion. No log has such an index.
            mark_deletion(&mut batch, self.group, u64::MAX - u64::from(self.generation));
            if let Err(e) = self.engine.write(batch) {
                tracing::warn!(error = %e, "cannot delete an unfinished snapshot; the next start deletes it");
            }
        }
    }
}

pub(super) fn generation_range(group: GroupId, generation: u32) -> std::ops::Range<Vec<u8>> {
    keys::generations(group, generation, generation.checked_add(1))
}

/// Writes the chunks of a snapshot to an unused generation.
pub(crate) struct SnapshotWriter {
    snapshot: ReceivedSnapshot,
    rows: StateRows,
    import: Import,
    received_bytes: u64,
    complete: bool,
}

impl SnapshotWriter {
    pub(super) fn new(engine: Arc<dyn Engine>, group: GroupId, generation: u32) -> Self {
        let rows: Arc<dyn EngineRead> = Arc::clone(&engine) as _;
        let rows = StateRows::new(rows, group, generation);
        let snapshot = ReceivedSnapshot { engine, group, generation, installed: false };
        Self { snapshot, rows, import: Import::new(), received_bytes: 0, complete: false }
    }

    pub(super) fn write_chunk(&mut self, bytes: &[u8]) -> Result<(), Fatal> {
        let mut overlay = Overlay::new(&self.rows);
        let last = self.import.write_chunk(&mut overlay, bytes)?;
        let mut batch = Batch::default();
        self.rows.write(&mut batch, overlay.into_writes().0);
        self.snapshot.engine.write(batch)?;
        self.received_bytes += bytes.len() as u64;
        self.complete = last;
        Ok(())
    }

    pub(super) fn finish(self) -> Result<ReceivedSnapshot, Fatal> {
        if self.complete { Ok(self.snapshot) } else { Err(Fatal("the snapshot is incomplete".to_owned())) }
    }

    /// Writes a copy of a whole state.
    pub(super) fn copy(mut self, from: &dyn Read) -> Result<ReceivedSnapshot, Fatal> {
        let mut next = Some(Position::default());
        while let Some(position) = next {
            let (chunk, after) = transfer::export(from, &position, CHUNK_BYTES)?;
            self.write_chunk(&chunk)?;
            next = after;
        }
        self.finish()
    }
}

impl RaftGroups {
    /// Returns when this node is ready for the next chunk.
    pub(super) async fn receive_chunk(
        &self,
        group: &Group,
        first: Option<SnapshotMeta>,
        bytes: &[u8],
    ) -> Result<(), String> {
        self.check_space_for_snapshot(group.id)?;
        let incoming = &group.incoming_snapshot;
        incoming.write_chunk(first, bytes, || group.state_machine().snapshot_writer()).map_err(|e| e.to_string())?;
        let is_flush_due = incoming.received_bytes().is_some_and(|total| total % FLUSH_BYTES < bytes.len() as u64);
        if is_flush_due {
            flush(self.context.engine.as_ref()).await.map_err(|e| e.to_string())?;
        }
        if self.health().disk_free_bytes.is_some_and(|free| free < LOW_SPACE_BYTES) {
            tokio::time::sleep(LOW_SPACE_PAUSE).await;
        }
        Ok(())
    }
}

/// The snapshot that a replica is receiving from the leader, if any.
#[derive(Default)]
pub(super) struct IncomingSnapshot(Mutex<SnapshotReceiveState>);

#[derive(Default)]
struct SnapshotReceiveState {
    receiving: Option<(SnapshotMeta, SnapshotWriter)>,
    refused: bool,
}

impl IncomingSnapshot {
    fn lock(&self) -> MutexGuard<'_, SnapshotReceiveState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes the next chunk. The first chunk of a snapshot comes with its metadata, and replaces an unfinished
    /// snapshot.
    pub(super) fn write_chunk(
        &self,
        first: Option<SnapshotMeta>,
        bytes: &[u8],
        new_writer: impl FnOnce() -> SnapshotWriter,
    ) -> Result<(), Fatal> {
        let mut incoming = self.lock();
        if incoming.refused {
            return Err(Fatal("the replica is restarting".to_owned()));
        }
        if let Some(meta) = first {
            incoming.receiving = Some((meta, new_writer()));
        }
        let Some((_, writer)) = incoming.receiving.as_mut() else {
            return Err(Fatal("the first chunk of the snapshot is missing".to_owned()));
        };
        let written = writer.write_chunk(bytes);
        if written.is_err() {
            incoming.receiving = None;
        }
        written
    }

    pub(super) fn received_bytes(&self) -> Option<u64> {
        self.lock().receiving.as_ref().map(|(_, writer)| writer.received_bytes)
    }

    /// Checksum of the last chunk that was written, if this snapshot is unfinished. The sender continues after this
    /// chunk.
    pub(super) fn last_checksum(&self, meta: &SnapshotMeta) -> Option<[u8; 32]> {
        let incoming = self.lock();
        let (_, writer) =
            incoming.receiving.as_ref().filter(|(receiving, writer)| receiving == meta && !writer.complete)?;
        // Zeros mean that there is no chunk yet.
        Some(*writer.import.last_checksum()).filter(|checksum| *checksum != [0; 32])
    }

    /// The snapshot, after its last chunk. A delayed request of an earlier transfer does not end the present one.
    pub(super) fn finish(&self, meta: &SnapshotMeta) -> Result<Snapshot, Fatal> {
        let receiving = self.lock().receiving.take_if(|(receiving, writer)| receiving == meta && writer.complete);
        let (meta, writer) = receiving.ok_or_else(|| Fatal("the snapshot to install is not complete".to_owned()))?;
        Ok(Snapshot { meta, snapshot: SnapshotData::Received(writer.finish()?) })
    }

    /// Deletes an unfinished snapshot.
    pub(super) fn clear(&self) {
        self.lock().receiving = None;
    }

    /// Deletes an unfinished snapshot, and refuses new ones until [`Self::accept`].
    pub(super) fn refuse(&self) {
        *self.lock() = SnapshotReceiveState { receiving: None, refused: true };
    }

    pub(super) fn accept(&self) {
        self.lock().refused = false;
    }
}
