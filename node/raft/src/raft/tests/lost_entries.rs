//! A node that starts with an older copy of its data folder.

use super::super::type_config::{LogId, Vote};
use super::test_network::{TestNetwork, start_node, start_nodes, stop_node, three_engines, wait_for_leader};
use super::*;

const WHY: &str = "this node was started with an older copy of its data folder";

/// Openraft's leader would panic.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_older_copy_of_its_data_stops_and_the_others_continue() {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let mut nodes = start_nodes(&network, &engines).await;
    let leader = wait_for_leader(&nodes).await;
    let restored = (leader + 1) % 3;
    write(&nodes[leader], 0).await.unwrap();
    let older_copy = Arc::new(engines[restored].crashed());
    for index in 1..10 {
        write(&nodes[leader], index).await.unwrap();
    }
    let last = |node: &RaftGroups| node.stats()[1].last;
    wait_until("a follower is behind", || last(&nodes[restored]) == last(&nodes[leader])).await;
    stop_node(&network, &nodes[restored]).await;

    let number = nodes[restored].node();
    nodes[restored] = start_node(&network, number, Arc::clone(&older_copy) as _).await;
    let stopped = |stats: &super::super::ReplicaStats| stats.stopped.as_ref().is_some_and(|why| why.contains(WHY));
    wait_until("a replica still runs", || nodes[restored].stats().iter().all(stopped)).await;
    let others = || nodes.iter().filter(|node| node.node() != number);
    wait_until("the others are not ready", || others().all(|node| node.ready().is_ok())).await;
    for node in others() {
        write(node, 10).await.unwrap();
        assert_eq!(written(node, 99).await.len(), 11);
    }

    // It does not start again.
    stop_node(&network, &nodes[restored]).await;
    let options = Options { node: number, ..options(Arc::new(older_copy.crashed())) };
    let error = RaftGroups::start(options).await.err().unwrap().to_string();
    assert!(error.contains("cannot start") && error.contains(WHY), "{error}");
    shut_down(&nodes).await;
}

/// A new leader may replace entries that a majority did not acknowledge.
#[tokio::test(flavor = "multi_thread")]
async fn replaced_entries_are_not_lost() {
    let groups = start(Arc::new(Memory::new())).await.unwrap();
    write(&groups, 0).await.unwrap();
    let (group, stats) = (groups.group(SHARD).unwrap(), groups.stats().swap_remove(1));
    let vote = |term| Vote::new_committed(term, groups.node());
    let log_id = |term, index| LogId::new(vote(term).leader_id, index);
    let older = stats.term - 1;
    groups.check_acknowledged(&group, vote(older), log_id(older, stats.last + 1)).await;
    groups.check_acknowledged(&group, vote(stats.term), log_id(stats.term, stats.last)).await;
    write(&groups, 1).await.unwrap();
    groups.check_acknowledged(&group, vote(stats.term), log_id(stats.term, stats.last + 9)).await;
    assert!(groups.ready().unwrap_err().contains(WHY));
    groups.shutdown().await;
}

/// The node with the older copy elects a leader together with one that was away.
#[tokio::test(start_paused = true)]
async fn the_only_node_with_acknowledged_writes_stops_and_keeps_them() {
    // After many writes, the others have purged their logs, and send a snapshot.
    for later_writes in [0, 200] {
        let (network, engines) = (TestNetwork::default(), three_engines());
        let nodes = start_nodes(&network, &engines).await;
        let intact = wait_for_leader(&nodes).await;
        let (away, reset) = ((intact + 1) % 3, (intact + 2) % 3);
        write(&nodes[intact], 0).await.unwrap();
        stop_node(&network, &nodes[away]).await;
        let older_copy = Arc::new(engines[reset].crashed());
        for index in 1..=30 {
            write(&nodes[intact], index).await.unwrap();
        }
        stop_node(&network, &nodes[intact]).await;
        stop_node(&network, &nodes[reset]).await;

        let others = [
            start_node(&network, nodes[away].node(), Arc::new(engines[away].crashed())).await,
            start_node(&network, nodes[reset].node(), older_copy).await,
        ];
        let leader = wait_for_leader(&others).await;
        for index in 0..later_writes {
            write(&others[leader], 100 + index).await.unwrap();
        }
        let (number, engine) = (nodes[intact].node(), Arc::new(engines[intact].crashed()));
        let returned = start_node(&network, number, Arc::clone(&engine) as _).await;
        let reports = || returned.ready().is_err_and(|why| why.contains("This node has these writes"));
        wait_until("the node does not report the lost writes", reports).await;
        assert!(returned.stats().iter().all(|replica| replica.stopped.is_some()));
        let state = super::super::stored_state(&*engine, SHARD).unwrap();
        assert!((0..=30).all(|index| file_chunk(&state, file(), index).unwrap().is_some()));

        stop_node(&network, &returned).await;
        let options = Options { node: number, ..options(Arc::new(engine.crashed())) };
        let error = RaftGroups::start(options).await.err().unwrap().to_string();
        assert!(error.contains("keep its data folder"), "{error}");
        shut_down(&others).await;
    }
}

/// The log ids of both histories agree, so Raft alone sees no conflict.
#[tokio::test(start_paused = true)]
async fn a_leader_that_wins_the_same_term_twice_is_noticed_when_the_intact_node_connects() {
    let (network, engines) = (TestNetwork::default(), three_engines());
    let nodes = start_nodes(&network, &engines).await;
    let reset = wait_for_leader(&nodes).await;
    let (away, intact) = ((reset + 1) % 3, (reset + 2) % 3);
    write(&nodes[reset], 0).await.unwrap();
    // With the longest log, this node wins each election. If the others stopped first, it would not always append the entry.
    network.disconnect(nodes[away].node());
    network.disconnect(nodes[intact].node());
    write(&nodes[reset], 1).await.unwrap_err();
    let last = |node: usize| nodes[node].stats()[1].last;
    assert!(last(reset) > last(away).max(last(intact)));
    for node in &nodes {
        stop_node(&network, node).await;
    }

    let mut terms = Vec::new();
    let engines: Vec<_> = engines.iter().map(|engine| Arc::new(engine.crashed())).collect();
    for (follower, indexes) in [(intact, 10..20), (away, 20..25)] {
        let pair = [
            start_node(&network, nodes[reset].node(), Arc::new(engines[reset].crashed())).await,
            start_node(&network, nodes[follower].node(), Arc::clone(&engines[follower]) as _).await,
        ];
        assert_eq!(wait_for_leader(&pair).await, 0);
        for index in indexes {
            write(&pair[0], index).await.unwrap();
        }
        terms.push(pair[0].stats()[1].term);
        if follower == intact {
            for node in &pair {
                stop_node(&network, node).await;
            }
            continue;
        }
        assert_eq!(terms[0], terms[1]);
        let engine = Arc::new(engines[intact].crashed());
        let returned = start_node(&network, nodes[intact].node(), Arc::clone(&engine) as _).await;
        let reports = || returned.ready().is_err_and(|why| why.contains("This node has these writes: keep its data"));
        wait_until("the node does not report the lost writes", reports).await;
        let state = super::super::stored_state(&*engine, SHARD).unwrap();
        assert!((10..19).all(|index| file_chunk(&state, file(), index).unwrap().is_some()));
        stop_node(&network, &returned).await;
        shut_down(&pair).await;
    }
}
