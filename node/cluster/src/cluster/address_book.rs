//! Decides to which nodes this one connects, and which it refuses.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use quorate_raft::raft::{RaftGroups, ReplicaStats};

use super::bootstrap::BootstrapStage;
use super::control::ClusterMember;
use super::placement::NodeSet;
use super::topology::Topology;

/// How this node treats a removed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RemovedPeerPolicy {
    Connect,
    /// Accept its connections, and open none.
    Accept,
    Refuse,
}

/// What the replicas of one node know about the members of their groups.
struct LocalMembers {
    /// A removed node is a member of the catalog group until all shards have confirmed that it has left them.
    members: NodeSet,
    /// A new replica does not know its group's members before it has the snapshot, which any of them may send.
    is_incomplete: bool,
}

impl LocalMembers {
    fn new(node: u64, replicas: &[ReplicaStats]) -> Self {
        let members = replicas.iter().flat_map(ReplicaStats::members).collect();
        Self { members, is_incomplete: replicas.iter().any(|replica| !replica.members().contains(&node)) }
    }

    fn treatment(&self, topology: &Topology, removed: u64, address: &str) -> RemovedPeerPolicy {
        let is_needed = self.members.contains(&removed) || topology.is_placed(removed);
        let has_successor = topology.nodes.iter().any(|(_, row)| !row.removed && row.node.address == address);
        match (is_needed, has_successor) {
            (true, false) => RemovedPeerPolicy::Connect,
            (false, _) if !self.is_incomplete => RemovedPeerPolicy::Refuse,
            (true | false, _) => RemovedPeerPolicy::Accept,
        }
    }
}

impl ClusterMember {
    /// Adds new nodes, and refuses removed nodes that no group needs. Known nodes report new addresses themselves.
    pub(super) fn update_address_book(&self, topology: &Topology, groups: &RaftGroups) {
        let local = LocalMembers::new(groups.node(), &groups.stats());
        for (number, row) in &topology.nodes {
            let address = &row.node.address;
            match if row.removed { local.treatment(topology, *number, address) } else { RemovedPeerPolicy::Connect } {
                RemovedPeerPolicy::Connect => {
                    self.peers.accept(*number);
                    if !self.peers.knows(*number) {
                        self.peers.put(*number, address);
                    }
                }
                RemovedPeerPolicy::Accept => {
                    self.peers.accept(*number);
                    self.peers.forget(*number);
                }
                RemovedPeerPolicy::Refuse => self.peers.remove(*number),
            }
        }
    }

    /// Finds nodes whose addresses changed while this one was not connected to them. Tries all other addresses in the
    /// catalog and the settings.
    pub(super) async fn find_moved_nodes(&self, topology: &Topology) {
        let peers = self.peers.stats().into_iter();
        let connected: BTreeSet<_> =
            peers.filter(|peer| peer.disconnected.is_none()).map(|peer| peer.address).collect();
        let in_catalog = topology.nodes.iter().filter(|(_, row)| !row.removed).map(|(_, row)| &row.node.address);
        let addresses: BTreeSet<_> = self.settings.join.iter().chain(in_catalog).collect();
        let others =
            addresses.into_iter().filter(|address| **address != self.settings.address && !connected.contains(*address));
        let asked = others.map(async |address| {
            for other in self.connector.nodes_at(address).await {
                if let BootstrapStage::Member { cluster, node } = other.stage
                    && cluster == self.identity.cluster
                    && self.peers.knows(node)
                {
                    self.peers.put(node, &other.node.address);
                }
            }
        });
        join_all(asked).await;
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::GroupId;

    use super::super::gate_tests::{set, topology};
    use super::RemovedPeerPolicy::{Accept, Connect, Refuse};
    use super::*;

    /// Node 4 decides about the removed node 1.
    #[test]
    fn a_removed_node_is_refused_only_if_no_group_can_need_it() {
        let (new, old) = (&[2, 3, 4][..], &[1, 2, 3, 4][..]);
        for (what, planned, catalog, shard, address, expected) in [
            ("it has left", new, new, new, "n1", Refuse),
            ("it is planned", old, new, new, "n1", Connect),
            ("it votes in a shard", new, new, old, "n1", Connect),
            ("a shard on other nodes may need it", new, old, new, "n1", Connect),
            ("it may be about to send a snapshot", new, new, &[], "n1", Accept),
            ("the replica has only the first members", new, new, &[2, 3], "n1", Accept),
            ("another node has its address", new, old, new, "n4", Accept),
        ] {
            let replica = |group, members| ReplicaStats { voters: set(members), ..ReplicaStats::empty(group) };
            let local = LocalMembers::new(4, &[replica(GroupId::Catalog, catalog), replica(GroupId::Shard(0), shard)]);
            assert_eq!(local.treatment(&topology(new, planned), 1, address), expected, "{what}");
        }
    }
}
