//! A backup holds what it claims: every write that was answered before the time that it reports.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::volume::Store;
use quorate_proto::GroupId;
use quorate_raft::raft::stored_state;
use quorate_service::backup::{RestoredNode, Storage};

use super::{HEALING_LIMIT, acknowledged, indexes};
use crate::dice::dice;
use crate::ports::disk::Disk;
use crate::ports::store::seal;
use crate::world::{sleep_ms, within, world};

/// Without faults, a backup must succeed.
pub async fn check() -> (Storage, Timestamp) {
    back_up_and_check(HEALING_LIMIT).await.unwrap_or_else(|why| violated!("{why}"))
}

/// Does what `quorate backup now` does. If that reports success, restores a copy of the store, and returns it with the reported time.
pub async fn back_up_and_check(wait: Duration) -> Result<(Storage, Timestamp), String> {
    // A clock that is ahead shifts the reported time.
    let skew_ms = || world().skew_max.get().0.cast_signed();
    let requested_at = world().now();
    let stored = within(wait, async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        let backup = node.backup.clone().ok_or("there is no backup")?;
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
    let (storage, disk) =
        (Storage::new(Arc::new(world().services.backups.get().fork()), seal(), cluster), Disk::default());
    if let Err(error) = (RestoredNode::Single { shards: None }).restore(&disk, &storage, None, |_| ()).await {
        violated!("the backup reports all writes before {through}, but cannot be restored: {error:#}");
    }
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
    Ok((storage, through))
}
