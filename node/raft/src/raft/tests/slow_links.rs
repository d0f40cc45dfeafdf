//! Large entries on links that need seconds for them.

use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::BoxFuture;
use tokio::time::sleep;

use super::super::Lane;
use super::test_network::{TestNetwork, start_with, three_engines, wait_for_leader};
use super::*;

const BYTES_PER_MS: usize = 100;
/// Takes six seconds, which is longer than the time-out of an append, and than that of an election.
const ENTRY_BYTES: usize = 600_000;

/// Each lane to each peer sends one request after the other.
struct SlowLinks {
    network: TestNetwork,
    /// By the number of the peer, and then by the lane.
    lanes: Arc<[[SlowLane; 3]; 4]>,
    large_requests: Arc<AtomicUsize>,
}

#[derive(Default)]
struct SlowLane {
    turn: tokio::sync::Mutex<()>,
    pending_bytes: AtomicUsize,
}

impl Transport for SlowLinks {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        self.call_in(Lane::Calls, peer, group, request)
    }

    fn call_in(
        &self,
        lane: Lane,
        peer: u64,
        group: GroupId,
        request: Vec<u8>,
    ) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        let (bytes, lanes) = (request.len(), Arc::clone(&self.lanes));
        self.large_requests.fetch_add(usize::from(bytes > ENTRY_BYTES), Ordering::Relaxed);
        let response = self.network.call(peer, group, request);
        Box::pin(async move {
            let lane = &lanes[usize::try_from(peer).unwrap()][lane as usize];
            lane.pending_bytes.fetch_add(bytes, Ordering::Relaxed);
            let turn = lane.turn.lock().await;
            sleep(Duration::from_millis((bytes / BYTES_PER_MS) as u64)).await;
            lane.pending_bytes.fetch_sub(bytes, Ordering::Relaxed);
            drop(turn);
            response.await
        })
    }

    fn pending_log_bytes(&self, peer: u64) -> usize {
        self.lanes[usize::try_from(peer).unwrap()][Lane::Log as usize].pending_bytes.load(Ordering::Relaxed)
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_entry_on_slow_links_is_sent_once_and_causes_no_election() {
    let (network, large_requests) = (TestNetwork::default(), Arc::new(AtomicUsize::new(0)));
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(three_engines()) {
        let large_requests = Arc::clone(&large_requests);
        let transport = SlowLinks { network: network.transport_of(node), lanes: Arc::default(), large_requests };
        nodes.push(start_with(&network, Options { node, transport: Arc::new(transport), ..options(engine) }).await);
    }
    let leader = &nodes[wait_for_leader(&nodes).await];
    write(leader, 0).await.unwrap();
    // Until the elections of all groups have ended.
    sleep(Duration::from_secs(5)).await;
    let votes = || nodes.iter().flat_map(|node| node.all()).map(|group| group.vote()).collect::<Vec<_>>();
    let votes_before = votes();

    assert_eq!(leader.propose(SHARD, store_chunk(1, vec![7; ENTRY_BYTES])).await.unwrap(), Ok(Reply::Done));
    for node in &nodes {
        assert_eq!(written(node, 2).await, [0, 1]);
    }
    assert_eq!(large_requests.load(Ordering::Relaxed), 2, "once for each follower");
    assert_eq!(votes(), votes_before);
    shut_down(&nodes).await;
}
