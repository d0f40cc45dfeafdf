//! Calls other nodes by their addresses.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use quorate_env::network::limits::{CONNECT_TIMEOUT, JOIN_TIMEOUT};
use quorate_env::network::{Connection, Endpoint, Network, error_text, explain};
use quorate_proto::catalog::Node;
use quorate_proto::peers::{JoinRequest, NodeInfoResponse, UnneededRequest};
use quorate_proto::released_texts::SLOW_LOOKUP;
use quorate_proto::{FeatureLevels, codec};
use tokio::time::timeout;
use tonic::Code;

use super::hello::{ADDRESS_BYTES_MAX, encode_levels};
use super::{ClusterSecret, Identity, JoinError, NodeInfo, ProofOf, lock};

/// How many IP addresses of one name are used.
const ENDPOINTS_MAX: usize = 64;
const KNOWN_MEMBERS_MAX: usize = 64;

pub struct Connector {
    pub(super) network: Arc<dyn Network>,
    /// Lets nodes without a join token join the cluster.
    pub(super) secret: Option<ClusterSecret>,
    known_members: Mutex<BTreeSet<String>>,
}

/// Runs all attempts at once. Returns the first success, or the last error.
pub(super) async fn first_success<T>(
    attempts: impl IntoIterator<Item = impl Future<Output = Result<T, String>>>,
) -> Result<T, String> {
    let attempts: Vec<_> = attempts.into_iter().map(Box::pin).collect();
    if attempts.is_empty() {
        return Err("it has no address".to_owned());
    }
    select_ok(attempts).await.map(|(success, _others)| success)
}

async fn request_node_info(connector: &Connector, endpoint: &Endpoint) -> Result<NodeInfoResponse, String> {
    let connection = connector.network.dial(endpoint).await?;
    connection.peer.node_info().await.map_err(|e| error_text(&e))
}

async fn request_join(connector: &Connector, address: &str, request: JoinRequest) -> Result<Identity, JoinError> {
    let connection = connector.dial_any(address).await;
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
    let connection = connector.dial_any(address).await?;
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

type NodeAnswer = (SocketAddr, Result<NodeInfoResponse, String>);

/// Leaves out the silent IP addresses of a name that belong to a node that has answered at another one. That is the case if the name is
/// that node's own, or if nothing has answered in their IP version. Any other silent address may be a further node.
fn without_aliases(address: &str, mut answers: Vec<NodeAnswer>) -> Vec<NodeAnswer> {
    let successes = answers.iter().filter_map(|(socket, answer)| Some((socket, answer.as_ref().ok()?)));
    let (mut versions, mut is_own_name) = (BTreeSet::new(), false);
    for (socket, response) in successes {
        versions.insert(socket.is_ipv4());
        is_own_name |= decode_info(response).is_ok_and(|info| info.node.address == address);
    }
    if versions.is_empty() {
        answers.truncate(1);
    } else {
        answers.retain(|(socket, answer)| answer.is_ok() || (!is_own_name && versions.contains(&socket.is_ipv4())));
    }
    answers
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

    pub(super) async fn resolve(&self, address: &str) -> Result<Vec<Endpoint>, String> {
        let sockets = timeout(CONNECT_TIMEOUT, self.network.resolve(address)).await;
        let sockets = sockets.map_err(|_| format!("{SLOW_LOOKUP} within {CONNECT_TIMEOUT:?}"))??;
        let endpoint = |socket| Endpoint { address: address.to_owned(), socket };
        Ok(sockets.into_iter().take(ENDPOINTS_MAX).map(endpoint).collect())
    }

    pub(super) async fn dial(&self, endpoint: &Endpoint) -> Result<Connection, String> {
        let connection = timeout(CONNECT_TIMEOUT, self.network.dial(endpoint)).await;
        connection.map_err(|_| format!("no connection within {CONNECT_TIMEOUT:?}"))?
    }

    async fn dial_any(&self, address: &str) -> Result<Connection, String> {
        let endpoints = self.resolve(address).await?;
        first_success(endpoints.iter().map(|endpoint| self.dial(endpoint))).await
    }

    /// Asks a node about itself. An error explains to operators why it did not answer.
    pub async fn ask_node(&self, address: &str) -> Result<NodeInfo, String> {
        let endpoints = self.resolve(address).await.map_err(|reason| explain(&reason))?;
        let asked = endpoints.iter().map(|endpoint| within(CONNECT_TIMEOUT, request_node_info(self, endpoint)));
        decode_info(&first_success(asked).await?)
    }

    /// Asks each node behind an address about itself: a name can have the IP addresses of several nodes.
    async fn ask_each(&self, address: &str) -> Vec<Result<NodeInfoResponse, String>> {
        let endpoints = match self.resolve(address).await {
            Ok(endpoints) => endpoints,
            Err(reason) => return vec![Err(explain(&reason))],
        };
        let ask = async |endpoint: &Endpoint| {
            (endpoint.socket, within(CONNECT_TIMEOUT, request_node_info(self, endpoint)).await)
        };
        let answers = without_aliases(address, join_all(endpoints.iter().map(ask)).await);
        let is_shared = answers.len() > 1;
        let name_socket = |(socket, answer): NodeAnswer| {
            answer.map_err(|reason| if is_shared { format!("at {socket}: {reason}") } else { reason })
        };
        answers.into_iter().map(name_socket).collect()
    }

    /// Asks the nodes with which this one creates a cluster, or that it joins, for their state. All need the same secret.
    pub async fn ask_initial_nodes(&self, address: &str) -> Vec<Result<NodeInfo, String>> {
        let verify = |response: NodeInfoResponse| {
            let info = decode_info(&response)?;
            if let Some(secret) = &self.secret {
                secret.verify(ProofOf::NodeInfo, response.info(), &response.proof)?;
            }
            Ok(info)
        };
        self.ask_each(address).await.into_iter().map(|answer| answer.and_then(verify)).collect()
    }

    /// The nodes behind an address that answer.
    pub async fn nodes_at(&self, address: &str) -> Vec<NodeInfo> {
        let log = |reason: &String| tracing::debug!(address, %reason, "cannot get information about a node");
        let answers = self.ask_each(address).await.into_iter();
        answers.filter_map(|answer| answer.and_then(|response| decode_info(&response)).inspect_err(log).ok()).collect()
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
