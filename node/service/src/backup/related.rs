//! Reads what the other histories of a cluster know, for a restore or a recovery.
//!
//! For example, cluster A is restored as B, which pays a refund and revokes a key. Then A is restored again, as C. The backup of A knows
//! neither, but B is a relative of C: its backup has both, and its intent record of the refund is in one of the family's stores.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use futures_util::{StreamExt as _, stream};
use quorate_env::engine::{Batch, Engine, Table, keys};
use quorate_proto::limits::IntentRecord;
use quorate_proto::stores::History;
use quorate_proto::{GroupId, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::held::{RestoreRow, SourceRow, is_held, restore_row};
use quorate_statemachine::catalog::restore::{adopt_rules, total_shards};
use quorate_statemachine::catalog::stores;
use quorate_statemachine::shard::restored::intent_records::{self, CallObjects, ForeignObject, FoundObjects};
use quorate_statemachine::store::{Fatal, Overlay};

use super::hold::States;
use super::ownership::{BackupSearch, FoundBackup, RelatedBackups};
use super::restore::Source;
use super::{Storage, folder};

/// The groups of relatives are kept under these numbers, which no real shard has.
const PLACES: Range<u16> = 0x8000..0xf000;
const CONCURRENT_LOOKUPS: usize = 32;
/// The number of failed look-ups after which the others are given up, since each failure can take a time-out.
const FAILED_LOOKUPS_MAX: usize = 32;

#[derive(Default)]
pub(super) struct RelatedClusters {
    pub(super) history: History,
    pub(super) relatives: Vec<RelatedCluster>,
    /// The source's own backup in another store, if that has later writes. It is also one of the relatives.
    pub(super) later_backup: Option<FoundBackup>,
    /// Every write that was answered before this time is in that backup.
    pub(super) later_end: Option<Timestamp>,
    /// The intent records of the actions that open runs can still make.
    pub(super) foreign_intent: BTreeMap<GroupId, BTreeMap<RunId, FoundObjects>>,
    /// The backups of relatives that exist, and cannot be read completely.
    pub(super) gaps: Vec<String>,
    pub(super) problems: Vec<String>,
    /// What cannot be read, although the family may have no fault.
    pub(super) unchecked: Vec<String>,
}

/// The end of a relative's backup.
pub(super) struct RelatedCluster {
    pub(super) cluster: String,
    /// The states of the relative's groups, including the catalog.
    pub(super) states: States,
    /// The relative has nothing that the restored cluster did after this time.
    pub(super) diverged_at: Timestamp,
}

impl RelatedClusters {
    /// Returns only what the catalog remembers, for a cluster without a backup.
    pub(super) fn without_backup(own: &States, later: &States) -> Result<Self, Fatal> {
        Ok(Self { history: stores::history(latest_catalog(own, later))?, ..Self::default() })
    }

    /// `own` and `later` are as for [`hold`](super::hold::hold). The relatives are restored to `scratch`. `backup_url` is the
    /// setting of the new cluster.
    pub(super) async fn read(
        source: &Storage,
        backup_url: Option<String>,
        scratch: &Arc<dyn Engine>,
        own: &States,
        later: &States,
        row: &RestoreRow,
    ) -> Result<Self, Fatal> {
        let catalog = latest_catalog(own, later);
        let search = BackupSearch {
            history: stores::history(catalog)?,
            restored_at: restore_row(catalog)?.map(|row| row.at),
            is_held: is_held(catalog)?,
            backup_url,
            now: row.at,
        };
        let family = RelatedBackups::find(source, &search).await;
        let mut related = Self {
            history: family.history.clone(),
            later_backup: family.later_backup.clone(),
            problems: family.unreadable.clone(),
            unchecked: family.unchecked.clone(),
            ..Self::default()
        };
        for cluster in &family.without_backup {
            related.problems.push(unknown(cluster, "its backup is gone"));
        }
        let known = &family.history.replaced;
        let mut reader = Reader { scratch, now: row.at, places: PLACES, known, related: &mut related };
        for storage in &family.backups {
            reader.add(storage).await;
        }
        let continuation = related.relatives.iter().find(|relative| relative.cluster == source.cluster());
        related.later_end = continuation.map(|relative| relative.diverged_at);
        related.find_divergences(source.cluster(), own)?;
        // A copy repeats the calls of production, at test systems.
        let is_copy = row.copy.is_some() || restore_row(&own[&GroupId::Catalog])?.is_some_and(|row| row.copy.is_some());
        if !is_copy {
            related.find_intent_records(&family, own).await?;
        }
        Ok(related)
    }

    /// Adds how far the later backup goes, so that the release objects only to writes that the restore has not seen.
    pub(super) fn complete(&self, mut source: SourceRow) -> SourceRow {
        for group in self.later_backup.iter().flat_map(|backup| &backup.progress) {
            let stored = source.stored.entry(group.group.clone()).or_default();
            *stored = (group.index, group.through).max(*stored);
        }
        source
    }

    /// Two histories have diverged with the earliest restore that only one of them descends from.
    fn find_divergences(&mut self, source: &str, own: &States) -> Result<(), Fatal> {
        let mut restores = BTreeMap::new();
        let relatives = self.relatives.iter().map(|relative| (relative.cluster.as_str(), &relative.states));
        for (cluster, states) in relatives.chain([(source, own)]) {
            restores.extend(restore_row(&states[&GroupId::Catalog])?.map(|row| (cluster.to_owned(), row)));
        }
        let descends = |cluster: &str, from: &String| {
            cluster == from || restores.get(cluster).is_some_and(|row| row.ancestors.contains(from))
        };
        for relative in &mut self.relatives {
            for (cluster, row) in &restores {
                if descends(&relative.cluster, cluster) != descends(source, cluster) {
                    relative.diverged_at = relative.diverged_at.min(row.restored_to.unwrap_or(row.at));
                }
            }
        }
        Ok(())
    }

    async fn find_intent_records(&mut self, family: &RelatedBackups, own: &States) -> Result<(), Fatal> {
        let mut wanted = Vec::new();
        for (_, shard) in own.range(GroupId::Shard(0)..) {
            wanted.extend(intent_records::wanted(shard)?);
        }
        let mut left = wanted.len();
        let mut errors = Vec::new();
        let lookups = stream::iter(wanted).map(|(run, objects)| async move { (run, look_up(family, objects).await) });
        let mut lookups = lookups.buffered(CONCURRENT_LOOKUPS);
        while errors.len() < FAILED_LOOKUPS_MAX
            && let Some((run, found)) = lookups.next().await
        {
            left -= usize::from(found.is_ok());
            match found {
                Ok(found) if found.is_empty() => {}
                Ok(found) => {
                    self.foreign_intent
                        .entry(GroupId::Shard(run.0.shard))
                        .or_default()
                        .entry(run)
                        .or_default()
                        .extend(found);
                }
                Err(error) => errors.push(error),
            }
        }
        if let Some(error) = errors.first() {
            self.problems.push(format!(
                "the intent records of {left} open actions were not read, so each is checked only when its call begins: {error:#}"
            ));
        }
        Ok(())
    }
}

fn latest_catalog<'a>(own: &'a States, later: &'a States) -> &'a GroupState {
    later.get(&GroupId::Catalog).unwrap_or(&own[&GroupId::Catalog])
}

fn unknown(cluster: &str, why: &str) -> String {
    format!("protections and tool calls of the related cluster {cluster} may be unknown: {why}")
}

/// An action without any intent record takes one look-up.
async fn look_up(family: &RelatedBackups, objects: CallObjects) -> anyhow::Result<FoundObjects> {
    let mut found = FoundObjects::new();
    for wanted in std::iter::once(objects.own).chain(objects.values) {
        if let Some(last) = family.intent_record(&wanted).await? {
            let intent_record = IntentRecord { name: wanted.name.clone(), number: last.number };
            found.insert(wanted.name, ForeignObject { intent_record, at: last.at });
        } else if found.is_empty() {
            break;
        }
    }
    Ok(found)
}

/// Restores the backups of relatives side by side.
struct Reader<'a> {
    scratch: &'a Arc<dyn Engine>,
    now: Timestamp,
    places: Range<u16>,
    /// The clusters of the history. Another one is related if it descends from one of them.
    known: &'a BTreeSet<String>,
    related: &'a mut RelatedClusters,
}

impl Reader<'_> {
    async fn add(&mut self, storage: &Storage) {
        let cluster = storage.cluster();
        match self.read(storage).await {
            Ok(relative) => self.related.relatives.extend(relative),
            Err(error) if self.known.contains(cluster) => {
                self.related.gaps.push(unknown(cluster, &format!("{error:#}")));
            }
            Err(error) => self.related.unchecked.push(format!(
                "cluster {cluster}: {error:#}. That matters only if it was restored from this cluster or a related one"
            )),
        }
    }

    /// Fails only without the catalog. Returns `None` for an unrelated cluster.
    async fn read(&mut self, storage: &Storage) -> anyhow::Result<Option<RelatedCluster>> {
        let source = Source::latest(storage, self.scratch, self.now).await?;
        let cluster = storage.cluster().to_owned();
        let found = source.restore_group_as(GroupId::Catalog, self.next_place()?, &mut Vec::new()).await?;
        let (catalog, base, report) = found.ok_or_else(|| anyhow::anyhow!("its backup has no catalog"))?;
        let ancestors = restore_row(&catalog.rows())?.unwrap_or_default().ancestors;
        if !ancestors.iter().chain([&cluster]).any(|id| self.known.contains(id)) {
            return Ok(None);
        }
        let is_held = is_held(&catalog.rows())?;
        let mut gaps = Vec::from_iter(report.gap);
        let mut end = report.through;
        let mut states = States::from([(GroupId::Catalog, catalog.rows())]);
        let shards = total_shards(&catalog.rows(), base.initial_shards)?;
        for group in (0..shards).map(GroupId::Shard) {
            match source.restore_group_as(group, self.next_place()?, &mut Vec::new()).await {
                Ok(Some((shard, _, report))) => {
                    gaps.extend(report.gap);
                    end = end.min(report.through);
                    states.insert(group, shard.rows());
                }
                Ok(None) => {
                    // An operator who notices a wrong restore does not wait for its first backup.
                    let list = if is_held { &mut self.related.unchecked } else { &mut self.related.gaps };
                    list.push(unknown(&cluster, &format!("{} has no backup", folder(group))));
                }
                Err(error) => gaps.push(error.to_string()),
            }
        }
        let mut rules = Overlay::new(&states[&GroupId::Catalog]);
        for (_, shard) in states.range(GroupId::Shard(0)..) {
            adopt_rules(&mut rules, shard)?;
        }
        catalog.write(rules.into_writes().0)?;
        self.related.gaps.extend(gaps.iter().map(|why| unknown(&cluster, why)));
        Ok(Some(RelatedCluster { cluster, states, diverged_at: end }))
    }

    /// An interrupted recovery can have left rows there.
    fn next_place(&mut self) -> anyhow::Result<GroupId> {
        let place = GroupId::Shard(self.places.next().ok_or_else(|| anyhow::anyhow!("there are too many relatives"))?);
        let mut batch = Batch::default();
        batch.delete_range(Table::State, keys::generations(place, 0, None));
        self.scratch.write(batch)?;
        Ok(place)
    }
}
