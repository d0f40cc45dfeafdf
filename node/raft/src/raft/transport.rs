//! How replicas call their peers. `quorate_cluster::peers` implements [`Transport`].

use std::future::Future;

use futures_util::future::BoxFuture;
use quorate_proto::{GroupId, codec};

use super::message::{Request, Response};

/// A request to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no valid response from node {peer}: {why}")]
pub struct PeerCallError {
    pub peer: u64,
    /// Whether the peer may have processed the request.
    pub may_have_run: bool,
    pub why: String,
}

/// Sends requests to the same group on other nodes. The receiver passes them to
/// [`RaftGroups::serve`](super::RaftGroups::serve).
pub trait Transport: Send + Sync + 'static {
    /// Requests to one group of a peer must arrive in the order of the calls, not in the order in which the futures are
    /// polled: queue the request before this returns. There is no need for a time-out: callers have one.
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>>;
}

#[derive(Clone, Copy, Debug)]
pub struct NoPeers;

impl Transport for NoPeers {
    fn call(&self, peer: u64, _: GroupId, _: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        Box::pin(
            async move { Err(PeerCallError { peer, may_have_run: false, why: "this node has no peers".to_owned() }) },
        )
    }
}

/// Calls a peer. Like [`Transport::call`], this queues the request before it returns.
pub(super) fn call_peer(
    transport: &dyn Transport,
    peer: u64,
    group: GroupId,
    request: &Request,
) -> impl Future<Output = Result<Response, PeerCallError>> + Send + use<> {
    let response = transport.call(peer, group, codec::encode(request));
    async move {
        let invalid = |e| PeerCallError { peer, may_have_run: true, why: format!("invalid response: {e}") };
        codec::decode(&response.await?).map_err(invalid)
    }
}
