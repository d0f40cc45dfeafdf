//! There is one cluster, never two, and each member exists once.

use quorate_cluster::cluster::bootstrap::load_identity;
use quorate_env::volume::{Store, Volume as _};

use crate::machine::{Machine, RunningNode};
use crate::ports::network::address;
use crate::world::world;

/// After each start of a node.
pub fn check(machine: &Machine) {
    if let Ok(Some(identity)) = load_identity(&*machine.disk.engine(Store::Current)) {
        let first = world().cluster.with(|cluster| *cluster.get_or_insert(identity.cluster));
        require!(identity.cluster == first, "m{} belongs to a second cluster", machine.number);
    }
}

/// A new cluster has all features of its release at once.
pub fn check_first_level(machine: &Machine, level: u32) {
    let is_founding = !world().has_had_fault.get() && machine.number <= world().setup.founders.max(1);
    require!(
        !is_founding || level >= world().release.get().newest,
        "m{} founds a cluster at level {level}",
        machine.number
    );
}

/// For a machine with an unfinished restore.
pub fn check_refuses_to_start(machine: &Machine) {
    require!(!machine.disk.has(Store::Current), "m{} starts empty beside its unfinished restore", machine.number);
}

/// After all machines got empty disks.
pub fn check_none_starts_beside_backup() {
    for machine in world().machines.get() {
        require!(machine.node().is_none(), "m{} starts empty beside its backup", machine.number);
    }
}

pub async fn check_clone_is_ignored(node: &RunningNode, clone: &Machine) {
    let Ok(status) = node.ask(|node| (node.operations.status)()).await else { return };
    require!(
        status.nodes.iter().all(|peer| peer.address != Some(address(clone.number))),
        "m{} talks to the clone m{}",
        node.machine.number,
        clone.number
    );
}
