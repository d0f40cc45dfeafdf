//! Reads at a deposed leader, while it receives answers from the time when it still led.

use std::collections::BTreeMap;
use std::sync::Mutex;

use futures_util::future::{BoxFuture, join_all};
use quorate_proto::codec;
use tokio::sync::watch;
use tokio::time::sleep;

use super::super::message::Request;
use super::super::network::COMMIT_WAIT;
use super::super::spare_followers::SPARE_INTERVAL;
use super::test_network::{TestNetwork, start_with, three_engines, wait_for_leader};
use super::*;

const MOMENT: Duration = Duration::from_millis(20);
/// After this time, a leader has sent all appends that it keeps back, also to a spare follower.
const ALL_SENT: Duration = COMMIT_WAIT.saturating_add(SPARE_INTERVAL).saturating_add(MOMENT);

/// The links of one node stall. Its appends with entries still arrive, but their answers are held. All other requests are lost.
struct Stall {
    node: u64,
    /// Whether the answers of each peer are released.
    released: BTreeMap<u64, watch::Sender<bool>>,
}

struct StallingTransport {
    node: u64,
    network: TestNetwork,
    stall: Arc<Mutex<Option<Stall>>>,
}

impl Transport for StallingTransport {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        let stall = self.stall.lock().unwrap();
        let Some(stall) = stall.as_ref().filter(|stall| [self.node, peer].contains(&stall.node)) else {
            return self.network.call(peer, group, request);
        };
        let has_entries =
            matches!(codec::decode(&request), Ok(Request::AppendEntries(append)) if !append.entries.is_empty());
        if peer == stall.node || !has_entries {
            return Box::pin(std::future::pending());
        }
        let mut released = stall.released[&peer].subscribe();
        let answer = self.network.call(peer, group, request);
        Box::pin(async move {
            let answer = answer.await;
            drop(released.wait_for(|released| *released).await);
            answer
        })
    }
}

/// The old leader has this number of unanswered writes. Its read must see the write that the new leader has acknowledged.
async fn read_at_deposed_leader(pending_writes: u32) {
    const NEW_WRITE: u32 = 9;
    let (network, stall) = (TestNetwork::default(), Arc::new(Mutex::new(None)));
    let engines = three_engines();
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(engines.clone()) {
        let transport = StallingTransport { node, network: network.transport_of(node), stall: Arc::clone(&stall) };
        nodes.push(start_with(&network, Options { node, transport: Arc::new(transport), ..options(engine) }).await);
    }
    let old_leader = Arc::clone(&nodes[wait_for_leader(&nodes).await]);
    let others: Vec<_> = nodes.iter().filter(|node| node.node() != old_leader.node()).collect();
    write(&old_leader, 0).await.unwrap();
    sleep(ALL_SENT).await;
    let stalled_length = log_length(&engines[0]) + pending_writes as usize;

    let released = others.iter().map(|node| (node.node(), watch::Sender::new(false))).collect();
    *stall.lock().unwrap() = Some(Stall { node: old_leader.node(), released });
    let writer = Arc::clone(&old_leader);
    let pending = tokio::spawn(async move { join_all((1..=pending_writes).map(|index| write(&writer, index))).await });
    sleep(ALL_SENT).await;
    // The answer to an append that arrives after the election would depose the old leader.
    let has_all_entries = engines.iter().all(|engine| log_length(engine) == stalled_length);
    assert!(has_all_entries, "the pending writes have reached both followers");
    while !others[0].leads(SHARD) {
        others[1].replace_leader(SHARD, old_leader.node(), false).await;
        others[0].replace_leader(SHARD, old_leader.node(), true).await;
        sleep(MOMENT).await;
    }
    write(others[0], NEW_WRITE).await.unwrap();

    let reader = Arc::clone(&old_leader);
    let read = tokio::spawn(async move { written(&reader, NEW_WRITE + 1).await });
    for node in &others {
        sleep(MOMENT).await;
        stall.lock().unwrap().as_ref().unwrap().released[&node.node()].send_replace(true);
    }
    sleep(MOMENT).await;
    assert!(pending.is_finished() && old_leader.leads(SHARD), "the old answers have arrived, and nothing else");

    *stall.lock().unwrap() = None;
    let seen = read.await.unwrap();
    assert!(seen.contains(&NEW_WRITE), "a stale read: {seen:?}");
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_delayed_answer_does_not_confirm_a_later_read() {
    read_at_deposed_leader(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_delayed_answer_to_several_entries_does_not_confirm_a_later_read() {
    read_at_deposed_leader(3).await;
}
