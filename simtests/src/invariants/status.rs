//! A lasting problem shows in the status of the cluster, or in the readiness of its node.

use std::time::Duration;

use quorate_proto::GroupId;

use crate::dice::dice;
use crate::machine::Machine;
use crate::world::{elapsed, sleep_ms, world};

/// While the node with this number is down.
pub async fn check_dead_node(dead: Option<u64>) {
    let Some(other) = dice().any(&world().nodes()) else { return };
    let Ok(status) = other.ask(|node| (node.status)()).await else { return };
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

/// Returns once the node has stopped the replica, no longer has it, or is down.
pub async fn check_damaged_replica(machine: &Machine, group: GroupId) {
    eventually!(async || {
        let Some(node) = machine.node() else { return Ok(()) };
        let is_used = node.groups.stats().iter().any(|replica| replica.group == group && replica.stopped.is_none());
        let is_damaged = node.groups.local_state(group).is_err();
        if is_used && is_damaged {
            Err(format!("m{} does not report the damage of {group:?}", machine.number))
        } else {
            Ok(())
        }
    });
}
