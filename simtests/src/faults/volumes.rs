//! A node gets an empty, damaged, old or cloned volume.

use quorate_env::engine::keys::generations;
use quorate_proto::GroupId;
use tokio::time::sleep;

use super::Fault;
use super::operations::{REPLACING, wait_for_redundancy};
use crate::dice::dice;
use crate::invariants::{liveness, one_cluster, status};
use crate::machine::Machine;
use crate::ports::disk::Disk;
use crate::world::{sleep_ms, world};

/// The operator's repair: the same address with an empty data folder.
fn replace(machine: &'static Machine) {
    let _hold = machine.crash();
    machine.disk.replace(&Disk::default());
}

pub(super) async fn wipe(target: &'static Machine) -> Option<()> {
    let _replacing = REPLACING.try_lock().ok()?;
    wait_for_redundancy().await?;
    replace(target);
    liveness::wait_until_healthy().await;
    Some(())
}

/// The rows of one shard become unreadable.
pub(super) async fn corrupt(target: &'static Machine) -> Option<()> {
    let _replacing = REPLACING.try_lock().ok()?;
    wait_for_redundancy().await?;
    let group = dice()
        .any(&target.node()?.groups.stats())
        .map(|replica| replica.group)
        .filter(|group| *group != GroupId::Catalog)?;
    target.disk.damage(generations(group, 0, None));
    status::check_damaged_replica(target, group).await;
    replace(target);
    liveness::wait_until_healthy().await;
    Some(())
}

impl Fault {
    /// The node must catch up, or stop and say so. Then the operator replaces it.
    pub(super) async fn use_old_volume(&self, target: &'static Machine) -> Option<()> {
        wait_for_redundancy().await?;
        let old = target.disk.copy();
        sleep(self.lasts).await;
        let hold = target.stop().await;
        target.disk.replace(&old);
        sleep_ms(1000).await;
        drop(hold);
        liveness::wait_until(async || {
            if target.node().is_some_and(|node| node.groups.ready().is_err_and(|why| why.contains("replace this node")))
            {
                replace(target);
            }
            liveness::is_healthy().await
        })
        .await;
        Some(())
    }

    /// A copy runs at another address, beside the original.
    pub(super) async fn clone_volume(&self, target: &'static Machine) -> Option<()> {
        wait_for_redundancy().await?;
        let clone = Machine::boot(target.disk.copy());
        sleep(self.lasts).await;
        for node in world().nodes() {
            one_cluster::check_clone_is_ignored(&node, clone).await;
        }
        std::mem::forget(clone.crash());
        Some(())
    }
}
