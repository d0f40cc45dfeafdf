//! Stops a node, or takes it out of the cluster for good.

use std::time::Duration;

use quorate_cluster::cluster::leaving::{Removal, check_this_node_is_replaceable, remove_this_node};
use quorate_env::pod_set::PodSet;
use quorate_env::volume::{Store, Volume};
use quorate_proto::{Code, Refusal};

use super::Node;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

const STORE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

impl Node {
    /// Waits until the store has failed or a job keeps panicking, and returns the reason. Then the node must be restarted. A damaged
    /// member of a cluster goes on, since a restart would not repair it.
    pub async fn failed(&self) -> String {
        loop {
            let health = self.groups.store_health();
            if let Some(reason) = health.failure.filter(|_| health.damage.is_none() || self.cluster.is_none()) {
                return format!("the store failed; restart the node: {reason}");
            }
            if let Some(job) = self.runner.broken_job() {
                return format!(
                    "the background job {job} keeps panicking; restart the node, and report the panic in its log"
                );
            }
            tokio::time::sleep(STORE_CHECK_INTERVAL).await;
        }
    }

    /// Leaves the cluster if the set no longer has this node.
    pub async fn leave_if_dropped(&self, set: &dyn PodSet) {
        match set.dropped_this_pod().await {
            Ok(false) => {}
            Ok(true) => {
                tracing::info!(
                    stateful_set = set.name(),
                    "the StatefulSet became smaller: leaving the cluster for good"
                );
                if let Err(reason) = self.leave().await {
                    tracing::warn!(%reason, "this node stays a member of the cluster, and only stops");
                }
            }
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(error, "cannot ask the Kubernetes API whether this node leaves for good; it only stops");
            }
        }
    }

    /// Removes this node from the cluster. Returns once other nodes have its replicas, or with the reason why it stays a member.
    /// Until then, the node must continue to run.
    pub async fn leave(&self) -> Result<(), String> {
        let Some(cluster) = &self.cluster else { return Err("it is a single node".to_owned()) };
        let mut progress = ReasonLogger::default();
        loop {
            match remove_this_node(&self.groups).await {
                Ok(()) => break,
                Err(Refusal { code: Code::Retry, message, .. }) => {
                    progress.wait("cannot leave the cluster yet", message).await;
                }
                Err(refusal) => return Err(refusal.message),
            }
        }
        tracing::info!("left the cluster; other nodes are taking over the replicas of this one");
        while let Err(reason) = cluster.member.ask_if_unneeded().await {
            progress.wait("waiting to stop: other nodes still need the replicas of this one", reason).await;
        }
        tracing::info!("other nodes have all replicas of this one");
        Ok(())
    }

    /// Waits until this node has been removed from the cluster or is damaged, and no other node needs its data. The caller then lets
    /// it join again, so this never returns after a final removal.
    pub async fn wait_until_unneeded(&self) {
        let Some(cluster) = &self.cluster else { return std::future::pending().await };
        self.groups.announce_rejoin();
        let mut progress = ReasonLogger::default();
        loop {
            if self.groups.has_diverged() {
                progress.wait("this node keeps its data", "it has writes that the others lack".to_owned()).await;
            } else if self.groups.is_refused() {
                let reason = match cluster.member.ask_if_unneeded().await {
                    Ok(Removal::MayRejoin) => return,
                    Ok(Removal::Final) => {
                        tracing::warn!("the removal of this node is final, so it does not join again; stop it");
                        return std::future::pending().await;
                    }
                    Err(reason) => reason,
                };
                progress.wait("this node was removed from the cluster, but its data is still needed", reason).await;
            } else if self.groups.store_health().damage.is_some() && self.groups.health().unavailable.is_some() {
                let Err(reason) = check_this_node_is_replaceable(&self.groups).await else { return };
                progress.wait("this node is damaged, but its data is still needed", reason).await;
            } else {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Lets other nodes lead, waits for `finish_calls`, and closes the store.
    pub async fn stop(self, finish_calls: impl Future<Output = ()>) {
        self.groups.stop_leading().await;
        self.stop.cancel();
        finish_calls.await;
        for task in self.tasks {
            if let Err(error) = task.await {
                tracing::error!(%error, "a task of the node failed");
            }
        }
        self.groups.shutdown().await;
        if let Some(cluster) = self.cluster {
            cluster.close().await;
        }
    }
}

/// After [`Node::wait_until_unneeded`] and [`Node::stop`]: lets the next start join the cluster as a new node. The data stays until
/// it has joined.
pub fn prepare_to_rejoin(volume: &dyn Volume) -> anyhow::Result<()> {
    tracing::warn!("this node was removed or is damaged, and no other node needs its data: joining as a new node");
    volume.delete(Store::SetAside)?;
    volume.rename(Store::Current, Store::SetAside)
}

/// Logs each new reason once.
#[derive(Default)]
struct ReasonLogger(String);

impl ReasonLogger {
    async fn wait(&mut self, what: &str, reason: String) {
        if self.0 != reason {
            tracing::info!(%reason, "{what}");
            self.0 = reason;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
