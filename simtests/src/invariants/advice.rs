//! An operator who acts at once on the status, the readiness probe or a message never costs a group its majority.
//!
//! The check uses the committed members from the disks, which no node can misreport.

use std::collections::BTreeSet;

use super::raft;
use crate::machine::Machine;
use crate::shared::Shared;
use crate::world::world;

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

/// After a restore or a recovery, the members are no longer recorded.
fn open_node(machine: &Machine) -> Option<u64> {
    machine.disk.node().filter(|_| !world().record.with(|record| record.is_closed))
}
