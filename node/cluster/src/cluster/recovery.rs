//! Turns one node into a new cluster after a majority was lost for good (`docs/contributors/adr/backup-and-recovery.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, anyhow, bail, ensure};
use quorate_env::clock::Clock;
use quorate_env::engine::{Batch, Engine, EngineError, flush};
use quorate_env::volume::{Store, Volume};
use quorate_proto::catalog::{CatalogCommand, CatalogReply, Node, NodeCommand};
use quorate_proto::{Command, FeatureLevels, GroupId, Reply};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{self, NoPeers, RaftGroups, StoreInfo, StoredReplica};
use quorate_statemachine::catalog::read::{drained, nodes, placement};

use crate::cluster::bootstrap::{self, Identity};

/// The data of a stopped node.
pub struct StoppedNode {
    pub identity: Identity,
    pub engine: Arc<dyn Engine>,
    replicas: BTreeMap<GroupId, Option<StoredReplica>>,
    /// A recovery has made it the only voter, but has not finished.
    pub is_half_recovered: bool,
}

/// A group, as far as the data folders know it.
pub struct StoredGroup<'a> {
    pub voters: BTreeSet<u64>,
    /// The latest replica and its data folder. `None`: no folder has one.
    pub best: Option<(&'a StoppedNode, &'a StoredReplica)>,
}

impl StoppedNode {
    async fn open(data: &dyn Volume) -> anyhow::Result<Self> {
        ensure!(data.has(Store::Current), "{data} is not the data folder of a node");
        let engine = data.open(Store::Current).await.map_err(|error| match error {
            EngineError::InUse(_) => anyhow!(error).context("stop the node first"),
            EngineError::Closed | EngineError::Failed(_) => error.into(),
        })?;
        ensure!(
            !quorate_raft::format1::needs_migration(engine.as_ref())?,
            "{data} has data format 1; start a node on it once, so that it is migrated, and stop it again"
        );
        let identity = bootstrap::load_identity(engine.as_ref())?;
        let identity = identity.with_context(|| format!("{data} does not belong to a node of a cluster"))?;
        let replicas = raft::stored_replicas(&engine).await?;
        let is_only_voter = is_only_voter(identity.node, &replicas);
        let has_others =
            raft::known_nodes(engine.as_ref())?.iter().any(|(node, row)| *node != identity.node && !row.removed);
        let is_unfinished = has_others || data.has(Store::Latest);
        Ok(Self { identity, engine, replicas, is_half_recovered: is_only_voter && is_unfinished })
    }
}

fn is_only_voter(node: u64, replicas: &BTreeMap<GroupId, Option<StoredReplica>>) -> bool {
    replicas.values().all(|replica| replica.as_ref().is_some_and(|replica| replica.voters == [node].into()))
}

/// The first folder is that of the node that continues.
pub async fn open_folders(volumes: &[&dyn Volume]) -> anyhow::Result<Vec<StoppedNode>> {
    let mut folders: Vec<StoppedNode> = Vec::new();
    for volume in volumes {
        let other = StoppedNode::open(*volume).await?;
        let known = folders.iter().any(|folder| folder.identity.node == other.identity.node);
        let same_cluster = folders.iter().all(|folder| folder.identity.cluster == other.identity.cluster);
        if !same_cluster && is_only_voter(folders[0].identity.node, &folders[0].replicas) {
            // The first try has copied its groups.
            continue;
        }
        ensure!(same_cluster && !known, "--from {volume}: must be of another node of the same cluster");
        folders.push(other);
    }
    Ok(folders)
}

/// Refuses if the first node and the `reachable` ones are a majority of each group. The folders of stopped nodes do not count: a group
/// can be stuck although all of them exist.
pub fn check_is_needed(
    folders: &[StoppedNode],
    groups: &BTreeMap<GroupId, StoredGroup>,
    reachable: impl IntoIterator<Item = u64>,
) -> anyhow::Result<()> {
    let own = folders.first().context("no data folder")?;
    let voters: BTreeSet<_> = groups.values().flat_map(|group| &group.voters).collect();
    ensure!(
        own.is_half_recovered || !has_all_majorities(groups, reachable.into_iter().chain([own.identity.node])),
        "refused: a majority of the nodes {voters:?} is still available; start them instead. If a group then has no leader for \
         minutes, stop all nodes, and add their data folders with --from"
    );
    Ok(())
}

/// Whether the folders have the replicas of a majority of each group. A node that was only planned for a group does not count.
pub fn has_all_acknowledged_writes(folders: &[StoppedNode], groups: &BTreeMap<GroupId, StoredGroup>) -> bool {
    groups.iter().all(|(id, group)| {
        let with_replica = folders.iter().filter(|folder| folder.replicas.get(id).is_some_and(Option::is_some));
        with_replica.filter(|folder| group.voters.contains(&folder.identity.node)).count() > group.voters.len() / 2
    })
}

fn has_all_majorities(groups: &BTreeMap<GroupId, StoredGroup>, nodes: impl IntoIterator<Item = u64>) -> bool {
    let nodes: BTreeSet<_> = nodes.into_iter().collect();
    groups.values().all(|group| group.voters.intersection(&nodes).count() > group.voters.len() / 2)
}

pub fn stored_groups(folders: &[StoppedNode]) -> anyhow::Result<BTreeMap<GroupId, StoredGroup<'_>>> {
    let mut groups = BTreeMap::new();
    for group in folders.iter().flat_map(|folder| folder.replicas.keys().copied()) {
        let replicas = folders.iter().filter_map(|folder| Some((folder, folder.replicas.get(&group)?.as_ref()?)));
        // Of equal replicas, the last one wins. The one in the first folder needs no copy.
        let best = replicas.rev().max_by_key(|(_, replica)| (replica.last.0, replica.last_leader, replica.last.1));
        let voters = best.map_or_default(|(_, replica)| replica.voters.clone());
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

/// Returns the number of the node in the new cluster. `report` gets a sentence for each change of the nodes. Closes the store.
pub async fn create_new_cluster(
    own: &StoppedNode,
    groups: &BTreeMap<GroupId, StoredGroup<'_>>,
    report: impl Fn(String),
) -> anyhow::Result<u64> {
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

    let (mut node, mut groups) = (identity.node, start_alone(own, identity.node).await?);
    let known = nodes(&groups.state_at_any_level(GroupId::Catalog).await.map_err(|e| anyhow!(e.0))?)?;
    if let Some((_, row)) = known.into_iter().find(|(number, row)| *number == node && row.removed) {
        node = take_new_number(own, &groups, row.node).await?;
        groups = start_alone(own, node).await?;
        report(format!("Node {} was removed before, so it continues as node {node}.", identity.node));
    }
    remove_other_nodes(&groups, report).await?;
    // The caller continues with the states, so they must have all entries.
    for shard in groups.shards().groups() {
        groups.state_at_any_level(shard).await.map_err(|e| anyhow!(e.0))?;
    }
    groups.shutdown().await;
    Ok(node)
}

async fn start_alone(own: &StoppedNode, node: u64) -> anyhow::Result<Arc<RaftGroups>> {
    let options = raft::Options::alone(own.identity.shards, Arc::new(Clock::system()), Arc::clone(&own.engine));
    Ok(RaftGroups::start(raft::Options { node, transport: Arc::new(NoPeers), ..options }).await?)
}

/// A removed node can have the only copies, but its number is never used again. Stops the groups.
async fn take_new_number(own: &StoppedNode, groups: &RaftGroups, old: Node) -> anyhow::Result<u64> {
    let new = Node { instance: bootstrap::random_id(), ..old };
    let Reply::Catalog(CatalogReply::Node { node }) = change_nodes(groups, NodeCommand::Join(new.clone())).await?
    else {
        bail!("unexpected reply to a join command");
    };
    let all: Vec<_> = groups.all_stats().into_iter().map(|replica| replica.group).collect();
    groups.stop_groups().await;
    let (engine, mut batch) = (own.engine.as_ref(), Batch::default());
    raft::force_single_voter(&own.engine, node, all, &mut batch).await?;
    let store = StoreInfo::read(engine, FeatureLevels::SERVED)?.context("the data folder is empty")?;
    StoreInfo { node, ..store }.put(&mut batch);
    bootstrap::renumber(engine, node, new, &mut batch)?;
    engine.write(batch)?;
    flush(engine).await?;
    Ok(node)
}

async fn remove_other_nodes(groups: &RaftGroups, report: impl Fn(String)) -> anyhow::Result<()> {
    let own = groups.node();
    let catalog = groups.state_at_any_level(GroupId::Catalog).await.map_err(|e| anyhow!(e.0))?;
    let (nodes, drained, placement) = (nodes(&catalog)?, drained(&catalog)?, placement(&catalog)?);
    // First, because the catalog refuses to remove the last node that is not drained.
    if drained.contains_key(&own) {
        change_nodes(groups, NodeCommand::Resume { node: own }).await?;
        report(format!("Resumed node {own}, which was drained."));
    }
    // The node now has replicas of all shards. It would delete those that belong on other nodes.
    for (shard, from) in placement.into_iter().filter(|(_, from)| !from.contains(&own)) {
        let to = from.iter().skip(1).copied().chain([own]).collect();
        change_nodes(groups, NodeCommand::SetPlacement { shard, from, to }).await?;
    }
    for (node, _) in nodes.into_iter().filter(|(node, row)| *node != own && !row.removed) {
        change_nodes(groups, NodeCommand::Remove { node }).await?;
        report(format!("Removed node {node}."));
    }
    Ok(())
}

async fn change_nodes(groups: &RaftGroups, command: NodeCommand) -> anyhow::Result<Reply> {
    let command = Command::Catalog(CatalogCommand::Node(command));
    let result = groups.propose(GroupId::Catalog, command).await.map_err(|e| anyhow!(e.0))?;
    result.map_err(|refusal| anyhow!(refusal.message))
}

#[cfg(test)]
mod tests {
    use quorate_env::engine::memory::Memory;

    use super::*;

    #[test]
    fn only_folders_with_a_replica_have_acknowledged_writes() {
        let shard = GroupId::Shard(0);
        let voters = BTreeSet::from([1, 2, 3]);
        let folder = |node, has_replica: bool| {
            let nodes = BTreeMap::new();
            let identity =
                Identity { cluster: [0; 16], node, shards: 1, replication_factor: 3, is_initial: false, nodes };
            let replica = has_replica.then(|| StoredReplica { voters: voters.clone(), last: (1, 1), last_leader: 1 });
            let replicas = [(shard, replica)].into();
            StoppedNode { identity, engine: Arc::new(Memory::new()), replicas, is_half_recovered: false }
        };
        let groups = [(shard, StoredGroup { voters: voters.clone(), best: None })].into();
        assert!(has_all_acknowledged_writes(&[folder(1, true), folder(2, true)], &groups));
        assert!(!has_all_acknowledged_writes(&[folder(1, true), folder(4, true)], &groups));
        assert!(!has_all_acknowledged_writes(&[folder(1, true), folder(2, false), folder(3, false)], &groups));
    }
}
