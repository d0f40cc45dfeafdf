//! When idle replicas wake up.

use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use super::test_network::{TestNetwork, start_nodes, three_engines, wait_for_leader};
use super::*;
use crate::raft::{MemberChange, PeerCallError};

#[tokio::test(start_paused = true)]
async fn a_silent_leader_is_replaced_after_its_lease_and_one_time_out() {
    let network = TestNetwork::default();
    let nodes = start_nodes(&network, &three_engines()).await;
    for index in 0..5 {
        sleep(Duration::from_secs(2)).await;
        let leader = &nodes[wait_for_leader(&nodes).await];
        write(leader, index).await.unwrap();
        sleep(Duration::from_millis(1)).await;
        network.disconnect(leader.node());
        let start = Instant::now();
        let follower = nodes.iter().find(|node| node.node() != leader.node()).unwrap();
        write(follower, index).await.unwrap();
        assert!((790..1260).contains(&start.elapsed().as_millis()), "{:?}", start.elapsed());
        network.connect(leader);
    }
    shut_down(&nodes).await;
}

/// A node has such a replica for each shard of other nodes. Each wake-up publishes the metrics.
#[tokio::test(start_paused = true)]
async fn an_empty_replica_never_wakes_up() {
    let options = Options { default_initial_voters: BTreeSet::new(), ..options(Arc::new(Memory::new())) };
    let node = RaftGroups::start(options).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    let mut metrics = node.group(SHARD).unwrap().raft().metrics();
    drop(metrics.borrow_and_update());
    node.set_candidate(SHARD, true);
    sleep(Duration::from_secs(10)).await;
    assert!(metrics.changed().now_or_never().is_none());
    node.shutdown().await;
}

/// Counts the requests about the shard that the nodes 1 to 3 get.
struct CountingTransport {
    network: TestNetwork,
    requests: [AtomicU32; 3],
}

impl Transport for CountingTransport {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        self.requests[usize::try_from(peer - 1).unwrap()].fetch_add((group == SHARD).into(), Ordering::Relaxed);
        self.network.call(peer, group, request)
    }
}

#[tokio::test(start_paused = true)]
async fn each_read_wakes_a_voter_but_not_a_learner() {
    let network = TestNetwork::default();
    let counting = Arc::new(CountingTransport { network: network.transport_of(1), requests: Default::default() });
    let transport = Arc::clone(&counting) as _;
    let leader = network.start(Options { transport, ..options(Arc::new(Memory::new())) }).await;
    write(&leader, 0).await.unwrap();
    let mut nodes = vec![Arc::clone(&leader)];
    for node in [2, 3] {
        let empty = network.options_of(node, options(Arc::new(Memory::new())));
        nodes.push(network.start(Options { default_initial_voters: BTreeSet::new(), ..empty }).await);
        leader.change_members(SHARD, MemberChange::AddLearner(node)).await;
        sleep(Duration::from_secs(1)).await;
    }
    leader.change_members(SHARD, MemberChange::Promote(2)).await;

    let take_counts = || counting.requests.each_ref().map(|count| count.swap(0, Ordering::Relaxed));
    take_counts();
    let start = Instant::now();
    for _ in 0..100 {
        leader.state(SHARD).await.unwrap();
        sleep(Duration::from_millis(10)).await;
    }
    assert!(start.elapsed() < Duration::from_millis(1200), "a read has waited");
    let [_, voter, learner] = take_counts();
    assert!(voter >= 100 && (6..=15).contains(&learner), "{voter}, {learner}");
    shut_down(&nodes).await;
}
