//! Transfers of leadership.

use openraft::raft::VoteResponse;
use quorate_proto::codec;
use tokio::time::{Instant, sleep};

use super::super::message::{Request, Response};
use super::super::stored::{LogId, Vote};
use super::super::wire::VoteRequest;
use super::test_network::{TestNetwork, start_nodes, three_engines, wait_for_leader};
use super::*;

fn term(node: &RaftGroups) -> u64 {
    node.stats()[1].term
}

/// The candidate has a longer log and a higher number than all nodes, so only a lease can stop it.
async fn grants_vote(voter: &Arc<RaftGroups>, term: u64, is_transfer: bool) -> bool {
    let vote = Vote { term, leader: 9, committed: false };
    let last_log_id = Some(LogId { term, leader: 8, index: 99 });
    let request = codec::encode(&Request::Vote(VoteRequest { vote, last_log_id, is_transfer }));
    let Ok(Response::Vote(response)) = codec::decode(&voter.serve(SHARD, &request).await) else {
        panic!("the response is no vote");
    };
    VoteResponse::from(response).vote_granted
}

#[tokio::test(start_paused = true)]
async fn only_a_transfer_to_a_later_term_overrides_a_lease() {
    let nodes = start_nodes(&TestNetwork::default(), &three_engines()).await;
    let leader = wait_for_leader(&nodes).await;
    write(&nodes[leader], 0).await.unwrap();
    let term = term(&nodes[leader]);
    for voter in [&nodes[leader], &nodes[(leader + 1) % 3]] {
        assert!(!grants_vote(voter, term + 1, false).await, "an ordinary election");
        assert!(!grants_vote(voter, term, true).await, "a delayed transfer of the previous leader");
        assert!(grants_vote(voter, term + 1, true).await);
    }
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_transfer_takes_one_term_and_waits_for_no_timer() {
    let nodes = start_nodes(&TestNetwork::default(), &three_engines()).await;
    let first = wait_for_leader(&nodes).await;
    for turn in first..first + 3 {
        let from = &nodes[turn % 3];
        let to = &nodes[(turn + 1) % 3];
        sleep(Duration::from_secs(1)).await;
        let old_term = term(from);
        let start = Instant::now();
        from.transfer_leader(SHARD, to.node()).await;
        write(to, 0).await.unwrap();
        assert!(to.leads(SHARD));
        assert_eq!(term(to), old_term + 1);
        assert!(start.elapsed() < Duration::from_millis(50), "{:?}", start.elapsed());
    }
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_stands_for_election_only_after_its_transfer_has_failed() {
    let network = TestNetwork::with_delay(Duration::from_millis(10));
    let nodes = start_nodes(&network, &three_engines()).await;
    sleep(Duration::from_secs(3)).await;
    let position = wait_for_leader(&nodes).await;
    let [leader, target, third] = [0, 1, 2].map(|offset| &nodes[(position + offset) % 3]);
    third.set_candidate(SHARD, false);
    let old_term = term(leader);
    tokio::join!(leader.transfer_leader(SHARD, target.node()), async {
        // The target has agreed to lead, and the transfer is on its way.
        sleep(Duration::from_millis(15)).await;
        network.disconnect(target.node());
        // The control loop does this all the time.
        leader.set_candidate(SHARD, true);
        sleep(Duration::from_millis(1500)).await;
        assert_eq!(term(leader), old_term);
    });
    write(leader, 0).await.unwrap();
    assert_eq!(term(leader), old_term + 1);
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn followers_learn_the_last_commit_before_a_transfer() {
    let nodes = start_nodes(&TestNetwork::with_delay(Duration::from_millis(5)), &three_engines()).await;
    sleep(Duration::from_secs(3)).await;
    let position = wait_for_leader(&nodes).await;
    let [leader, target] = [0, 1].map(|offset| &nodes[(position + offset) % 3]);
    write(leader, 0).await.unwrap();
    tokio::join!(leader.transfer_leader(SHARD, target.node()), async {
        // Two messages have arrived, and an election would need a third.
        sleep(Duration::from_millis(14)).await;
        assert_eq!(target.stats()[1].applied, leader.stats()[1].applied);
    });
    shut_down(&nodes).await;
}
