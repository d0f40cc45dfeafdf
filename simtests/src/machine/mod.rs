//! A simulated machine: a disk, a clock, and a supervisor that keeps a node running.

mod settings;

use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::{Handle, NodeHandle};
use quorate_proto::GroupId;
use quorate_raft::raft::{RaftGroups, ReplicaStats};
use quorate_service::api::Api;
use quorate_service::node::{Node, Readiness, prepare_to_rejoin};
use quorate_service::operations::Operations;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use crate::dice::dice;
use crate::invariants::{advice, liveness, one_cluster};
use crate::ports::disk::Disk;
use crate::ports::metrics::Metrics;
use crate::ports::services::Orchestrator;
use crate::ports::store::URL;
use crate::report;
use crate::shared::Shared;
use crate::world::{elapsed, sleep_ms};

/// As in `quorate serve`.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

static ALL: Shared<Vec<&Machine>> = Shared::new(Vec::new());

#[derive(Default)]
pub struct Machine {
    pub number: u16,
    pub disk: Disk,
    /// The machines of one site have the same `public_url`.
    pub site: Shared<usize>,
    pub backup_url: Shared<&'static str>,
    pub clock_ahead_ms: Shared<i64>,
    /// After a reboot, a node cannot tell for how long it was down.
    pub reboots: Shared<u32>,
    pub has_other_settings: Shared<bool>,
    pub is_in_other_zone: Shared<bool>,
    /// The operator is taking it out of the cluster for good, so it has no `cluster.rejoin`.
    pub is_retiring: Shared<bool>,
    /// Only while it belongs to a cluster that a restored one is replacing: its setting `cluster.join`.
    pub former_join_list: Shared<Option<Vec<u16>>>,
    /// Why its node is not running yet.
    pub waiting_for: watch::Sender<String>,
    /// The number of faults that keep it down.
    holds: Shared<u64>,
    /// With its SIGTERM.
    process: Shared<Option<(NodeHandle, Arc<Notify>)>>,
    node: Shared<Option<RunningNode>>,
}

/// What the listeners of a node offer.
#[derive(Clone)]
pub struct RunningNode {
    pub machine: &'static Machine,
    pub cluster_id: String,
    pub since: Duration,
    pub has_other_settings: bool,
    pub api: Arc<Api>,
    pub groups: Arc<RaftGroups>,
    pub readiness: Readiness,
    pub operations: Arc<Operations>,
    pub metrics: Arc<Metrics>,
    process: NodeHandle,
}

impl RunningNode {
    pub fn replica(&self, group: GroupId) -> ReplicaStats {
        let found = self.groups.all_stats().into_iter().find(|replica| replica.group == group);
        found.unwrap_or_else(|| ReplicaStats::empty(group))
    }

    /// Runs a request in the process of the node, so that it pauses and dies with it. It goes on if the caller gives up.
    pub async fn ask<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        request: impl FnOnce(Self) -> F,
    ) -> Result<T, String> {
        self.ask_within(ANSWER_TIMEOUT, request).await
    }

    pub async fn ask_within<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        limit: Duration,
        request: impl FnOnce(Self) -> F,
    ) -> Result<T, String> {
        let answer = timeout(limit, self.process.spawn(request(self.clone()))).await;
        answer.ok().and_then(Result::ok).ok_or_else(|| format!("m{} does not answer", self.machine.number))
    }
}

/// The supervisor starts no node until this is dropped.
pub struct Hold(&'static Machine);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.holds.with(|holds| *holds -= 1);
    }
}

impl Machine {
    pub fn boot(disk: Disk) -> &'static Self {
        static LAST: Shared<u16> = Shared::new(0);
        LAST.set(LAST.get() + 1);
        let machine: &Self = Box::leak(Box::new(Self { number: LAST.get(), disk, ..Self::default() }));
        machine.backup_url.set(URL);
        ALL.with(|all| all.push(machine));
        tokio::task::spawn_local(machine.supervise());
        machine
    }

    /// Of all clusters.
    pub fn all() -> Vec<&'static Self> {
        ALL.get()
    }

    pub fn node(&self) -> Option<RunningNode> {
        self.node.get()
    }

    pub fn process(&self) -> Option<NodeHandle> {
        self.process.get().map(|(process, _)| process)
    }

    /// Ends the process at once, with the loss of unflushed writes.
    pub fn crash(&'static self) -> Hold {
        if let Some((process, _)) = self.process.with(Option::take) {
            report::note(format_args!("m{} is down", self.number));
            Handle::current().resume(process.id());
            Handle::current().kill(process.id());
            self.node.set(None);
            self.disk.replace(&self.disk.copy());
        }
        self.hold()
    }

    /// Sends SIGTERM, and waits until the process has ended.
    pub async fn stop(&'static self) -> Hold {
        let hold = self.hold();
        while let Some((_, signal)) = self.process.get() {
            signal.notify_one();
            sleep_ms(100).await;
        }
        hold
    }

    pub fn hold(&'static self) -> Hold {
        self.holds.with(|holds| *holds += 1);
        Hold(self)
    }

    /// Runs a program as the process of this machine. `None`: it was killed.
    pub async fn execute<T: Send + 'static>(
        &'static self,
        program: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let process = Handle::current().create_node().build();
        report::name_process(process.id(), self.number);
        self.process.set(Some((process.clone(), Arc::default())));
        let result = process.spawn(program).await.ok();
        if self.process().is_some_and(|present| present.id() == process.id()) {
            self.crash();
        }
        result
    }

    async fn supervise(&'static self) {
        loop {
            sleep_ms(dice().between(10, 400)).await;
            if self.holds.get() == 0
                && let Some(Err(error)) = self.execute(Box::pin(self.serve())).await
            {
                report::note(format_args!("m{} exits: {error:#}", self.number));
                liveness::check_exit(self, &error);
                self.waiting_for.send_replace(format!("{error:#}"));
                sleep_ms(1000).await;
            }
        }
    }

    /// `quorate serve` with `cluster.rejoin` and `cluster.stateful_set`.
    async fn serve(&'static self) -> anyhow::Result<()> {
        let ((process, signal), metrics) = (self.process.get().expect("this process"), Arc::new(Metrics::new()));
        let has_other_settings = self.has_other_settings.get();
        let node = tokio::select! {
            biased;
            node = Node::start(self.options(process.clone()), self.ports(Arc::clone(&metrics)), &self.waiting_for) => node?,
            () = signal.notified() => return Ok(()),
        };
        report::note(format_args!("serving as node {}", node.groups.node()));
        one_cluster::check_first_level(self, node.groups.feature_level());
        if self.former_join_list.get().is_none() {
            one_cluster::check(self);
        }
        self.node.set(Some(RunningNode {
            machine: self,
            cluster_id: node.cluster_id.clone(),
            since: elapsed(),
            has_other_settings,
            api: Arc::clone(&node.api),
            groups: Arc::clone(&node.groups),
            readiness: Arc::clone(&node.readiness),
            operations: Arc::clone(&node.operations),
            metrics,
            process,
        }));
        let is_removed = tokio::select! {
            biased;
            () = signal.notified() => {
                node.groups.stop_leading().await;
                node.leave_if_dropped(&Orchestrator(self.number)).await;
                Ok(false)
            }
            error = node.failed() => Err(anyhow::anyhow!(error)),
            () = self.wait_until_rejoining(&node) => Ok(true),
        };
        timeout(STOP_TIMEOUT, node.stop(async { self.node.set(None) })).await?;
        if is_removed? {
            advice::check_can_be_lost(self, "the node has found that no other needs its data");
            prepare_to_rejoin(&self.disk)?;
        }
        Ok(())
    }

    async fn wait_until_rejoining(&self, node: &Node) {
        node.wait_until_unneeded().await;
        if self.is_retiring.get() {
            std::future::pending::<()>().await;
        }
    }
}
