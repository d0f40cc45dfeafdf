//! What an operator does to a running cluster, by the guide. Nodes are also killed in the middle of it.

use std::time::Duration;

use futures_util::future::join;
use quorate_cluster::cluster::topology::Topology;
use quorate_model::admin::{AddShardsRequest, JoinTokenRequest};
use quorate_proto::{FeatureLevels, GroupId};
use quorate_raft::groups::Groups as _;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::backups::{STORE, empty_store};
use super::{Fault, Kind};
use crate::clients::owner::operate;
use crate::invariants::{advice, backup, liveness, status};
use crate::machine::Machine;
use crate::ports::disk::Disk;
use crate::report;
use crate::world::{sleep_ms, within, world};

/// Held while a replica is missing for good. The operator never gives up a second one meanwhile.
pub(super) static REPLACING: Mutex<()> = Mutex::const_new(());
/// How long the operator waits for a healthy cluster before the work.
pub(super) const PATIENCE: Duration = Duration::from_secs(15);

/// How often a fault looks for a node that has begun to raise its groups. That covers the first elections.
const RAISE_POLLS: u32 = 400;

/// Waits a little until the cluster is healthy, and each group can lose a replica.
pub(super) async fn wait_for_redundancy() -> Option<()> {
    (world().setup.replication_factor >= 3 && world().machines.get().len() >= 3).then_some(())?;
    within(Duration::from_secs(5), liveness::is_healthy).await.ok()
}

fn has_spare_node() -> bool {
    world().machines.get().len() > usize::from(world().setup.replication_factor)
}

impl Fault {
    async fn maybe_kill(&mut self, machine: &'static Machine) {
        if self.dice.percent(40) {
            self.wait_for_activity(machine).await;
            machine.crash();
        }
    }

    /// A rolling upgrade, which may stop halfway. A cluster below the floor has to stop all nodes instead.
    pub(super) async fn upgrade(&mut self) -> Option<()> {
        (world().setup.old_release && world().cluster.get().is_some()).then_some(())?;
        if world().release.get().newest < FeatureLevels::SERVED.oldest {
            return self.upgrade_all_at_once().await;
        }
        world().release.set(FeatureLevels::SERVED);
        for machine in world().machines.get().into_iter().skip(self.dice.of(&[0, 0, 1])) {
            machine.stop().await;
            sleep(self.lasts / 4).await;
        }
        Some(())
    }

    /// The nodes then raise each group to the floor. Each node crashes once more when its catalog is raised, before or after its shards.
    async fn upgrade_all_at_once(&mut self) -> Option<()> {
        world().release.set(FeatureLevels::SERVED);
        world().machines.get().into_iter().for_each(|machine| drop(machine.crash()));
        let mut left = world().machines.get();
        for _ in 0..RAISE_POLLS {
            sleep_ms(self.dice.between(1, 20)).await;
            for machine in left
                .extract_if(.., |machine| machine.node().is_some_and(|node| node.groups.is_served(GroupId::Catalog)))
            {
                report::count("event", "CrashDuringRaise");
                drop(machine.crash());
            }
        }
        Some(())
    }

    /// Until the operator reads the status. The new zone may stay.
    pub(super) async fn change_settings(&mut self, target: &'static Machine) {
        target.has_other_settings.set(true);
        target.is_in_other_zone.set(true);
        target.stop().await;
        sleep(2 * self.lasts).await;
        status::check_other_settings(target).await;
        target.has_other_settings.set(false);
        target.is_in_other_zone.set(self.dice.percent(50));
        target.stop().await;
    }

    pub(super) async fn join(&mut self) -> Option<()> {
        (world().setup.founders > 0 && world().machines.get().len() < 9).then_some(())?;
        let machine = Machine::boot(Disk::default());
        world().machines.with(|machines| machines.push(machine));
        self.maybe_kill(machine).await;
        operate(move |operations, operator, id| async move {
            operations.create_join_token(&operator, id, JoinTokenRequest { ttl: None }).await
        })
        .await
        .ok()
    }

    pub(super) async fn drain(&mut self, target: &'static Machine) -> Option<()> {
        let groups = target.node().filter(|_| world().setup.founders > 0)?.groups;
        let node = groups.node();
        operate(move |operations, operator, id| async move { operations.drain_node(&operator, id, node).await })
            .await
            .ok()?;
        self.maybe_kill(target).await;
        join(sleep(self.lasts), timeout(self.lasts, status::check_drained_node(target))).await.1.ok();
        operate(move |operations, operator, id| async move { operations.resume_node(&operator, id, node).await })
            .await
            .ok()
    }

    /// The node hands over its replicas, and joins again as a new one.
    pub(super) async fn remove(&mut self, target: &'static Machine) -> Option<()> {
        let _replacing = REPLACING.try_lock().ok().filter(|_| has_spare_node())?;
        within(Duration::from_secs(5), liveness::is_healthy).await.ok()?;
        let node = target.node()?.groups.node();
        operate(move |operations, operator, id| async move { operations.remove_node(&operator, id, node).await })
            .await
            .ok()?;
        self.maybe_kill(target).await;
        Some(())
    }

    /// The orchestrator drops the last machine. If it is killed before it has left, the operator brings it back.
    pub(super) async fn scale_down(&mut self) -> Option<()> {
        let _replacing = REPLACING.try_lock().ok().filter(|_| has_spare_node())?;
        // That machine has joined after the founders, and may still be getting its replicas.
        within(PATIENCE, liveness::is_healthy).await.ok()?;
        let join_list = world().join_list.get();
        let machine = world().machines.with(|machines| machines.pop_if(|last| !join_list.contains(&last.number)))?;
        let stopped = timeout(self.lasts * 3, machine.stop()).await;
        let hold = machine.crash();
        if stopped.is_ok() && liveness::is_healthy().await.is_ok() {
            advice::check_is_unneeded(machine, "it has left, and the status has no problem");
            std::mem::forget(hold);
        } else {
            world().machines.with(|machines| machines.push(machine));
        }
        Some(())
    }

    pub(super) async fn add_shards(&mut self, target: &'static Machine) -> Option<()> {
        let groups = target.node()?.groups;
        let topology = Topology::read_local(&groups)
            .filter(|topology| topology.nodes.is_empty() == (world().setup.founders == 0))?;
        let from = topology.shards.unwrap_or(groups.shards().total);
        (from < 6).then_some(())?;
        let request = AddShardsRequest { add: self.dice.of(&[1, 2]) };
        operate(move |operations, operator, id| async move { operations.add_shards(&operator, id, request).await })
            .await
            .ok()?;
        self.maybe_kill(target).await;
        Some(())
    }

    /// `quorate backup now`, and a drill if it reports success.
    pub(super) async fn back_up(&mut self, target: &'static Machine) -> Option<()> {
        let _store = STORE.try_lock().ok().filter(|_| world().setup.has_backup)?;
        if self.kind == Kind::EmptyStore {
            empty_store();
        }
        join(backup::back_up_and_check(self.lasts), self.maybe_kill(target)).await.0.ok();
        Some(())
    }
}
