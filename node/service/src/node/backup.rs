//! Starts the backup, and shows it to operators.

use std::sync::Arc;

use anyhow::Context;
use futures_util::future::BoxFuture;
use quorate_cluster::cluster::bootstrap::Identity;
use quorate_cluster::cluster::topology::Topology;
use quorate_env::clock::Clock;
use quorate_env::object_storage::OpenStore;
use quorate_model::admin::{BackupStatus, GroupBackup};
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use super::metrics::group_name;
use crate::backup::{Backup, BackupMonitor, BackupOptions, GroupProgress, folder};
use crate::operations::ClusterBackup;

/// The backup of the cluster, seen from this node.
pub(super) struct NodeBackup {
    groups: Arc<RaftGroups>,
    clock: Arc<Clock>,
    options: BackupOptions,
    open_store: OpenStore,
    /// Name of the cluster's folder in the store.
    cluster: String,
    pub(super) monitor: BackupMonitor,
}

impl NodeBackup {
    pub(super) async fn new(
        groups: &Arc<RaftGroups>,
        clock: &Arc<Clock>,
        identity: Option<&Identity>,
        options: BackupOptions,
        open_store: OpenStore,
    ) -> anyhow::Result<Self> {
        let cluster = match identity {
            Some(identity) => identity.cluster,
            None => groups.data_folder_id().await.context("the data folder")?,
        };
        let monitor = BackupMonitor::new(Arc::clone(clock), options.interval).with_groups(Arc::clone(groups));
        let (groups, clock) = (Arc::clone(groups), Arc::clone(clock));
        Ok(Self { groups, clock, options, open_store, cluster: uuid::Uuid::from_bytes(cluster).to_string(), monitor })
    }

    /// Backs up the groups that this node leads, until the future is dropped.
    pub(super) fn run(&self) -> impl Future<Output = ()> + Send + use<> {
        self.backup().run()
    }

    fn backup(&self) -> Backup {
        Backup {
            groups: Arc::clone(&self.groups),
            clock: Arc::clone(&self.clock),
            options: self.options.clone(),
            open_store: Arc::clone(&self.open_store),
            cluster: self.cluster.clone(),
            monitor: self.monitor.clone(),
        }
    }

    fn status_of(&self, progress: &[GroupProgress]) -> BackupStatus {
        let groups: Vec<_> = std::iter::once(GroupId::Catalog).chain(self.groups.shards().groups()).collect();
        let of = |group: &GroupId| progress.iter().find(|progress| progress.group == folder(*group));
        let all: Option<Vec<_>> = groups.iter().map(of).collect();
        let all = all.unwrap_or_default();
        let group = |group: &GroupId| GroupBackup {
            group: group_name(*group),
            through: of(group).map(|progress| progress.through.to_string()),
            since: of(group).map(|progress| progress.since.to_string()),
        };
        BackupStatus {
            url: self.options.url.clone(),
            cluster: self.cluster.clone(),
            through: all.iter().map(|progress| progress.through).min().map(|through| through.to_string()),
            since: all.iter().map(|progress| progress.since).max().map(|since| since.to_string()),
            groups: groups.iter().map(group).collect(),
        }
    }
}

impl ClusterBackup for NodeBackup {
    fn status(&self) -> BoxFuture<'_, Result<BackupStatus, String>> {
        Box::pin(async {
            let storage = self.backup().open().await.map_err(|error| error.to_string())?;
            let progress = storage.credible_progress(self.clock.now()).await.map_err(|error| error.to_string())?;
            let mut checked = Vec::new();
            for group in std::iter::once(GroupId::Catalog).chain(self.groups.shards().groups()) {
                if let Some(claimed) = progress.iter().find(|progress| progress.group == folder(group))
                    && storage.holds(group, claimed.index).await.map_err(|error| error.to_string())?
                {
                    checked.push(claimed.clone());
                }
            }
            Ok(self.status_of(&checked))
        })
    }

    fn request(&self) -> BoxFuture<'_, String> {
        Box::pin(async {
            let at = self.clock.now();
            let nodes = Topology::read_local(&self.groups).map(|topology| topology.replica_nodes());
            self.groups.request_backup(nodes.unwrap_or_default()).await;
            at.to_string()
        })
    }
}
