//! Removes the bytes of deleted runs and files from the data folder.
//!
//! After a deletion they are still in the Raft log, and in the engine's files. Writes displace them sooner or later, but a quiet node
//! has none. So each deletion leaves a mark, and the node purges its logs and rewrites its files if there is a new mark. It repeats
//! this until the engine confirms that the old files are gone. One node rewrites at a time, so that a majority has an idle disk.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agentprocess::time::Timestamp;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, ScrubLimits, Table};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, codec};
use tokio::time::Instant;

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::transport::call_peer;
use super::type_config::name;
use crate::groups::run_blocking;

/// The mark is checked this many times in an interval. The same share of it passes before the purge, so that replicas that are
/// restarting still get log entries and need no snapshot.
const CHECKS_PER_INTERVAL: u32 = 48;
const CHECK_PAUSE_MIN: Duration = Duration::from_secs(1);
const PURGE_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A scrub without an error is overdue after half an interval, but not before this time.
const OVERDUE_MIN: Duration = Duration::from_mins(10);
/// A node that does not answer in this time does not hold the others up.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);
/// Ends the mark of a scrub that was verified. Earlier releases verified none, so their last one is repeated.
const VERIFIED: u8 = 1;

#[derive(Debug, Default)]
pub(super) struct ScrubState {
    claims_turn: AtomicBool,
    progress: Mutex<Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// When the scrub that is due now should have ended.
    deadline: Option<Instant>,
    /// The node whose turn it is.
    waits_for: Option<u64>,
    /// Why the last attempt has failed.
    error: Option<String>,
}

impl ScrubState {
    pub(super) fn claims_turn(&self) -> bool {
        self.claims_turn.load(Ordering::SeqCst)
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Other nodes do not start to rewrite their files until this is dropped.
struct ScrubPermit<'a>(&'a ScrubState);

impl<'a> ScrubPermit<'a> {
    fn claim(state: &'a ScrubState) -> Self {
        state.claims_turn.store(true, Ordering::SeqCst);
        Self(state)
    }
}

impl Drop for ScrubPermit<'_> {
    fn drop(&mut self) {
        self.0.claims_turn.store(false, Ordering::SeqCst);
    }
}

pub(super) fn deletes_data(command: &Command) -> bool {
    matches!(command, Command::Shard(ShardCommand::EraseRuns { .. } | ShardCommand::DeleteFiles { .. }))
}

/// Adds the mark to a batch that deletes data as of this log index.
pub(super) fn mark_deletion(batch: &mut Batch, group: GroupId, index: u64) {
    batch.put(Table::Meta, MetaKey::LastDeletion.encode(), keys::log(group, index));
}

impl RaftGroups {
    /// How long to wait between two calls of [`Self::scrub`].
    pub fn scrub_pause(interval: Duration) -> Duration {
        (interval / CHECKS_PER_INTERVAL).max(CHECK_PAUSE_MIN)
    }

    /// Scrubs at most once per `interval`, and only after a deletion.
    pub async fn scrub(&self, interval: Duration) -> Result<(), String> {
        let result = self.scrub_if_due(interval, Self::scrub_pause(interval)).await;
        match &result {
            Ok(()) => *self.scrub.progress() = Progress::default(),
            Err(error) => self.scrub.progress().error = Some(error.clone()),
        }
        result
    }

    /// Why deleted data are still on the disk, although their scrub is due.
    pub fn scrub_problem(&self) -> Option<String> {
        let progress = self.scrub.progress();
        let late = progress.deadline.filter(|deadline| *deadline <= Instant::now()).map(|_| match progress.waits_for {
            Some(node) => format!("it waits until node {node} has rewritten its files"),
            None => "rewriting its files takes longer than half of watch.scrub_every_s".to_owned(),
        });
        progress.error.clone().or(late).map(|why| format!("deleted data are still in its data folder: {why}"))
    }

    async fn scrub_if_due(&self, interval: Duration, pause: Duration) -> Result<(), String> {
        let (engine, now) = (&self.context.engine, self.clock.now());
        let read = |key: MetaKey| engine.get(Table::Meta, &key.encode()).map_err(|e| e.to_string());
        let Some(mut mark) = read(MetaKey::LastDeletion)? else { return Ok(()) };
        mark.push(VERIFIED);
        let last = read(MetaKey::LastScrub)?.and_then(|row| codec::decode::<(Vec<u8>, Timestamp)>(&row).ok());
        let is_recent = |at: Timestamp| u128::from(now.0.abs_diff(at.0)) < interval.as_millis();
        if last.is_some_and(|(scrubbed, at)| scrubbed == mark || is_recent(at)) {
            return Ok(());
        }
        self.scrub.progress().deadline.get_or_insert_with(|| Instant::now() + (interval / 2).max(OVERDUE_MIN));
        let applied = |group: Arc<Group>| {
            let last = group.view(engine.as_ref()).map(|(_, last)| last.map(|last| last.index()));
            last.map(|last| Some(group).zip(last)).transpose()
        };
        let groups: Vec<_> = self.all().into_iter().filter_map(applied).collect::<Result<_, _>>()?;
        tokio::time::sleep(pause).await;
        for (group, index) in groups.iter().filter(|(group, _)| group.id != GroupId::Catalog) {
            self.purge_through(group, *index).await?;
        }
        let _turn = self.wait_for_turn().await;
        // An unused snapshot keeps the old rows, too.
        for group in self.all() {
            group.shared.outgoing_snapshot.drop_expired();
        }
        let limits = ScrubLimits { keep_free_bytes: self.bytes_to_keep_free(), ..ScrubLimits::default() };
        let scrubbed = Arc::clone(engine);
        run_blocking(move || scrubbed.scrub(limits)).await.map_err(|e| e.0)?.map_err(|e| e.to_string())?;
        let mut batch = Batch::default();
        batch.put(Table::Meta, MetaKey::LastScrub.encode(), codec::encode(&(mark, now)));
        engine.write(batch).map_err(|e| e.to_string())?;
        tracing::info!("scrubbed deleted data from the data folder");
        Ok(())
    }

    /// A node claims the turn before it asks the others. So of two nodes at least one sees the other's claim, and steps back.
    async fn wait_for_turn(&self) -> ScrubPermit<'_> {
        loop {
            let turn = ScrubPermit::claim(&self.scrub);
            let other = self.other_scrubbing_node().await;
            self.scrub.progress().waits_for = other;
            if other.is_none() {
                return turn;
            }
            drop(turn);
            // Random, so that two nodes that have both stepped back do not meet again.
            let mut random = [0];
            drop(quorate_env::random::fill(&mut random));
            tokio::time::sleep(POLL_INTERVAL + Duration::from_millis(4) * u32::from(random[0])).await;
        }
    }

    async fn other_scrubbing_node(&self) -> Option<u64> {
        // Each node is a member of the catalog, which is the first group.
        let catalog = self.all_stats().into_iter().next()?;
        let mut others = &catalog.voters | &catalog.learners;
        others.remove(&self.context.node);
        let answers = others.into_iter().map(async |node| {
            let called = call_peer(self.context.transport.as_ref(), node, GroupId::Catalog, &Request::Scrubs);
            matches!(tokio::time::timeout(TURN_TIMEOUT, called).await, Ok(Ok(Response::Scrubs(true)))).then_some(node)
        });
        futures_util::future::join_all(answers).await.into_iter().flatten().next()
    }

    /// Deletes the log before this applied entry.
    async fn purge_through(&self, group: &Group, index: u64) -> Result<(), String> {
        let purged = async {
            loop {
                let (applied, purged) = {
                    let metrics = group.raft().metrics();
                    let metrics = metrics.borrow_watched();
                    (metrics.last_applied.map(|id| id.index()), metrics.purged.map(|id| id.index()))
                };
                // The replica may have been deleted meanwhile, with its log.
                if purged >= Some(index) || applied < Some(index) {
                    return purged >= Some(index);
                }
                drop(group.raft().trigger().snapshot().await);
                tokio::time::sleep(POLL_INTERVAL).await;
                drop(group.raft().trigger().purge_log(index).await);
            }
        };
        let is_purged = tokio::time::timeout(PURGE_TIMEOUT, purged).await;
        if !is_purged.map_err(|_| format!("another replica of {} still needs the log", name(group.id)))? {
            return Ok(());
        }
        if (1..index).contains(&group.shared.needed_entry.load(Ordering::Relaxed)) {
            return Err(format!("the backup has not stored the log of {} yet", name(group.id)));
        }
        // Entries that were kept for the backup at the purge.
        let mut batch = Batch::default();
        batch.delete_range(Table::Log, keys::log_range(group.id, 0, Some(index)));
        self.context.engine.write(batch).map_err(|e| e.to_string())
    }
}
