//! When idle replicas wake up.

use futures_util::FutureExt as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use super::test_network::{TestNetwork, start_nodes, three_engines, wait_for_leader};
use super::*;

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
