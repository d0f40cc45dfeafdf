//! Restores the groups of a cluster from its backup, in the empty store of one node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::time::Timestamp;
use futures_util::{StreamExt as _, stream};
use quorate_env::engine::{Batch, Engine, flush};
use quorate_proto::{FeatureLevels, GroupId, RunId};
use quorate_raft::groups::{Unavailable, run_blocking};
use quorate_raft::raft::{GroupRestore, OpenError, RestoredGroup, StoreInfo, force_single_voter};
use quorate_statemachine::catalog::held::RestoreRow;
use quorate_statemachine::catalog::restore::{adopt_rules, forget_nodes, missing_rules, total_shards};
use quorate_statemachine::shard::install_rules;
use quorate_statemachine::store::{Fatal, Overlay};
use quorate_statemachine::undone::UndoneList;

use super::hold::{States, hold};
use super::is_in_future;
use super::log::continuous;
use super::related::RelatedClusters;
use super::repair::repair;
use super::seal::SealError;
use super::storage::{Base, GroupProgress, Segment, Storage, StorageError, folder};

/// The number of files to read in advance.
const READ_AHEAD: usize = 4;
/// The number of the only node.
pub const NODE: u64 = 1;

#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("{0}")]
    Impossible(String),
    #[error("{group}: {why}")]
    Group { group: String, why: String },
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl From<Unavailable> for RestoreError {
    fn from(error: Unavailable) -> Self {
        Self::Impossible(error.0)
    }
}

#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// The time to restore to, or `None` for the latest state.
    pub at: Option<Timestamp>,
    /// Finishes even if the backup has gaps.
    pub accept_data_loss: bool,
    /// The present time. Much later ones in the backup are from a wrong clock.
    pub now: Timestamp,
    /// Whether the protections after `at`, and those of relatives, are applied again.
    pub keeps_protections: bool,
    /// Makes a copy that sends only to these destinations.
    pub copy: Option<BTreeSet<String>>,
    /// The setting of the new cluster. That store is also searched for related backups.
    pub backup_url: Option<String>,
}

impl RestoreOptions {
    pub fn latest(now: Timestamp) -> Self {
        Self { at: None, accept_data_loss: false, now, keeps_protections: true, copy: None, backup_url: None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupReport {
    pub group: GroupId,
    /// The index of the group's last log entry.
    pub index: u64,
    /// The restored group contains every write that was answered before this time.
    pub through: Timestamp,
    /// Why it ends before its backup does.
    pub gap: Option<String>,
}

/// The restored cluster's own backup in another store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaterBackup {
    pub url: String,
    pub end: Timestamp,
}

impl std::fmt::Display for LaterBackup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { url, end } = self;
        write!(f, "this cluster has a later backup in {url}, up to {end}. To get its writes, restore with --from {url}")
    }
}

/// What was restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub groups: Vec<GroupReport>,
    pub initial_shards: u16,
    /// Writes that the backup, or that of a relative, should have, but lacks.
    pub gaps: Vec<String>,
    /// Damaged files that the restore did not need, and times in the future.
    pub problems: Vec<String>,
    /// Stores and backups that cannot be read, although this cluster and its relatives may have no fault.
    pub unchecked: Vec<String>,
    /// A later backup, only if it has writes that the restore was asked for.
    pub later_backup: Option<LaterBackup>,
    /// The clusters whose backups were compared with the restored state.
    pub relatives: Vec<String>,
    /// Runs whose end the backup lacks, although it has a newer run with their key.
    pub cancelled: Vec<RunId>,
    pub undone: UndoneList,
}

impl Report {
    /// Every write that was answered before this time is there, except those of shards without a backup.
    pub fn through(&self) -> Timestamp {
        self.groups.iter().map(|group| group.through).min().unwrap_or_default()
    }
}

/// Restores all groups, and calls `restored` after each. `scratch` is an empty store for the end of the backup. Never reports that the
/// backup is complete up to a time in the future.
pub(super) async fn restore(
    storage: &Storage,
    [engine, scratch]: [&Arc<dyn Engine>; 2],
    options: &RestoreOptions,
    restored: impl Fn(&GroupReport),
) -> Result<Report, RestoreError> {
    let (until, now) = (options.at, options.now);
    // First, so that the release notices each write that this restore may lack.
    let source_row = storage.source().await?;
    let source = Source { storage, engine, until, now, progress: storage.progress().await? };
    let (mut groups, mut gaps, mut problems) = (Vec::new(), Vec::new(), Vec::new());
    let catalog = source.restore_group(GroupId::Catalog, &mut problems).await?;
    let (catalog, base, report) = catalog
        .ok_or_else(|| RestoreError::Impossible("the backup has no catalog yet; it is incomplete".to_owned()))?;
    restored(&report);
    groups.push(report);
    let total = total_shards(&catalog.rows(), base.initial_shards).map_err(group_error(GroupId::Catalog))?;
    let mut shards = Vec::new();
    for shard in 0..total {
        let group = GroupId::Shard(shard);
        if let Some((rows, _, report)) = source.restore_group(group, &mut problems).await? {
            restored(&report);
            groups.push(report);
            shards.push(rows);
        } else {
            gaps.push(format!("{} has no backup, and begins empty", folder(group)));
            shards.push(RestoredGroup::empty(Arc::clone(engine), group));
        }
    }
    gaps.extend(groups.iter().filter_map(|group| group.gap.clone()));
    let own: BTreeMap<_, _> = std::iter::once(GroupId::Catalog)
        .chain((0..).map(GroupId::Shard))
        .zip([&catalog].into_iter().chain(&shards))
        .collect();
    let through = groups.iter().map(|group| group.through).min().unwrap_or_default();
    let later = match until {
        Some(_) => {
            read_later(storage, scratch, now, &own.iter().map(|(group, own)| (*group, own.last())).collect()).await?
        }
        None => BackupEnd::default(),
    };
    let backup_end = later.end.map_or(through, |end| end.max(through));
    let unknown = [later.problems.as_slice(), catalog.warning().map(str::to_owned).as_slice()].concat();
    problems.extend_from_slice(&unknown);
    let mut row = RestoreRow {
        at: now,
        ancestors: vec![storage.cluster().to_owned()],
        restored_to: Some(through),
        backup_end: Some(backup_end),
        copy: options.copy.clone(),
        keeps_protections: options.keeps_protections,
        problems: [gaps.as_slice(), &unknown].concat(),
        ..RestoreRow::default()
    };
    let own: States = own.into_iter().map(|(group, own)| (group, own.rows())).collect();
    let initial_shards = base.initial_shards;
    let related =
        Box::pin(RelatedClusters::read(storage, options.backup_url.clone(), scratch, &own, &later.states, &row)).await;
    let related = related.map_err(group_error(GroupId::Catalog))?;
    problems.extend_from_slice(&related.problems);
    let gaps_of_relatives = related.gaps.clone();
    let unchecked = related.unchecked.clone();
    let relatives = related.relatives.iter().map(|relative| relative.cluster.clone()).collect();
    let later_backup = related.later_backup.as_ref().filter(|_| until.is_none_or(|until| through < until));
    let later_backup = later_backup.and_then(|found| Some(LaterBackup { url: found.url.clone(), end: found.end()? }));
    row.problems.extend(later_backup.iter().map(LaterBackup::to_string));
    let finished = run_blocking(move || {
        let (changes, undone) = hold(&own, &later.states, &related, row, source_row)?;
        for (group, changes) in [&catalog].into_iter().chain(&shards).zip(changes.into_values()) {
            group.write(changes)?;
        }
        Ok((finish(catalog, shards, initial_shards)?, undone))
    });
    let (cancelled, undone) = finished.await?.map_err(group_error(GroupId::Catalog))?;
    create_node(engine, &base, total).await?;
    let mut report =
        Report { groups, initial_shards, gaps, problems, unchecked, later_backup, relatives, cancelled, undone };
    if let Some(until) = until.filter(|until| through < *until && report.gaps.is_empty()) {
        report.gaps.push(format!("the backup ends at {through}, which is before {until}"));
    }
    // A copy replaces no cluster, so nothing is lost by it.
    let list = if options.copy.is_some() { &mut report.problems } else { &mut report.gaps };
    list.extend(gaps_of_relatives);
    Ok(report)
}

/// The end of the backup, for the groups of which it has more than a node.
#[derive(Default)]
pub(super) struct BackupEnd {
    pub(super) states: States,
    /// Every write that was answered before this time is in the backup.
    pub(super) end: Option<Timestamp>,
    pub(super) problems: Vec<String>,
}

/// Term and index of the last entry of each group.
pub type Positions = BTreeMap<GroupId, (u64, u64)>;

/// The groups whose backup goes beyond `own`. That includes shards that `own` lacks.
pub(super) async fn newer_groups(storage: &Storage, own: &Positions) -> Result<Positions, StorageError> {
    let mut newer = Positions::new();
    for group in std::iter::once(GroupId::Catalog).chain((0..).map(GroupId::Shard)) {
        match storage.last_entry(group).await? {
            Some(last) if own.get(&group).is_none_or(|own| *own < last) => drop(newer.insert(group, last)),
            None if !own.contains_key(&group) => break,
            Some(_) | None => {}
        }
    }
    Ok(newer)
}

/// Restores the [`newer_groups`] to `scratch`. A group that is damaged there becomes a problem.
pub(super) async fn read_later(
    storage: &Storage,
    scratch: &Arc<dyn Engine>,
    now: Timestamp,
    own: &Positions,
) -> Result<BackupEnd, RestoreError> {
    let source = Source::latest(storage, scratch, now).await?;
    let mut ends: Vec<_> = storage.credible_progress(now).await?.iter().map(|group| group.through).collect();
    let mut later = BackupEnd::default();
    for group in newer_groups(storage, own).await?.into_keys() {
        let why = match source.restore_group(group, &mut Vec::new()).await {
            Ok(Some((restored, _, report))) => {
                if own.get(&group).is_none_or(|own| *own < restored.last()) {
                    later.states.insert(group, restored.rows());
                }
                ends.extend(report.gap.as_ref().map(|_| report.through));
                report.gap
            }
            Ok(None) => None,
            Err(error @ RestoreError::Storage(StorageError::Store(object_store::Error::Generic { .. }))) => {
                return Err(error);
            }
            Err(error) => Some(error.to_string()),
        };
        let problem = |why| format!("later protections and tool calls may be unknown: {why}");
        later.problems.extend(why.map(problem));
    }
    later.end = ends.into_iter().min();
    Ok(later)
}

fn group_error(group: GroupId) -> impl Fn(Fatal) -> RestoreError {
    move |e| RestoreError::Group { group: folder(group), why: e.0 }
}

/// Makes the groups consistent with each other, and with their new node. Returns the runs that this cancels.
fn finish(catalog: RestoredGroup, shards: Vec<RestoredGroup>, initial: u16) -> Result<Vec<RunId>, Fatal> {
    let find = |group| match group {
        GroupId::Catalog => &catalog,
        GroupId::Shard(shard) => &shards[usize::from(shard)],
    };
    let cancelled = repair(
        initial,
        |group| Ok(find(group).rows()),
        |all| all.into_iter().try_for_each(|(group, changes)| find(group).write(changes)),
    )?;
    let (rows, states) = (catalog.rows(), shards.iter().map(RestoredGroup::rows).collect::<Vec<_>>());
    let mut overlay = Overlay::new(&rows);
    forget_nodes(&mut overlay, NODE)?;
    for shard in &shards {
        adopt_rules(&mut overlay, &shard.rows())?;
    }
    for (shard, state) in shards.iter().zip(&states) {
        let mut changes = Overlay::new(state);
        for missing in missing_rules(&overlay, state)? {
            install_rules(&mut changes, &missing)?.map_err(|refusal| Fatal(refusal.message))?;
        }
        shard.write(changes.into_writes().0)?;
    }
    catalog.write(overlay.into_writes().0)?;
    catalog.finish()?;
    shards.into_iter().try_for_each(RestoredGroup::finish)?;
    Ok(cancelled)
}

/// Makes the node the only voter of all groups.
async fn create_node(engine: &Arc<dyn Engine>, base: &Base, shards: u16) -> Result<(), OpenError> {
    let mut batch = Batch::default();
    let groups = std::iter::once(GroupId::Catalog).chain((0..shards).map(GroupId::Shard));
    force_single_voter(engine, NODE, groups, &mut batch).await?;
    StoreInfo::restored(NODE, base.initial_shards, base.feature_level).put(&mut batch);
    engine.write(batch)?;
    Ok(flush(engine.as_ref()).await?)
}

/// Why no further log entries were applied.
enum LogEnd {
    ChosenTime(Timestamp),
    /// The next entry has this time of a wrong clock. So it and later ones may be from before the chosen time.
    WrongClock(Timestamp),
    NoMoreFiles,
    Damaged(SealError),
}

/// What is restored, and where to.
pub(super) struct Source<'a> {
    storage: &'a Storage,
    engine: &'a Arc<dyn Engine>,
    until: Option<Timestamp>,
    now: Timestamp,
    progress: Vec<GroupProgress>,
}

impl<'a> Source<'a> {
    /// The end of the backup.
    pub(super) async fn latest(
        storage: &'a Storage,
        engine: &'a Arc<dyn Engine>,
        now: Timestamp,
    ) -> Result<Self, StorageError> {
        Ok(Self { storage, engine, until: None, now, progress: storage.progress().await? })
    }

    /// Returns `None` if the backup does not have the group.
    async fn restore_group(
        &self,
        group: GroupId,
        problems: &mut Vec<String>,
    ) -> Result<Option<(RestoredGroup, Base, GroupReport)>, RestoreError> {
        self.restore_group_as(group, group, problems).await
    }

    /// The engine gets the rows as those of the group `place`.
    pub(super) async fn restore_group_as(
        &self,
        group: GroupId,
        place: GroupId,
        problems: &mut Vec<String>,
    ) -> Result<Option<(RestoredGroup, Base, GroupReport)>, RestoreError> {
        let Some(base) = choose_base(self.storage, group, self.until, problems).await? else { return Ok(None) };
        let state = self.read_base(group, place, &base).await?;
        let mut times = vec![base.at];
        let (mut restored, end) = self.apply_log(group, &base, state, &mut times).await?;
        let migrated = run_blocking(move || restored.migrate(group).map(|()| restored));
        let restored = migrated.await?.map_err(group_error(group))?;
        let (mut through, gap) = match end {
            LogEnd::ChosenTime(until) => (until, None),
            LogEnd::WrongClock(at) => {
                let (name, since) = (folder(group), restored.at());
                let gap = format!(
                    "{name}: after {since}, a wrong clock said {at}; the true times of later entries are unknown"
                );
                (since, Some(gap))
            }
            LogEnd::NoMoreFiles => self.known_through(group, &restored).await?,
            LogEnd::Damaged(damage) => {
                (restored.at(), Some(format!("{damage}; the entries since {} are lost", restored.at())))
            }
        };
        if is_in_future(through, self.now) {
            let bases = self.storage.bases(group).await?.0;
            times.extend(bases.iter().filter(|earlier| earlier.index < base.index).map(|earlier| earlier.at));
            let (name, now) = (folder(group), self.now);
            problems.push(format!(
                "{name} ends at {through}, but this machine's clock says {now}; correct the wrong clock. It may have more \
                 writes than reported"
            ));
            through = times.into_iter().filter(|at| *at <= now).max().unwrap_or_default();
        }
        let through = self.until.map_or(through, |until| through.min(until));
        let report = GroupReport { group, index: restored.index(), through, gap };
        Ok(Some((restored, base, report)))
    }

    async fn read_base(&self, group: GroupId, place: GroupId, base: &Base) -> Result<RestoredGroup, RestoreError> {
        let mut state = GroupRestore::new(Arc::clone(self.engine), place);
        let parts = stream::iter(0..base.parts).map(|part| self.storage.read_base_part(group, base, part));
        let mut parts = parts.buffered(READ_AHEAD);
        while let Some(part) = parts.next().await {
            let part = part?;
            let written = run_blocking(move || state.write_chunk(&part).map(|()| state)).await?;
            state = written.map_err(group_error(group))?;
        }
        state.finish_state(base.term, base.index, base.at).map_err(group_error(group))
    }

    /// Adds the time at the end of each file to `times`.
    async fn apply_log(
        &self,
        group: GroupId,
        base: &Base,
        mut restored: RestoredGroup,
        times: &mut Vec<Timestamp>,
    ) -> Result<(RestoredGroup, LogEnd), RestoreError> {
        let (segments, _) = continuous(base.index, &self.storage.segments(group, base.index).await?);
        let read = async |segment: Segment| (segment.first, self.storage.read_log(group, segment).await);
        let (mut entries, until) = (stream::iter(segments).map(read).buffered(READ_AHEAD), self.until);
        while let Some((first, entries)) = entries.next().await {
            let entries = match entries {
                Err(StorageError::Seal(damage)) => return Ok((restored, LogEnd::Damaged(damage))),
                entries => entries?,
            };
            let applied = run_blocking(move || {
                let later = restored.apply(first, &entries, until)?;
                Ok((restored, later))
            });
            let later;
            (restored, later) = applied.await?.map_err(group_error(group))?;
            times.push(restored.at());
            if let Some((until, later)) = until.zip(later) {
                // The leader has recorded its time after it had stored this entry.
                let is_wrong = |progress: &GroupProgress| {
                    progress.group == folder(group)
                        && progress.index > restored.index()
                        && is_in_future(later, progress.through)
                };
                let end = if is_in_future(later, self.now) || self.progress.iter().any(is_wrong) {
                    LogEnd::WrongClock(later)
                } else {
                    LogEnd::ChosenTime(until)
                };
                return Ok((restored, end));
            }
        }
        Ok((restored, LogEnd::NoMoreFiles))
    }

    /// Returns up to when a group that was restored to the end of its backup is complete, and which log entries it lacks. Nothing
    /// was written between the last entry and the time that the leader has recorded.
    async fn known_through(
        &self,
        group: GroupId,
        restored: &RestoredGroup,
    ) -> Result<(Timestamp, Option<String>), RestoreError> {
        let (index, at) = (restored.index(), restored.at());
        let recorded = self.progress.iter().find(|progress| progress.group == folder(group));
        let later = self.storage.segments(group, index).await?;
        let next = later.first().map(|segment| segment.first - 1).max(recorded.map(|progress| progress.index));
        if next.is_some_and(|next| next > index) {
            let group = folder(group);
            return Ok((at, Some(format!("{group}/log: the entries after {index} are missing, which is since {at}"))));
        }
        Ok((recorded.map_or(at, |progress| progress.through.max(at)), None))
    }
}

/// The last base that is not later than `until`. Reports damaged ones.
async fn choose_base(
    storage: &Storage,
    group: GroupId,
    until: Option<Timestamp>,
    problems: &mut Vec<String>,
) -> Result<Option<Base>, RestoreError> {
    let (bases, unreadable) = storage.bases(group).await?;
    let Some(first) = bases.first() else {
        // Maybe only the key is missing.
        return unreadable.into_iter().next().map_or(Ok(None), |error| Err(error.into()));
    };
    let is_damaged = |error: &StorageError| matches!(error, StorageError::Seal(SealError::Damaged(_)));
    let damaged = unreadable.iter().filter(|error| is_damaged(error));
    problems.extend(damaged.map(|error| format!("{error}; restored from another base")));
    let Some(chosen) = bases.iter().rfind(|base| until.is_none_or(|until| base.at <= until)) else {
        let group = folder(group);
        return Err(RestoreError::Impossible(format!(
            "the backup of {group} starts at {}; choose a later time",
            first.at
        )));
    };
    FeatureLevels::SERVED.check_data(chosen.feature_level, "this machine").map_err(RestoreError::Impossible)?;
    Ok(Some(chosen.clone()))
}
