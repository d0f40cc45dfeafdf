//! Processes the requests of other nodes.

use std::future::ready;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt as _, stream};
use quorate_env::clock::Clock;
use quorate_env::network::limits::{
    ACTIVE_REQUEST_BYTES_MAX, ACTIVE_REQUESTS_MAX, BODY_BYTES_MAX, CONNECT_TIMEOUT, PADDING_BYTES, SMALL_BODY_BYTES_MAX,
};
use quorate_env::network::{Frames, PeerService, TlsSession};
use quorate_env::trace::continue_trace;
use quorate_proto::peers::response::Outcome;
use quorate_proto::peers::{
    Hello, JoinRequest, JoinResponse, NodeInfoResponse, Request, RequestBatch, Response, ResponseBatch,
    UnneededRequest, UnneededResponse,
};
use quorate_proto::{GroupId, codec};
use tokio::time::timeout;
use tonic::Status;
use tracing::{Instrument as _, Span};

use super::lanes::NO_ROOM;
use super::listener::PeerListener;
use super::send_queue::SendQueue;
use super::{ClusterSecret, JoinError, ProofOf, lock};

/// Processes a request to a group. It is called in the order in which a peer sent its requests. The returned futures run in
/// parallel.
pub type RequestHandler = Arc<dyn Fn(GroupId, Vec<u8>) -> BoxFuture<'static, Vec<u8>> + Send + Sync>;

#[tonic::async_trait]
impl PeerService for PeerListener {
    async fn exchange(
        &self,
        session: &TlsSession,
        mut requests: Frames<RequestBatch>,
    ) -> Result<Frames<ResponseBatch>, Status> {
        let refuse = |reason: String| {
            if self.logged.is_new(&reason) {
                tracing::warn!(%reason, "refused the connection of a peer");
            }
            Status::failed_precondition(format!("refused: {reason}"))
        };
        let first = timeout(CONNECT_TIMEOUT, requests.try_next()).await;
        let first = first.map_err(|_| refuse(format!("it sent no hello within {CONNECT_TIMEOUT:?}")))?;
        let first = first?.unwrap_or_default();
        let Some((peers, handler)) = self.peers.get().cloned() else {
            // Only members open streams.
            self.connector.add_known_member(first.hello.unwrap_or_default().address);
            return Err(not_in_a_cluster());
        };
        let received_ms = peers.local.clock.system_now().0;
        let neighbour = peers.on_hello(first.hello, Some(session)).map_err(refuse)?;
        let hello = peers.local.hello(neighbour.node, session);
        let (mut senders, mut relayed_hello) = (vec![neighbour.node], None);
        if let Some(origin) = first.relayed.first().cloned() {
            // A node whose key is not known yet speaks only for itself.
            if origin.node != neighbour.node && !peers.knows(neighbour.node) {
                return Err(refuse(format!("node {} is not a member, so it cannot relay", neighbour.node)));
            }
            if origin.receiver != peers.local.number {
                let relayed = first.relayed.into_iter().chain([neighbour]).collect();
                return peers.relay(origin.receiver, relayed, hello, requests).await.map_err(Status::unavailable);
            }
            let origin = peers.on_hello(Some(origin), None).map_err(refuse)?;
            senders.push(origin.node);
            relayed_hello = Some(peers.local.hello(origin.node, &TlsSession::default()));
        }
        let stream = Arc::new(IncomingStream {
            clock: Arc::clone(&peers.local.clock),
            handler,
            padding_bytes: AtomicUsize::new(PADDING_BYTES),
            queue: SendQueue::new(),
            last_request_ms: Mutex::new((first.clock_ms, received_ms)),
            active_requests: AtomicUsize::new(0),
            active_request_bytes: AtomicUsize::new(0),
        });
        let (receiver, mut removed) = (Arc::clone(&stream), peers.removed.subscribe());
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = receiver.receive(requests) => {}
                // The peer connects again, and reads in the refusal that it was removed.
                _ = removed.wait_for(|removed| senders.iter().any(|sender| removed.contains(sender))) => {}
            }
            receiver.queue.close();
        });
        Ok(stream.response_batches(hello, relayed_hello))
    }

    async fn node_info(&self) -> Result<NodeInfoResponse, Status> {
        let info = self.info.borrow().as_ref().map(codec::encode);
        let prove = |secret: &ClusterSecret| secret.prove(ProofOf::NodeInfo, info.as_deref().unwrap_or_default());
        let proof = self.connector.secret.as_ref().map(prove).transpose().map_err(Status::unavailable)?;
        Ok(NodeInfoResponse { info, proof: proof.unwrap_or_default() })
    }

    async fn join(&self, request: JoinRequest) -> Result<JoinResponse, Status> {
        let (Some((peers, _)), Some(handler)) = (self.peers.get(), self.join_handler.get()) else {
            return Err(not_in_a_cluster());
        };
        let JoinRequest { token, node, levels, proof } = request;
        peers.local.check_new_node(levels).map_err(Status::permission_denied)?;
        let token = if proof.is_empty() { Some(token) } else { self.verify_proof(&node, &proof).map(|()| None)? };
        let node = codec::decode(&node).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let identity = handler.add(token, node).await.map_err(|error| match error {
            JoinError::Refused(reason) => Status::permission_denied(reason),
            JoinError::Retry(reason) => Status::unavailable(reason),
            JoinError::Removed => Status::failed_precondition("its data folder belongs to a removed node"),
        })?;
        Ok(JoinResponse { identity: codec::encode(&identity) })
    }

    async fn check_unneeded(&self, request: UnneededRequest) -> Result<UnneededResponse, Status> {
        let (Some((peers, _)), Some(handler)) = (self.peers.get(), self.join_handler.get()) else {
            return Err(not_in_a_cluster());
        };
        let UnneededRequest { cluster, node } = request;
        if cluster != peers.local.cluster {
            return Err(Status::failed_precondition("it belongs to another cluster"));
        }
        Ok(UnneededResponse { needed: handler.check_unneeded(node).await.err() })
    }
}

impl PeerListener {
    /// Checks that a new node knows the secret of the cluster.
    fn verify_proof(&self, node: &[u8], proof: &[u8]) -> Result<(), Status> {
        let Some(secret) = &self.connector.secret else {
            return Err(Status::unavailable("it has no cluster.secret_file; set the same one on all nodes"));
        };
        let verified = secret.verify(ProofOf::Node, node, proof);
        verified.map_err(|_| {
            Status::unavailable("its cluster.secret_file has another secret; use the same one on all nodes")
        })
    }
}

fn not_in_a_cluster() -> Status {
    Status::unavailable("it does not belong to a cluster yet")
}

struct IncomingStream {
    clock: Arc<Clock>,
    handler: RequestHandler,
    queue: SendQueue<Response>,
    /// The peer's clock when it sent its last batch, and this node's clock when it received it.
    last_request_ms: Mutex<(i64, i64)>,
    /// The padding to add to the next batch of responses.
    padding_bytes: AtomicUsize,
    active_requests: AtomicUsize,
    active_request_bytes: AtomicUsize,
}

impl IncomingStream {
    /// Sends the hello, and then responses as soon as there are any.
    fn response_batches(self: Arc<Self>, hello: Hello, relayed: Option<Hello>) -> Frames<ResponseBatch> {
        let first = ResponseBatch { hello: Some(hello), relayed, ..self.response_batch(Vec::new()) };
        let rest = stream::unfold(self, |stream| async move {
            let responses = stream.queue.next_batch(|_| true).await?;
            Some((stream.response_batch(responses), stream))
        });
        stream::once(ready(first)).chain(rest).map(Ok).boxed()
    }

    fn response_batch(&self, responses: Vec<Response>) -> ResponseBatch {
        let (last_request_clock_ms, last_request_received_ms) = *lock(&self.last_request_ms);
        let clock_ms = self.clock.system_now().0;
        ResponseBatch {
            clock_ms,
            last_request_clock_ms,
            last_request_received_ms,
            responses,
            padding: vec![0; self.padding_bytes.swap(0, Ordering::Relaxed)],
            ..ResponseBatch::default()
        }
    }

    /// Receives requests until the peer closes the stream.
    async fn receive(self: &Arc<Self>, mut requests: Frames<RequestBatch>) {
        while let Ok(Some(batch)) = requests.try_next().await {
            *lock(&self.last_request_ms) = (batch.clock_ms, self.clock.system_now().0);
            self.padding_bytes.fetch_max(batch.padding.len().min(PADDING_BYTES), Ordering::Relaxed);
            if batch.requests.is_empty() {
                // A ping. Its answer also lets the peer compare the clocks.
                self.queue.request_empty_batch();
            }
            for request in batch.requests {
                self.process(request);
            }
        }
    }

    fn process(self: &Arc<Self>, request: Request) {
        let Request { number, shard, body, trace_parent } = request;
        let refuse = |reason: String| self.respond(number, Outcome::Refused(reason));
        let group = match shard.map(u16::try_from) {
            None => GroupId::Catalog,
            Some(Ok(shard)) => GroupId::Shard(shard),
            Some(Err(_)) => return refuse("there is no such shard".to_owned()),
        };
        let Some(active) = ActiveRequest::start(self, body.len()) else {
            return refuse(format!(
                "it is already processing {ACTIVE_REQUESTS_MAX} requests or {ACTIVE_REQUEST_BYTES_MAX} bytes of this node"
            ));
        };
        // Most requests belong to no trace. Their span does nothing.
        let span = trace_parent.map_or_else(Span::none, |trace_parent| {
            let span = tracing::trace_span!("peer_request", otel.kind = "server");
            continue_trace(&span, &trace_parent);
            span
        });
        let response = span.in_scope(|| (self.handler)(group, body));
        let response = AssertUnwindSafe(response).catch_unwind().instrument(span);
        tokio::spawn(async move {
            let outcome = match response.await {
                Ok(body) if body.len() > BODY_BYTES_MAX => Outcome::Failed(format!(
                    "the response has {} bytes, more than the maximum of {BODY_BYTES_MAX}",
                    body.len()
                )),
                Ok(body) => Outcome::Body(body),
                Err(_) => Outcome::Failed("the request caused a panic; see the log of that node".to_owned()),
            };
            active.stream.respond(number, outcome);
        });
    }

    fn respond(&self, number: u64, outcome: Outcome) {
        let bytes = if let Outcome::Body(body) = &outcome { body.len() } else { 0 };
        let response = Response { number, outcome: Some(outcome) };
        let push = if bytes > SMALL_BODY_BYTES_MAX { SendQueue::push_large } else { SendQueue::push };
        let no_room = || Response { number, outcome: Some(Outcome::Failed(NO_ROOM.to_owned())) };
        if push(&self.queue, bytes, response).or_else(|_| self.queue.push(0, no_room())).is_err() {
            // The peer does not read the responses.
            self.queue.close();
        }
    }
}

/// Counts a request towards the limits of its stream until it is dropped.
struct ActiveRequest {
    stream: Arc<IncomingStream>,
    bytes: usize,
}

impl ActiveRequest {
    /// Counts a new request on the stream, or returns `None` if too many are active.
    fn start(stream: &Arc<IncomingStream>, bytes: usize) -> Option<Self> {
        let requests = stream.active_requests.fetch_add(1, Ordering::Relaxed);
        let total_bytes = stream.active_request_bytes.fetch_add(bytes, Ordering::Relaxed);
        let request = Self { stream: Arc::clone(stream), bytes };
        let allowed = requests < ACTIVE_REQUESTS_MAX && total_bytes.saturating_add(bytes) <= ACTIVE_REQUEST_BYTES_MAX;
        allowed.then_some(request)
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.stream.active_requests.fetch_sub(1, Ordering::Relaxed);
        self.stream.active_request_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
