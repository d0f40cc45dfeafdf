//! Keeps background work from filling the disk. A full disk stops the node, and with it the groups that were fine.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use quorate_proto::GroupId;

use super::groups::RaftGroups;
use super::type_config::name;

/// A refused snapshot is reported for this time. Its leader tries again much sooner.
const REFUSAL_TTL: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct DiskSpace {
    /// The setting `watch.disk_free_bytes_min`.
    free_bytes_min: AtomicU64,
    /// When and why the last chunk of a snapshot was refused.
    refusal: Mutex<Option<(Instant, String)>>,
}

impl RaftGroups {
    /// Sets the free space below which new runs and uploads wait. Background work stops at half of it.
    pub fn set_disk_free_bytes_min(&self, bytes: u64) {
        self.disk_space.free_bytes_min.store(bytes, Ordering::Relaxed);
    }

    /// What a scrub must leave free, so that it stops no writes. If they wait already, it may use more: it gives space back.
    pub(super) fn bytes_to_keep_free(&self) -> u64 {
        let least = self.disk_space.free_bytes_min.load(Ordering::Relaxed);
        if self.health().no_space.is_some() { least / 2 } else { least }
    }

    /// Fails if there is no space for the next chunk of a snapshot. The catalog is small, and no call works without it.
    pub(super) fn check_space_for_snapshot(&self, group: GroupId) -> Result<(), String> {
        let least = self.disk_space.free_bytes_min.load(Ordering::Relaxed) / 2;
        let free = self.health().disk_free_bytes.filter(|free| *free < least && group != GroupId::Catalog);
        let Some(free) = free else { return Ok(()) };
        let why = format!(
            "it cannot receive a copy of {}: its disk has {} MiB left; add disk space",
            name(group),
            free >> 20
        );
        *self.disk_space.refusal.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), why.clone()));
        Err(why)
    }

    pub(super) fn snapshot_problem(&self) -> Option<String> {
        let refusal = self.disk_space.refusal.lock().unwrap_or_else(PoisonError::into_inner).clone();
        refusal.filter(|(at, _)| at.elapsed() < REFUSAL_TTL && self.health().no_space.is_some()).map(|(_, why)| why)
    }
}
