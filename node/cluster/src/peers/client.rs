//! Calls other nodes by their addresses.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_env::network::limits::{CONNECT_TIMEOUT, JOIN_TIMEOUT};
use quorate_env::network::{Network, error_text, explain};
use quorate_proto::catalog::Node;
use quorate_proto::peers::{JoinRequest, NodeInfoResponse, UnneededRequest};
use quorate_proto::{FeatureLevels, codec};
use tokio::time::timeout;
use tonic::Code;

use super::hello::{ADDRESS_BYTES_MAX, encode_levels};
use super::{ClusterSecret, Identity, JoinError, NodeInfo, ProofOf, lock};

const KNOWN_MEMBERS_MAX: usize = 64;

pub struct Connector {
    pub(super) network: Arc<dyn Network>,
    /// Lets nodes without a join token join the cluster.
    pub(super) secret: Option<ClusterSecret>,
    known_members: Mutex<BTreeSet<String>>,
}

async fn request_node_info(connector: &Connector, address: &str) -> Result<NodeInfoResponse, String> {
    let connection = connector.network.dial(address).await?;
    connection.peer.node_info().await.map_err(|e| error_text(&e))
}

async fn request_join(connector: &Connector, address: &str, request: JoinRequest) -> Result<Identity, JoinError> {
    let connection = connector.network.dial(address).await;
    let response = connection.map_err(JoinError::Retry)?.peer.join(request).await;
    let response = response.map_err(|status| {
        if status.code() == Code::PermissionDenied {
            JoinError::Refused(status.message().to_owned())
        } else if status.code() == Code::FailedPrecondition {
            JoinError::Removed
        } else {
            JoinError::Retry(error_text(&status))
        }
    })?;
    codec::decode(&response.identity).map_err(|e| JoinError::Retry(e.to_string()))
}

async fn ask_if_unneeded(connector: &Connector, address: &str, request: UnneededRequest) -> Result<(), String> {
    let connection = connector.network.dial(address).await?;
    let response = connection.peer.check_unneeded(request).await.map_err(|e| error_text(&e))?;
    response.needed.map_or(Ok(()), Err)
}

/// Limits a request to another node, and explains why it failed.
async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let result = timeout(limit, request).await.unwrap_or_else(|_| Err(format!("no response within {limit:?}")));
    result.map_err(|reason| explain(&reason))
}

fn decode_info(response: &NodeInfoResponse) -> Result<NodeInfo, String> {
    codec::decode(response.info.as_ref().ok_or("it is still starting")?).map_err(|e| e.to_string())
}

/// Calls nodes by address, even before this node belongs to a cluster. Opens a connection for each call.
impl Connector {
    pub fn new(network: Arc<dyn Network>, secret: Option<ClusterSecret>) -> Arc<Self> {
        Arc::new(Self { network, secret, known_members: Mutex::default() })
    }

    /// Tells a new node of a member of an existing cluster. Then it joins that cluster, and never creates one.
    pub fn add_known_member(&self, address: String) {
        let mut members = lock(&self.known_members);
        if members.len() < KNOWN_MEMBERS_MAX && (1..=ADDRESS_BYTES_MAX).contains(&address.len()) {
            members.insert(address);
        }
    }

    pub fn known_members(&self) -> BTreeSet<String> {
        lock(&self.known_members).clone()
    }

    /// Whether this node can join a cluster without a join token.
    pub fn has_secret(&self) -> bool {
        self.secret.is_some()
    }

    /// Asks a node about itself. An error explains to operators why it did not answer.
    pub async fn ask_node(&self, address: &str) -> Result<NodeInfo, String> {
        decode_info(&within(CONNECT_TIMEOUT, request_node_info(self, address)).await?)
    }

    /// The same for a node with which this one creates a cluster, or that it joins. Both need the same secret.
    pub async fn ask_initial_node(&self, address: &str) -> Result<NodeInfo, String> {
        let response = within(CONNECT_TIMEOUT, request_node_info(self, address)).await?;
        let info = decode_info(&response)?;
        if let Some(secret) = &self.secret {
            secret.verify(ProofOf::NodeInfo, response.info(), &response.proof)?;
        }
        Ok(info)
    }

    /// Asks a node about itself. `None` if it does not answer.
    pub async fn node_info(&self, address: &str) -> Option<NodeInfo> {
        let log = |reason: &String| tracing::debug!(address, %reason, "cannot get information about a node");
        self.ask_node(address).await.inspect_err(log).ok()
    }

    /// Asks the cluster of the node at `address` to add `node`. `token`: a join token, if the nodes share no secret.
    pub async fn join(
        &self,
        address: &str,
        token: Option<&str>,
        node: &Node,
        levels: FeatureLevels,
    ) -> Result<Identity, JoinError> {
        let node = codec::encode(node);
        let proof = self.secret.as_ref().map(|secret| secret.prove(ProofOf::Node, &node)).transpose();
        let proof = proof.map_err(JoinError::Retry)?.unwrap_or_default();
        let (token, levels) = (token.unwrap_or_default().to_owned(), Some(encode_levels(levels)));
        let request = JoinRequest { token, node, levels, proof };
        let result = timeout(JOIN_TIMEOUT, request_join(self, address, request)).await;
        result.unwrap_or_else(|_| Err(JoinError::Retry(format!("no response within {JOIN_TIMEOUT:?}"))))
    }

    /// Asks the node at `address` whether its cluster still needs the replicas of a removed node. An error says why, or that
    /// it did not answer.
    pub async fn check_unneeded(&self, address: &str, cluster: &str, node: u64) -> Result<(), String> {
        let request = UnneededRequest { cluster: cluster.to_owned(), node };
        within(JOIN_TIMEOUT, ask_if_unneeded(self, address, request)).await
    }
}
