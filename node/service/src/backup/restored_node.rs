//! Makes the data folder of a node from a backup.

use agentprocess::time::Timestamp;
use anyhow::ensure;
use quorate_cluster::cluster::bootstrap::create_restored_cluster;
use quorate_env::engine::{Batch, flush};
use quorate_env::volume::{Store, Volume};
use quorate_proto::catalog::Node;

use super::Storage;
use super::restore::{GroupReport, NODE, Report, restore};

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
    /// Restores all groups as of `at`, or their latest state. `restored` is called after each group. If this is interrupted, it
    /// can be repeated.
    pub async fn restore(
        self,
        volume: &dyn Volume,
        storage: &Storage,
        at: Option<Timestamp>,
        restored: impl Fn(&GroupReport),
    ) -> anyhow::Result<Report> {
        ensure!(!volume.has(Store::Current), "{volume} already has the data of a node; choose another data_dir");
        volume.delete(Store::Restoring)?;
        let engine = volume.open(Store::Restoring).await?;
        let report = restore(storage, &engine, at, restored).await?;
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
