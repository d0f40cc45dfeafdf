//! The Raft groups of three nodes over real connections.

use std::collections::BTreeSet;

use agentprocess::time::Span;
use quorate_adapters::data_folder::DataFolder;
use quorate_env::engine::memory::Memory;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FileId, Reply, ShardedId};
use quorate_raft::groups::{Groups, Unavailable};
use quorate_raft::raft::{Options, RaftGroups, StoreInfo};
use quorate_statemachine::digest;
use quorate_statemachine::shard::read::file_chunk;

use super::*;
use crate::cluster::bootstrap::{BootstrapSettings, Identity};
use crate::cluster::control::{ClusterMember, Control, SharedUnfit};
use crate::cluster::fitness::HealthLimits;
use crate::peers::raft_handler;

pub(super) const SHARD: GroupId = GroupId::Shard(0);
const FILE: FileId = FileId(ShardedId { shard: 0, random: [7; 10] });

pub(super) struct RaftNode {
    engine: Arc<Memory>,
    pub(super) groups: Arc<RaftGroups>,
    pub(super) peers: Arc<Peers>,
    pub(super) address: SocketAddr,
    listener: AbortOnDropHandle<()>,
}

impl RaftNode {
    async fn start(number: u64, engine: Arc<Memory>) -> Self {
        let node = Self::start_with(number, engine, Arc::new(Clock::system()), FeatureLevels::SERVED).await;
        node.groups.set_electable(true);
        node
    }

    /// The node needs a control loop to be elected.
    pub(super) async fn start_with(number: u64, engine: Arc<Memory>, clock: Arc<Clock>, levels: FeatureLevels) -> Self {
        let (listener, address) = bind().await;
        let options = Options {
            node: number,
            default_initial_voters: BTreeSet::from([1, 2, 3]),
            snapshot_entries: 64,
            levels,
            electable: false,
            ..Options::alone(2, Arc::clone(&clock), Arc::clone(&engine) as _)
        };
        let StoreInfo { release, feature_level, .. } = StoreInfo::open(&options).unwrap();
        let local = local_node(number, address);
        let key = NodeKey::open(engine.as_ref()).await.unwrap();
        let local = LocalNode { clock, release, feature_level: feature_level.into(), key, ..local };
        let peers = Peers::new(local);
        let groups = RaftGroups::start(Options { transport: Arc::clone(&peers) as _, ..options }).await.unwrap();
        let listener = listen(&peers, listener, raft_handler(Arc::clone(&groups)));
        Self { engine, groups, peers, address, listener }
    }

    /// Runs the node's control loop until the result is dropped. It accepts any free disk space.
    pub(super) fn run_control(&self, identity: Identity, limits: &HealthLimits) -> AbortOnDropHandle<()> {
        let control = Control {
            groups: Arc::clone(&self.groups),
            clock: Arc::clone(&self.peers.local.clock),
            folder: Arc::new(DataFolder(std::env::temp_dir())),
            health_limits: HealthLimits { disk_free_bytes_min: 0, ..*limits },
            member: Some(ClusterMember {
                connector: Arc::clone(&self.peers.local.connector),
                peers: Arc::clone(&self.peers),
                identity,
                settings: BootstrapSettings { address: self.address.to_string(), ..BootstrapSettings::default() },
            }),
            unfit: SharedUnfit::default(),
            upgrade_after: Span(0),
            adds_shards: false,
        };
        AbortOnDropHandle::new(tokio::spawn(control.run()))
    }

    /// Stops like a killed process: writes that were not flushed are lost.
    pub(super) async fn kill(self) -> Arc<Memory> {
        drop((self.listener, self.peers));
        self.groups.shutdown().await;
        Arc::new(self.engine.crashed())
    }
}

pub(super) fn connect_all(nodes: &[RaftNode]) {
    for node in nodes {
        for other in nodes {
            node.peers.put(other.groups.node(), &other.address.to_string());
        }
    }
}

/// Waits until all nodes are ready. Returns the index of the shard's leader.
pub(super) async fn leader(nodes: &[RaftNode]) -> usize {
    wait_for("a leader", || {
        let leader = nodes.iter().position(|node| node.groups.leads(SHARD));
        leader.filter(|_| nodes.iter().all(|node| node.groups.ready().is_ok()))
    })
    .await
}

/// Stores a chunk of a file. Repeating this is safe, so it retries when the outcome is unknown.
pub(super) async fn write(node: &RaftNode, index: u32) {
    let store = || Command::Shard(ShardCommand::StoreChunk { file: FILE, index, bytes: index.to_be_bytes().to_vec() });
    let written = async {
        loop {
            match node.groups.propose(SHARD, store()).await {
                Ok(outcome) => return assert_eq!(outcome, Ok(Reply::Done)),
                Err(Unavailable(_)) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    };
    tokio::time::timeout(TIMEOUT, written).await.unwrap();
}

/// The indexes of the stored chunks.
async fn stored(node: &RaftNode, end: u32) -> Vec<u32> {
    let state = node.groups.state(SHARD).await.unwrap();
    (0..end).filter(|index| file_chunk(&state, FILE, *index).unwrap().is_some()).collect()
}

async fn state_digest(node: &RaftNode) -> [u8; 32] {
    digest(&node.groups.state(SHARD).await.unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_leader_returns_with_another_address() {
    let mut nodes = Vec::new();
    for number in 1..=3 {
        nodes.push(RaftNode::start(number, Arc::new(Memory::new())).await);
    }
    connect_all(&nodes);
    let old_leader = leader(&nodes).await;
    for (index, node) in (0..).zip(&nodes) {
        write(node, index).await;
    }
    for node in &nodes {
        assert_eq!(stored(node, 9).await, [0, 1, 2]);
    }
    let parallel_writes = (3..200).map(|index| write(&nodes[index as usize % 3], index));
    futures_util::future::join_all(parallel_writes).await;

    // The other two nodes write so much that they delete the old log entries.
    let lost = nodes.remove(old_leader);
    let number = lost.groups.node();
    let engine = lost.kill().await;
    for index in 200..400 {
        write(&nodes[index as usize % 2], index).await;
    }
    // So the returning node needs a snapshot. The others learn its new address from its hello.
    let returned = RaftNode::start(number, engine).await;
    for node in &nodes {
        returned.peers.put(node.groups.node(), &node.address.to_string());
    }
    nodes.push(returned);
    leader(&nodes).await;
    assert_eq!(stored(&nodes[2], 500).await, (0..400).collect::<Vec<_>>());
    assert_eq!(state_digest(&nodes[2]).await, state_digest(&nodes[0]).await);
    for node in nodes {
        node.groups.shutdown().await;
    }
}
