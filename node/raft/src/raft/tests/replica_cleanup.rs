//! Deletion of replicas that moved to other nodes.

use std::collections::BTreeMap;

use openraft::RaftLogReader as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::storage::RaftLogStorage as _;

use super::super::log_store::LogStore;
use super::super::{MemberChange, ReplicaStats};
use super::test_network::{TestNetwork, stop_node, wait_for_leader};
use super::*;

/// Nodes by number.
struct Cluster {
    network: TestNetwork,
    engines: BTreeMap<u64, Arc<Memory>>,
    nodes: BTreeMap<u64, Arc<RaftGroups>>,
}

impl Cluster {
    /// Starts the nodes 1, 2 and 3.
    async fn start(network: TestNetwork) -> Self {
        let mut cluster = Self { network, engines: BTreeMap::new(), nodes: BTreeMap::new() };
        for node in 1..=3 {
            cluster.start_node(node, Arc::new(Memory::new())).await;
        }
        wait_for_leader(&cluster.nodes.values().cloned().collect::<Vec<_>>()).await;
        cluster
    }

    /// Starts node 1, the only voter, and the nodes 4 and 5 without replicas.
    async fn with_one_voter(network: TestNetwork) -> Self {
        let mut cluster = Self { network, engines: BTreeMap::new(), nodes: BTreeMap::new() };
        for (node, members) in [(1, BTreeSet::from([1])), (4, BTreeSet::new()), (5, BTreeSet::new())] {
            let engine = Arc::new(Memory::new());
            let options = cluster.network.options_of(node, options(Arc::clone(&engine) as _));
            // Without a snapshot, new replicas receive the whole log.
            let options = Options { default_initial_voters: members, snapshot_entries: 100_000, ..options };
            let groups = cluster.network.start(options).await;
            cluster.engines.insert(node, engine);
            cluster.nodes.insert(node, groups);
        }
        cluster
    }

    async fn start_node(&mut self, node: u64, engine: Arc<Memory>) {
        let default_initial_voters = if node <= 3 { BTreeSet::from([1, 2, 3]) } else { BTreeSet::new() };
        let options = self.network.options_of(node, options(Arc::clone(&engine) as _));
        let groups = self.network.start(Options { default_initial_voters, ..options }).await;
        self.engines.insert(node, engine);
        self.nodes.insert(node, groups);
    }

    /// Crashes a node, and starts it again.
    async fn restart_node(&mut self, node: u64) {
        stop_node(&self.network, &self.nodes[&node]).await;
        let engine = Arc::new(self.engines[&node].crashed());
        self.start_node(node, engine).await;
    }

    fn connected(&self) -> impl Iterator<Item = &Arc<RaftGroups>> {
        self.nodes.iter().filter(|(node, _)| self.network.is_connected(**node)).map(|(_, groups)| groups)
    }

    /// Tells all connected nodes where placement wants the shard.
    fn set_hosts(&self, hosts: &[u64]) {
        let hosts = hosts.iter().copied().collect();
        self.connected().for_each(|groups| groups.set_hosts([(SHARD, &hosts)]));
    }

    /// Changes the members of the shard step by step, like the control loop of its leader.
    async fn change_members(&self, target: &[u64]) {
        let target: BTreeSet<_> = target.iter().copied().collect();
        for _ in 0..500 {
            for groups in self.connected() {
                let shard = groups.all_stats().swap_remove(1);
                if !shard.leads {
                    continue;
                }
                if !shard.is_joint && shard.voters == target && shard.learners.is_empty() {
                    return;
                }
                take_step(groups, &shard, &target).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the members do not become {target:?}");
    }

    /// Number of rows in the shard's state and in its log.
    fn row_counts(&self, node: u64) -> (usize, usize) {
        let engine = &self.engines[&node];
        let state = engine.scan(Table::State, keys::generations(SHARD, 0, None), false, usize::MAX).unwrap();
        (state.len(), log_length(engine))
    }

    async fn shut_down(self) {
        shut_down(&self.nodes.into_values().collect::<Vec<_>>()).await;
    }
}

/// The leader adds the missing voters, and then removes the other members.
async fn take_step(groups: &RaftGroups, shard: &ReplicaStats, target: &BTreeSet<u64>) {
    let gone = shard.voters.union(&shard.learners).find(|node| !target.contains(node));
    let change = match (target.difference(&shard.voters).next(), gone) {
        _ if shard.is_joint => MemberChange::LeaveJoint,
        (Some(new), _) if !shard.learners.contains(new) => MemberChange::AddLearner(*new),
        (Some(new), _) if shard.in_sync.contains(new) => MemberChange::Promote(*new),
        (None, Some(gone)) if *gone == groups.node() => return groups.transfer_leader_to_any(SHARD).await,
        (None, Some(gone)) => MemberChange::Remove(*gone),
        (Some(_), _) | (None, None) => return,
    };
    groups.change_members(SHARD, change).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_is_deleted_only_when_it_is_neither_wanted_nor_a_member() {
    let cluster = Cluster::start(TestNetwork::default()).await;
    for index in 0..10 {
        write(&cluster.nodes[&1], index).await.unwrap();
    }
    // A write does not wait for node 3, but its own read does.
    assert_eq!(written(&cluster.nodes[&3], 10).await.len(), 10);
    // Not wanted, but a member.
    cluster.set_hosts(&[1, 2]);
    cluster.nodes[&3].delete_replica(SHARD).await;
    assert!(cluster.row_counts(3).0 >= 10, "{:?}", cluster.row_counts(3));
    // Not a member, but wanted.
    cluster.change_members(&[1, 2]).await;
    cluster.set_hosts(&[1, 2, 3]);
    cluster.nodes[&3].delete_replica(SHARD).await;
    assert!(cluster.row_counts(3).0 >= 10, "{:?}", cluster.row_counts(3));

    cluster.set_hosts(&[1, 2]);
    let log = || LogStore::new(Arc::clone(&cluster.engines[&3]) as _, SHARD);
    let vote = log().read_vote().await.unwrap();
    cluster.nodes[&3].delete_replica(SHARD).await;
    assert_eq!(cluster.row_counts(3), (0, 0));
    assert!(log().read_vote().await.unwrap() >= vote, "the vote must stay");
    assert!(log().get_log_state().await.unwrap().last_log_id.is_none());
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_works_without_the_deleted_replica_and_can_get_a_new_one() {
    let mut cluster = Cluster::start(TestNetwork::default()).await;
    write(&cluster.nodes[&1], 0).await.unwrap();
    cluster.set_hosts(&[1, 2]);
    cluster.change_members(&[1, 2]).await;
    cluster.nodes[&3].delete_replica(SHARD).await;
    assert!(cluster.nodes[&3].ready().is_ok());
    let catalog_digest = digest_of(&cluster.nodes[&1], GroupId::Catalog).await;
    assert_eq!(digest_of(&cluster.nodes[&3], GroupId::Catalog).await, catalog_digest);
    write(&cluster.nodes[&3], 1).await.unwrap();
    assert_eq!(written(&cluster.nodes[&1], 99).await, [0, 1]);
    assert!(cluster.nodes[&3].state(SHARD).await.is_err(), "there is no local state");

    // A restart neither creates an empty group nor reports a lost log.
    cluster.restart_node(3).await;
    cluster.set_hosts(&[1, 2]);
    assert_eq!(cluster.row_counts(3), (0, 0));

    for index in 2..300 {
        write(&cluster.nodes[&1], index).await.unwrap();
    }
    cluster.set_hosts(&[1, 2, 3]);
    cluster.change_members(&[1, 2, 3]).await;
    assert_eq!(digest_of(&cluster.nodes[&3], SHARD).await, digest_of(&cluster.nodes[&1], SHARD).await);
    // The new replica is a full voter.
    cluster.network.disconnect(2);
    write(&cluster.nodes[&3], 300).await.unwrap();
    assert_eq!(written(&cluster.nodes[&3], 301).await.len(), 301);
    cluster.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_replica_of_a_shard_can_move() {
    let cluster = Cluster::with_one_voter(TestNetwork::default()).await;
    cluster.set_hosts(&[1]);
    write(&cluster.nodes[&5], 0).await.unwrap();
    // Node 4 has not received the replica yet.
    cluster.set_hosts(&[4]);
    write(&cluster.nodes[&5], 1).await.unwrap();
    cluster.change_members(&[4]).await;
    cluster.nodes[&1].delete_replica(SHARD).await;
    write(&cluster.nodes[&5], 2).await.unwrap();
    assert_eq!(written(&cluster.nodes[&4], 9).await, [0, 1, 2]);
    cluster.shut_down().await;
}

/// If the status showed three voters here, an operator would believe that the shard survives the loss of one.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_voter_counts_only_when_the_old_ones_have_agreed() {
    let cluster = Cluster::with_one_voter(TestNetwork::default()).await;
    let (leader, shard) = (Arc::clone(&cluster.nodes[&1]), || cluster.nodes[&1].all_stats().swap_remove(1));
    write(&leader, 0).await.unwrap();
    cluster.set_hosts(&[1, 4, 5]);
    cluster.change_members(&[1, 4]).await;
    leader.change_members(SHARD, MemberChange::AddLearner(5)).await;
    cluster.network.disconnect(4);
    let promotion = tokio::spawn(async move { leader.change_members(SHARD, MemberChange::Promote(5)).await });
    while !shard().is_joint {
        assert!(!promotion.is_finished(), "the promotion has not begun");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert_eq!((shard().voters, shard().agreed_voters()), ([1, 4, 5].into(), [1, 4].into()));

    cluster.network.connect(&cluster.nodes[&4]);
    promotion.await.unwrap();
    cluster.change_members(&[1, 4, 5]).await;
    assert!(cluster.connected().any(|groups| groups.all_stats()[1].agreed_voters() == [1, 4, 5].into()));
    cluster.shut_down().await;
}

/// The new replica first receives the old log, in which its node is the only voter. It must not elect itself.
#[tokio::test(flavor = "multi_thread")]
async fn a_former_only_voter_does_not_lead_when_its_replica_returns() {
    // Slow enough that the new replica receives its log in several parts.
    let cluster = Cluster::with_one_voter(TestNetwork::with_delay(Duration::from_millis(100))).await;
    for index in 0..400 {
        write(&cluster.nodes[&1], index).await.unwrap();
    }
    cluster.set_hosts(&[1, 4, 5]);
    cluster.change_members(&[1, 4, 5]).await;
    cluster.set_hosts(&[4, 5]);
    cluster.change_members(&[4, 5]).await;
    cluster.nodes[&1].delete_replica(SHARD).await;
    assert_eq!(cluster.row_counts(1), (0, 0));

    cluster.set_hosts(&[1, 4, 5]);
    let returning = Arc::clone(&cluster.nodes[&1]);
    let watch = tokio::spawn(async move {
        while returning.all_stats().swap_remove(1).voters.len() < 3 {
            returning.set_candidate(SHARD, true);
            assert!(!returning.leads(SHARD), "there are two leaders");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    cluster.change_members(&[1, 4, 5]).await;
    watch.await.unwrap();
    assert_eq!(written(&cluster.nodes[&1], 400).await.len(), 400);
    // It may lead now.
    cluster.nodes[&1].set_candidate(SHARD, true);
    cluster.make_leader(1).await;
    cluster.shut_down().await;
}

impl Cluster {
    async fn make_leader(&self, node: u64) {
        for _ in 0..500 {
            if self.nodes[&node].leads(SHARD) {
                return;
            }
            for groups in self.nodes.values() {
                groups.transfer_leader(SHARD, node).await;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("node {node} does not lead");
    }

    /// Node 3 is disconnected while the shard moves from the nodes 1, 2 and 3 to 1 and 4, and node 2 deletes its
    /// replica. Then the nodes 1 and 4 are disconnected, and node 3 is back. It still believes that the voters are 1, 2
    /// and 3.
    async fn with_outdated_node_3(was_leader: bool, restart_node_2: bool) -> Self {
        let mut cluster = Self::start(TestNetwork::default()).await;
        write(&cluster.nodes[&1], 0).await.unwrap();
        cluster.make_leader(if was_leader { 3 } else { 1 }).await;
        cluster.network.disconnect(3);
        cluster.start_node(4, Arc::new(Memory::new())).await;
        cluster.set_hosts(&[1, 2, 4]);
        cluster.change_members(&[1, 2, 4]).await;
        cluster.set_hosts(&[1, 4]);
        cluster.change_members(&[1, 4]).await;
        write(&cluster.nodes[&1], 1).await.unwrap();
        cluster.nodes[&2].delete_replica(SHARD).await;
        assert_eq!(cluster.row_counts(2), (0, 0));
        if restart_node_2 {
            cluster.restart_node(2).await;
        }
        cluster.network.disconnect(1);
        cluster.network.disconnect(4);
        cluster.network.connect(&cluster.nodes[&3]);
        cluster
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_with_a_deleted_replica_does_not_follow_an_outdated_leader() {
    for restart in [false, true] {
        let cluster = Cluster::with_outdated_node_3(true, restart).await;
        let result = tokio::time::timeout(Duration::from_secs(4), write(&cluster.nodes[&3], 9)).await;
        assert!(!matches!(result, Ok(Ok(()))), "there are two leaders");
        assert_eq!(cluster.row_counts(2), (0, 0));
        cluster.shut_down().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_with_a_deleted_replica_does_not_vote_for_an_outdated_candidate() {
    for restart in [false, true] {
        let cluster = Cluster::with_outdated_node_3(false, restart).await;
        for _ in 0..40 {
            tokio::time::sleep(Duration::from_millis(100)).await;
            assert!(!cluster.nodes[&3].leads(SHARD), "there are two leaders");
        }
        cluster.shut_down().await;
    }
}

/// `change_members` proposes both entries of a change. If it stops after the first, openraft stays in
/// the joint configuration.
#[tokio::test(start_paused = true)]
async fn an_interrupted_change_of_voters_is_finished() {
    // With a delay, the joint configuration can be observed.
    let cluster = Cluster::start(TestNetwork::with_delay(Duration::from_millis(5))).await;
    cluster.change_members(&[1, 2, 3]).await;
    // A new leader refuses a change until it has committed an entry.
    write(&cluster.nodes[&1], 1).await.unwrap();
    let is_joint = |groups: &RaftGroups| {
        let metrics = groups.group(SHARD).unwrap().raft().metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_joint_config().len() == 2
    };
    let leader = cluster.nodes.values().find(|groups| groups.leads(SHARD)).unwrap();
    let removed = if cluster.nodes[&1].leads(SHARD) { 2 } else { 1 };
    let change = leader.change_members(SHARD, MemberChange::Demote(removed));
    tokio::select! {
        biased;
        () = async { while !is_joint(leader) { tokio::time::sleep(Duration::from_millis(1)).await } } => (),
        () = change => panic!("the change ended before it was interrupted"),
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(is_joint(leader), "openraft does not finish it");
    cluster.change_members(&[1, 2, 3]).await;
    cluster.shut_down().await;
}
