//! After the last fault, the cluster serves again, and then repairs itself completely.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::json;
use tokio::time::timeout;

use crate::clients::call::Call;
use crate::clients::owner::publish;
use crate::clients::processes::start_arguments;
use crate::dice::dice;
use crate::machine::{Machine, RunningNode};
use crate::world::{within, within_every, world};

/// Virtual time until all shards answer.
const SERVING_LIMIT: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(10);
const PROBE: &str = "probe";

pub async fn check() {
    let serves = within(SERVING_LIMIT, async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        let answer = Call::read("agent-1", "get_work", json!({ "limit": 1 })).attempt_at(&node, PATIENCE / 4).await;
        answer.map(drop).ok_or_else(|| format!("m{} lists no work: {:?}", node.machine.number, node.groups.ready()))
    });
    serves.await.unwrap_or_else(|why| violated!("{why}"));
    wait_until_healthy().await;
    wait_until(async || timeout(PATIENCE, publish(PROBE)).await.map_err(|_| "the catalog takes no write")?).await;
    wait_until(async || try_join_all(world().nodes().iter().map(start_run)).await.map(drop)).await;
    wait_until_healthy().await;
}

pub async fn start_run(node: &RunningNode) -> Result<&'static str, String> {
    let answer = Call::write("agent-1", "start_run", start_arguments(PROBE)).attempt_at(node, PATIENCE).await;
    let run = answer.and_then(|answer| answer.result.as_ref().ok()?["run"]["id"].as_str());
    run.ok_or_else(|| format!("m{} starts no run", node.machine.number))
}

/// Waits until each of these machines has a leader for all its groups, and has started a run.
pub async fn wait_until_serving(machines: &[&Machine]) {
    for machine in machines {
        wait_until(async || {
            let node = machine.node().ok_or_else(|| format!("m{} does not run", machine.number))?;
            // A stopped node cannot report the new id of a store that was emptied.
            if let Some(why) = node.groups.ready().err().filter(|why| !why.starts_with("its setting backup.url")) {
                return Err(why);
            }
            start_run(&node).await.map(drop)
        })
        .await;
    }
}

pub async fn wait_until(check: impl AsyncFnMut() -> Result<(), String>) {
    eventually!(check);
}

/// Like [`wait_until`], for an operator who acts at once.
pub async fn watch<T>(check: impl AsyncFnMut() -> Result<T, String>) -> T {
    within_every(super::HEALING_LIMIT, 100, check).await.unwrap_or_else(|why| violated!("{why}"))
}

pub async fn wait_until_healthy() {
    wait_until(is_healthy).await;
}

/// Whether all machines are ready members, and all replicas are in place.
pub async fn is_healthy() -> Result<(), String> {
    let machines = world().machines.get();
    let nodes = machines.iter().map(|machine| {
        machine.node().ok_or_else(|| format!("m{} does not run: {}", machine.number, *machine.waiting_for.borrow()))
    });
    let nodes: Vec<_> = nodes.collect::<Result<_, _>>()?;
    let plan = nodes[0].ask(|node| (node.operations.plan)()).await?.map_err(|error| error.0)?;
    let mut status = nodes[0].ask(|node| (node.operations.status)()).await?;
    // These wait for an operator, and only keep data longer.
    status.problems.retain(|why| !why.starts_with("Deletion is paused") && !why.contains("quorate retention preview"));
    if nodes.len() < world().setup.replication_factor.into() {
        status.problems.retain(|why| !why.contains("fewer replicas than replication_factor"));
    }
    // After a fault, such a disk counts as slow until it is twice as fast as the limit.
    status
        .problems
        .retain(|why| world().setup.flush_ms < 250 || !why.contains("its disk is slow") || why.contains(';'));
    if !status.problems.is_empty() || plan.next.kind != "nothing" {
        return Err(format!("{:?}; the planner: {}", status.problems, plan.next.why));
    }
    if world().setup.founders > 0 {
        let replicas = nodes.len().min(world().setup.replication_factor.into());
        for group in &status.groups {
            let has_all = if group.group == "catalog" {
                group.voters.len() + group.learners.len() == nodes.len() && group.voters.len() >= nodes.len().min(3)
            } else {
                group.voters.len() == replicas
            };
            if !has_all || group.voters != group.planned_voters || plan.nodes.len() != nodes.len() {
                return Err(format!("the members are not as planned: {group:?}"));
            }
        }
    }
    let problems = try_join_all(nodes.iter().map(|node| node.ask(|node| (node.readiness)()))).await?;
    problems.into_iter().flat_map(|problems| problems.blocking).next().map_or(Ok(()), Err)
}

/// For a command of the operator, unless it was killed.
pub fn check_succeeded(result: Option<anyhow::Result<()>>) {
    if let Some(Err(error)) = result {
        violated!("the operator's command failed: {error:#}");
    }
}

pub fn check_exit(machine: &Machine, error: &anyhow::Error) {
    require!(world().has_had_fault.get(), "m{} exits without any fault: {error:#}", machine.number);
}
