//! A node gets an empty, damaged, old or cloned volume.

use quorate_env::engine::keys::generations;
use quorate_proto::GroupId;
use tokio::time::sleep;

use super::Fault;
use super::operations::{REPLACING, wait_for_redundancy};
use crate::dice::dice;
use crate::invariants::{acknowledged, advice, liveness, one_cluster, status};
use crate::machine::Machine;
use crate::ports::disk::Disk;
use crate::report;
use crate::world::{sleep_ms, world};

/// The operator's repair: the same address with an empty data folder.
pub(super) fn replace(machine: &'static Machine, because: &str) {
    report::note(format_args!("the operator empties m{}, because {because}", machine.number));
    advice::check_can_be_lost(machine, because);
    let _hold = machine.crash();
    machine.disk.replace(&Disk::default());
}

pub(super) async fn wipe(target: &'static Machine) -> Option<()> {
    let _replacing = REPLACING.try_lock().ok()?;
    wait_for_redundancy().await?;
    replace(target, "the status has no problem");
    liveness::wait_until_healthy().await;
    Some(())
}

/// The rows of one shard become unreadable. Nobody helps the node.
pub(super) async fn corrupt(target: &'static Machine) -> Option<()> {
    let _replacing = REPLACING.try_lock().ok()?;
    wait_for_redundancy().await?;
    let group = dice()
        .any(&target.node()?.groups.stats())
        .map(|replica| replica.group)
        .filter(|group| *group != GroupId::Catalog)?;
    target.disk.damage(generations(group, 0, None));
    status::check_damage_is_repaired(target).await;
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
                replace(target, "it advises that");
            }
            liveness::is_healthy().await
        })
        .await;
        Some(())
    }

    /// Two nodes acknowledge writes while the third is away. Then one of them gets its old volume, and continues with the third.
    pub(super) async fn roll_back(&mut self) -> Option<()> {
        let mut machines = Some(world().machines.get()).filter(|machines| machines.len() == 3)?;
        wait_for_redundancy().await?;
        machines.rotate_left(self.dice.of(&[0, 1, 2]));
        let (intact, away, reset) = (machines[0], machines[1], machines[2]);
        let away_hold = away.stop().await;
        liveness::wait_until_serving(&[intact, reset]).await;
        let old = reset.disk.copy();
        liveness::wait_until_serving(&[intact, reset]).await;
        let (through, holds) = (world().now(), (reset.stop().await, intact.stop().await));
        reset.disk.replace(&old);
        world().record.with(|record| record.is_closed = true);
        drop((holds.0, away_hold));
        liveness::wait_until_serving(&[away, reset]).await;
        // Long enough for the others to purge their logs.
        sleep(self.lasts).await;
        drop(holds.1);
        acknowledged::check_intact_node_keeps_writes(intact, through).await;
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
