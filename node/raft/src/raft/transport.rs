//! How replicas call their peers. `quorate_cluster::peers` implements [`Transport`].

use std::future::Future;

use futures_util::future::BoxFuture;
use quorate_proto::{GroupId, codec};

use super::message::{LeaderRequest, Request, Response};

/// A request to a peer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no valid response from node {peer}: {why}")]
pub struct PeerCallError {
    pub peer: u64,
    /// Whether the peer may have processed the request.
    pub may_have_run: bool,
    pub why: String,
}

/// A request and its response never wait for those of another lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Heartbeats, votes, and other small requests without users' data.
    Control,
    /// Appends, snapshots, and the requests that must stay in order with them.
    Log,
    /// Forwarded calls, queries and proposals. They can overtake each other, and the transport may repeat them.
    Calls,
}

impl Lane {
    /// A heartbeat looks like any other append, so its sender chooses the lane.
    pub(super) fn of(request: &Request) -> Self {
        match request {
            Request::AppendEntries(_)
            | Request::TermMarks { .. }
            | Request::TransferLeader(_)
            | Request::SnapshotChunk { .. }
            | Request::SnapshotProgress(_)
            | Request::InstallSnapshot { .. } => Self::Log,
            Request::Api(_) | Request::Leader(LeaderRequest::Propose(_)) => Self::Calls,
            Request::Vote(_)
            | Request::PreVote(_)
            | Request::Leader(LeaderRequest::ReadIndex | LeaderRequest::Members)
            | Request::AcceptsLeadership
            | Request::Acknowledged { .. }
            | Request::AwaitApplied(_)
            | Request::Digest(_)
            | Request::Status
            | Request::Details
            | Request::Authority
            | Request::BackUp
            | Request::Scrubs => Self::Control,
        }
    }
}

/// Sends requests to the same group on other nodes. The receiver passes them to
/// [`RaftGroups::serve`](super::RaftGroups::serve). There is no need for a time-out: callers have one.
///
/// A transport without queues needs no lanes, and implements only [`Self::call`].
pub trait Transport: Send + Sync + 'static {
    /// Sends a request in the lane [`Lane::Calls`].
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>>;

    /// Appends to one group of a peer must arrive in the order of the calls, not in the order in which the futures are
    /// polled: queue the request before this returns.
    fn call_in(
        &self,
        _lane: Lane,
        peer: u64,
        group: GroupId,
        request: Vec<u8>,
    ) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        self.call(peer, group, request)
    }

    /// The size of the requests in the lane [`Lane::Log`] that a peer has not answered yet.
    fn pending_log_bytes(&self, _peer: u64) -> usize {
        0
    }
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

/// Calls a peer in the lane of the request. Like [`Transport::call_in`], this queues the request before it returns.
pub(super) fn call_peer(
    transport: &dyn Transport,
    peer: u64,
    group: GroupId,
    request: &Request,
) -> impl Future<Output = Result<Response, PeerCallError>> + Send + use<> {
    call_peer_in(Lane::of(request), transport, peer, group, request)
}

pub(super) fn call_peer_in(
    lane: Lane,
    transport: &dyn Transport,
    peer: u64,
    group: GroupId,
    request: &Request,
) -> impl Future<Output = Result<Response, PeerCallError>> + Send + use<> {
    let response = transport.call_in(lane, peer, group, codec::encode(request));
    async move {
        let invalid = |e| PeerCallError { peer, may_have_run: true, why: format!("invalid response: {e}") };
        codec::decode(&response.await?).map_err(invalid)
    }
}
