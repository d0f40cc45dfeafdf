//! Reads that the votes of another node confirm.

use tokio::time::{sleep, timeout};

use super::test_network::{TestNetwork, start_nodes, three_engines, wait_for_leader};
use super::*;
use crate::groups::Witness;

/// Returns the nodes, starting with the shard's leader. They have the chunk 0.
async fn with_a_write(mut nodes: Vec<Arc<RaftGroups>>) -> Vec<Arc<RaftGroups>> {
    let leader = wait_for_leader(&nodes).await;
    nodes.swap(0, leader);
    write(&nodes[0], 0).await.unwrap();
    sleep(Duration::from_millis(200)).await;
    nodes
}

/// Whether the node reads this chunk. `None` if it does not answer at once.
async fn has_chunk(node: &RaftGroups, witness: &Witness, index: u32) -> Option<bool> {
    let state = timeout(Duration::from_millis(100), node.state_with_witness(SHARD, witness)).await.ok()?.ok()?;
    Some(file_chunk(&state, file(), index).unwrap().is_some())
}

#[tokio::test(start_paused = true)]
async fn a_read_with_a_witness_needs_no_message() {
    let network = TestNetwork::default();
    let nodes = with_a_write(start_nodes(&network, &three_engines()).await).await;
    let leader = &nodes[0];
    network.disconnect(leader.node());
    assert_eq!(has_chunk(leader, &nodes[1].witness(leader.node()), 0).await, Some(true));
    assert_eq!(has_chunk(leader, &Witness::default(), 0).await, None);
    assert_eq!(has_chunk(leader, &leader.witness(leader.node()), 0).await, None, "a leader is not its own witness");
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_replaced_leader_finds_no_witness() {
    let network = TestNetwork::default();
    let nodes = with_a_write(start_nodes(&network, &three_engines()).await).await;
    let old_leader = &nodes[0];
    network.disconnect(old_leader.node());
    wait_for_leader(&nodes[1..]).await;
    write(&nodes[1], 1).await.unwrap();
    for node in &nodes[1..] {
        assert_eq!(has_chunk(old_leader, &node.witness(old_leader.node()), 1).await, None);
    }
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_vote_of_another_term_or_of_a_stranger_confirms_nothing() {
    let network = TestNetwork::default();
    let nodes = with_a_write(start_nodes(&network, &three_engines()).await).await;
    let leader = &nodes[0];
    let witness = nodes[1].witness(leader.node());
    network.disconnect(leader.node());
    let later_term = Witness { terms: [(SHARD, witness.terms[&SHARD] + 1)].into(), ..witness.clone() };
    assert_eq!(has_chunk(leader, &later_term, 0).await, None);
    assert_eq!(has_chunk(leader, &Witness { node: 4, ..witness }, 0).await, None);
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn one_witness_is_no_majority_of_five() {
    let (network, mut nodes) = (TestNetwork::default(), Vec::new());
    for node in 1..=5 {
        let options = network.options_of(node, options(Arc::new(Memory::new())));
        nodes.push(network.start(Options { default_initial_voters: (1..=5).collect(), ..options }).await);
    }
    let nodes = with_a_write(nodes).await;
    let leader = &nodes[0];
    let witness = nodes[1].witness(leader.node());
    assert_eq!(has_chunk(leader, &witness, 0).await, Some(true), "heartbeats confirm the read");
    network.disconnect(leader.node());
    assert_eq!(has_chunk(leader, &witness, 0).await, None);
    shut_down(&nodes).await;
}
