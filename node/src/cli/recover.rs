//! `quorate cluster recover`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use quorate_proto::catalog::{CatalogCommand, NodeCommand};
use quorate_proto::{Command, GroupId};
use quorate_statemachine::catalog::read::{drained, nodes, placement};

use super::config;
use crate::clock::Clock;
use crate::cluster::bootstrap::{self, BootstrapStage, Identity};
use crate::config::ClusterConfig;
use crate::engine::rocks::Rocks;
use crate::engine::{Batch, Engine, EngineError, flush};
use crate::groups::Groups as _;
use crate::peers::Connector;
use crate::raft::{self, NoPeers, RaftGroups, StoredReplica};

/// Recover after a majority of the nodes was lost forever: turn one remaining node into a new cluster.
///
/// Stop all nodes first. If other nodes remain, copy their data folders to this machine and name them with --from: each shard is
/// recovered from the folder with its latest data. Without --accept-data-loss, this command only shows what would be recovered and
/// what is lost.
///
/// Completed writes are lost if only lost nodes had them. If the client repeats such a request, it takes effect again.
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Recover {
    #[command(flatten)]
    file: config::File,
    /// Copy of the data folder of another remaining node. Can be repeated
    #[arg(long, value_name = "DIR")]
    from: Vec<PathBuf>,
    /// Create the new cluster. Never start another node of the old cluster again
    #[arg(long, alias = "yes-lose-what-only-others-had")]
    accept_data_loss: bool,
}

/// The data folder of a stopped node.
struct DataFolder {
    identity: Identity,
    engine: Arc<dyn Engine>,
    replicas: BTreeMap<GroupId, Option<StoredReplica>>,
}

/// A group, as far as the data folders know it.
struct StoredGroup<'a> {
    voters: BTreeSet<u64>,
    /// The latest replica and its data folder. `None`: no folder has one.
    best: Option<(&'a DataFolder, &'a StoredReplica)>,
}

impl Recover {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let config = self.file.read()?;
        let cluster =
            config.cluster.as_ref().context("the settings have no cluster; a single node needs no recovery")?;
        let mut folders = vec![DataFolder::open(&config.data_dir).await?];
        for path in &self.from {
            let other = DataFolder::open(path).await?;
            let known = folders.iter().any(|folder| folder.identity.node == other.identity.node);
            let same_cluster = folders.iter().all(|folder| folder.identity.cluster == other.identity.cluster);
            ensure!(same_cluster && !known, "--from {}: must be of another node of the same cluster", path.display());
            folders.push(other);
        }
        let Some(own) = folders.first() else { bail!("no data folder") };
        let groups = stored_groups(&folders)?;
        let reachable = reachable_nodes(own.engine.as_ref(), cluster, &own.identity).await?;
        print_groups(own, &groups, &reachable);
        let folder_nodes = folders.iter().map(|folder| folder.identity.node);
        let present: BTreeSet<_> = folder_nodes.chain(reachable.keys().copied()).collect();
        let has_majority = |group: &StoredGroup| group.voters.intersection(&present).count() > group.voters.len() / 2;
        if groups.values().all(has_majority) {
            let voters: BTreeSet<_> = groups.values().flat_map(|group| &group.voters).collect();
            bail!("refused: a majority of the nodes {voters:?} is still available; start them instead");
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
        create_new_cluster(own, &groups).await?;
        println!(
            "\nNode {} is now a cluster of its own. Start it, and let new nodes join (quorate cluster join-token). Never start another \
             node with a data folder of the old cluster.",
            own.identity.node
        );
        Ok(())
    }
}

impl DataFolder {
    async fn open(data: &Path) -> anyhow::Result<Self> {
        let store = data.join(crate::server::STORE);
        ensure!(store.is_dir(), "{} is not the data folder of a node", data.display());
        let engine = Rocks::open(&store).map_err(|error| match error {
            EngineError::InUse(_) => anyhow!(error).context("stop the node first"),
            EngineError::Closed | EngineError::Failed(_) => error.into(),
        });
        let engine: Arc<dyn Engine> = Arc::new(engine?);
        ensure!(
            !crate::format1::needs_migration(engine.as_ref())?,
            "{} has data format 1; start a node on it once, so that it is migrated, and stop it again",
            data.display()
        );
        let identity = bootstrap::load_identity(engine.as_ref())?;
        let identity =
            identity.with_context(|| format!("{} does not belong to a node of a cluster", data.display()))?;
        Ok(Self { identity, replicas: raft::stored_replicas(&engine).await?, engine })
    }
}

fn stored_groups(folders: &[DataFolder]) -> anyhow::Result<BTreeMap<GroupId, StoredGroup<'_>>> {
    let mut groups = BTreeMap::new();
    for group in folders.iter().flat_map(|folder| folder.replicas.keys().copied()) {
        let replicas = folders.iter().filter_map(|folder| Some((folder, folder.replicas.get(&group)?.as_ref()?)));
        // Of equal replicas, the last one wins. The one in the first folder needs no copy.
        let best = replicas.rev().max_by_key(|(_, replica)| (replica.last.0, replica.last_leader, replica.last.1));
        let voters = best.map(|(_, replica)| replica.voters.clone()).unwrap_or_default();
        groups.insert(group, StoredGroup { voters, best });
    }
    let catalog = groups.get(&GroupId::Catalog).and_then(|catalog| catalog.best);
    let (catalog, _) = catalog.context("no data folder has the catalog")?;
    for (shard, nodes) in raft::known_placement(catalog.engine.as_ref())? {
        if let Some(group) = groups.get_mut(&GroupId::Shard(shard)).filter(|group| group.best.is_none()) {
            group.voters = nodes;
        }
    }
    Ok(groups)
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
    let connector = Connector::new(cluster.tls.clone(), None)?;
    let mut reachable = BTreeMap::new();
    for address in addresses {
        if let Some(other) = connector.node_info(&address).await
            && let BootstrapStage::Member { cluster, node } = other.stage
            && cluster == identity.cluster
            && node != identity.node
        {
            reachable.insert(node, address);
        }
    }
    Ok(reachable)
}

fn print_groups(own: &DataFolder, groups: &BTreeMap<GroupId, StoredGroup>, reachable: &BTreeMap<u64, String>) {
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

async fn create_new_cluster(own: &DataFolder, groups: &BTreeMap<GroupId, StoredGroup<'_>>) -> anyhow::Result<()> {
    let (identity, engine) = (&own.identity, Arc::clone(&own.engine));
    for (group, stored) in groups {
        if let Some((folder, _)) = stored.best
            && folder.identity.node != identity.node
        {
            raft::copy_replica(folder.engine.as_ref(), engine.as_ref(), *group)?;
        }
    }
    // One batch, so that the new groups can never connect to nodes of the old cluster.
    let mut batch = Batch::default();
    raft::force_single_voter(&engine, identity.node, groups.keys().copied(), &mut batch).await?;
    bootstrap::leave_for_new_cluster(engine.as_ref(), &mut batch)?;
    engine.write(batch)?;
    flush(engine.as_ref()).await?;

    let options = raft::Options::alone(identity.shards, Arc::new(Clock::system()), engine);
    let options = raft::Options { node: identity.node, transport: Arc::new(NoPeers), ..options };
    let groups = RaftGroups::start(options).await?;
    let catalog = groups.state(GroupId::Catalog).await.map_err(|e| anyhow!(e.0))?;
    let (nodes, drained, placement) = (nodes(&catalog)?, drained(&catalog)?, placement(&catalog)?);
    // First, because the catalog refuses to remove the last node that is not drained.
    if drained.contains_key(&identity.node) {
        change_nodes(&groups, NodeCommand::Resume { node: identity.node }).await?;
        println!("Resumed node {}, which was drained.", identity.node);
    }
    // The node now has replicas of all shards. It would delete those that belong on other nodes.
    for (shard, from) in placement.into_iter().filter(|(_, from)| !from.contains(&identity.node)) {
        let to = from.iter().skip(1).copied().chain([identity.node]).collect();
        change_nodes(&groups, NodeCommand::SetPlacement { shard, from, to }).await?;
    }
    for (node, _) in nodes.into_iter().filter(|(node, row)| *node != identity.node && !row.removed) {
        change_nodes(&groups, NodeCommand::Remove { node }).await?;
        println!("Removed node {node}.");
    }
    groups.shutdown().await;
    Ok(())
}

async fn change_nodes(groups: &RaftGroups, command: NodeCommand) -> anyhow::Result<()> {
    let command = Command::Catalog(CatalogCommand::Node(command));
    let result = groups.propose(GroupId::Catalog, command).await.map_err(|e| anyhow!(e.0))?;
    result.map(drop).map_err(|refusal| anyhow!(refusal.message))
}
