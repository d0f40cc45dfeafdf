//! Nodes whose system clocks are wrong.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};

use quorate_env::task::AbortOnDropHandle;

use super::raft::{RaftNode, SHARD, connect_all, leader, write};
use super::*;
use crate::cluster::bootstrap::Identity;
use crate::cluster::fitness::HealthLimits;

const SKEW_MS_MAX: u64 = 500;
const HOUR_MS: i64 = 3_600_000;
const GROUPS: [GroupId; 3] = [CATALOG, SHARD, GroupId::Shard(1)];

fn identity(node: u64) -> Identity {
    Identity { cluster: [0; 16], node, shards: 2, replication_factor: 3, is_initial: false, nodes: BTreeMap::new() }
}

/// Three nodes with control loops.
struct TestCluster {
    nodes: Vec<RaftNode>,
    clocks: Vec<Arc<Clock>>,
    /// How far each node's system clock is ahead.
    ahead_ms: Vec<Arc<AtomicI64>>,
    controls: Vec<AbortOnDropHandle<()>>,
}

impl TestCluster {
    async fn start(ahead_ms: [i64; 3]) -> Self {
        let cluster = Self::start_unconnected(ahead_ms).await;
        connect_all(&cluster.nodes);
        cluster
    }

    async fn start_unconnected(ahead_ms: [i64; 3]) -> Self {
        let mut cluster = Self { nodes: Vec::new(), clocks: Vec::new(), ahead_ms: Vec::new(), controls: Vec::new() };
        for (number, ahead_ms) in (1..).zip(ahead_ms) {
            let ahead_ms = Arc::new(AtomicI64::new(ahead_ms));
            let offset = Arc::clone(&ahead_ms);
            let system = move || Timestamp(Clock::system().now().0 + offset.load(Ordering::Relaxed));
            let clock = Arc::new(Clock::steady(quorate_env::clock::MachineClocks::with_system(system), SKEW_MS_MAX));
            let node = RaftNode::start_with(number, Arc::default(), Arc::clone(&clock), FeatureLevels::SERVED).await;
            let limits = HealthLimits { clock_skew_ms_max: SKEW_MS_MAX, ..HealthLimits::default() };
            cluster.controls.push(node.run_control(identity(number), &limits));
            cluster.nodes.push(node);
            cluster.clocks.push(clock);
            cluster.ahead_ms.push(ahead_ms);
        }
        cluster
    }

    fn not_ready_reason(&self, node: usize) -> String {
        self.nodes[node].groups.ready().err().unwrap_or_default()
    }

    async fn wait_for_clock_error(&self, node: usize) -> String {
        let reason = || Some(self.not_ready_reason(node)).filter(|reason| reason.contains("its clock is"));
        wait_for("an error about the clock", reason).await
    }

    /// Whether other nodes lead all groups.
    fn others_lead(&self, node: usize) -> bool {
        GROUPS.into_iter().all(|group| {
            let leads = |node: usize| self.nodes[node].groups.leads(group);
            !leads(node) && (0..3).any(leads)
        })
    }

    async fn wait_until_others_lead(&self, node: usize) {
        wait_for("other leaders", || self.others_lead(node).then_some(())).await;
    }

    async fn stop(self) {
        for node in self.nodes {
            node.groups.shutdown().await;
        }
    }
}

/// No log entry gets the wrong time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_clock_is_set_wrong_hands_over() {
    let cluster = TestCluster::start([0; 3]).await;
    let node = leader(&cluster.nodes).await;
    write(&cluster.nodes[node], 0).await;
    for change_ms in [HOUR_MS, -HOUR_MS] {
        let other = (node + 1) % 3;
        cluster.ahead_ms[node].fetch_add(change_ms, Ordering::Relaxed);
        let reason = cluster.wait_for_clock_error(node).await;
        let direction = if change_ms > 0 { "ahead of" } else { "behind" };
        assert!(reason.contains(direction) && reason.contains("more than the allowed 500 ms"), "{reason}");
        cluster.wait_until_others_lead(node).await;
        let ahead = cluster.clocks[node].now().0 - cluster.clocks[other].now().0;
        assert!(ahead.unsigned_abs() < SKEW_MS_MAX, "the node's clock followed the system clock: {ahead} ms");
        write(&cluster.nodes[other], 1).await;
        // It does not lead again before its clock is right, not even on request.
        tokio::time::sleep(Duration::from_millis(300)).await;
        for group in GROUPS {
            cluster.nodes[other].groups.transfer_leader(group, node as u64 + 1).await;
        }
        assert!(cluster.others_lead(node));
        cluster.ahead_ms[node].fetch_sub(change_ms, Ordering::Relaxed);
        wait_for("a ready node", || cluster.not_ready_reason(node).is_empty().then_some(())).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_follow_a_jump_of_all_clocks_only_once_an_operator_confirms_it() {
    const YEAR_MS: i64 = 365 * 24 * HOUR_MS;
    let cluster = TestCluster::start([0; 3]).await;
    let is_ready = |node: usize| cluster.not_ready_reason(node).is_empty();
    wait_for("three ready nodes", || (0..3).all(is_ready).then_some(())).await;
    let is_ahead =
        |node: usize, ms: i64| (cluster.clocks[node].now().0 - Clock::system().now().0).abs_diff(ms) < SKEW_MS_MAX;
    cluster.ahead_ms[0].store(YEAR_MS, Ordering::Relaxed);
    cluster.wait_for_clock_error(0).await;
    cluster.ahead_ms[1].store(YEAR_MS, Ordering::Relaxed);
    let reason = cluster.wait_for_clock_error(2).await;
    assert!(reason.contains("behind the majority's"), "{reason}");
    cluster.ahead_ms[2].store(YEAR_MS, Ordering::Relaxed);
    wait_for("three ready nodes", || (0..3).all(is_ready).then_some(())).await;
    let leading = &cluster.nodes[leader(&cluster.nodes).await];
    write(leading, 0).await;
    assert!((0..3).all(|node| is_ahead(node, 0)));

    let (org, by, now) = ("demo".to_owned(), "ops".to_owned(), cluster.clocks[0].system_now());
    let confirm =
        quorate_proto::Command::Catalog(quorate_proto::catalog::CatalogCommand::ResumeDeletion { org, by, now });
    quorate_raft::groups::Groups::propose(&*leading.groups, CATALOG, confirm).await.unwrap().unwrap();
    wait_for("three nodes with the new time", || (0..3).all(|node| is_ahead(node, YEAR_MS)).then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_starts_with_a_wrong_clock_is_not_elected() {
    let cluster = TestCluster::start([0, 0, 900]).await;
    for _ in 0..200 {
        let groups = &cluster.nodes[2].groups;
        assert!(!groups.leads(SHARD) && !groups.leads(GroupId::Shard(1)));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    cluster.wait_until_others_lead(2).await;
    let reason = cluster.wait_for_clock_error(2).await;
    assert!(reason.contains("ms ahead of the majority's"), "{reason}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_uses_its_system_clock_again_once_it_is_right() {
    let cluster = TestCluster::start([0, -HOUR_MS, 0]).await;
    cluster.wait_for_clock_error(1).await;
    cluster.ahead_ms[1].store(0, Ordering::Relaxed);
    let is_right = || cluster.clocks[1].set_by_ms() == 0 && cluster.not_ready_reason(1).is_empty();
    wait_for("a right clock", || is_right().then_some(())).await;
    let ahead = cluster.clocks[1].now().0 - cluster.clocks[0].now().0;
    assert!(ahead.unsigned_abs() < SKEW_MS_MAX, "{ahead}");
    cluster.stop().await;
}

/// Longer than an election takes.
const ELECTION_TIME: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_starting_nodes_with_different_clocks_wait_for_the_third() {
    let cluster = TestCluster::start_unconnected([0, 0, 900]).await;
    connect_all(&cluster.nodes[1..]);
    tokio::time::sleep(ELECTION_TIME).await;
    assert!(cluster.nodes[2].groups.health().unfit.is_some(), "the node with the wrong clock stands for election");
    connect_all(&cluster.nodes);
    cluster.wait_until_others_lead(2).await;
    cluster.stop().await;
}

/// Raft starts before the control loop.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_node_is_elected_before_its_clock_was_checked() {
    let mut nodes = Vec::new();
    for number in 1..=3 {
        nodes
            .push(RaftNode::start_with(number, Arc::default(), Arc::new(Clock::system()), FeatureLevels::SERVED).await);
    }
    connect_all(&nodes);
    tokio::time::sleep(ELECTION_TIME).await;
    for node in nodes {
        assert!(!GROUPS.into_iter().any(|group| node.groups.leads(group)));
        node.kill().await;
    }
}
