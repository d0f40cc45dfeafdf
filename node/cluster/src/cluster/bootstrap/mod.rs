//! Makes a node a member of a cluster: it keeps the identity in its data folder, creates a cluster with other new nodes, or joins
//! an existing one.
//!
//! `agreement` decides the next step. This module asks the other nodes and carries the steps out.

mod agreement;
#[cfg(test)]
mod agreement_tests;
mod identity;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use quorate_env::engine::{Engine, EngineError};
use quorate_env::network::limits::BACKOFF_MAX;
use quorate_env::repeated_messages::RepeatedMessages;
use quorate_proto::FeatureLevels;
use quorate_proto::catalog::Node;
use tokio::sync::watch;

use crate::peers::Connector;

pub use crate::peers::{BootstrapStage, Identity, InstanceId, JoinError, NodeInfo};
use agreement::{Answers, BootstrapStep, ClusterProposal, next_step};
use identity::BootstrapRecord;
pub use identity::{create_restored_cluster, is_cluster_node, leave_for_new_cluster, load_identity, renumber};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The members of a cluster call each of its addresses within this time.
const CALLERS_WAIT: Duration = BACKOFF_MAX.saturating_add(Duration::from_secs(1));

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BootstrapSettings {
    /// Host and port where other nodes reach this one.
    pub address: String,
    /// Addresses of the other nodes. May include this node's own.
    pub join: Vec<String>,
    /// Number of initial nodes, including this one.
    pub expect: u16,
    pub shards: u16,
    /// Number of replicas of each shard of a new cluster.
    pub replication_factor: u16,
    /// The node's failure domain.
    pub zone: Option<String>,
    /// Allows this node to join an existing cluster. With it, the node never creates one.
    pub join_token: Option<String>,
    /// A node that has not answered for this time is removed from the cluster. `None`: never.
    pub dead_node_remove_after: Option<Duration>,
    /// Shards are added once the cluster has had the same nodes for this time.
    pub add_shards_after: Duration,
    pub levels: FeatureLevels,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error("the data folder is damaged: {0}")]
    Damaged(String),
    #[error("{0}")]
    Failed(String),
    #[error(
        "the data folder belongs to a single node, which cannot become part of a cluster. To move its data to a cluster: start it \
         without cluster settings and with the setting backup, run quorate backup now, and stop it. Then run quorate restore with the \
         cluster settings and an empty data_dir. See docs/operators/cluster.md#from-a-single-node"
    )]
    SingleNode,
}

/// Returns once the node belongs to a cluster. Until then, it tells other nodes its progress through `info`, and operators through
/// `waiting_for`. It creates no cluster while `objection` returns a reason.
pub async fn join_or_create_cluster<F: Future<Output = Option<String>>>(
    engine: &dyn Engine,
    connector: &Connector,
    settings: &BootstrapSettings,
    objection: impl Fn() -> F,
    info: &watch::Sender<Option<NodeInfo>>,
    waiting_for: &watch::Sender<String>,
) -> Result<Identity, BootstrapError> {
    let new_cluster = settings.join_token.is_none().then(random_id);
    // With these settings, the replacements of the initial nodes look like the nodes of a new cluster.
    let may_be_replacement = settings.expect == 1 || connector.has_secret();
    let start = Instant::now();
    let (mut record, mut joins, logged) = (BootstrapRecord::load(engine)?, 0, RepeatedMessages::default());
    loop {
        // Other nodes must not see anything that could be lost in a crash.
        record.save(engine).await?;
        let node = Node { address: settings.address.clone(), instance: record.instance, zone: settings.zone.clone() };
        let BootstrapSettings { expect, shards, replication_factor, levels, .. } = *settings;
        let this = NodeInfo { node, expect, shards, replication_factor, levels, stage: record.stage() };
        info.send_replace(Some(this.clone()));
        if let Some(identity) = record.identity {
            return Ok(identity);
        }
        // Repeats until this node's stage changes.
        loop {
            let others = ask_other_nodes(connector, settings, &this).await;
            let step = next_step(&this, &others, new_cluster);
            // Also the nodes that wait for a proposal ask, so that each explains why there is none.
            let is_creating = matches!(step, BootstrapStep::Accept(_) | BootstrapStep::Wait(_))
                && record.accepted.is_none()
                && new_cluster.is_some()
                && connector.known_members().is_empty()
                && others.missing.is_empty();
            let objection = if is_creating { objection().await } else { None };
            let members = connector.known_members();
            let reason = match objection.map_or(step, BootstrapStep::Wait) {
                BootstrapStep::Accept(_) | BootstrapStep::Fail(_) | BootstrapStep::Wait(_)
                    if record.accepted.is_none() && new_cluster.is_some() && !members.is_empty() =>
                {
                    format!(
                        "waiting to join the existing cluster of {members:?}, but none of them answers as a member; start one, or add a member to cluster.join"
                    )
                }
                BootstrapStep::Accept(_) if may_be_replacement && start.elapsed() < CALLERS_WAIT => {
                    "waiting for calls of an existing cluster before creating one".to_owned()
                }
                BootstrapStep::Accept(proposal) => {
                    record.accepted = Some(proposal);
                    break;
                }
                BootstrapStep::Create(proposal) => {
                    record.identity = Some(initial_identity(proposal, &this.node.instance)?);
                    break;
                }
                BootstrapStep::Join(members) => {
                    // Each attempt asks the next member: one that is cut off from the others, or was removed, cannot add nodes.
                    let address = &members[joins % members.len()];
                    joins += 1;
                    match join(connector, settings, address, &this.node).await {
                        Ok(identity) => {
                            record.identity = Some(identity);
                            break;
                        }
                        Err(JoinError::Retry(reason)) => reason,
                        Err(JoinError::Removed) => {
                            // It has not started its groups, so it has no data that anyone needs.
                            record.instance = random_id();
                            break;
                        }
                        Err(JoinError::Refused(reason)) => return Err(BootstrapError::Failed(reason)),
                    }
                }
                BootstrapStep::Wait(reason) => reason,
                BootstrapStep::Fail(reason) => return Err(BootstrapError::Failed(reason)),
            };
            if logged.is_new(&reason) {
                tracing::info!(%reason, "waiting for the cluster");
            }
            waiting_for.send_replace(reason);
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns a random id for a new cluster or data folder.
pub(super) fn random_id() -> [u8; 16] {
    let mut bytes = [0; 16];
    quorate_env::random::fill(&mut bytes).expect("the system has random bytes");
    uuid::Builder::from_random_bytes(bytes).into_uuid().into_bytes()
}

fn initial_identity(proposal: ClusterProposal, instance: &InstanceId) -> Result<Identity, BootstrapError> {
    let node = proposal.node_number(instance);
    let node = node.ok_or_else(|| BootstrapError::Damaged("it accepted a cluster without this node".to_owned()))?;
    tracing::info!(node, nodes = proposal.nodes.len(), "created the cluster");
    let ClusterProposal { cluster, shards, replication_factor, nodes } = proposal;
    Ok(Identity { cluster, node, shards, replication_factor, is_initial: true, nodes: (1..).zip(nodes).collect() })
}

/// Joins an existing cluster through the node at `address`.
async fn join(
    connector: &Connector,
    settings: &BootstrapSettings,
    address: &str,
    node: &Node,
) -> Result<Identity, JoinError> {
    if settings.join_token.is_none() && !connector.has_secret() {
        return Err(JoinError::Refused(format!(
            "{address} already belongs to a cluster, but the data folder of this node is empty. To join the cluster as a new node, \
             set cluster.secret_file on all nodes, or cluster.join_token_file on this one (see quorate cluster join-token)."
        )));
    }
    let joined = connector.join(address, settings.join_token.as_deref(), node, settings.levels).await;
    let identity = joined.map_err(|error| match error {
        JoinError::Refused(reason) => JoinError::Refused(format!("{address} refused to add this node: {reason}")),
        JoinError::Retry(reason) => JoinError::Retry(format!("waiting for {address} to add this node: {reason}")),
        JoinError::Removed => JoinError::Removed,
    })?;
    tracing::info!(node = identity.node, %address, "joined the cluster");
    Ok(identity)
}

async fn ask_other_nodes(connector: &Connector, settings: &BootstrapSettings, this: &NodeInfo) -> Answers {
    // A join token goes only to the addresses in the settings.
    let mut members = connector.known_members();
    members.retain(|member| settings.join_token.is_none() && !settings.join.contains(member));
    let (own, addresses): (Vec<_>, Vec<_>) =
        settings.join.iter().chain(&members).partition(|address| **address == settings.address);
    let asked = addresses.into_iter().map(async |address| (address, connector.ask_initial_nodes(address).await));
    let (answers, mut includes_this) = (join_all(asked).await, !own.is_empty());
    // Two addresses can lead to the same node.
    let (mut nodes, mut missing) = (BTreeMap::new(), Vec::new());
    for (address, answers) in answers {
        for answer in answers {
            match answer {
                Ok(other) if other.node.instance == this.node.instance => includes_this = true,
                Ok(other) => drop(nodes.insert(other.node.instance, other)),
                Err(reason) => missing.push((address.clone(), reason)),
            }
        }
    }
    Answers { nodes: nodes.into_values().collect(), missing, includes_this }
}
