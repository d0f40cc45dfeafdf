//! A replica that has stored many more entries than it has applied, as after a restart or a move.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_env::engine::{Batch, Change, EngineError, EngineRead, FlushCallback, Row};

use super::super::state_rows::StateRows;
use super::snapshots::apply;
use super::storage::open_state_machine;
use super::test_network::{TestNetwork, start_node, wait_for_leader};
use super::*;

const BACKLOG: u32 = 200;

/// An engine that can delay the writes of the state, while it continues to write the log.
#[derive(Default)]
struct SlowState {
    memory: Memory,
    is_stalled: AtomicBool,
}

impl EngineRead for SlowState {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        self.memory.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, EngineError> {
        self.memory.scan(table, range, reverse, limit)
    }
}

impl Engine for SlowState {
    fn write(&self, batch: Batch) -> Result<(), EngineError> {
        let writes_state = batch.0.iter().any(|change| matches!(change, Change::Put(Table::State, ..)));
        while writes_state && self.is_stalled.load(Ordering::Relaxed) {
            tokio::task::block_in_place(|| std::thread::sleep(Duration::from_millis(10)));
        }
        self.memory.write(batch)
    }

    fn flush(&self, done: FlushCallback) {
        self.memory.flush(done);
    }

    fn view(&self) -> Result<Arc<dyn EngineRead>, EngineError> {
        self.memory.view()
    }

    fn close(&self) -> Result<(), EngineError> {
        self.memory.close()
    }
}

/// Ends also after a failed assertion. Otherwise the runtime would wait for the stalled write.
struct Stall(Arc<SlowState>);

impl Drop for Stall {
    fn drop(&mut self) {
        self.0.is_stalled.store(false, Ordering::Relaxed);
    }
}

struct Cluster {
    leader: Arc<RaftGroups>,
    /// Has the whole log, and has not applied the backlog. A leader asks it first.
    behind: Arc<RaftGroups>,
    current: Arc<RaftGroups>,
}

impl Cluster {
    async fn start() -> (Self, Stall) {
        let network = TestNetwork::default();
        let engines: [Arc<SlowState>; 3] = Default::default();
        let mut nodes = Vec::new();
        for (node, engine) in (1..).zip(&engines) {
            nodes.push(start_node(&network, node, Arc::clone(engine) as _).await);
        }
        let leader = nodes.remove(wait_for_leader(&nodes).await);
        let (behind, current) = (nodes.remove(0), nodes.remove(0));
        for node in [&behind, &current] {
            // On a busy machine, they would also lead after a time-out.
            node.set_candidate(SHARD, false);
        }
        let engine = &engines[usize::try_from(behind.node()).unwrap() - 1];
        engine.is_stalled.store(true, Ordering::Relaxed);
        let stall = Stall(Arc::clone(engine));
        for index in 0..BACKLOG {
            write(&leader, index).await.unwrap();
        }
        let last = leader.stats()[1].last;
        eventually(async || behind.stats()[1].last == last && current.stats()[1].applied == last).await;
        eventually(async || leader.stats()[1].in_sync.len() == 2).await;
        (Self { leader, behind, current }, stall)
    }

    async fn shut_down(self) {
        shut_down(&[self.leader, self.behind, self.current]).await;
    }
}

async fn eventually(holds: impl AsyncFn() -> bool) {
    let waited = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waited).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_gets_the_leadership_only_after_it_has_applied_its_backlog() {
    let (cluster, stall) = Cluster::start().await;
    let Cluster { leader, behind, .. } = &cluster;
    leader.transfer_leader(SHARD, behind.node()).await;
    assert!(leader.leads(SHARD));
    write(leader, BACKLOG).await.unwrap();

    drop(stall);
    eventually(async || {
        leader.transfer_leader(SHARD, behind.node()).await;
        behind.leads(SHARD)
    })
    .await;
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_must_go_prefers_a_replica_without_a_backlog() {
    let (cluster, stall) = Cluster::start().await;
    let Cluster { leader, behind, current } = &cluster;
    leader.give_up_leadership(SHARD).await;
    eventually(async || behind.leads(SHARD) || current.leads(SHARD)).await;
    assert!(current.leads(SHARD));
    drop(stall);
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_must_go_takes_a_replica_with_a_backlog_if_there_is_no_other() {
    let (cluster, stall) = Cluster::start().await;
    let Cluster { leader, behind, current } = &cluster;
    current.stop_leading().await;
    leader.give_up_leadership(SHARD).await;
    eventually(async || behind.leads(SHARD)).await;
    drop(stall);
    write(behind, BACKLOG).await.unwrap();
    cluster.shut_down().await;
}

#[tokio::test]
async fn other_tasks_run_while_a_backlog_is_applied() {
    let engine = Arc::new(Memory::new());
    let mut state_machine = open_state_machine(Arc::clone(&engine) as _);
    let other_task = tokio::spawn(async move { StateRows::current(engine.view().unwrap(), SHARD).unwrap().1.index() });
    apply(&mut state_machine, 0..BACKLOG).await;
    assert_eq!(other_task.await.unwrap(), 63, "it ran after the first batch");
}
