//! Makes the data folder of a node from a backup.

use anyhow::{Context, bail, ensure};
use futures_util::future::BoxFuture;
use quorate_cluster::cluster::bootstrap::create_restored_cluster;
use quorate_env::engine::{Batch, flush};
use quorate_env::volume::{Store, Volume};
use quorate_proto::catalog::Node;

use super::restore::{GroupReport, NODE, Report, RestoreOptions, restore};
use super::{Storage, is_unused};

/// The settings with which the restored node will start.
pub enum RestoredNode {
    Single {
        shards: Option<u16>,
    },
    /// The first node of a new cluster.
    Member {
        address: String,
        zone: Option<String>,
        replication_factor: u16,
    },
}

impl RestoredNode {
    /// Restores all groups. `restored` is called after each one. If this fails or is interrupted, it can be repeated, and no node
    /// starts on the folder until then.
    pub fn restore<'a>(
        self,
        volume: &'a dyn Volume,
        storage: &'a Storage,
        options: RestoreOptions,
        restored: fn(&GroupReport),
    ) -> BoxFuture<'a, anyhow::Result<Report>> {
        Box::pin(self.restore_store(volume, storage, options, restored))
    }

    async fn restore_store(
        self,
        volume: &dyn Volume,
        storage: &Storage,
        options: RestoreOptions,
        restored: fn(&GroupReport),
    ) -> anyhow::Result<Report> {
        delete_unused_store(volume).await?;
        volume.delete(Store::Restoring)?;
        volume.delete(Store::Latest)?;
        let (engine, scratch) = (volume.open(Store::Restoring).await?, volume.open(Store::Latest).await?);
        let report = restore(storage, [&engine, &scratch], &options, restored).await;
        scratch.close()?;
        volume.delete(Store::Latest)?;
        let report = report?;
        // A copy replaces no cluster, and may be made from a replica that is behind.
        if let Some(later) =
            report.later_backup.as_ref().filter(|_| !options.accept_data_loss && options.copy.is_none())
        {
            engine.close()?;
            bail!("nothing was restored, because {later}. To give them up, add --accept-data-loss");
        }
        if !report.gaps.is_empty() && !options.accept_data_loss {
            engine.close()?;
            bail!(
                "nothing was restored, because the backup is incomplete: {}. To restore the rest, add --accept-data-loss",
                report.gaps.join("; ")
            );
        }
        let shards = report.initial_shards;
        match self {
            Self::Member { address, zone, replication_factor } => {
                let (node, mut batch) = (Node { address, instance: [0; 16], zone }, Batch::default());
                create_restored_cluster(shards, replication_factor, NODE, node, &mut batch);
                engine.write(batch)?;
                flush(engine.as_ref()).await?;
            }
            Self::Single { shards: asked } => ensure!(
                asked.is_none_or(|asked| asked == shards),
                "the backup is from a server with {shards} initial shards; remove the setting shards"
            ),
        }
        engine.close()?;
        volume.rename(Store::Restoring, Store::Current)?;
        Ok(report)
    }
}

/// A node that has waited beside its backup leaves a store without data.
async fn delete_unused_store(volume: &dyn Volume) -> anyhow::Result<()> {
    if volume.has(Store::Current) {
        let refusal = || format!("{volume} is not empty: it has store. Stop its node, or choose another data_dir");
        let engine = volume.open(Store::Current).await.with_context(refusal)?;
        let is_unused = is_unused(engine.as_ref());
        engine.close()?;
        ensure!(
            is_unused?,
            "{volume} is not empty: it has store, with the data of a node. Choose another data_dir, or move its files away"
        );
        volume.delete(Store::Current)?;
    }
    Ok(())
}
