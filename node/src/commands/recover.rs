//! `quorate cluster recover`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use clap::Args;
use quorate_adapters::data_folder::DataFolder;
use quorate_adapters::object_storage;
use quorate_adapters::peers::GrpcNetwork;
use quorate_cluster::cluster::bootstrap::{BootstrapStage, Identity};
use quorate_cluster::cluster::recovery::{
    StoppedNode, StoredGroup, check_is_needed, has_all_acknowledged_writes, open_folders, stored_groups,
};
use quorate_cluster::peers::Connector;
use quorate_env::clock::system_time;
use quorate_env::engine::Engine;
use quorate_proto::GroupId;
use quorate_raft::raft::{self, StoredReplica};
use quorate_service::backup::recovery::{Recovery, cluster_id};
use quorate_service::backup::{Storage, folder};

use super::backup_source::locate;
use super::config;
use crate::config::{ClusterConfig, Config};

/// Recover after a majority of the nodes was lost forever, or a group is stuck: turn one remaining node into a new cluster.
///
/// Stop all nodes first. If other nodes remain, copy their data folders to this machine and name them with --from: each shard is
/// recovered from the folder with its latest data. Without --accept-data-loss, this command only shows what would be recovered and
/// what is lost.
///
/// Completed writes are lost if only lost nodes had them. If the client retries such a request, it takes effect again. The command
/// says if the backup has more, and applies its protections. The new cluster is in maintenance mode until `quorate cluster finish-restore` ends it.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Recover {
    #[command(flatten)]
    file: config::File,
    /// Copy of the data folder of another remaining node. Can be repeated
    #[arg(long, value_name = "DIR")]
    from: Vec<PathBuf>,
    /// Create the new cluster. Never start another node of the old cluster again
    #[arg(long)]
    accept_data_loss: bool,
    /// Do not apply the cancellations, retirements, revocations, legal holds, erasures, stricter bindings and pauses that only the backup has
    #[arg(long)]
    without_protections: bool,
}

impl Recover {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let config = self.file.read()?;
        let cluster =
            config.cluster.as_ref().context("the settings have no cluster; a single node needs no recovery")?;
        let data: Vec<_> = std::iter::once(&config.data_dir).chain(&self.from).cloned().map(DataFolder).collect();
        let folders = open_folders(&data.iter().map(|folder| folder as _).collect::<Vec<_>>()).await?;
        let Some(own) = folders.first() else { bail!("no data folder") };
        let groups = stored_groups(&folders)?;
        let reachable = reachable_nodes(own.engine.as_ref(), cluster, &own.identity).await?;
        print_groups(own, &groups, &reachable);
        check_is_needed(&folders, &groups, reachable.keys().copied())?;
        if has_all_acknowledged_writes(&folders, &groups) {
            println!(
                "These folders are a majority of each group, so no acknowledged write is lost. Recover only if a group has no leader \
                 although their nodes run."
            );
        }
        let backup = open_backup(&config, own).map_err(|error| format!("{error:#}"));
        let recovery = Recovery { volume: &data[0], own, groups: &groups, backup };
        if !own.is_half_recovered {
            println!("\n{}", comparison_text(recovery.newer_in_backup().await, &groups));
        }
        if !self.accept_data_loss {
            println!(
                "\nNothing was changed. Add the data folders of all other remaining nodes with --from. Then make a copy of the data folder \
                 of this node, and run the command with --accept-data-loss."
            );
            return Ok(());
        }
        if let Some((node, address)) = reachable.first_key_value() {
            bail!("node {node} is running at {address}; stop it, and add a copy of its data folder with --from");
        }
        let (node, undone) =
            Box::pin(recovery.run(system_time(), !self.without_protections, |change| println!("{change}"))).await?;
        println!(
            "\nNode {node} is now a cluster of its own. Start it, and let new nodes join (quorate cluster join-token). Never start another \
             node with a data folder of the old cluster."
        );
        quorate_cli::cluster::undone::print_summary(&undone);
        Ok(())
    }
}

fn open_backup(config: &Config, own: &StoppedNode) -> anyhow::Result<Storage> {
    ensure!(config.backup.is_some(), "the settings have no backup");
    let (url, seal) = locate(config, None)?;
    Ok(Storage::new(object_storage::open(&url)?, seal, cluster_id(own))
        .with_url(&url)
        .with_opener(object_storage::opener()))
}

fn comparison_text(newer: Result<BTreeMap<GroupId, u64>, String>, groups: &BTreeMap<GroupId, StoredGroup>) -> String {
    let newer = match newer {
        Ok(newer) if newer.is_empty() => return "The backup has nothing that these folders lack.".to_owned(),
        Ok(newer) => newer,
        Err(why) => return format!("These folders were not compared with a backup: {why}."),
    };
    let text = |(group, last): (&GroupId, &u64)| format!("{} up to entry {last}", folder(*group));
    let all = newer.iter().map(text).collect::<Vec<_>>().join(", ");
    let advice = if groups.keys().all(|group| newer.contains_key(group)) {
        "A restore would lose less"
    } else {
        "A restore would lose less of these groups, and may lose the last writes of the others"
    };
    format!(
        "THE BACKUP IS NEWER: it has {all}. {advice}: see quorate restore. A recovery takes only the protections from the backup."
    )
}

/// Other nodes of the cluster that respond, with their addresses.
async fn reachable_nodes(
    engine: &dyn Engine,
    cluster: &ClusterConfig,
    identity: &Identity,
) -> anyhow::Result<BTreeMap<u64, String>> {
    let mut addresses: BTreeSet<_> = cluster.join.iter().cloned().collect();
    addresses.extend(identity.nodes.values().map(|node| node.address.clone()));
    addresses.extend(raft::known_nodes(engine)?.into_iter().map(|(_, row)| row.node.address));
    addresses.remove(&cluster.address());
    let connector = Connector::new(GrpcNetwork::new(cluster.tls.clone())?, None);
    let mut reachable = BTreeMap::new();
    for address in addresses {
        for other in connector.nodes_at(&address).await {
            if let BootstrapStage::Member { cluster, node } = other.stage
                && cluster == identity.cluster
                && node != identity.node
            {
                reachable.insert(node, other.node.address);
            }
        }
    }
    Ok(reachable)
}

fn print_groups(own: &StoppedNode, groups: &BTreeMap<GroupId, StoredGroup>, reachable: &BTreeMap<u64, String>) {
    println!("Node {} would recover this data:\n\nGROUP    TERM  LAST ENTRY  FROM NODE  VOTERS", own.identity.node);
    let mut lost = Vec::new();
    for (group, StoredGroup { voters, best }) in groups {
        let group = match group {
            GroupId::Catalog => "catalog".to_owned(),
            GroupId::Shard(number) => number.to_string(),
        };
        let voters = voters.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
        if let Some((folder, StoredReplica { last: (term, index), .. })) = best {
            println!("{group:<8} {term:>4} {index:>11}  {:>9}  {voters}", folder.identity.node);
        } else {
            println!("{group:<8}    -           -       LOST  {voters}");
            lost.push(group);
        }
    }
    println!("\nLater entries that only the lost nodes have would be lost.");
    if !lost.is_empty() {
        println!(
            "All runs of these shards would be lost for good: {}. If one of their voters still has its data folder, add a copy with --from.",
            lost.join(", ")
        );
    }
    for (node, address) in reachable {
        println!("Node {node} is running at {address}.");
    }
}
