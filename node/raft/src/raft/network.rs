//! The network of openraft: sends its requests to the peers of a group.
//!
//! Appends are pipelined: several are on their way to a follower at once. A follower accepts an append only if it
//! continues its log, so they must arrive in order: [`Transport`] keeps the order, and [`RaftGroups::serve`] passes
//! each append to openraft before the next. A heartbeat continues only the acknowledged log, so it may overtake them.
//!
//! [`RaftGroups::serve`]: super::RaftGroups::serve

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select, try_join};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, Stream, StreamExt, TryFutureExt as _};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use quorate_env::engine::Engine;
use quorate_proto::GroupId;
use tokio::time::Instant;

use super::lost_entries::SenderMetrics;
use super::message::{Request, Response};
use super::snapshot::SnapshotData;
use super::state_machine::GroupShared;
use super::transport::{Lane, Transport, call_peer_in};
use super::type_config::{AppendResult, Snapshot, TypeConfig, Vote};

/// Maximum number of appends in flight to one follower. The follower flushes one while others arrive. A higher maximum
/// would only split the same entries into more appends.
pub(super) const PIPELINED_APPENDS_MAX: usize = 4;

/// Openraft's time-outs are shorter than an election time-out. But a peer flushes before it answers, and may have to wait for an
/// earlier flush. So slow disks would elect nobody.
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// An append or a snapshot chunk is not sent again while its link has this rate.
const LINK_BYTES_PER_S_MIN: usize = 32 << 10;

/// How long a leader keeps back an append without entries.
pub(super) const COMMIT_WAIT: Duration = Duration::from_millis(30);

pub(super) type RpcError = RPCError<TypeConfig>;

/// Creates the clients of one group.
pub(super) struct NetworkFactory {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) node: u64,
    pub(super) group: GroupId,
    pub(super) shared: Arc<GroupShared>,
    pub(super) metrics: SenderMetrics,
}

impl RaftNetworkFactory<TypeConfig> for NetworkFactory {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, _: &openraft::impls::EmptyNode) -> PeerClient {
        let (transport, shared) = (Arc::clone(&self.transport), Arc::clone(&self.shared));
        let metrics = Arc::clone(&self.metrics);
        PeerClient {
            engine: Arc::clone(&self.engine),
            transport,
            node: self.node,
            group: self.group,
            target,
            shared,
            metrics,
            last_heartbeat: None,
            has_marks: AtomicBool::new(false),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &openraft::impls::EmptyNode) -> PeerClient {
        PeerClient { last_heartbeat: Some(Instant::now()), ..self.new_client(target, node).await }
    }
}

/// Sends requests to the replica on the node `target`.
pub(super) struct PeerClient {
    pub(super) engine: Arc<dyn Engine>,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) node: u64,
    pub(super) group: GroupId,
    pub(super) target: u64,
    pub(super) shared: Arc<GroupShared>,
    pub(super) metrics: SenderMetrics,
    /// When this client has sent its last heartbeat, or was created. `None` if it sends entries.
    pub(super) last_heartbeat: Option<Instant>,
    /// Whether the peer has got this leader's [marks](super::term_marks). A client serves one term.
    pub(super) has_marks: AtomicBool,
}

impl PeerClient {
    /// To confirm a read, openraft sends a heartbeat to each member, although a majority of the voters is enough. So the heartbeats of
    /// learners and of spare followers keep a distance, and openraft drops those in between.
    async fn pace_heartbeat(&mut self, interval: Duration) {
        let Some(last) = self.last_heartbeat else { return };
        // The rest of the interval is for the answer.
        let learners_turn = last + interval * 2 / 3;
        if learners_turn > Instant::now() && self.is_learner() {
            tokio::time::sleep_until(learners_turn).await;
        }
        self.wait_while_spare(last, u64::MAX).await;
        self.last_heartbeat = Some(Instant::now());
    }

    fn is_learner(&self) -> bool {
        self.metrics.get().is_some_and(|metrics| {
            let metrics = metrics.borrow_watched();
            metrics.membership_config.membership().non_write_voter_ids().any(|node| node == self.target)
        })
    }

    /// Queues the request before it returns. The time-out starts when the future is first polled. A request in the
    /// lane of the log gets more time for its own bytes, and for those of the others in that lane.
    pub(super) fn call(
        &self,
        action: RPCTypes,
        request: &Request,
        timeout: Duration,
    ) -> impl Future<Output = Result<Response, RpcError>> + Send + use<> {
        let (id, target, timeout) = (self.node, self.target, timeout.max(ANSWER_TIMEOUT_MIN));
        let lane = if self.last_heartbeat.is_some() { Lane::Control } else { Lane::of(request) };
        let transport = Arc::clone(&self.transport);
        let response = call_peer_in(lane, transport.as_ref(), target, self.group, request);
        async move {
            let mut response = pin!(response);
            let mut result = tokio::time::timeout(timeout, &mut response).await;
            if result.is_err() && lane == Lane::Log {
                let seconds = transport.pending_log_bytes(target) / LINK_BYTES_PER_S_MIN;
                result = tokio::time::timeout(Duration::from_secs(seconds as u64), response).await;
            }
            match result {
                Ok(Ok(response)) => Ok(response),
                Ok(Err(error)) => Err(Unreachable::new(&error).into()),
                Err(_) => Err(Timeout { action, id, target, timeout }.into()),
            }
        }
    }

    async fn ask_for_vote(&self, request: &Request, timeout: Duration) -> Result<VoteResponse<TypeConfig>, RpcError> {
        if self.shared.unelectable.load(Ordering::Relaxed) {
            return Err(Unreachable::from_string("this node does not stand for election now").into());
        }
        let response = self.call(RPCTypes::Vote, request, timeout).await?;
        if let Response::Vote(response) = response { Ok(response.into()) } else { Err(unexpected_response(response)) }
    }

    /// Queues the marks before it returns, unless the peer has them. A peer of the previous release answers that it cannot read them.
    fn send_marks(&self, vote: Vote, timeout: Duration) -> impl Future<Output = Result<(), RpcError>> + Send {
        let request = if self.has_marks.load(Ordering::Relaxed) { None } else { self.term_marks(vote) };
        let response = request.map(|request| self.call(RPCTypes::AppendEntries, &request, timeout));
        async move {
            if let Some(response) = response {
                response.await?;
            }
            Ok(())
        }
    }

    /// Queues the append before it returns.
    fn append(
        &self,
        append: AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> impl Future<Output = Result<AppendResult, RpcError>> + Send {
        let vote = append.vote;
        let previous = append.prev_log_id;
        let last = append.last_log_id();
        let marks_sent = self.send_marks(vote, timeout);
        let response = self.call(RPCTypes::AppendEntries, &Request::AppendEntries(append.into()), timeout);
        async move {
            let response = try_join(marks_sent, response).await?.1;
            self.check_conflict(vote, previous, &response, timeout).await?;
            let Response::AppendEntries(response) = response else { return Err(unexpected_response(response)) };
            // Only a running replica answers like this, so it has compared the marks, too.
            self.has_marks.store(true, Ordering::Relaxed);
            let result = response.into_result(previous, last);
            result.ok_or_else(|| network_error("the peer reported a conflict at the start of the log"))
        }
    }

    fn record_progress(&self, result: &Result<AppendResult, RpcError>) {
        match result {
            Ok(Ok(Some(matching))) => self.shared.followers.acknowledge(self.target, *matching),
            Ok(Ok(None) | Err(_)) | Err(_) => self.shared.followers.remove(self.target),
        }
    }

    /// Sends all appends of `input`, and returns their results in the same order. The stream ends after the first
    /// append that did not succeed completely, since the follower rejects those after it. Openraft then starts a new
    /// stream.
    pub(super) fn pipeline_appends<S>(
        &self,
        input: S,
        timeout: Duration,
    ) -> BoxStream<'_, Result<AppendResult, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + 'static,
    {
        let sent = self.batch_if_spare(merge_commits(input, self.group)).map(move |append| {
            let last = append.last_log_id();
            self.append(append, timeout)
                .inspect(|result| self.record_progress(result))
                .map_ok(move |result| (result, last))
        });
        let results = Box::pin(sent.buffered(PIPELINED_APPENDS_MAX));
        let until_incomplete = stream::unfold(Some(results), |results| async move {
            let mut results = results?;
            let (result, complete) = match results.next().await? {
                Ok((result, last)) => {
                    let complete = result.as_ref().is_ok_and(|matching| *matching == last);
                    (Ok(result), complete)
                }
                Err(e) => (Err(e), false),
            };
            Some((result, complete.then_some(results)))
        });
        Box::pin(until_incomplete)
    }
}

/// After an append with entries, the next one often follows soon and tells the follower about the commit. So an append that has
/// nothing else to tell waits a moment, and is left out if the next one comes.
///
/// Only the leader of a shard answers its calls. But each node reads its own replica of the catalog, whose commits therefore wait only
/// after several entries.
fn merge_commits<S>(input: S, group: GroupId) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + 'static,
{
    let busy_entries_min = if group == GroupId::Catalog { 2 } else { 1 };
    stream::unfold((Box::pin(input.fuse()), false), move |(mut input, busy)| async move {
        let mut append = input.next().await?;
        if busy
            && append.entries.is_empty()
            && let Ok(Some(next)) = tokio::time::timeout(COMMIT_WAIT, input.next()).await
        {
            append = next;
        }
        let busy = append.entries.len() >= busy_entries_min;
        Some((append, (input, busy)))
    })
}

pub(super) fn network_error(why: &str) -> RpcError {
    NetworkError::from_string(why).into()
}

fn unexpected_response(response: Response) -> RpcError {
    if let Response::Failed(why) = response {
        Unreachable::from_string(why).into()
    } else {
        network_error("the peer sent a response of the wrong type")
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult, RpcError> {
        self.append(rpc, option.soft_ttl()).await
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Result<BoxStream<'_, Result<AppendResult, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            self.pace_heartbeat(option.hard_ttl()).await;
            Ok(self.pipeline_appends(input, option.soft_ttl()))
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.ask_for_vote(&Request::Vote(rpc.into()), option.soft_ttl()).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.ask_for_vote(&Request::PreVote(rpc.into()), option.soft_ttl()).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        self.send_marks(vote, option.soft_ttl()).await?;
        self.send_first_entries(vote, option.soft_ttl()).await?;
        let sent = pin!(self.send_snapshot(vote, snapshot, option.soft_ttl()));
        match select(sent, pin!(cancel)).await {
            Either::Left((Ok(Response::SnapshotInstalled(vote)), _)) => Ok(SnapshotResponse::new(vote.into())),
            Either::Left((Ok(other), _)) => Err(unexpected_response(other).into()),
            Either::Left((Err(e), _)) => Err(e.into()),
            Either::Right((closed, _)) => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let response =
            self.call(RPCTypes::TransferLeader, &Request::TransferLeader(req.into()), option.soft_ttl()).await?;
        if let Response::TransferLeader(response) = response {
            Ok(response.map_err(Into::into))
        } else {
            Err(unexpected_response(response))
        }
    }
}
