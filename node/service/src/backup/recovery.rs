//! Ends a recovery like a restore: with the protections of the backup, and held.
//!
//! The recovery changes the cluster's id and the terms of its logs. So the end of the backup is first stored beside the node's data,
//! where a repeated command finds it. No node starts while it is there.

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use anyhow::Context as _;
use quorate_cluster::cluster::recovery::{StoppedNode, StoredGroup, create_new_cluster};
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, Table, flush};
use quorate_env::volume::{Store, Volume};
use quorate_proto::{GroupId, codec};
use quorate_raft::raft::{migrate_stored_groups, rewrite_state, stored_replicas, stored_state};
use quorate_statemachine::catalog::held::{RestoreRow, SourceRow, restore_row};
use quorate_statemachine::catalog::read::feature_level;
use quorate_statemachine::replay::restore_warning;
use quorate_statemachine::store::Fatal;
use quorate_statemachine::undone::UndoneList;

use super::hold::{Changes, States, hold};
use super::related::RelatedClusters;
use super::repair::repair;
use super::restore::{BackupEnd, Positions, newer_groups, read_later};
use super::{Storage, StorageError};

/// What the data folders have.
pub struct Recovery<'a> {
    /// The volume that holds `own`.
    pub volume: &'a dyn Volume,
    pub own: &'a StoppedNode,
    pub groups: &'a BTreeMap<GroupId, StoredGroup<'a>>,
    /// The error says why the backup cannot be compared.
    pub backup: Result<Storage, String>,
}

/// The id of a node's cluster, which also names its backup.
pub fn cluster_id(node: &StoppedNode) -> String {
    uuid::Uuid::from_bytes(node.identity.cluster).to_string()
}

impl Recovery<'_> {
    fn positions(&self) -> Positions {
        let last = |stored: &StoredGroup| stored.best.map_or_default(|(_, replica)| replica.last);
        self.groups.iter().map(|(group, stored)| (*group, last(stored))).collect()
    }

    /// The groups of which the backup has more than the folders, each with the number of its last entry there.
    pub async fn newer_in_backup(&self) -> Result<BTreeMap<GroupId, u64>, String> {
        let storage = self.backup.as_ref().map_err(String::clone)?;
        let text = |error: StorageError| error.to_string();
        storage.check_key().await.map_err(text)?;
        if storage.last_entry(GroupId::Catalog).await.map_err(text)?.is_none() {
            return Err(format!("the store has no backup of cluster {}", storage.cluster()));
        }
        let newer = newer_groups(storage, &self.positions()).await.map_err(text)?;
        Ok(newer.into_iter().map(|(group, (_, index))| (group, index)).collect())
    }

    /// Returns the number of the node in the new cluster, and what was undone. Closes the node's store.
    pub async fn run(
        &self,
        now: Timestamp,
        keeps_protections: bool,
        report: impl Fn(String),
    ) -> anyhow::Result<(u64, UndoneList)> {
        let volume = self.volume;
        let source = match &self.backup {
            Ok(storage) => storage.source().await.ok().flatten(),
            Err(_) => None,
        };
        if !(self.own.is_half_recovered && volume.has(Store::Latest)) {
            self.store_end_of_backup(now).await?;
        }
        let node = create_new_cluster(self.own, self.groups, &report).await?;
        let (engine, scratch) = (volume.open(Store::Current).await?, volume.open(Store::Latest).await?);
        migrate_stored_groups(&*engine, self.groups.keys().copied())?;
        let write = |changes| write_groups(&*engine, changes);
        for run in repair(self.own.identity.shards, |group| stored_state(&*engine, group), write)? {
            report(format!("Cancelled run {run}: these folders lack its end, but have a newer run with its key."));
        }
        let undone =
            hold_cluster(&engine, &scratch, self.backup.as_ref().ok(), source, keeps_protections, &report).await?;
        engine.close()?;
        scratch.close()?;
        volume.delete(Store::Latest)?;
        Ok((node, undone))
    }

    async fn store_end_of_backup(&self, now: Timestamp) -> anyhow::Result<()> {
        self.volume.delete(Store::Latest)?;
        self.volume.delete(Store::Restoring)?;
        let scratch = self.volume.open(Store::Restoring).await?;
        let later = async {
            self.newer_in_backup().await?;
            let storage = self.backup.as_ref().map_err(String::clone)?;
            read_later(storage, &scratch, now, &self.positions()).await.map_err(|error| error.to_string())
        };
        let unknown =
            |why| BackupEnd { problems: vec![format!("the backup was not compared: {why}")], ..BackupEnd::default() };
        let BackupEnd { states, end, mut problems } = later.await.unwrap_or_else(unknown);
        if let Some((folder, _)) = self.groups.get(&GroupId::Catalog).and_then(|catalog| catalog.best) {
            let level = feature_level(&stored_state(&*folder.engine, GroupId::Catalog)?)?;
            problems.extend(restore_warning(level).map(str::to_owned));
        }
        let ancestors = vec![cluster_id(self.own)];
        let row = RestoreRow { at: now, ancestors, backup_end: end, problems, ..RestoreRow::default() };
        let mut batch = Batch::default();
        batch.put(
            Table::Meta,
            MetaKey::Recovery.encode(),
            codec::encode(&(row, states.into_keys().collect::<Vec<_>>())),
        );
        scratch.write(batch)?;
        flush(&*scratch).await?;
        scratch.close()?;
        self.volume.rename(Store::Restoring, Store::Latest)
    }
}

/// Changes all groups in one batch.
async fn hold_cluster(
    engine: &Arc<dyn Engine>,
    scratch: &Arc<dyn Engine>,
    backup: Option<&Storage>,
    source: Option<SourceRow>,
    keeps_protections: bool,
    report: impl Fn(String),
) -> anyhow::Result<UndoneList> {
    let stored = scratch.get(Table::Meta, &MetaKey::Recovery.encode())?;
    let (row, newer): (RestoreRow, Vec<GroupId>) = codec::decode(&stored.context("the folder latest is damaged")?)?;
    let states = |engine: &dyn Engine, groups: Vec<GroupId>| -> anyhow::Result<States> {
        groups.into_iter().map(|group| Ok((group, stored_state(engine, group)?))).collect()
    };
    let groups = stored_replicas(engine).await?.into_keys().collect();
    let (own, later) = (states(&**engine, groups)?, states(&**scratch, newer)?);
    // An earlier try was stopped just before its end.
    if let Some(done) = restore_row(&own[&GroupId::Catalog])?.filter(|done| done.ancestors.ends_with(&row.ancestors)) {
        return Ok(UndoneList { counts: done.counts, ..UndoneList::default() });
    }
    // After an interruption, the node has the id of the new cluster already.
    let related = match backup.zip(row.ancestors.last()).map(|(backup, old)| backup.of_cluster(old)) {
        Some(backup) => Box::pin(RelatedClusters::read(&backup, None, scratch, &own, &later, &row)).await?,
        None => RelatedClusters::without_backup(&own, &later)?,
    };
    for problem in row.problems.iter().chain(&related.gaps).chain(&related.problems).chain(&related.unchecked) {
        report(format!("PROBLEM: {problem}"));
    }
    for relative in &related.relatives {
        report(format!("Compared with another backup, of cluster {}.", relative.cluster));
    }
    let (changes, undone) = hold(&own, &later, &related, RestoreRow { keeps_protections, ..row }, source)?;
    write_groups(&**engine, changes)?;
    flush(&**engine).await?;
    Ok(undone)
}

fn write_groups(engine: &dyn Engine, changes: BTreeMap<GroupId, Changes>) -> Result<(), Fatal> {
    let mut batch = Batch::default();
    for (group, changes) in changes {
        rewrite_state(engine, group, changes, &mut batch)?;
    }
    Ok(engine.write(batch)?)
}
