//! Backs up the groups that this node leads, again and again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use futures_util::{StreamExt as _, stream};
use quorate_env::clock::{Clock, system_time};
use quorate_env::object_storage::OpenStore;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use super::base::{oldest_needed, write_base};
use super::log::StoredGroup;
use super::storage::{Base, NodeProgress, Storage, folder};
use super::{BackupError, BackupMonitor, BackupOptions, GroupProgress};
use crate::runner::{Job, JobScope, NextRound};
use crate::standing::ServiceState;

/// Number of groups whose logs are stored at the same time. Each needs memory for one file.
const CONCURRENT_GROUPS: usize = 4;
/// If the store does not answer, each replica keeps this much of its log for the backup. After that, the group needs a new base.
const KEPT_LOG_BYTES_MAX: u64 = 512 << 20;
/// The log that each replica keeps for the backup when its disk is nearly full.
const KEPT_LOG_BYTES_WITHOUT_SPACE: u64 = 32 << 20;

/// How often the files in the store are compared with what was stored. Also at each request of an operator.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);

#[derive(Clone)]
pub struct Backup {
    pub groups: Arc<RaftGroups>,
    pub clock: Arc<Clock>,
    pub options: BackupOptions,
    pub open_store: OpenStore,
    /// Id of the cluster in the store.
    pub cluster: String,
    /// The `public_url` of this node.
    pub address: Option<String>,
    pub monitor: BackupMonitor,
}

/// What the loop keeps between rounds.
#[derive(Default)]
struct LoopState {
    storage: Option<Storage>,
    /// The groups that this node leads.
    led: BTreeMap<GroupId, StoredGroup>,
    /// The last stored entry of each group, and [`RaftGroups::log_bytes`] when that became known.
    stored: BTreeMap<GroupId, (u64, u64)>,
    checked_at: Option<Instant>,
}

/// One pass over the groups that this node leads.
struct Round {
    storage: Storage,
    /// The round's start. It precedes the check of the files, so that the progress never claims a time at which they were already broken.
    started_at: Timestamp,
    progress: Vec<GroupProgress>,
    checks_files: bool,
}

/// Writes bases of several groups, one after another. Returns all bases that a group has then.
type BasesTask = AbortOnDropHandle<Vec<(GroupId, Result<Vec<Base>, BackupError>)>>;

pub struct BackupJob {
    backup: Arc<Backup>,
    state: LoopState,
    bases: Option<BasesTask>,
    /// False in a copy, and until a new node knows that it is in none.
    has_started: bool,
}

impl Job for BackupJob {
    const NAME: &'static str = "backup";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(1);

    fn round_limit(&self) -> Duration {
        crate::runner::LONG_ROUND_LIMIT
    }

    async fn round(&mut self) -> Result<NextRound, String> {
        // The store of a copy is that of its original.
        if ServiceState::read(&*self.backup.groups)?.copy.is_some() {
            return Ok(NextRound::Later);
        }
        self.has_started = true;
        match self.backup.store_logs(&mut self.state).await {
            Ok(()) if self.bases.is_none() => self.bases = self.backup.write_needed_bases(&self.state),
            Ok(()) => {}
            Err(error) => self.backup.monitor.failed(&error.to_string()),
        }
        self.backup.monitor.problem().map_or(Ok(NextRound::Later), Err)
    }

    async fn wait(&mut self, _: Option<Duration>) {
        let interval = if self.has_started { self.backup.options.interval } else { Self::INTERVAL };
        let written = async {
            match &mut self.bases {
                Some(task) => task.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            written = written => {
                self.bases = None;
                self.backup.add_bases(&mut self.state, written.unwrap_or_default());
            }
            () = self.backup.groups.backup_requested() => self.state.checked_at = None,
            () = tokio::time::sleep(until_next(interval)) => {}
        }
    }
}

impl Backup {
    pub fn job(&self) -> BackupJob {
        BackupJob { backup: Arc::new(self.clone()), state: LoopState::default(), bases: None, has_started: false }
    }

    pub async fn open(&self) -> Result<Storage, BackupError> {
        let store = (self.open_store)(self.options.url.clone()).await;
        let store = store.map_err(|e| BackupError::Group(format!("{e:#}")))?;
        Ok(Storage::new(store, Arc::clone(&self.options.seal), self.cluster.clone()))
    }

    /// Stores the new log entries of all groups that this node leads. A group that fails does not stop the others.
    async fn store_logs(&self, state: &mut LoopState) -> Result<(), BackupError> {
        self.keep_logs(state);
        let started_at = self.clock.now();
        // Opened each time, so that a missing mount is noticed.
        let storage = state.storage.insert(self.open().await?).clone();
        let checks_files = state.checked_at.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL);
        if checks_files {
            state.checked_at = None;
            storage.check_key().await?;
        }
        let round = Round { progress: storage.credible_progress(started_at).await?, storage, started_at, checks_files };
        self.monitor.set_found(&round.progress);
        let leads: BTreeMap<_, _> = self
            .groups
            .stats()
            .into_iter()
            .filter(|group| group.leads)
            .map(|group| (group.group, group.term))
            .collect();
        state.led.retain(|group, stored| leads.get(group) == Some(&stored.term));
        let mut known = std::mem::take(&mut state.led);
        let stored = stream::iter(leads).map(|(group, term)| {
            let (known, round) = (known.remove(&group), &round);
            async move { (group, self.store_log(round, (group, term), known).await) }
        });
        let mut failed = None;
        for (group, (stored, result)) in stored.buffer_unordered(CONCURRENT_GROUPS).collect::<Vec<_>>().await {
            state.led.extend(stored.map(|stored| (group, stored)));
            failed = failed.or(result.err());
        }
        if checks_files {
            state.checked_at = failed.is_none().then(Instant::now);
        }
        self.write_progress(state, &round.storage, &round.progress).await?;
        match failed {
            Some(error) => self.monitor.failed(&error.to_string()),
            None if state.led.values().all(|stored| stored.retry.is_none()) => self.monitor.succeeded(),
            None => {}
        }
        Ok(())
    }

    /// Backs up a group's new log entries. Returns what is stored, even if a later part fails.
    async fn store_log(
        &self,
        round: &Round,
        (group, term): (GroupId, u64),
        known: Option<StoredGroup>,
    ) -> (Option<StoredGroup>, Result<(), BackupError>) {
        let (storage, needs_check) = (&round.storage, round.checks_files || known.is_none());
        let mut stored = match known {
            Some(known) => known,
            None => match StoredGroup::find(storage, &self.groups, (group, term), &round.progress).await {
                Ok(found) => found,
                Err(error) => return (None, Err(error)),
            },
        };
        let result = async {
            if needs_check {
                stored.check(storage, group).await?;
            }
            let catalog = round.progress.iter().find(|progress| progress.group == folder(GroupId::Catalog));
            let since = catalog.map(|catalog| catalog.since);
            self.monitor.bytes.inc_by(stored.store_log(storage, &self.groups, group, round.started_at, since).await?);
            Ok::<_, BackupError>(())
        };
        let result = result.await;
        (Some(stored), result)
    }

    async fn write_progress(
        &self,
        state: &mut LoopState,
        storage: &Storage,
        others: &[GroupProgress],
    ) -> Result<(), BackupError> {
        let through = |stored: &StoredGroup| stored.progress.as_ref().map(|progress| progress.through);
        self.monitor.set_stored(state.led.iter().map(|(group, stored)| (*group, through(stored))));
        let groups = state.led.values().filter_map(|stored| stored.progress.clone()).collect();
        storage
            .write_progress(&NodeProgress { node: self.groups.node(), groups, address: self.address.clone() })
            .await?;
        for group in std::iter::once(GroupId::Catalog).chain(self.groups.shards().groups()) {
            let index = match state.led.get(&group) {
                Some(stored) => stored.next.map_or(0, |next| next - 1),
                None => others.iter().find(|other| other.group == folder(group)).map_or(0, |other| other.index),
            };
            if state.stored.get(&group).is_none_or(|(before, _)| *before < index) {
                state.stored.insert(group, (index, self.groups.log_bytes(group)));
            }
        }
        self.keep_logs(state);
        Ok(())
    }

    /// Keeps the last stored entry of each log, and those after it. All replicas do so, because each may lead next.
    fn keep_logs(&self, state: &LoopState) {
        let has_space = self.groups.health().no_space.is_none();
        let bytes_max = if has_space { KEPT_LOG_BYTES_MAX } else { KEPT_LOG_BYTES_WITHOUT_SPACE };
        for group in std::iter::once(GroupId::Catalog).chain(self.groups.shards().groups()) {
            let (index, bytes) = state.stored.get(&group).copied().unwrap_or_default();
            let is_too_much = self.groups.log_bytes(group) - bytes > bytes_max;
            self.groups.keep_log_from(group, if is_too_much { 0 } else { index.max(1) });
        }
    }

    /// Starts to write bases of the groups that need one.
    fn write_needed_bases(self: &Arc<Self>, state: &LoopState) -> Option<BasesTask> {
        let now = self.clock.now();
        let old = Timestamp(now.0.saturating_sub(milliseconds(self.options.base_every)));
        let needs_base = |stored: &StoredGroup| {
            let is_due = |base: &Base| base.at <= old || super::is_in_future(base.at, now);
            let newest = stored.bases.last();
            !stored.has_base() || newest.is_some_and(|base| is_due(base) && Some(base.index + 1) < stored.next)
        };
        let needed: Vec<_> = state
            .led
            .iter()
            .filter(|(_, stored)| needs_base(stored) && !stored.needs_origin && stored.may_write_base())
            .map(|(group, stored)| (*group, stored.bases.clone()))
            .collect();
        let storage = state.storage.clone().filter(|_| !needed.is_empty())?;
        let backup = Arc::clone(self);
        Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let mut written = Vec::new();
            for (group, older) in needed {
                written.push((group, backup.write_base(&storage, group, older).await));
            }
            written
        })))
    }

    /// Writes a base, and deletes those that are too old. Returns the others.
    async fn write_base(
        &self,
        storage: &Storage,
        group: GroupId,
        mut bases: Vec<Base>,
    ) -> Result<Vec<Base>, BackupError> {
        let (base, bytes) = write_base(storage, &self.groups, group).await?;
        self.monitor.bytes.inc_by(bytes);
        tracing::info!(group = folder(group), index = base.index, bytes, "stored a new base of the backup");
        bases.push(base);
        let now = self.clock.now();
        let keep_since = Timestamp(now.0.saturating_sub(milliseconds(self.options.keep)));
        if let Some(oldest) = oldest_needed(&bases, keep_since).cloned()
            && crate::jobs::retention::may_delete(&*self.groups, &self.clock, now).await
        {
            // The new base counts even if this fails. The next one tries again.
            match storage.delete_before(group, &oldest, now).await {
                Ok(files) => {
                    tracing::info!(group = folder(group), files, before = %oldest.at, "deleted old files of the backup");
                }
                Err(error) => {
                    self.monitor.errors.inc();
                    tracing::warn!(group = folder(group), %error, "cannot delete old files of the backup");
                }
            }
            bases.retain(|base| base.index >= oldest.index);
        }
        Ok(bases)
    }

    fn add_bases(&self, state: &mut LoopState, written: Vec<(GroupId, Result<Vec<Base>, BackupError>)>) {
        for (group, bases) in written {
            if let Err(error) = &bases {
                self.monitor.failed(&format!("{}: {error}", folder(group)));
            }
            let Some(stored) = state.led.get_mut(&group) else { continue };
            stored.note_attempt(&bases);
            if let Ok(bases) = bases {
                stored.bases = bases;
            }
        }
    }
}

/// All nodes store their groups at the same moments, so that a restore gets all groups as of nearly the same time.
fn until_next(interval: Duration) -> Duration {
    let interval = milliseconds(interval).max(1);
    Duration::from_millis(u64::try_from(interval - system_time().0.rem_euclid(interval)).unwrap_or(1))
}

fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
