//! Full and failing disks.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use quorate_env::engine::{Batch, EngineError, EngineRead, FlushCallback, Row};
use quorate_proto::catalog::ChangeId;
use quorate_proto::{ClientInfo, Code};
use quorate_testing::drafts::import_draft;

use super::super::NodeHealth;
use super::leader_changes::{install_process, start_run_with};
use super::test_network::{TestNetwork, start_nodes, start_with, stop_node, three_engines, wait_for_leader};
use super::*;

/// An engine that can be made to fail or to panic.
struct FaultyEngine {
    memory: Memory,
    fails: AtomicBool,
    panics: AtomicBool,
    /// Scans of views fail.
    unreadable: Arc<AtomicBool>,
}

impl FaultyEngine {
    fn new(memory: Memory) -> Arc<Self> {
        Arc::new(Self {
            memory,
            fails: AtomicBool::default(),
            panics: AtomicBool::default(),
            unreadable: Arc::default(),
        })
    }

    fn check(&self) -> Result<(), EngineError> {
        let full = || EngineError::Failed("No space left on device".to_owned());
        if self.fails.load(Ordering::Relaxed) { Err(full()) } else { Ok(()) }
    }
}

impl EngineRead for FaultyEngine {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.memory.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, EngineError> {
        self.memory.scan(table, range, reverse, limit)
    }
}

impl Engine for FaultyEngine {
    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        self.check()?;
        self.memory.write(batch)
    }

    fn flush(&self, done: FlushCallback) {
        assert!(!self.panics.load(Ordering::Relaxed), "a test panic");
        match self.check() {
            Ok(()) => self.memory.flush(done),
            Err(e) => done(Err(e)),
        }
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>, EngineError> {
        Ok(Arc::new(FaultyView { view: self.memory.view()?, unreadable: Arc::clone(&self.unreadable) }))
    }

    fn close(&self) -> Result<(), EngineError> {
        self.check()?;
        self.memory.close()
    }
}

struct FaultyView {
    view: Arc<dyn EngineRead>,
    unreadable: Arc<AtomicBool>,
}

impl EngineRead for FaultyView {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.view.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, EngineError> {
        if self.unreadable.load(Ordering::Relaxed) {
            return Err(EngineError::Failed("Too many open files".to_owned()));
        }
        self.view.scan(table, range, reverse, limit)
    }
}

async fn start_faulty(network: &TestNetwork, node: u64, engine: Arc<FaultyEngine>) -> Arc<RaftGroups> {
    let (transport, call_timeout) = (Arc::new(network.transport_of(node)), Duration::from_secs(3));
    start_with(network, Options { node, transport, call_timeout, ..options(engine) }).await
}

async fn start_three_faulty(network: &TestNetwork) -> (Vec<Arc<FaultyEngine>>, Vec<Arc<RaftGroups>>) {
    let engines: Vec<_> = (0..3).map(|_| FaultyEngine::new(Memory::new())).collect();
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(&engines) {
        nodes.push(start_faulty(network, node, Arc::clone(engine)).await);
    }
    (engines, nodes)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_disk_stops_one_node_and_loses_no_acknowledged_write() {
    let network = TestNetwork::default();
    let (engines, mut nodes) = start_three_faulty(&network).await;
    let leader = wait_for_leader(&nodes).await;
    // The disk fails after 50 acknowledged writes. The second half of the writes starts after that.
    let acknowledged_count = Arc::new(AtomicUsize::new(0));
    let writes: Vec<_> = (0..200_u32)
        .map(|index| {
            let (node, engine) = (Arc::clone(&nodes[leader]), Arc::clone(&engines[leader]));
            let acknowledged_count = Arc::clone(&acknowledged_count);
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(u64::from(index))).await;
                while index >= 100 && !engine.fails.load(Ordering::Relaxed) {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                let acknowledged = write(&node, index).await.is_ok();
                if acknowledged && acknowledged_count.fetch_add(1, Ordering::Relaxed) == 50 {
                    engine.fails.store(true, Ordering::Relaxed);
                }
                acknowledged
            })
        })
        .collect();
    let mut acknowledged = Vec::new();
    for (index, result) in (0..).zip(futures_util::future::join_all(writes).await) {
        acknowledged.extend(result.unwrap().then_some(index));
    }
    assert!((50..200).contains(&acknowledged.len()), "{}", acknowledged.len());
    let why = nodes[leader].ready().unwrap_err();
    assert!(why.contains("No space left on device"), "{why}");

    let other = (leader + 1) % 3;
    write(&nodes[other], 1000).await.unwrap();
    let found = written(&nodes[other], 1001).await;
    for index in &acknowledged {
        assert!(found.contains(index), "the acknowledged write {index} is lost");
    }

    stop_node(&network, &nodes[leader]).await;
    let repaired = FaultyEngine::new(engines[leader].memory.crashed());
    nodes[leader] = start_faulty(&network, nodes[leader].node(), repaired).await;
    wait_for_leader(&nodes).await;
    assert_eq!(written(&nodes[leader], 1001).await, written(&nodes[other], 1001).await);
    assert_eq!(digest_of(&nodes[leader], SHARD).await, digest_of(&nodes[other], SHARD).await);
    shut_down(&nodes).await;
}

/// The cause may be gone after a restart, and it may affect all nodes at once.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_an_unreadable_state_stops_until_it_is_restarted() {
    let network = TestNetwork::default();
    let (engines, mut nodes) = start_three_faulty(&network).await;
    let leader = wait_for_leader(&nodes).await;
    let follower = (leader + 1) % 3;
    write(&nodes[leader], 0).await.unwrap();
    engines[follower].unreadable.store(true, Ordering::Relaxed);
    for _ in 0..500 {
        nodes[leader].propose_check(&nodes[leader].group(SHARD).unwrap()).await;
        nodes[follower].send_due_digests().await;
        if nodes[follower].ready().is_err() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let why = nodes[follower].ready().unwrap_err();
    assert!(why.contains("not readable: the store failed: Too many open files; restart this node"), "{why}");

    stop_node(&network, &nodes[follower]).await;
    let restarted = FaultyEngine::new(engines[follower].memory.crashed());
    nodes[follower] = start_faulty(&network, nodes[follower].node(), restarted).await;
    wait_for_leader(&nodes).await;
    assert_eq!(written(&nodes[follower], 2).await, [0]);
    shut_down(&nodes).await;
}

/// Openraft panics on some errors of the storage. Its metrics still say that the replica runs.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_reports_a_panic_of_openraft() {
    let engine = FaultyEngine::new(Memory::new());
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    write(&groups, 0).await.unwrap();
    assert!(groups.ready().is_ok() && groups.leads(SHARD));
    engine.panics.store(true, Ordering::Relaxed);
    let start = std::time::Instant::now();
    let why = write(&groups, 1).await.unwrap_err().0;
    assert!(why.contains("does not run on this node") && start.elapsed() < Duration::from_secs(5), "{why}");
    assert!(groups.ready().unwrap_err().contains("does not run on this node"));
    assert!(!groups.leads(SHARD));
    let stats = groups.stats().into_iter().find(|stats| stats.group == SHARD).unwrap();
    assert!(!stats.leads && stats.stopped.is_some(), "{stats:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_must_go_accepts_a_successor_with_a_slow_disk() {
    let network = TestNetwork::default();
    let nodes = start_nodes(&network, &three_engines()).await;
    let leader = wait_for_leader(&nodes).await;
    let [leader, drained, slow] = [0, 1, 2].map(|offset| &nodes[(leader + offset) % 3]);
    let why = Some("it is drained".to_owned());
    drained.set_health(NodeHealth { unfit: why.clone(), unavailable: why, ..NodeHealth::default() });
    slow.set_health(NodeHealth { unfit: Some("its disk is slow".to_owned()), ..NodeHealth::default() });
    for node in [leader, drained] {
        node.set_candidate(SHARD, false);
    }
    let start = std::time::Instant::now();
    while !slow.leads(SHARD) {
        assert!(start.elapsed() < Duration::from_secs(20), "the slow node does not lead");
        leader.give_up_leadership(SHARD).await;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_little_space_transfer_leadership_and_then_refuse_new_data() {
    let network = TestNetwork::default();
    let nodes = start_nodes(&network, &three_engines()).await;
    let leader = wait_for_leader(&nodes).await;
    let low_space = || {
        let why = Some("its disk has 12 MiB left".to_owned());
        NodeHealth { unfit: why.clone(), no_space: why, disk_free_bytes: Some(12 << 20), ..NodeHealth::default() }
    };
    nodes[leader].propose(SHARD, install_process()).await.unwrap().unwrap();
    let started = nodes[leader].propose(SHARD, start_run_with([1; 32], "r1")).await.unwrap().unwrap();
    nodes[leader].set_health(low_space());
    // Like the control loop, try again if no node is ready to lead.
    let start = std::time::Instant::now();
    while nodes[leader].leads(SHARD) {
        assert!(start.elapsed() < Duration::from_secs(10), "it still leads");
        nodes[leader].transfer_leader_to_any(SHARD).await;
    }
    assert!(nodes[leader].ready().unwrap_err().contains("12 MiB"));
    write(&nodes[leader], 0).await.unwrap();

    for node in &nodes {
        node.set_health(low_space());
        if node.leads(SHARD) {
            node.transfer_leader_to_any(SHARD).await;
        }
    }
    let start = std::time::Instant::now();
    while !nodes.iter().any(|node| node.leads(SHARD)) {
        assert!(start.elapsed() < Duration::from_secs(10), "no node leads");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for node in &nodes {
        let start = std::time::Instant::now();
        let refused = write(node, 1).await.unwrap_err().0;
        assert!(refused.contains("12 MiB left; it accepts no files"), "{refused}");
        assert!(start.elapsed() < Duration::from_secs(2), "it was tried again");
        let import = Command::Catalog(CatalogCommand::Once {
            id: ChangeId { request: [1; 16], body: [0; 16] },
            command: Box::new(import_draft()),
            client: ClientInfo::default(),
        });
        let refused = node.propose(GroupId::Catalog, import).await.unwrap_err().0;
        assert!(refused.contains("it accepts no files"), "{refused}");
        let start_run = async |fingerprint, request: &str| {
            node.propose(SHARD, start_run_with([fingerprint; 32], request)).await.unwrap()
        };
        assert_eq!(start_run(2, &format!("new {}", node.node())).await.unwrap_err().code, Code::Retry);
        assert_eq!(start_run(1, "r1").await.unwrap(), started, "a repeated call gets its original reply");
        assert_eq!(start_run(2, "r1").await.unwrap_err().code, Code::Conflict);
        node.propose(SHARD, Command::Shard(ShardCommand::Tick { run: None })).await.unwrap().unwrap();
    }
    for node in &nodes {
        node.set_health(NodeHealth::default());
    }
    write(&nodes[0], 1).await.unwrap();
    shut_down(&nodes).await;
}
