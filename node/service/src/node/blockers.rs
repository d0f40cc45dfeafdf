//! Collects the blockers of all nodes, for the status and the gate.

use quorate_model::admin::BlockerStatus;
use quorate_raft::blocker::Blocker;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use crate::standing::ServiceState;

/// One reason in one store. It has the error of the first node.
pub(super) struct BlockedNodes {
    pub(super) blocker: Blocker,
    pub(super) nodes: Vec<u64>,
}

/// The most serious come first.
pub(super) async fn of_cluster(groups: &RaftGroups) -> Vec<BlockedNodes> {
    let mut authorities = groups.authorities_of_peers().await;
    authorities.insert(groups.node(), (*groups.authority()).clone());
    let of_catalog = ServiceState::of_catalog(groups).unwrap_or_default();
    let mut all: Vec<BlockedNodes> = Vec::new();
    for (node, authority) in authorities {
        for blocker in of_catalog.clone().with(authority.into()).blockers() {
            let is_same = |known: &Blocker| known.reason == blocker.reason && known.store == blocker.store;
            match all.iter_mut().find(|known| is_same(&known.blocker)) {
                Some(known) => known.nodes.push(node),
                None => all.push(BlockedNodes { blocker: blocker.clone(), nodes: vec![node] }),
            }
        }
    }
    all.sort_by_key(|blocked| blocked.blocker.reason);
    all
}

impl BlockedNodes {
    pub(super) fn text(&self) -> String {
        format!("on the nodes {:?}, {}", self.nodes, self.blocker)
    }

    pub(super) fn into_status(self) -> BlockerStatus {
        let Self { blocker, nodes } = self;
        BlockerStatus {
            reason: blocker.reason.name().to_owned(),
            nodes,
            cause: blocker.reason.cause().to_owned(),
            waiting: blocker.reason.waiting().text().to_owned(),
            advice: blocker.advice().to_owned(),
            command: blocker.command(),
            store: blocker.store,
            error: blocker.error,
        }
    }
}
