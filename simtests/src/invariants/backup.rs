//! A backup holds what it claims: every write that was answered before the time that it reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::TryStreamExt as _;
use object_store::ObjectStore as _;
use quorate_env::volume::Store;
use quorate_proto::GroupId;
use quorate_raft::raft::{ReplicaStats, stored_state};
use quorate_service::backup::{RestoreOptions, RestoredNode, Storage};

use super::{HEALING_LIMIT, acknowledged, indexes};
use crate::dice::dice;
use crate::machine::RunningNode;
use crate::ports::disk::Disk;
use crate::ports::services::Service;
use crate::ports::store::{URL, objects, seal};
use crate::world::{sleep_ms, within, world};

/// Without faults, a backup must succeed.
pub async fn check() -> (Storage, Timestamp) {
    back_up_and_check(HEALING_LIMIT).await.unwrap_or_else(|why| violated!("{why}"))
}

/// A copy of the store, as soon as it has all writes until now.
pub async fn wait_for_copy() -> Storage {
    back_up(HEALING_LIMIT).await.unwrap_or_else(|why| violated!("{why}")).0
}

/// While the store works, it gets each log entry. A gap would need a new base, and leave times that cannot be restored.
pub async fn check_log_continues(leader: &RunningNode, before: &ReplicaStats) {
    let (group, last) = (before.group, leader.replica(before.group).applied);
    sleep_ms(200).await;
    let (storage, _) = back_up(HEALING_LIMIT).await.unwrap_or_else(|why| violated!("{why}"));
    let segments = storage.segments(group, before.last).await.expect("a store in memory");
    for index in before.last + 1..=last {
        let is_stored = segments.iter().any(|segment| (segment.first..=segment.last).contains(&index));
        require!(is_stored, "the backup lacks entry {index} of {group:?}: {segments:?}");
    }
}

/// After a file was damaged. A report can be wrong at first: its node may not have received the request to check the files.
pub async fn check_heals() {
    eventually!(async || restore(&back_up(Duration::from_secs(20)).await?.0).await.map(drop));
}

/// A failed base is not repeated at once, and leaves no parts. `refused`: the manifest of each attempt during one fault.
pub async fn check_failed_bases(refused: &[String]) {
    // A node that restarts forgets its pause.
    for name in refused {
        let attempts = refused.iter().filter(|other| group_and_node(other) == group_and_node(name)).count();
        require!(attempts <= 12, "the writer of {name} has tried {attempts} bases of that group");
    }
    let files: Vec<_> = objects(URL).list(None).try_collect().await.expect("a store in memory");
    let mut unfinished = BTreeMap::new();
    for name in refused.iter().filter_map(|name| name.strip_suffix(".json")).collect::<BTreeSet<_>>() {
        let has = |suffix| files.iter().any(|file| file.location.as_ref().strip_prefix(name) == Some(suffix));
        if has("/000000") && !has(".json") {
            *unfinished.entry(group_and_node(name)).or_insert(0) += 1;
        }
    }
    // One may be in progress. While the store fails, the deletion fails, too.
    let has_failed = world().services.outages.with(|outages| outages.keys().any(|(of, _)| *of == Service::Store));
    require!(has_failed || unfinished.values().all(|bases| *bases <= 1), "unfinished bases stay: {unfinished:?}");
}

/// Leaves out the log index of a name such as `CLUSTER/shard-0/base-INDEX-node-1`. In a busy group, each attempt has another index.
fn group_and_node(base: &str) -> (Option<&str>, Option<&str>) {
    (base.split("/base-").next(), base.rsplit('-').next())
}

/// Does what `quorate backup now` does. If that reports success, returns a copy of the store and the reported time.
async fn back_up(wait: Duration) -> Result<(Storage, Timestamp), String> {
    // A clock that is ahead shifts the reported time.
    let skew_ms = || world().skew_max.get().0.cast_signed();
    let requested_at = world().now();
    let stored = within(wait, async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        let backup = node.operations.backup.clone().ok_or("there is no backup")?;
        let status = node.ask(|_| async move {
            backup.request().await;
            sleep_ms(500).await;
            backup.status().await
        });
        let status = status.await??;
        let through =
            status.through.as_deref().and_then(Timestamp::parse).map(|through| Timestamp(through.0 - skew_ms()));
        Ok((
            through
                .filter(|through| *through >= requested_at)
                .ok_or_else(|| format!("the backup is not complete: {status:?}"))?,
            status.cluster,
        ))
    });
    let (through, cluster) = stored.await?;
    Ok((Storage::new(Arc::new(objects(URL).fork()), seal(), cluster), through))
}

/// Fails at a damaged file, but accepts other gaps: a shard that was just added has no backup yet.
async fn restore(storage: &Storage) -> Result<Disk, String> {
    let (disk, options) =
        (Disk::default(), RestoreOptions { accept_data_loss: true, ..RestoreOptions::latest(world().now()) });
    let restored = RestoredNode::Single { shards: None }.restore(&disk, storage, options, |_| ()).await;
    let gaps = restored.map_err(|error| format!("{error:#}"))?.gaps;
    gaps.into_iter().find(|gap| gap.contains("is damaged")).map_or(Ok(disk), Err)
}

/// The latest state of the groups that the backup has.
pub async fn latest_states(storage: &Storage) -> super::States {
    let disk = restore(storage).await.unwrap_or_else(|why| violated!("{why}"));
    let (engine, groups) = (disk.engine(Store::Current), storage.progress().await.expect("a store in memory").len());
    let groups = [GroupId::Catalog].into_iter().chain((0..).map(GroupId::Shard)).take(groups);
    groups.map(|group| (group, stored_state(&*engine, group).expect("a readable state"))).collect()
}

/// If `quorate backup now` reports success, restores a copy of the store, and returns it with the reported time.
pub async fn back_up_and_check(wait: Duration) -> Result<(Storage, Timestamp), String> {
    let (storage, through) = back_up(wait).await?;
    let disk = restore(&storage).await.unwrap_or_else(|why| {
        violated!("the backup reports all writes before {through}, but cannot be restored: {why}")
    });
    let (engine, last) = (
        disk.engine(Store::Current),
        world().record.with(|record| record.journals.keys().map(|run| run.0.shard).max()),
    );
    let states = (0..=last.unwrap_or(0))
        .map(GroupId::Shard)
        .map(|group| (group, stored_state(&*engine, group).expect("a readable state")))
        .collect();
    if let Some(request) = acknowledged::find_lost(&states, through) {
        violated!("the backup reports all writes before {through}, but lacks {request}");
    }
    indexes::check(&states);
    super::run_keys::check_restored(&states);
    Ok((storage, through))
}
