//! One event in a healthy cluster, after the checks. Without other faults, its exact result is known.

use std::time::Duration;

use futures_util::future::join;
use quorate_proto::GroupId;

use super::Fault;
use super::operations::wait_for_redundancy;
use crate::aging::{SNAPSHOT_ENTRIES, write_entries};
use crate::clients::owner::operate;
use crate::invariants::{advice, backup, leaders, liveness, queues};
use crate::machine::{Machine, RunningNode};
use crate::world::world;

const SHARD: GroupId = GroupId::Shard(0);

fn leader() -> Option<RunningNode> {
    world().nodes().into_iter().find(|node| node.groups.leads(SHARD))
}

/// The leader of a shard that can lose it.
async fn spare_leader() -> Option<RunningNode> {
    wait_for_redundancy().await?;
    leader()
}

/// Many writes arrive at once. They outrun the backup, and the log is purged meanwhile.
pub(super) async fn burst() -> Option<()> {
    let leader = leader()?;
    let before = leader.replica(SHARD);
    queues::check_burst(&leader, SHARD).await;
    if world().setup.has_backup {
        backup::check_log_continues(&leader, &before).await;
    }
    Some(())
}

/// A node returns to a purged log, and its snapshot takes seconds.
pub(super) async fn catch_up() -> Option<()> {
    let away = spare_leader().await.filter(|_| world().setup.snapshot_entries == SNAPSHOT_ENTRIES)?.machine;
    let hold = away.stop().await;
    let leader = leader()?;
    write_entries(&leader, SHARD, 2 * advice::LAG_ENTRIES_MAX).await.ok()?;
    world().messages.snapshot_ms.set(1200);
    drop(hold);
    advice::check_gate_awaits_log(away, &leader.replica(SHARD)).await;
    Some(())
}

impl Fault {
    /// A leader is drained. Then the next one is cut off.
    pub(super) async fn drain_leader(&mut self) -> Option<()> {
        let drained = spare_leader().await?;
        let node = drained.groups.node();
        operate(move |operations, operator, id| async move { operations.drain_node(&operator, id, node).await })
            .await
            .ok()?;
        leaders::check_hands_over(&drained).await;
        self.lasts = leaders::WATCH;
        join(self.isolate(leader()?.machine), leaders::check_leads_nothing(&drained)).await;
        Some(())
    }

    pub(super) async fn isolate_leader(&mut self) -> Option<()> {
        self.lasts = Duration::from_secs(7);
        self.isolate(spare_leader().await?.machine).await;
        Some(())
    }
}

/// Only the node itself knows of its full disk.
pub(super) async fn fill_leader() -> Option<()> {
    let leader = spare_leader().await?;
    leader.machine.disk.faults.with(|disk| disk.free_mib = Some(500));
    leaders::check_hands_over(&leader).await;
    Some(())
}

/// A node has all logs, but must not serve.
pub(super) async fn make_unready(target: &'static Machine) -> Option<()> {
    wait_for_redundancy().await?;
    target.clock_ahead_ms.with(|ahead| *ahead += 3_600_000);
    liveness::watch(async || {
        let why = target.node().and_then(|node| node.groups.health().unavailable);
        why.ok_or_else(|| format!("m{} does not notice its clock", target.number))
    })
    .await;
    advice::check_gate_stays_closed(target).await;
    Some(())
}
