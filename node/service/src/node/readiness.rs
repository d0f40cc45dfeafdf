//! Whether clients should call this node, and what else is wrong with it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_cluster::cluster::leaving::LEAVING;
use quorate_cluster::cluster::topology::Topology;
use quorate_cluster::peers::Peers;
use quorate_env::clock::Clock;
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{Problems, RaftGroups};

use super::problems::{lag_problems, lost_shards, missing_logs, peer_problems};

/// Checks whether the node is ready for requests.
pub type Readiness = Arc<dyn Fn() -> BoxFuture<'static, Problems> + Send + Sync>;

/// Time limit for elections and the read of the catalog together. It is shorter than the time-out of most probes.
const CHECK_LIMIT: Duration = Duration::from_millis(800);
const ELECTION_WAIT: Duration = Duration::from_millis(500);
const ELECTION_POLL: Duration = Duration::from_millis(50);

/// Every call reads the catalog on the node that receives it. So a node that returns after a long time is not ready
/// before it has the catalog's log.
pub(super) fn readiness(
    groups: &Arc<RaftGroups>,
    peers: Option<&Arc<Peers>>,
    behind_max: u64,
    clock: &Arc<Clock>,
) -> Readiness {
    let (groups, peers, clock) = (Arc::clone(groups), peers.cloned(), Arc::clone(clock));
    let caught_up = Arc::new(AtomicBool::new(false));
    Arc::new(move || {
        let (groups, peers, clock) = (Arc::clone(&groups), peers.clone(), Arc::clone(&clock));
        let caught_up = Arc::clone(&caught_up);
        Box::pin(async move {
            let start = tokio::time::Instant::now();
            let mut problems = after_elections(ELECTION_WAIT, || groups.problems(), Problems::awaits_election).await;
            let time_left = CHECK_LIMIT.saturating_sub(start.elapsed());
            if problems.blocking == [LEAVING] && !is_any_node_ready(&groups).await {
                problems.warnings.append(&mut problems.blocking);
            }
            if problems.blocking.is_empty()
                && !matches!(tokio::time::timeout(time_left, groups.state(GroupId::Catalog)).await, Ok(Ok(_)))
            {
                let problem = "this node cannot read the catalog yet; it may still receive its log";
                problems.blocking.push(problem.to_owned());
            }
            if problems.blocking.is_empty() && !caught_up.load(Ordering::Relaxed) {
                problems.blocking = missing_logs(groups.node(), &groups.statuses([]).await);
                problems
                    .blocking
                    .extend(groups.shards().groups().filter_map(|shard| Some(groups.check_floor(shard).err()?.0)));
                caught_up.store(problems.blocking.is_empty(), Ordering::Relaxed);
            }
            let peers = peers.filter(|_| !groups.is_refused());
            if let Some((peers, topology)) = peers.as_ref().zip(Topology::read_local(&groups)) {
                problems.warnings.extend(lost_shards(&topology, groups.node(), &peers.disconnected()));
            }
            let has_problems = !problems.blocking.is_empty() || !problems.warnings.is_empty();
            if let Some(peers) = peers {
                problems.warnings.extend(peer_problems(&peers, has_problems));
                problems.warnings.extend(lag_problems(&groups, &peers, behind_max));
            }
            problems.warnings.extend(crate::jobs::retention::public_problems(&groups, &clock));
            problems
        })
    })
}

/// Looks again while there is an election, for at most `limit`. Leaders move in a healthy cluster, too, which must not look like a fault.
pub(super) async fn after_elections<T, Look: Future<Output = T>>(
    limit: Duration,
    look: impl Fn() -> Look,
    has_election: impl Fn(&T) -> bool,
) -> T {
    let start = tokio::time::Instant::now();
    loop {
        let seen = look().await;
        if !has_election(&seen) || start.elapsed() >= limit {
            return seen;
        }
        tokio::time::sleep(ELECTION_POLL).await;
    }
}

/// Whether any node is ready. If all old nodes are removed before a new one has its replicas, the old ones must go on serving.
async fn is_any_node_ready(groups: &RaftGroups) -> bool {
    let reports = groups.statuses([]).await;
    reports.iter().any(|(_, report)| report.as_ref().is_ok_and(|report| report.problems.blocking.is_empty()))
}
