//! Starts a node as a member of a cluster.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use anyhow::Context;
use futures_util::future::BoxFuture;
use quorate_cluster::cluster::bootstrap::{Identity, JoinError, join_or_create_cluster};
use quorate_cluster::cluster::control::ClusterMember;
use quorate_cluster::cluster::joining::add_node;
use quorate_cluster::cluster::leaving::check_node_is_unneeded;
use quorate_cluster::cluster::topology::Topology;
use quorate_cluster::peers::{Build, JoinHandler, LocalNode, NodeKey, PeerListener, Peers, raft_handler};
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::catalog::Node;
use quorate_proto::peers::Setting;
use quorate_proto::{GroupId, Refusal};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{self, RaftGroups, StoreInfo};
use quorate_statemachine::catalog::read::nodes;
use tokio::sync::watch;

use super::options::MemberOptions;
use super::store::explain;
use crate::api::Api;
use crate::backup::NewClusterGuard;

pub(super) struct ClusterNode {
    pub(super) groups: Arc<RaftGroups>,
    pub(super) member: ClusterMember,
    listener: Arc<PeerListener>,
    listener_task: AbortOnDropHandle<()>,
}

impl ClusterNode {
    /// Returns once the node belongs to a cluster and has opened its groups. `alone`: its options as a single node.
    pub(super) async fn start(
        alone: raft::Options,
        options: MemberOptions,
        build: Build,
        equal_settings: Vec<Setting>,
        guard: &NewClusterGuard,
        waiting_for: &watch::Sender<String>,
    ) -> anyhow::Result<Self> {
        let MemberOptions { settings, connector, accept } = options;
        let (engine, clock) = (Arc::clone(&alone.engine), Arc::clone(&alone.clock));
        let (info, info_receiver) = watch::channel(None);
        let peer_listener = PeerListener::new(Arc::clone(&connector), info_receiver);
        let listener_task = peer_listener.listen(accept);
        let objection = || guard.objection();
        let identity =
            join_or_create_cluster(engine.as_ref(), &connector, &settings, objection, &info, waiting_for).await;
        let identity = identity.context("cannot create or join the cluster")?;

        let initial_voters = identity.initial_voters();
        let key = NodeKey::open(engine.as_ref()).await.map_err(explain)?;
        let options = raft::Options {
            node: identity.node,
            default_initial_voters: BTreeSet::new(),
            initial_voters: initial_voters.clone(),
            levels: settings.levels,
            // Until the control loop has compared the clocks.
            electable: false,
            shards: Some(identity.shards),
            ..alone
        };
        let store = StoreInfo::open(&options).map_err(explain)?;
        let peers = Peers::new(LocalNode {
            cluster: uuid::Uuid::from_bytes(identity.cluster).to_string(),
            number: identity.node,
            address: settings.address.clone(),
            clock,
            connector: Arc::clone(&connector),
            release: store.release,
            build,
            feature_level: store.feature_level.into(),
            key,
            known_keys: Mutex::default(),
            settings: equal_settings,
        });
        for (number, node) in &identity.nodes {
            peers.put(*number, &node.address);
        }
        let options = raft::Options { transport: Arc::clone(&peers) as _, ..options };
        let groups = RaftGroups::start(options).await.map_err(explain)?;
        if !identity.is_initial && !store.created {
            groups.set_joining("it has not asked the other nodes yet");
        }
        // The catalog of a new cluster has no placement yet.
        groups.set_hosts(
            initial_voters
                .iter()
                .filter(|(group, _)| **group != GroupId::Catalog)
                .map(|(group, hosts)| (*group, hosts)),
        );
        if let Some(topology) = Topology::read_local(&groups) {
            groups.set_hosts(topology.hosts());
            peers.set_keys(&topology.keys);
        }
        peer_listener.accept_peers(Arc::clone(&peers), raft_handler(Arc::clone(&groups)));
        let member = ClusterMember { peers, connector, identity, settings };
        Ok(Self { groups, member, listener: peer_listener, listener_task })
    }

    /// Returns once the address is free, so that this process can start a node there again.
    pub(super) async fn close(self) {
        self.listener_task.abort();
        drop(self.listener_task.await);
    }

    /// Answers nodes that want to join the cluster, or to leave it, from now on.
    pub(super) fn accept_new_nodes(&self, api: &Arc<Api>) {
        let (api, groups, member) = (Arc::clone(api), Arc::clone(&self.groups), self.member.clone());
        self.listener.accept_new_nodes(Arc::new(NodeAdmission { api, groups, member }));
    }
}

struct NodeAdmission {
    api: Arc<Api>,
    groups: Arc<RaftGroups>,
    member: ClusterMember,
}

impl JoinHandler for NodeAdmission {
    fn add(&self, token: Option<String>, node: Node) -> BoxFuture<'_, Result<Identity, JoinError>> {
        Box::pin(async move {
            if let Some(token) = token {
                self.api.verify_join_token(&token).await?;
            }
            let node = add_node(&self.groups, &self.member.connector, node).await?;
            let state = self.groups.state_with_own_writes(GroupId::Catalog).await.map_err(Refusal::from)?;
            let present = nodes(&state).map_err(|e| JoinError::Retry(e.0))?.into_iter().filter(|(_, row)| !row.removed);
            let nodes = present.map(|(number, row)| (number, row.node)).collect();
            Ok(Identity { node, is_initial: false, nodes, ..self.member.identity.clone() })
        })
    }

    fn check_unneeded(&self, node: u64) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(check_node_is_unneeded(&self.groups, node))
    }
}
