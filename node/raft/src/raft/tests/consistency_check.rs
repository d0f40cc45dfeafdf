//! Replicas with a wrong state stop.

use quorate_env::engine::Batch;

use super::test_network::{TestNetwork, start_nodes, stop_node, three_engines, wait_for_leader};
use super::*;

/// Runs consistency checks of the shard until `condition` holds.
async fn check_until(nodes: &[Arc<RaftGroups>], condition: impl Fn() -> bool) {
    for _ in 0..100 {
        for node in nodes {
            node.propose_check(&node.group(SHARD).unwrap()).await;
        }
        // A replica keeps only the latest digest of each other one. If it stayed one check behind, it would never compare any.
        wait_until("a replica has not applied the check", || have_applied_all(nodes)).await;
        futures_util::future::join_all(nodes.iter().map(|node| node.send_due_digests())).await;
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("{:?}", nodes.iter().map(|node| node.stats().swap_remove(1)).collect::<Vec<_>>());
}

/// Whether the shard's running replicas have applied the same log to its end.
fn have_applied_all(nodes: &[Arc<RaftGroups>]) -> bool {
    let replicas = nodes.iter().map(|node| node.stats().swap_remove(1));
    let running: Vec<_> = replicas.filter(|replica| replica.stopped.is_none()).collect();
    let last = running.iter().map(|replica| replica.last).max();
    running.iter().all(|replica| Some(replica.applied) == last)
}

/// Changes one byte in the shard's state.
fn corrupt_state(engine: &Memory) {
    let rows = engine.scan(Table::State, keys::generations(SHARD, 0, None), false, 999).unwrap();
    let (key, mut value) = rows.into_iter().rfind(|(_, value)| !value.is_empty()).unwrap();
    *value.last_mut().unwrap() ^= 1;
    let mut batch = Batch::default();
    batch.put(Table::State, key, value);
    engine.write(batch).unwrap();
}

async fn only_the_corrupt_replica_stops(is_leader: bool) {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let nodes = start_nodes(&network, &engines).await;
    let leader = wait_for_leader(&nodes).await;
    for index in 0..100 {
        write(&nodes[leader], index).await.unwrap();
    }
    let stats = |node: &Arc<RaftGroups>| node.stats().swap_remove(1);
    check_until(&nodes, || nodes.iter().all(|node| stats(node).checked > 100)).await;
    assert!(nodes.iter().all(|node| node.ready().is_ok() && !stats(node).differs));

    let corrupt = if is_leader { leader } else { (leader + 1) % 3 };
    corrupt_state(&engines[corrupt]);
    check_until(&nodes, || nodes[corrupt].ready().is_err()).await;
    let why = nodes[corrupt].ready().unwrap_err();
    assert!(why.starts_with("shard 0 stops on this node: its state as of entry") && why.contains("differs"), "{why}");
    assert!(stats(&nodes[corrupt]).differs && stats(&nodes[corrupt]).stopped.is_some_and(|stopped| stopped == why));
    assert!(nodes[corrupt].local_state(SHARD).is_err() && nodes[corrupt].state(SHARD).await.is_err());
    nodes[corrupt].state(GroupId::Shard(1)).await.unwrap();

    let others: Vec<_> = nodes.iter().filter(|node| node.node() != nodes[corrupt].node()).collect();
    // `differs` is set for a moment on a node that received the wrong digest first.
    check_until(&nodes, || others.iter().all(|node| !stats(node).differs)).await;
    write(others[0], 100).await.unwrap();
    for node in others {
        assert_eq!(written(node, 200).await.len(), 101);
        assert!(node.ready().is_ok() && !stats(node).differs);
    }

    // It does not start again.
    stop_node(&network, &nodes[corrupt]).await;
    let (node, engine) = (nodes[corrupt].node(), Arc::new(engines[corrupt].crashed()));
    let error = RaftGroups::start(Options { node, ..options(engine) }).await.err().unwrap().to_string();
    assert!(error.contains("shard 0 cannot start: its state as of entry"), "{error}");
    shut_down(&nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_follower_stops() {
    only_the_corrupt_replica_stops(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrupt_leader_stops() {
    only_the_corrupt_replica_stops(true).await;
}
