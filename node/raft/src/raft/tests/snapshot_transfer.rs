//! Snapshots for a replica that was away for long.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::future::BoxFuture;
use quorate_proto::codec;
use tokio::sync::{Semaphore, watch};

use super::super::message::Request;
use super::super::snapshot::CHUNK_BYTES;
use super::super::{MemberChange, PeerCallError};
use super::test_network::{
    TestNetwork, start_node, start_nodes, start_with, stop_node, three_engines, wait_for_leader,
};
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_replica_does_not_keep_logs_from_being_purged_and_catches_up_under_load() {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let mut nodes = start_nodes(&network, &engines).await;
    let leader = wait_for_leader(&nodes).await;
    let stopped = (leader + 1) % 3;
    write(&nodes[leader], 0).await.unwrap();
    stop_node(&network, &nodes[stopped]).await;
    for index in 1..600 {
        write(&nodes[leader], index).await.unwrap();
    }
    wait_for_purge(&engines[leader], 150).await;
    let lag = |member: usize| {
        nodes[leader].lag().into_iter().find(|(group, node, _)| group == "shard 0" && *node == nodes[member].node())
    };
    assert!(lag(stopped).is_some_and(|(.., lag)| lag > 500), "{:?}", nodes[leader].lag());
    assert!(lag(3 - leader - stopped).is_some_and(|(.., lag)| lag < 100), "{:?}", nodes[leader].lag());

    let proposer = Arc::clone(&nodes[leader]);
    let writes = tokio::spawn(async move {
        let mut longest = Duration::ZERO;
        for index in 600..1000 {
            let start = std::time::Instant::now();
            write(&proposer, index).await.unwrap();
            longest = longest.max(start.elapsed());
        }
        longest
    });
    nodes[stopped] = start_node(&network, nodes[stopped].node(), Arc::new(engines[stopped].crashed())).await;
    let longest = writes.await.unwrap();
    assert!(longest < Duration::from_secs(1), "a write took {longest:?}");
    assert_eq!(written(&nodes[stopped], 1001).await.len(), 1000);
    assert_eq!(digest_of(&nodes[stopped], SHARD).await, digest_of(&nodes[leader], SHARD).await);
    shut_down(&nodes).await;
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    None,
    Request,
    Response,
}

/// Loses chunks of snapshots, or the responses to them.
struct LossyTransport {
    network: TestNetwork,
    /// The fate of the next chunks, the last one first.
    losses: Arc<Mutex<Vec<Loss>>>,
    delivered: Arc<AtomicUsize>,
}

impl Transport for LossyTransport {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        let is_chunk = group == SHARD && matches!(codec::decode(&request), Ok(Request::SnapshotChunk { .. }));
        let loss = if is_chunk { self.losses.lock().unwrap().pop() } else { None }.unwrap_or(Loss::None);
        let error = move || PeerCallError { peer, may_have_run: true, why: "lost".to_owned() };
        if loss == Loss::Request {
            return Box::pin(async move { Err(error()) });
        }
        let (response, delivered) = (self.network.call(peer, group, request), Arc::clone(&self.delivered));
        Box::pin(async move {
            let response = response.await;
            delivered.fetch_add(usize::from(is_chunk), Ordering::Relaxed);
            if loss == Loss::Response { Err(error()) } else { response }
        })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_snapshot_transfer_continues() {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let (losses, delivered) = (Arc::default(), Arc::new(AtomicUsize::new(0)));
    let start = async |node: u64, engine: Arc<Memory>| {
        let transport = Arc::new(LossyTransport {
            network: network.transport_of(node),
            losses: Arc::clone(&losses),
            delivered: Arc::clone(&delivered),
        });
        start_with(&network, Options { node, transport, ..options(engine) }).await
    };
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(&engines) {
        nodes.push(start(node, Arc::clone(engine)).await);
    }
    let leader = wait_for_leader(&nodes).await;
    let stopped = (leader + 1) % 3;
    stop_node(&network, &nodes[stopped]).await;
    // Ten megabytes are 34 chunks. The small writes after them let the leader purge its log.
    for index in 0..100 {
        nodes[leader].propose(SHARD, store_chunk(index, vec![7; 100 << 10])).await.unwrap().unwrap();
    }
    for index in 100..250 {
        write(&nodes[leader], index).await.unwrap();
    }
    let purged = || nodes[leader].stats()[1].purged;
    for _ in 0..500 {
        if purged() > 110 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(purged() > 110, "{:?}", nodes[leader].stats()[1]);
    let mut planned = vec![Loss::None; 40];
    (planned[20], planned[30]) = (Loss::Response, Loss::Request);
    *losses.lock().unwrap() = planned;

    nodes[stopped] = start(nodes[stopped].node(), Arc::new(engines[stopped].crashed())).await;
    for index in 250..400 {
        write(&nodes[leader], index).await.unwrap();
    }
    assert_eq!(written(&nodes[stopped], 401).await.len(), 400);
    assert_eq!(digest_of(&nodes[stopped], SHARD).await, digest_of(&nodes[leader], SHARD).await);
    let delivered = delivered.load(Ordering::Relaxed);
    assert!((30..40).contains(&delivered), "{delivered} chunks were delivered");
    shut_down(&nodes).await;
}

/// Holds back each chunk until the test gives it a permit.
struct SlowTransport {
    network: TestNetwork,
    permits: Arc<Semaphore>,
    sent: watch::Sender<usize>,
}

impl Transport for SlowTransport {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        if group != SHARD || !matches!(codec::decode(&request), Ok(Request::SnapshotChunk { .. })) {
            return self.network.call(peer, group, request);
        }
        self.sent.send_modify(|sent| *sent += 1);
        let network = self.network.clone();
        let permits = Arc::clone(&self.permits);
        Box::pin(async move {
            permits.acquire().await.unwrap().forget();
            network.call(peer, group, request).await
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_waits_for_the_link_and_the_disk_and_both_sides_know_its_progress() {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let permits = Arc::new(Semaphore::new(8));
    let (sent, mut chunks) = watch::channel(0);
    let start = async |node: u64, engine: Arc<Memory>| {
        let transport =
            SlowTransport { network: network.transport_of(node), permits: Arc::clone(&permits), sent: sent.clone() };
        start_with(&network, Options { node, transport: Arc::new(transport), ..options(engine) }).await
    };
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(&engines) {
        nodes.push(start(node, Arc::clone(engine)).await);
    }
    let leader = wait_for_leader(&nodes).await;
    let stopped = (leader + 1) % 3;
    let late = nodes[stopped].node();
    stop_node(&network, &nodes[stopped]).await;
    for index in 0..200 {
        let bytes = vec![7; if index < 12 { CHUNK_BYTES } else { 1 }];
        nodes[leader].propose(SHARD, store_chunk(index, bytes)).await.unwrap().unwrap();
    }
    wait_for_purge(&engines[leader], 150).await;
    let engine = Arc::new(engines[stopped].crashed());
    nodes[stopped] = start(late, Arc::clone(&engine)).await;
    tokio::time::timeout(Duration::from_mins(1), chunks.wait_for(|sent| *sent > 8)).await.unwrap().unwrap();

    let flushed = engine.crashed().scan(Table::State, keys::generations(SHARD, 0, None), false, usize::MAX).unwrap();
    assert_eq!(flushed.iter().filter(|(_, value)| value.len() == CHUNK_BYTES).count(), 8);
    write(&nodes[leader], 200).await.unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(*chunks.borrow(), 9, "only one chunk is in flight");
    let progress = |side: usize| nodes[side].group(SHARD).unwrap().progress()[&late];
    for seen in [leader, stopped].map(progress) {
        assert_eq!(seen.snapshot_bytes.map(|bytes| bytes >> 20), Some(2));
        assert!(seen.committed >= seen.index + 200, "{seen:?}");
    }

    permits.add_permits(100);
    assert_eq!(written(&nodes[stopped], 201).await.len(), 201);
    tokio::time::sleep(Duration::from_secs(1)).await;
    for seen in [leader, stopped].map(progress) {
        assert_eq!((seen.index, seen.snapshot_bytes), (seen.committed, None));
    }
    shut_down(&nodes).await;
}

/// A restored group has a short log, however large its state is. A voter without that state would stop all writes.
#[tokio::test(start_paused = true)]
async fn a_new_member_of_a_short_log_is_in_sync_only_after_its_snapshot() {
    let network = TestNetwork::default();
    let engine = Arc::new(Memory::new());
    let permits = Arc::new(Semaphore::new(0));
    let (sent, chunks) = watch::channel(0);
    let transport = Arc::new(SlowTransport { network: network.transport_of(1), permits: Arc::clone(&permits), sent });
    let leader = network.start(Options { transport, snapshot_entries: 8, ..options(Arc::clone(&engine) as _) }).await;
    let empty = network.options_of(2, options(Arc::new(Memory::new())));
    let learner = network.start(Options { default_initial_voters: BTreeSet::new(), ..empty }).await;
    for index in 0..40 {
        write(&leader, index).await.unwrap();
    }
    wait_for_purge(&engine, 30).await;
    leader.change_members(SHARD, MemberChange::AddLearner(2)).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(*chunks.borrow(), 1);
    assert_eq!(leader.all_stats()[1].in_sync, BTreeSet::new());

    permits.add_permits(100);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(leader.all_stats()[1].in_sync, BTreeSet::from([2]));
    shut_down(&[leader, learner]).await;
}
