//! One of several clusters that descend from each other through a backup.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_service::backup::{RestoreOptions, RestoredNode, Storage};
use serde_json::Value;

use crate::clients::call::Call;
use crate::clients::owner::operate;
use crate::dice::dice;
use crate::invariants::liveness;
use crate::machine::{Hold, Machine, RunningNode};
use crate::ports::disk::Disk;
use crate::ports::network::address;
use crate::ports::store::{Bucket, URL, seal};
use crate::report;
use crate::shared::Shared;
use crate::world::world;

pub struct Cluster {
    pub number: usize,
    pub machines: Vec<&'static Machine>,
    /// While it is switched off.
    holds: Shared<Vec<Hold>>,
}

impl Cluster {
    /// The operator's commands go to the last one.
    pub fn boot(number: usize) -> &'static Self {
        let machines: Vec<_> = (0..world().setup.nodes).map(|_| Machine::boot(Disk::default())).collect();
        world().join_list.set(machines.iter().map(|machine| machine.number).collect());
        world().machines.set(machines.clone());
        world().cluster.set(None);
        Box::leak(Box::new(Self { number, machines, holds: Shared::default() }))
    }

    fn nodes(&self) -> Vec<RunningNode> {
        self.machines.iter().filter_map(|machine| machine.node()).collect()
    }

    pub async fn send(&self, call: &'static Call) -> Option<&'static Value> {
        call.send_to(|| self.nodes()).await
    }

    /// Mostly it goes on running, and still answers its clients.
    pub fn cut_off(&self) {
        let crashes = dice().percent(25);
        report::note(format_args!("FAULT cluster {} loses the store; it crashes: {crashes}", self.number));
        for machine in &self.machines {
            world().services.cut_off.with(|machines| machines.insert(machine.number));
            self.holds.with(|holds| holds.extend(crashes.then(|| machine.crash())));
        }
    }

    pub fn bring_back(&self) {
        report::note(format_args!("FAULT cluster {} comes back", self.number));
        self.holds.set(Vec::new());
        for machine in &self.machines {
            world().services.cut_off.with(|machines| machines.remove(&machine.number));
        }
    }

    /// Starts its successor from the backup of the cluster with the id `source`. `options` gets the end of that backup.
    pub async fn restore(&self, source: &str, options: impl FnOnce(Timestamp) -> RestoreOptions) -> &'static Self {
        let setup = &world().setup;
        for machine in &self.machines {
            machine.former_join_list.set(Some(world().join_list.get()));
        }
        let new = Self::boot(self.number + 1);
        let _holds: Vec<_> = new.machines.iter().map(|machine| machine.hold()).collect();
        let first = new.machines[0];
        let storage = Storage::new(Arc::new(Bucket(first.number)), seal(), source.to_owned()).with_url(URL);
        let end = storage.progress().await.expect("a store that works").iter().map(|group| group.through).min();
        let options = options(end.unwrap_or_default());
        report::note(format_args!("cluster {} is restored from {source} with {options:?}", new.number));
        let member = RestoredNode::Member {
            address: address(first.number),
            zone: Some(first.zone()),
            replication_factor: setup.replication_factor,
        };
        let node = if setup.founders == 0 { RestoredNode::Single { shards: None } } else { member };
        let restore = async move { node.restore(&first.disk, &storage, options, |_| ()).await.map(drop) };
        liveness::check_succeeded(first.execute(restore).await);
        new
    }

    /// The operator tries it while this cluster may run. If it is refused, she gives up its last writes.
    pub async fn release_successor(&self) {
        let resume =
            || operate(|operations, operator, id| async move { operations.resume_deletion(&operator, id).await });
        if resume().await.is_ok() {
            return;
        }
        self.cut_off();
        liveness::wait_until(async || {
            // It is refused if a release without an answer has succeeded.
            let _ = operate(|operations, operator, id| async move { operations.take_over(&operator, id).await }).await;
            resume().await
        })
        .await;
    }
}
