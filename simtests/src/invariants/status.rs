//! A lasting problem shows in the status of the cluster, or in the readiness of its node.

use std::time::Duration;

use quorate_cluster::cluster::topology::Topology;

use crate::dice::dice;
use crate::machine::{Machine, RunningNode};
use crate::world::{elapsed, sleep_ms, world};

/// While the node with this number is down.
pub async fn check_dead_node(dead: Option<u64>) {
    let Some(other) = dice().any(&world().nodes()) else { return };
    let Ok(status) = other.ask(|node| (node.operations.status)()).await else { return };
    if let Some(node) = status.nodes.iter().find(|node| Some(node.node) == dead) {
        require!(
            node.state == "unreachable" && !status.problems.is_empty(),
            "m{} reports the dead node {} as {}",
            other.machine.number,
            node.node,
            node.state
        );
    }
}

/// Runs while the machine is cut off from all others.
pub async fn check_isolated_node(machine: &Machine) {
    sleep_ms(3000).await;
    let Some(node) = machine.node().filter(|node| node.groups.all_stats()[0].voters != [node.groups.node()].into())
    else {
        return;
    };
    let Ok(problems) = node.ask(|node| (node.readiness)()).await else { return };
    require!(!problems.blocking.is_empty(), "m{} is cut off, and says that it is ready", machine.number);
    // Longer than a leader waits for a majority.
    sleep_ms(2500).await;
    let (number, Ok(status)) = (node.groups.node(), node.ask(|node| async move { node.groups.status().await }).await)
    else {
        return;
    };
    let led = status.groups.iter().find(|replica| replica.leads && replica.voters != [number].into());
    require!(led.is_none(), "m{} is cut off, and says that it leads: {led:?}", machine.number);
}

/// Runs while the disk is full. A node that was paused needs a moment to notice it.
pub async fn check_full_disk(machine: &Machine) {
    for _ in 0..5 {
        sleep_ms(600).await;
        let Some(node) = machine.node().filter(|node| elapsed() > node.since + Duration::from_millis(600)) else {
            return;
        };
        let Ok(problems) = node.ask(|node| (node.readiness)()).await else { return };
        if !problems.blocking.is_empty() || problems.warnings.iter().any(|why| why.contains("MiB left")) {
            return;
        }
    }
    violated!("m{} does not report its full disk", machine.number)
}

/// Runs while the node is drained. Once it knows that, it is not ready.
pub async fn check_drained_node(machine: &Machine) {
    for _ in 0..5 {
        sleep_ms(600).await;
        let knows = |node: &RunningNode| {
            Topology::read_local(&node.groups)
                .is_some_and(|topology| topology.drained.contains_key(&node.groups.node()))
        };
        let Some(node) = machine.node().filter(knows) else { return };
        if !node.ask(|node| (node.readiness)()).await.is_ok_and(|problems| problems.blocking.is_empty()) {
            return;
        }
    }
    violated!("m{} is drained, and says that it is ready", machine.number)
}

/// The node must notice its damage, and join again with an empty store.
pub async fn check_damage_is_repaired(machine: &Machine) {
    let (number, first) = (machine.number, machine.node().map(|node| node.groups.node()));
    eventually!(async || {
        // A replica that has moved away cannot show the damage.
        let Some(node) = machine.node().filter(|node| Some(node.groups.node()) == first && machine.disk.is_damaged())
        else {
            return Ok(());
        };
        let is_used = node.groups.stats().iter().any(|replica| node.groups.local_state(replica.group).is_err());
        if is_used { Err(format!("m{number} still uses its damaged store: {:?}", node.groups.ready())) } else { Ok(()) }
    });
}

/// A node that reaches one with other settings says so. A connection can end during one try.
pub async fn check_other_settings(machine: &Machine) {
    for _ in 0..3 {
        let (Some(node), others) = (machine.node(), world().nodes()) else { return };
        let Ok(status) = node.ask(|node| (node.operations.status)()).await else { return };
        let is_reached = |other: &RunningNode| {
            status.nodes.iter().any(|found| found.node == other.groups.node() && found.state != "unreachable")
        };
        if !others.iter().any(|other| other.has_other_settings != node.has_other_settings && is_reached(other))
            || status.problems.iter().any(|problem| problem.contains("lease_s"))
        {
            return;
        }
    }
    violated!("m{} does not report that its settings differ", machine.number)
}
