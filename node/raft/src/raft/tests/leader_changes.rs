//! Writes while the leader changes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use agentprocess::Document;
use agentprocess::json::Object;
use agentprocess::time::Span;
use futures_util::future::BoxFuture;
use quorate_proto::shard::{InstallVersion, Write, WriteAction, WriteContext};
use quorate_proto::{Attempt, Caller, CallerKind, Capacity, RequestIdStatus, RunId, codec};

use super::super::PeerCallError;
use super::super::message::{LeaderRequest, Request};
use super::test_network::{TestNetwork, start_nodes, start_with, three_engines, wait_for_leader};
use super::*;

/// The first of these nodes that leads the shard. Does not wait until a majority has confirmed it.
async fn first_leader<'a>(nodes: &[&'a Arc<RaftGroups>]) -> &'a Arc<RaftGroups> {
    for _ in 0..10_000 {
        if let Some(leader) = nodes.iter().find(|node| node.leads(SHARD)) {
            return leader;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    panic!("no leader");
}

/// Without a confirmed leader, openraft returns `ForwardToLeader` without a leader.
#[tokio::test(flavor = "multi_thread")]
async fn writes_wait_until_a_majority_has_confirmed_a_leader() {
    let network = TestNetwork::with_delay(Duration::from_millis(20));
    let nodes = start_nodes(&network, &three_engines()).await;
    let writes = (0..).zip(&nodes).map(|(index, node)| write(node, index));
    for result in futures_util::future::join_all(writes).await {
        result.unwrap();
    }
    let leader = wait_for_leader(&nodes).await;
    network.disconnect(nodes[leader].node());
    let others: Vec<_> = nodes.iter().filter(|node| node.node() != nodes[leader].node()).collect();
    let new_leader = first_leader(&others).await;
    write(new_leader, 3).await.unwrap();
    assert_eq!(written(new_leader, 9).await, [0, 1, 2, 3]);
    shut_down(&nodes).await;
}

/// Loses appends and requests for votes to the node `deaf`, so that it does not notice a new leader.
struct DeafeningTransport {
    network: TestNetwork,
    deaf: Arc<AtomicU64>,
    proposed: Arc<AtomicUsize>,
}

impl Transport for DeafeningTransport {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        match codec::decode(&request) {
            Ok(Request::AppendEntries(_) | Request::Vote(_) | Request::PreVote(_) | Request::TransferLeader(_))
                if peer == self.deaf.load(Ordering::Relaxed) =>
            {
                return Box::pin(
                    async move { Err(PeerCallError { peer, may_have_run: false, why: "lost".to_owned() }) },
                );
            }
            Ok(Request::Leader(LeaderRequest::Propose(_))) => {
                self.proposed.fetch_add(1, Ordering::Relaxed);
            }
            _ => {}
        }
        self.network.call(peer, group, request)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_follows_the_old_leader_to_the_new_one() {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let (deaf, proposed) = (Arc::default(), Arc::default());
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(&engines) {
        let (network_of_node, deaf, proposed) = (network.transport_of(node), Arc::clone(&deaf), Arc::clone(&proposed));
        let transport = Arc::new(DeafeningTransport { network: network_of_node, deaf, proposed });
        nodes.push(start_with(&network, Options { node, transport, ..options(Arc::clone(engine) as _) }).await);
    }
    let old = wait_for_leader(&nodes).await;
    let (new, caller) = ((old + 1) % 3, (old + 2) % 3);
    deaf.store(nodes[caller].node(), Ordering::Relaxed);
    while !nodes[new].leads(SHARD) {
        nodes[old].transfer_leader(SHARD, nodes[new].node()).await;
    }
    // The old leader learns of the new one a moment later. Until then, the caller would have to ask it again.
    write(&nodes[old], 1).await.unwrap();
    proposed.store(0, Ordering::Relaxed);
    write(&nodes[caller], 0).await.unwrap();
    assert_eq!(proposed.load(Ordering::Relaxed), 2, "one request to each leader");
    shut_down(&nodes).await;
}

/// The time stands still while a node has something to do.
#[tokio::test(start_paused = true)]
async fn a_leader_whose_process_has_ended_is_replaced_before_its_lease_ends() {
    let network = TestNetwork::default();
    let nodes = start_nodes(&network, &three_engines()).await;
    let old_leader = &nodes[wait_for_leader(&nodes).await];
    let others: Vec<_> = nodes.iter().filter(|node| node.node() != old_leader.node()).collect();
    // If only one node cannot reach the leader, it goes on to lead in the same term.
    let term = old_leader.stats()[1].term;
    others[0].replace_leader(SHARD, old_leader.node(), true).await;
    tokio::time::sleep(Duration::from_millis(400)).await;
    assert!(old_leader.leads(SHARD) && old_leader.stats()[1].term == term);

    network.disconnect(old_leader.node());
    let start = tokio::time::Instant::now();
    while !others.iter().any(|node| node.leads(SHARD)) {
        for node in &others {
            node.replace_leader(SHARD, old_leader.node(), true).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    // The lease takes 600 ms, and an election starts at least 200 ms later.
    assert!(start.elapsed() < Duration::from_millis(200), "{:?}", start.elapsed());
    shut_down(&nodes).await;
}

/// A write that the old leader appended may be lost or committed. The node sends it again. Its request id prevents a
/// second effect.
#[tokio::test(flavor = "multi_thread")]
async fn a_pending_write_of_a_deposed_leader_takes_effect_once() {
    let network = TestNetwork::default();
    let nodes = start_nodes(&network, &three_engines()).await;
    let old_leader = Arc::clone(&nodes[wait_for_leader(&nodes).await]);
    old_leader.propose(SHARD, install_process()).await.unwrap().unwrap();
    network.disconnect(old_leader.node());

    let last_index = || old_leader.stats()[1].last;
    let before = last_index();
    let proposer = Arc::clone(&old_leader);
    let pending = tokio::spawn(async move { proposer.propose(SHARD, start_run()).await });
    for _ in 0..500 {
        if last_index() > before {
            break;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(last_index() > before && !pending.is_finished());

    let others: Vec<_> = nodes.iter().filter(|node| node.node() != old_leader.node()).collect();
    let new_leader = first_leader(&others).await;
    write(new_leader, 0).await.unwrap();
    network.connect(&old_leader);
    let reply = tokio::time::timeout(Duration::from_secs(5), pending).await.unwrap().unwrap().unwrap().unwrap();
    assert!(matches!(reply, Reply::Run(_)), "{reply:?}");
    for node in &nodes {
        assert_eq!(node.propose(SHARD, start_run()).await.unwrap().unwrap(), reply);
        assert_eq!(digest_of(node, SHARD).await, digest_of(new_leader, SHARD).await);
    }
    shut_down(&nodes).await;
}

pub(super) fn install_process() -> Command {
    let source = "---\nname: rest\ndescription: d\nsteps:\n  - { id: a, wait: 1d }\n  - { id: z, finish: ok }\n---\n";
    let document = Document::read(source.as_bytes()).unwrap();
    Command::Shard(ShardCommand::InstallVersion(Box::new(InstallVersion {
        org: "o".to_owned(),
        version: 1,
        hash: document.hash,
        roles: BTreeMap::new(),
        mapping: 0,
        escalations: "g_ops".to_owned(),
        operators: "g_ops".to_owned(),
        process: document.process,
        body: document.body,
    })))
}

fn start_run() -> Command {
    start_run_with([7; 32], "r1")
}

pub(super) fn start_run_with(fingerprint: [u8; 32], request: &str) -> Command {
    let caller = Caller::new("o", CallerKind::Agent, "a1");
    let (run, inputs) = (RunId(ShardedId { shard: 0, random: [3; 10] }), Object::new());
    let write = Write {
        caller,
        request: request.to_owned(),
        fingerprint,
        context: WriteContext {
            lease: Span(60_000),
            run_data_bytes_max: 1 << 20,
            check_time: Span(30_000),
            capacity: Capacity::Free,
        },
        evaluation: None,
        action: WriteAction::StartRun { run, process: "rest".to_owned(), version: 1, inputs, test: false },
    };
    let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: 1 });
    Command::Shard(ShardCommand::Write { id_status, write: Box::new(write) })
}
