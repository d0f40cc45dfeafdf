//! Starts the backup, and shows it to operators.

use std::sync::Arc;

use anyhow::{Context, anyhow};
use futures_util::future::BoxFuture;
use quorate_cluster::cluster::topology::Topology;
use quorate_cluster::peers::Peers;
use quorate_env::object_storage::OpenStore;
use quorate_model::admin::{BackupStatus, GroupBackup};
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use super::Ports;
use super::cluster_node::ClusterNode;
use super::metrics::group_name;
use super::warnings::BACKUP_KEY;
use crate::backup::{Backup, BackupMonitor, BackupOptions, GroupProgress, folder};
use crate::operations::ClusterBackup;

/// Names the cluster in its stores.
pub(super) async fn cluster_id(groups: &RaftGroups, cluster: Option<&ClusterNode>) -> anyhow::Result<String> {
    let id = match cluster {
        Some(cluster) => cluster.member.identity.cluster,
        None => groups.data_folder_id().await.context("the data folder")?,
    };
    Ok(uuid::Uuid::from_bytes(id).to_string())
}

/// The backup of the cluster, seen from this node.
pub(super) struct NodeBackup(pub(super) Backup);

impl NodeBackup {
    pub(super) fn new(
        groups: &Arc<RaftGroups>,
        ports: &Ports,
        cluster: Option<&ClusterNode>,
        id: String,
        public_url: &str,
        options: BackupOptions,
    ) -> Self {
        let open_store = match cluster.filter(|_| options.seal.key_id().is_none()) {
            Some(cluster) => unless_others_encrypt(Arc::clone(&ports.open_store), Arc::clone(&cluster.member.peers)),
            None => Arc::clone(&ports.open_store),
        };
        let monitor = BackupMonitor::new(Arc::clone(&ports.clock), options.interval).with_groups(Arc::clone(groups));
        ports.metrics.register(Box::new(monitor.clone()));
        let (groups, clock) = (Arc::clone(groups), Arc::clone(&ports.clock));
        Self(Backup { groups, clock, options, open_store, cluster: id, address: Some(public_url.to_owned()), monitor })
    }

    fn status_of(&self, progress: &[GroupProgress]) -> BackupStatus {
        let groups: Vec<_> = std::iter::once(GroupId::Catalog).chain(self.0.groups.shards().groups()).collect();
        let of = |group: &GroupId| progress.iter().find(|progress| progress.group == folder(*group));
        let all: Option<Vec<_>> = groups.iter().map(of).collect();
        let all = all.unwrap_or_default();
        let group = |group: &GroupId| GroupBackup {
            group: group_name(*group),
            through: of(group).map(|progress| progress.through.to_string()),
            since: of(group).map(|progress| progress.since.to_string()),
        };
        BackupStatus {
            url: self.0.options.url.clone(),
            cluster: self.0.cluster.clone(),
            through: all.iter().map(|progress| progress.through).min().map(|through| through.to_string()),
            since: all.iter().map(|progress| progress.since).max().map(|since| since.to_string()),
            groups: groups.iter().map(group).collect(),
            earlier_stores: Vec::new(),
            problems: self.0.groups.authority().blockers.iter().map(ToString::to_string).collect(),
        }
    }
}

impl ClusterBackup for NodeBackup {
    fn status(&self) -> BoxFuture<'_, Result<BackupStatus, String>> {
        Box::pin(async {
            let storage = self.0.open().await.map_err(|error| error.to_string())?;
            let progress = storage.credible_progress(self.0.clock.now()).await.map_err(|error| error.to_string())?;
            let mut checked = Vec::new();
            for group in std::iter::once(GroupId::Catalog).chain(self.0.groups.shards().groups()) {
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
            let at = self.0.clock.now();
            let nodes = Topology::read_local(&self.0.groups).map(|topology| topology.replica_nodes());
            self.0.groups.request_backup(nodes.unwrap_or_default()).await;
            at.to_string()
        })
    }
}

/// Refuses to open stores on a node without a key if others have one: it must not put plain data into an encrypted backup.
fn unless_others_encrypt(open_store: OpenStore, peers: Arc<Peers>) -> OpenStore {
    Arc::new(move |url| {
        let Some(nodes) = peers.unequal_settings().remove(BACKUP_KEY) else { return open_store(url) };
        let refusal = anyhow!("the nodes {nodes:?} encrypt the backup, and this node has no key; set {BACKUP_KEY}");
        Box::pin(std::future::ready(Err(refusal)))
    })
}
