//! The cluster is lost. The operator makes a new one from the backup or from remaining nodes, and other nodes join it.

use agentprocess::time::Timestamp;
use futures_util::future::join;
use quorate_cluster::cluster::recovery::{StoppedNode, check_is_needed, open_folders, stored_groups};
use quorate_cluster::cluster::topology::Topology;
use quorate_env::volume::{Store, Volume};
use quorate_proto::FeatureLevels;
use quorate_service::backup::recovery::Recovery;
use quorate_service::backup::{RestoreOptions, RestoredNode, Storage, is_unused};

use super::operations::wait_for_redundancy;
use super::{Fault, Kind, guide};
use crate::clients::payments::refund;
use crate::clients::schedules::start_before_disaster;
use crate::invariants::{States, acknowledged, backup, digests, liveness, one_cluster, restored, schedules};
use crate::machine::{Hold, Machine};
use crate::ports::disk::Disk;
use crate::ports::network::address;
use crate::report;
use crate::world::{sleep_ms, world};

impl Fault {
    pub(super) async fn restore(&mut self) -> Option<()> {
        let setup = Some(&world().setup).filter(|setup| setup.has_backup)?;
        let unpaid = refund::start().await;
        let before_payment = world().now();
        pay_later(unpaid).await;
        let (storage, end) = backup::check().await;
        let latest = backup::latest_states(&storage).await;
        let since = storage.progress().await.ok()?.iter().map(|group| group.since).max()?;
        let any_time =
            Timestamp(self.dice.between(since.min(end).0.unsigned_abs(), end.0.unsigned_abs()).cast_signed());
        let at = self.dice.of(&[None, Some(before_payment), Some(any_time)]).filter(|at| since <= *at);
        // A clock that is ahead gives a write a later time.
        let through = at.map_or(end, |at| Timestamp(at.0 - world().skew_max.get().0.cast_signed()));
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
            let options =
                RestoreOptions { at, accept_data_loss: at.is_some(), ..RestoreOptions::latest(world().now()) };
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
        restored::check_and_release(&latest).await;
        schedules::settle().await;
        let states = digests::check().await;
        schedules::check(&states);
        // A time that the backup has passed with a gap is restored only up to the gap.
        if at.is_none_or(|at| at >= before_payment) {
            acknowledged::check(&states, through);
        }
        crate::invariants::webhooks::check_after_restore().await;
        Some(())
    }

    pub(super) async fn recover(&mut self) -> Option<()> {
        let machines = Some(world().machines.get()).filter(|machines| machines.len() >= 2)?;
        // The remaining nodes can have missed the last writes, which the backup has.
        let is_behind = world().setup.has_backup && self.kind == Kind::Recover;
        let unpaid = if is_behind && self.dice.percent(70) { refund::start().await } else { None };
        if self.kind == Kind::Recover {
            // A node that was cut off until now may still lack answered writes, and a recovery from its folder would lose them.
            digests::check().await;
        }
        if unpaid.is_some() {
            sleep_ms(2000).await;
        }
        let through = world().now();
        let copies: Vec<_> = machines.iter().take(self.dice.of(&[1, 2])).map(|machine| machine.disk.copy()).collect();
        let mut backup = None;
        if unpaid.is_some() {
            pay_later(unpaid).await;
            backup = Some(backup::check().await.0);
        }
        let latest = if let Some(storage) = &backup { backup::latest_states(storage).await } else { States::new() };
        let (first, holds) = destroy();
        if backup.is_some() {
            first.disk.replace(&copies[0]);
        }
        let disks = [std::slice::from_ref(&first.disk), &copies[1..]].concat();
        let folders = open(&disks).await.ok()?;
        let groups = stored_groups(&folders).ok()?;
        check_is_needed(&folders, &groups, []).ok()?;
        let kept: Vec<_> = groups.iter().filter(|(_, stored)| stored.best.is_some()).map(|(group, _)| *group).collect();
        if self.is_killed(first, recover(disks.clone(), backup.clone())).await {
            report::count("event", "KilledRecovery");
            liveness::check_succeeded(first.execute(recover(disks, backup)).await);
        }
        drop(holds);
        liveness::check().await;
        restored::check_and_release(&latest).await;
        let mut states = digests::check().await;
        states.retain(|group, _| kept.contains(group));
        acknowledged::check(&states, through);
        Some(())
    }

    /// The only folder that is left belongs to a node that was just removed.
    pub(super) async fn recover_from_removed(&mut self) -> Option<()> {
        wait_for_redundancy().await?;
        digests::check().await;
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
                // One wait covers only the first writes of the command.
                for _ in 0..self.dice.between(1, 4) {
                    self.wait_for_activity(machine).await;
                }
                machine.crash();
            }
        };
        let (result, ()) = join(machine.execute(command), kill).await;
        let is_killed = result.is_none();
        liveness::check_succeeded(result);
        is_killed
    }
}

/// Leaves the clocks room to differ from the time before.
async fn pay_later(run: Option<&str>) -> Option<()> {
    sleep_ms(1000).await;
    refund::approve_and_pay(run?).await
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
    restored::IS_HELD.set(true);
    world.cluster.set(None);
    world.release.set(FeatureLevels::SERVED);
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
pub async fn recover(disks: Vec<Disk>, backup: Option<Storage>) -> anyhow::Result<()> {
    let folders = open(&disks).await?;
    let groups = stored_groups(&folders)?;
    if check_is_needed(&folders, &groups, []).is_ok() {
        let backup = backup.ok_or_else(|| "there is none".to_owned());
        let recovery = Recovery { volume: &disks[0], own: &folders[0], groups: &groups, backup };
        recovery.run(world().now(), true, drop).await?;
    }
    Ok(())
}
