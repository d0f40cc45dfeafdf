//! A node's identity in its cluster, and how the data folder stores it.

use std::collections::BTreeMap;

use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_proto::catalog::Node;
use quorate_proto::{GroupId, codec};
use serde::{Deserialize, Serialize};

use super::agreement::{BootstrapStage, ClusterProposal, InstanceId};
use super::{BootstrapError, random_id};
use crate::cluster::catalog_voters::initial_catalog_voters;
use crate::cluster::placement::{self, NodeSet};
use crate::peers::Identity;

impl Identity {
    fn zones(&self) -> BTreeMap<u64, Option<String>> {
        self.nodes.iter().map(|(number, node)| (*number, node.zone.clone())).collect()
    }

    /// The nodes of each initial shard's replicas. All initial nodes compute the same.
    pub fn initial_placement(&self) -> BTreeMap<u16, NodeSet> {
        placement::initial_placement(self.zones(), self.replication_factor.into(), self.shards)
    }

    /// The initial voters of each group. Empty on a node that joined later.
    pub fn initial_voters(&self) -> BTreeMap<GroupId, NodeSet> {
        if !self.is_initial {
            return BTreeMap::new();
        }
        let shards = self.initial_placement().into_iter().map(|(shard, replicas)| (GroupId::Shard(shard), replicas));
        std::iter::once((GroupId::Catalog, initial_catalog_voters(self.zones()))).chain(shards).collect()
    }
}

/// The bootstrap progress, as stored in the data folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BootstrapRecord {
    pub(super) instance: InstanceId,
    pub(super) accepted: Option<ClusterProposal>,
    pub(super) identity: Option<Identity>,
}

impl BootstrapRecord {
    /// Returns `None` if the data folder is empty or belongs to a single node.
    fn read(engine: &dyn Engine) -> Result<Option<Self>, BootstrapError> {
        let record = engine.get(Table::Meta, &MetaKey::Bootstrap.encode())?;
        let record = record.map(|bytes| codec::decode(&bytes)).transpose();
        record.map_err(|e| BootstrapError::Damaged(e.to_string()))
    }

    /// Starts a record if the data folder is empty.
    pub(super) fn load(engine: &dyn Engine) -> Result<Self, BootstrapError> {
        match Self::read(engine)? {
            Some(record) => Ok(record),
            None if engine.get(Table::Meta, &MetaKey::Store.encode())?.is_some() => Err(BootstrapError::SingleNode),
            None => Ok(Self { instance: random_id(), accepted: None, identity: None }),
        }
    }

    pub(super) async fn save(&self, engine: &dyn Engine) -> Result<(), EngineError> {
        let mut batch = Batch::default();
        self.put(&mut batch);
        engine.write(batch)?;
        flush(engine).await
    }

    fn put(&self, batch: &mut Batch) {
        batch.put(Table::Meta, MetaKey::Bootstrap.encode(), codec::encode(self));
    }

    pub(super) fn stage(&self) -> BootstrapStage {
        match (&self.identity, &self.accepted) {
            (Some(identity), _) => BootstrapStage::Member { cluster: identity.cluster, node: identity.node },
            (None, Some(proposal)) => BootstrapStage::Accepted(proposal.clone()),
            (None, None) => BootstrapStage::New,
        }
    }
}

/// Whether the data folder belongs to a node of a cluster, not to a single node.
pub fn is_cluster_node(engine: &dyn Engine) -> Result<bool, EngineError> {
    Ok(engine.get(Table::Meta, &MetaKey::Bootstrap.encode())?.is_some())
}

/// The stored identity, if the node has become a member of a cluster.
pub fn load_identity(engine: &dyn Engine) -> Result<Option<Identity>, BootstrapError> {
    Ok(BootstrapRecord::read(engine)?.and_then(|record| record.identity))
}

/// Makes the node the first one of a new cluster, after a restore. `node` gets a new instance id.
pub fn create_restored_cluster(shards: u16, replication_factor: u16, number: u64, node: Node, batch: &mut Batch) {
    let instance = random_id();
    let nodes = [(number, Node { instance, ..node })].into();
    let identity = Identity { cluster: random_id(), node: number, shards, replication_factor, is_initial: true, nodes };
    BootstrapRecord { instance, accepted: None, identity: Some(identity) }.put(batch);
}

/// Moves the node to a new cluster of its own. The nodes of the old cluster are no longer its peers.
pub fn leave_for_new_cluster(engine: &dyn Engine, batch: &mut Batch) -> Result<(), BootstrapError> {
    let mut record = BootstrapRecord::load(engine)?;
    record.accepted = None;
    if let Some(identity) = &mut record.identity {
        identity.cluster = random_id();
        let node = identity.node;
        identity.nodes.retain(|other, _| *other == node);
    }
    record.put(batch);
    Ok(())
}

/// Gives a node that is a cluster of its own another number and instance id.
pub fn renumber(engine: &dyn Engine, number: u64, node: Node, batch: &mut Batch) -> Result<(), BootstrapError> {
    let mut record = BootstrapRecord::load(engine)?;
    record.instance = node.instance;
    if let Some(identity) = &mut record.identity {
        (identity.node, identity.nodes) = (number, [(number, node)].into());
    }
    record.put(batch);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_testing::samples::check_messages;

    /// Otherwise, the nodes of a cluster would not start after an upgrade.
    #[test]
    fn the_record_of_each_feature_level_keeps_its_form() {
        let node = || Node { address: "n1:7000".to_owned(), instance: [7; 16], zone: Some("a".to_owned()) };
        let (cluster, shards, replication_factor) = ([8; 16], 2, 3);
        let accepted = ClusterProposal { cluster, shards, replication_factor, nodes: vec![node()] };
        let nodes = [(1, node())].into();
        let identity = Identity { cluster, node: 1, shards, replication_factor, is_initial: true, nodes };
        let record = BootstrapRecord { instance: [7; 16], accepted: Some(accepted), identity: Some(identity) };
        check_messages("node", &[("row".to_owned(), b"BootstrapRecord".to_vec(), codec::encode(&record))]);
    }
}
