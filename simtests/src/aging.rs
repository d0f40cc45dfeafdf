//! Makes a new cluster look like an old one before the faults start: its logs are purged, and its snapshots take seconds.
//!
//! A new replica of a young cluster gets the whole log within milliseconds. That hides all that can go wrong while a move is unfinished.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups as _;
use tokio::time::timeout;

use crate::clients::owner::publish;
use crate::clients::processes::NAMES;
use crate::dice::dice;
use crate::machine::RunningNode;
use crate::report;
use crate::world::{within, world};

/// The logs of an aged cluster are purged after this number of entries.
pub const SNAPSHOT_ENTRIES: u64 = 16;
const LIMIT: Duration = Duration::from_secs(10);

pub async fn age(snapshot_ms: u64) {
    if let Ok(Ok(())) = timeout(LIMIT, within(LIMIT, purge_logs)).await {
        report::count("event", "AgedStart");
    }
    world().messages.snapshot_ms.set(snapshot_ms);
    report::note(format_args!("the cluster has aged"));
}

/// Writes to each group that still has the start of its log.
async fn purge_logs() -> Result<(), String> {
    let mut young = Vec::new();
    for node in world().nodes() {
        let leading = node.groups.stats().into_iter().filter(|replica| replica.leads);
        young.extend(leading.map(|replica| (replica.group, replica.purged == 0, node.clone())));
    }
    let groups = dice().any(&world().nodes()).ok_or("no node runs")?.groups.shards().groups().count();
    let is_done = young.len() >= groups && young.iter().all(|(_, is_young, _)| !is_young);
    for (group, _, leader) in young.into_iter().filter(|(_, is_young, _)| *is_young) {
        if group == GroupId::Catalog {
            join_all(NAMES.map(publish)).await;
            continue;
        }
        write_entries(&leader, group, SNAPSHOT_ENTRIES).await?;
    }
    if is_done { Ok(()) } else { Err("some logs are not purged".to_owned()) }
}

/// Proposes entries without an effect to a shard, all at once.
pub async fn write_entries(node: &RunningNode, shard: GroupId, count: u64) -> Result<(), String> {
    let written = node.ask(|node| async move {
        let tick = |_| node.groups.propose(shard, Command::Shard(ShardCommand::Tick { run: None }));
        join_all((0..count).map(tick)).await;
    });
    written.await
}
