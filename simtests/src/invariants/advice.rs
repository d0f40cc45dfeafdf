//! An operator who acts at once on the status, the readiness probe or a message never costs a group its majority.
//!
//! The check uses the committed members from the disks, which no node can misreport.

use std::collections::BTreeSet;

use quorate_model::admin::{Gate, GateQuery};
use quorate_raft::raft::ReplicaStats;

use super::{liveness, raft};
use crate::dice::dice;
use crate::machine::Machine;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

/// A replica with a longer backlog does not count for the gate.
pub const LAG_ENTRIES_MAX: u64 = 64;

/// The nodes whose data are gone for good.
static LOST: Shared<BTreeSet<u64>> = Shared::new(BTreeSet::new());

/// Call this before the data of a machine are given up. `because`: what the cluster has said.
pub fn check_can_be_lost(machine: &Machine, because: &str) {
    let Some(node) = open_node(machine) else { return };
    LOST.with(|lost| lost.insert(node));
    let lost = LOST.get();
    for (group, members) in raft::members() {
        require!(
            members.has_majority(|voter| !lost.contains(&voter)),
            "node {node} is given up because {because}, but {group:?} has the voters {:?}, and {lost:?} are lost",
            members.voters
        );
    }
}

/// The same for a node that was removed. It must vote nowhere.
pub fn check_is_unneeded(machine: &Machine, because: &str) {
    check_can_be_lost(machine, because);
    let Some(node) = open_node(machine) else { return };
    for (group, members) in raft::members() {
        require!(!members.has_voter(node), "node {node} is given up because {because}, but it votes in {group:?}");
    }
}

/// `quorate cluster wait`, at any node. Returns who says that the gate is open.
pub async fn ask_gate(query: GateQuery) -> Result<String, String> {
    let asked = dice().any(&world().nodes()).ok_or("no node runs")?;
    match asked.ask(|asked| (asked.operations.gate)(query)).await? {
        Ok(Gate { open: true, .. }) => Ok(format!("the gate of m{} is open", asked.machine.number)),
        closed => Err(format!("the gate of m{} says {closed:?}", asked.machine.number)),
    }
}

async fn is_settled() -> Result<String, String> {
    ask_gate(GateQuery { nodes: world().machines.get().len().try_into().ok(), can_stop: None }).await
}

/// The cluster has not settled before a returning voter has what `leader` had at its return.
pub async fn check_gate_awaits_log(machine: &Machine, leader: &ReplicaStats) {
    let open = liveness::watch(is_settled).await;
    let Some(node) = machine.node().filter(|node| leader.voters.contains(&node.groups.node())) else { return };
    let lag = leader.applied.saturating_sub(node.replica(leader.group).last);
    require!(lag <= LAG_ENTRIES_MAX, "{open}, but m{} lacks {lag} entries", machine.number);
}

/// While this machine is not ready.
pub async fn check_gate_stays_closed(machine: &Machine) {
    for _ in 0..4 {
        if let Ok(open) = is_settled().await {
            violated!("{open}, but m{} is not ready", machine.number);
        }
        sleep_ms(300).await;
    }
}

/// After a restore or a recovery, the members are no longer recorded.
fn open_node(machine: &Machine) -> Option<u64> {
    machine.disk.node().filter(|_| !world().record.with(|record| record.is_closed))
}
