//! One of several clusters that descend from each other through a backup.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_model::admin::BlockerStatus;
use quorate_proto::catalog::ChangeId;
use quorate_service::backup::{RestoreOptions, RestoredNode, Storage};
use quorate_service::operations::{OperationError, Operations, ServerOperator};
use serde_json::Value;

use crate::clients::call::Call;
use crate::clients::owner::change_id;
use crate::clients::{OPERATOR, caller};
use crate::dice::dice;
use crate::faults::disasters;
use crate::invariants::liveness;
use crate::machine::{Hold, Machine, RunningNode};
use crate::ports::disk::Disk;
use crate::ports::network::address;
use crate::ports::store::{Bucket, opener, seal};
use crate::report;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

/// As in the command line.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Debug)]
pub struct Backup {
    pub url: &'static str,
    pub cluster: String,
    /// It can be restored to this time, or a later one.
    pub since: Timestamp,
}

impl Backup {
    fn storage(&self, machine: u16) -> Storage {
        let bucket = Arc::new(Bucket { machine, url: self.url });
        Storage::new(bucket, seal(), self.cluster.clone()).with_url(self.url).with_opener(opener(machine))
    }

    /// For its end, or for any time since its beginning.
    pub fn any_options(&self, end: Timestamp) -> RestoreOptions {
        let any_time = dice().between(self.since.0.unsigned_abs(), end.max(self.since).0.unsigned_abs());
        RestoreOptions {
            at: dice().percent(70).then_some(Timestamp(any_time.cast_signed())),
            accept_data_loss: true,
            keeps_protections: dice().percent(80),
            ..RestoreOptions::latest(world().now())
        }
    }
}

#[derive(Default)]
pub struct Cluster {
    pub number: usize,
    pub machines: Vec<&'static Machine>,
    pub is_given_up: Shared<bool>,
    /// While it is switched off.
    holds: Shared<Vec<Hold>>,
}

impl Cluster {
    /// `url` is its `backup.url`.
    pub fn boot(url: &'static str) -> &'static Self {
        let cluster = Self::on((0..world().setup.nodes).map(|_| Machine::boot(Disk::default())).collect());
        for machine in &cluster.machines {
            machine.site.set(cluster.number);
            machine.backup_url.set(url);
        }
        cluster
    }

    fn on(machines: Vec<&'static Machine>) -> &'static Self {
        static NEXT: Shared<usize> = Shared::new(0);
        let cluster: &Self = Box::leak(Box::new(Self { number: NEXT.get(), machines, ..Self::default() }));
        NEXT.set(cluster.number + 1);
        cluster.attend();
        cluster
    }

    /// The operator's commands go to this cluster from now on.
    pub fn attend(&self) {
        world().join_list.set(self.machines.iter().map(|machine| machine.number).collect());
        world().machines.set(self.machines.clone());
        world().cluster.set(None);
    }

    pub fn url(&self) -> &'static str {
        self.machines[0].backup_url.get()
    }

    pub fn nodes(&self) -> Vec<RunningNode> {
        self.machines.iter().filter(|_| !self.is_given_up.get()).filter_map(|machine| machine.node()).collect()
    }

    pub async fn send(&self, call: &'static Call) -> Option<&'static Value> {
        call.send_to(|| self.nodes()).await
    }

    /// One attempt at any node.
    pub async fn operate<T, F>(
        &self,
        operation: impl FnOnce(Arc<Operations>, ServerOperator, ChangeId) -> F,
    ) -> Result<T, String>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, OperationError>> + Send + 'static,
    {
        let node = dice().any(&self.nodes()).ok_or("no node runs")?;
        let operator =
            node.operations.server_operator(&Arc::new(caller(OPERATOR))).map_err(|refusal| refusal.message)?;
        match node.ask_within(COMMAND_TIMEOUT, |node| operation(node.operations, operator, change_id())).await? {
            Err(OperationError::Refused(refusal)) => Err(refusal.message),
            result => result.map_err(|error| format!("{error:?}")),
        }
    }

    pub async fn blockers(&self) -> Result<Vec<BlockerStatus>, String> {
        self.operate(|operations, _, _| async move { Ok((operations.status)().await.blockers) }).await
    }

    /// From the stores and from other clusters. Mostly it goes on running, and still answers its clients.
    pub fn cut_off(&self) {
        let crashes = dice().percent(25);
        report::note(format_args!("FAULT cluster {} is cut off; it crashes: {crashes}", self.number));
        // Without its node, a machine that can be reached refuses connections.
        let is_silent = !crashes || dice().percent(50);
        for machine in &self.machines {
            world().services.cut_off.with(|machines| machines.extend(is_silent.then_some(machine.number)));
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

    pub fn give_up(&self) {
        self.is_given_up.set(true);
        self.holds.set(self.machines.iter().map(|machine| machine.crash()).collect());
    }

    /// One node after another gets this `backup.url`.
    pub async fn restart_with(&self, url: &'static str) {
        for machine in self.machines.iter().copied() {
            let hold = machine.stop().await;
            report::note(format_args!("m{} gets the backup.url {url}", machine.number));
            machine.backup_url.set(url);
            drop(hold);
            liveness::wait_until(async || machine.node().map(drop).ok_or_else(|| "the node does not start".to_owned()))
                .await;
            sleep_ms(dice().between(500, 4000)).await;
        }
    }

    /// Starts its successor with the `backup.url` `url`. `options` gets the end of the backup. A failed restore is repeated.
    pub async fn restore(
        &self,
        source: &Backup,
        url: &'static str,
        options: impl Fn(Timestamp) -> RestoreOptions,
    ) -> &'static Self {
        let setup = &world().setup;
        for machine in &self.machines {
            machine.former_join_list.set(Some(world().join_list.get()));
        }
        let new = Self::boot(url);
        let _holds: Vec<_> = new.machines.iter().map(|machine| machine.hold()).collect();
        let first = new.machines[0];
        liveness::wait_until(async || {
            let storage = source.storage(first.number);
            let progress = storage.progress().await.map_err(|error| error.to_string())?;
            let options = options(progress.iter().map(|group| group.through).min().unwrap_or_default());
            report::note(format_args!("RESTORE of cluster {} for {url} from {source:?} with {options:?}", new.number));
            let member = RestoredNode::Member {
                address: address(first.number),
                zone: Some(first.zone()),
                replication_factor: setup.replication_factor,
            };
            let node = if setup.founders == 0 { RestoredNode::Single { shards: None } } else { member };
            let restore = async move { node.restore(&first.disk, &storage, options, |_| ()).await.map(drop) };
            first.execute(restore).await.ok_or("it was killed")?.map_err(|error| format!("{error:#}"))
        })
        .await;
        new
    }

    /// Only the folder of one node is left, and it lacks the last seconds. The new cluster gets the same machines.
    pub async fn recover(&self, backup: &Backup) -> &'static Self {
        let first = self.machines[0];
        let folder = first.disk.copy();
        sleep_ms(dice().between(0, 4000)).await;
        self.give_up();
        for machine in &self.machines {
            machine.disk.replace(&Disk::default());
        }
        first.disk.replace(&folder);
        let new = Self::on(self.machines.clone());
        report::note(format_args!("RECOVERY of cluster {}", new.number));
        let recovery = disasters::recover(vec![first.disk.clone()], Some(backup.storage(first.number)));
        liveness::check_succeeded(first.execute(recovery).await);
        self.holds.set(Vec::new());
        new
    }
}
