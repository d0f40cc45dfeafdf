//! What a node reports beyond its status. Only operators read it: no decision depends on it.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use quorate_proto::GroupId;
use serde::{Deserialize, Serialize};

use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::status::CALL_TIMEOUT;
use super::transport::call_peer;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDetails {
    /// Whether it joins again as a new node after it was removed.
    pub rejoins: bool,
    /// The snapshots that it is sending.
    pub copies: Vec<SnapshotCopy>,
}

/// A snapshot on its way to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotCopy {
    pub group: GroupId,
    /// The node that receives the snapshot.
    pub node: u64,
    pub copied_bytes: u64,
    /// The size of the runs and files in the snapshot. It leaves out indexes, and includes files in a store of uploads.
    pub estimated_bytes: u64,
    /// Time since the first receiver began.
    pub seconds: u64,
}

impl RaftGroups {
    /// Tells operators that this node joins again after it was removed.
    pub fn announce_rejoin(&self) {
        self.rejoins.store(true, Ordering::Relaxed);
    }

    pub(super) fn own_details(&self) -> NodeDetails {
        let led = self.all().into_iter().filter(|group| group.leads());
        let copies = led.flat_map(|group| group.shared.outgoing_snapshot.copies(group.id)).collect();
        NodeDetails { rejoins: self.rejoins.load(Ordering::Relaxed), copies }
    }

    /// The details of this node, and of those among `nodes` that answer.
    pub async fn details(&self, nodes: impl IntoIterator<Item = u64>) -> BTreeMap<u64, NodeDetails> {
        let own = self.context.node;
        let asked = nodes.into_iter().filter(|node| *node != own).map(async |node| {
            let called = call_peer(self.context.transport.as_ref(), node, GroupId::Catalog, &Request::Details);
            let Ok(Ok(Response::Details(details))) = tokio::time::timeout(CALL_TIMEOUT, called).await else {
                return None;
            };
            Some((node, details))
        });
        let asked: Vec<_> = asked.collect();
        let others = futures_util::future::join_all(asked).await;
        others.into_iter().flatten().chain([(own, self.own_details())]).collect()
    }
}
