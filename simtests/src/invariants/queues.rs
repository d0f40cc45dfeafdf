//! Queues stay bounded during faults, and drain afterwards.

use madsim::runtime::Handle;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::ReplicaStats;

use crate::aging::write_entries;
use crate::machine::RunningNode;
use crate::world::{sleep_ms, world};

/// For each machine. Every waiting request has a task.
const TASKS_MAX: usize = 1000;
/// In a quiet cluster: metrics with their largest values. Heartbeats and subscriptions always have some requests on their way.
const QUIET: [(&str, u64); 4] =
    [("peer_waiting_requests{", 16), ("peer_waiting_bytes{", 4096), ("outbox_rows{", 0), ("limit_used{", 0)];

/// Never returns.
pub async fn watch() {
    loop {
        sleep_ms(2000).await;
        let (metrics, machines) = (Handle::current().metrics(), world().machines.get().len());
        require!(
            metrics.num_tasks() <= TASKS_MAX * machines,
            "too many tasks: {}",
            metrics.num_tasks_by_node_by_spawn()
        );
    }
}

pub async fn check_drained() {
    eventually!(async || {
        for node in world().nodes() {
            is_quiet(&node)?;
            has_short_logs(&node).await?;
        }
        Ok(())
    });
}

fn is_quiet(node: &RunningNode) -> Result<(), String> {
    let is_over = |line: &&str| {
        QUIET.iter().any(|(name, max)| {
            line.starts_with(name) && line.rsplit(' ').next().and_then(|value| value.parse().ok()) > Some(*max)
        })
    };
    node.metrics.scrape().lines().find(is_over).map_or(Ok(()), |line| Err(format!("m{}: {line}", node.machine.number)))
}

async fn has_short_logs(node: &RunningNode) -> Result<(), String> {
    let is_long = |replica: &ReplicaStats| replica.last > replica.purged + 6 * world().setup.snapshot_entries;
    let Some(replica) = node.groups.stats().into_iter().find(is_long) else { return Ok(()) };
    // Only a new entry starts a purge that was put off, for example during a snapshot transfer.
    let group = replica.group;
    node.ask(|node| async move { node.groups.propose(group, Command::ComputeDigest).await.is_ok() }).await?;
    Err(format!("m{} does not purge its log: {replica:?}", node.machine.number))
}

/// In a healthy cluster, no proposal has to be repeated. Background work can add a few entries.
pub async fn check_burst(leader: &RunningNode, shard: GroupId) {
    const WRITES: u64 = 80;
    let before = leader.replica(shard).last;
    write_entries(leader, shard, WRITES).await.unwrap_or_else(|why| violated!("{why}"));
    let entries = leader.replica(shard).last - before;
    require!((WRITES..2 * WRITES).contains(&entries), "{WRITES} writes to {shard:?} take {entries} entries");
}
