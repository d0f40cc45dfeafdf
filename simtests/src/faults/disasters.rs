//! The cluster is lost. The operator makes a new one from the backup or from remaining nodes, and other nodes join it.

use futures_util::future::join;
use quorate_cluster::cluster::recovery::{
    StoppedNode, check_is_needed, create_new_cluster, open_folders, stored_groups,
};
use quorate_cluster::cluster::topology::Topology;
use quorate_env::volume::{Store, Volume};
use quorate_proto::FeatureLevels;
use quorate_service::backup::{RestoreOptions, RestoredNode, is_unused};

use super::operations::wait_for_redundancy;
use super::{Fault, guide};
use crate::clients::schedules::start_before_disaster;
use crate::invariants::{acknowledged, backup, digests, liveness, one_cluster, schedules};
use crate::machine::{Hold, Machine};
use crate::ports::disk::Disk;
use crate::ports::network::address;
use crate::report;
use crate::world::{sleep_ms, world};

impl Fault {
    pub(super) async fn restore(&mut self) -> Option<()> {
        let setup = Some(&world().setup).filter(|setup| setup.has_backup)?;
        let (storage, through) = backup::check().await;
        start_before_disaster().await;
        let (first, mut holds) = destroy();
        first.disk.replace(&Disk::default());
        if self.dice.percent(50) {
            // The machines start before the operator arrives.
            drop(holds);
            sleep_ms(8000).await;
            one_cluster::check_none_starts_beside_backup();
            holds = world().machines.get().into_iter().map(Machine::crash).collect();
        }
        let restore = || {
            let member = RestoredNode::Member {
                address: address(first.number),
                zone: Some(first.zone()),
                replication_factor: setup.replication_factor,
            };
            let (node, storage) =
                (if setup.founders == 0 { RestoredNode::Single { shards: None } } else { member }, storage.clone());
            let options = RestoreOptions { at: None, accept_data_loss: false, now: world().now() };
            async move { node.restore(&first.disk, &storage, options, |_| ()).await.map(drop) }
        };

        let has_data =
            || first.disk.has(Store::Current) && matches!(is_unused(&*first.disk.engine(Store::Current)), Ok(false));
        if self.is_killed(first, restore()).await && !has_data() {
            report::count("event", "KilledRestore");
            if first.disk.has(Store::Restoring) {
                drop(holds.remove(0));
                sleep_ms(1000).await;
                one_cluster::check_refuses_to_start(first);
                holds.push(first.crash());
            }
            liveness::check_succeeded(first.execute(restore()).await);
        }
        drop(holds);
        liveness::check().await;
        schedules::settle().await;
        let states = digests::check().await;
        schedules::check(&states);
        acknowledged::check(&states, through);
        crate::invariants::webhooks::check_after_restore().await;
        Some(())
    }

    pub(super) async fn recover(&mut self) -> Option<()> {
        let machines = Some(world().machines.get()).filter(|machines| machines.len() >= 2)?;
        let copies: Vec<_> =
            machines[1..].iter().take(self.dice.of(&[0, 1])).map(|machine| machine.disk.copy()).collect();
        let (first, holds) = destroy();
        let (through, disks) = (world().now(), [vec![first.disk.clone()], copies].concat());
        let folders = open(&disks).await.ok()?;
        let groups = stored_groups(&folders).ok()?;
        check_is_needed(&folders, &groups, []).ok()?;
        let kept: Vec<_> = groups.iter().filter(|(_, stored)| stored.best.is_some()).map(|(group, _)| *group).collect();
        if self.is_killed(first, recover(disks.clone())).await {
            report::count("event", "KilledRecovery");
            liveness::check_succeeded(first.execute(recover(disks)).await);
        }
        drop(holds);
        liveness::check().await;
        let mut states = digests::check().await;
        states.retain(|group, _| kept.contains(group));
        acknowledged::check(&states, through);
        Some(())
    }

    /// The only folder that is left belongs to a node that was just removed.
    pub(super) async fn recover_from_removed(&mut self) -> Option<()> {
        wait_for_redundancy().await?;
        let first = world().machines.get()[0];
        let groups = first.node()?.groups;
        guide::remove(groups.node()).await.ok()?;
        let knows = || Topology::read_local(&groups).is_some_and(|topology| topology.is_removed(groups.node()));
        liveness::watch(async || knows().then_some(()).ok_or_else(|| "the node misses its removal".to_owned())).await;
        self.recover().await
    }

    /// Runs a command, and may kill it midway.
    async fn is_killed(
        &mut self,
        machine: &'static Machine,
        command: impl Future<Output = anyhow::Result<()>> + Send + 'static,
    ) -> bool {
        let kill = async {
            if self.dice.percent(60) {
                self.wait_for_activity(machine).await;
                machine.crash();
            }
        };
        let (result, ()) = join(machine.execute(command), kill).await;
        let is_killed = result.is_none();
        liveness::check_succeeded(result);
        is_killed
    }
}

/// Stops all machines. The first keeps its data, and up to two others get empty disks.
fn destroy() -> (&'static Machine, Vec<Hold>) {
    let world = world();
    let mut holds: Vec<_> = world.machines.get().into_iter().map(Machine::crash).collect();
    std::mem::forget(holds.split_off(holds.len().min(3)));
    world.machines.with(|machines| machines.truncate(3));
    for machine in &world.machines.get()[1..] {
        machine.disk.replace(&Disk::default());
    }
    world.record.with(|record| record.is_closed = true);
    world.cluster.set(None);
    world.release.set(FeatureLevels::SUPPORTED);
    let first = world.machines.get()[0];
    world.join_list.with(|list| {
        // The other machines must find the new cluster.
        if !list.is_empty() && !list.contains(&first.number) {
            list[0] = first.number;
        }
    });
    (first, holds)
}

async fn open(disks: &[Disk]) -> anyhow::Result<Vec<StoppedNode>> {
    let volumes: Vec<_> = disks.iter().map(|disk| disk as &dyn Volume).collect();
    open_folders(&volumes).await
}

/// `quorate cluster recover --accept-data-loss`. It refuses if an earlier try has done everything.
async fn recover(disks: Vec<Disk>) -> anyhow::Result<()> {
    let folders = open(&disks).await?;
    let groups = stored_groups(&folders)?;
    if check_is_needed(&folders, &groups, []).is_ok() {
        create_new_cluster(&folders[0], &groups, drop).await?;
    }
    Ok(())
}
