//! Sends requests to one peer and receives the responses, over one stream for each lane. The streams are direct, or pass through relays.
//!
//! Only the control lane has a time limit for silence. Nothing large delays its pings, so a slow link is not taken for a broken one.

use std::future::ready;
use std::sync::Arc;
use std::time::Instant;

use agentprocess::time::Timestamp;
use futures_util::future::try_join3;
use futures_util::{StreamExt, TryStreamExt as _, stream};
use quorate_env::network::limits::{CONNECT_TIMEOUT, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, PADDING_BYTES};
use quorate_env::network::{Endpoint, Frames, TlsSession, error_text};
use quorate_proto::peers::{Hello, RequestBatch, ResponseBatch};
use tokio::time::timeout;
use tonic::Status;

use super::lanes::Lanes;
use super::link::Link;
use super::session::Session;
use super::skew::RoundTrip;
use super::{LocalNode, lock};

/// The node to which a stream's connection leads: the peer itself, or a relay.
#[derive(Clone, Debug)]
pub(super) struct Hop {
    pub(super) node: u64,
    pub(super) endpoint: Endpoint,
}

/// The open streams to a peer.
pub(super) struct Route {
    pub(super) first_hop: Hop,
    pub(super) lanes: Arc<Lanes>,
    pub(super) hello: Hello,
}

/// Dropping it closes the streams.
pub(super) struct PeerStreams {
    pub(super) route: Arc<Route>,
    streams: [LaneStream; 4],
    _lanes: CloseOnDrop,
}

struct CloseOnDrop(Arc<Lanes>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close("the connection was closed");
    }
}

impl PeerStreams {
    /// Opens the control lane first, so that an attempt to reach a dead peer takes only one connection.
    pub(super) async fn open(link: &Link, first_hop: Hop) -> Result<Self, String> {
        let lanes = Lanes::new(link.peer, &link.sent);
        let close_on_drop = CloseOnDrop(Arc::clone(&lanes));
        let open = |session| Box::pin(LaneStream::open(link, &first_hop, session));
        let (control, hello) = open(&lanes.control).await?;
        let ((log, _), (calls, _), (large_calls, _)) =
            try_join3(open(&lanes.log), open(&lanes.calls), open(&lanes.large_calls)).await?;
        let route = Arc::new(Route { first_hop, lanes, hello });
        Ok(Self { route, streams: [control.with_pings(), log, calls, large_calls], _lanes: close_on_drop })
    }

    /// Receives responses until one of the streams ends. Returns the reason.
    pub(super) async fn receive(&mut self, link: &Link) -> String {
        // Unlike `select!`, this polls only the streams that were woken.
        let mut receivers: stream::FuturesUnordered<_> =
            self.streams.iter_mut().map(|stream| stream.receive(link)).collect();
        receivers.next().await.unwrap_or_default()
    }
}

struct LaneStream {
    session: Arc<Session>,
    responses: Frames<ResponseBatch>,
}

impl LaneStream {
    /// Opens a stream to the peer of the link. Also returns its checked hello.
    async fn open(link: &Link, first_hop: &Hop, session: &Arc<Session>) -> Result<(Self, Hello), String> {
        let (local, is_direct) = (&link.local, first_hop.node == link.peer);
        let relayed = if is_direct { Vec::new() } else { vec![local.hello(link.peer, &TlsSession::default())] };
        let requests = request_batches(link, Arc::clone(session));
        let (first, responses) = open_stream(local, first_hop, relayed, requests).await?;
        let hello = if is_direct { first.hello } else { first.relayed };
        let hello = local.check_relayed_hello(hello, Some(link.peer))?;
        Ok((Self { session: Arc::clone(session), responses }, hello))
    }

    /// Sends a ping whenever the peer is silent. The stream fails if nothing arrives then either.
    fn with_pings(self) -> Self {
        let session = Arc::clone(&self.session);
        let responses = stream::unfold(self, |mut lane| async move {
            let mut batch = timeout(KEEP_ALIVE_INTERVAL, lane.responses.next()).await;
            if batch.is_err() {
                lane.session.ping();
                batch = timeout(KEEP_ALIVE_TIMEOUT, lane.responses.next()).await;
            }
            let batch = batch.unwrap_or_else(|_| Some(Err(Status::unavailable("no answer to a ping"))))?;
            Some((batch, lane))
        });
        Self { session, responses: responses.boxed() }
    }

    /// Receives responses until the stream ends. Returns the reason.
    async fn receive(&mut self, link: &Link) -> String {
        loop {
            let batch = match self.responses.try_next().await {
                Ok(Some(batch)) => batch,
                Ok(None) => return "it closed the stream".to_owned(),
                Err(status) => return error_text(&status),
            };
            let round_trip = RoundTrip {
                request_sent: Timestamp(batch.last_request_clock_ms),
                request_received: Timestamp(batch.last_request_received_ms),
                response_sent: Timestamp(batch.clock_ms),
                response_received: Timestamp(link.local.clock.uptime_ms()),
            };
            lock(&link.skew_estimator).add(Instant::now(), round_trip);
            for response in batch.responses {
                self.session.complete(response);
            }
        }
    }
}

/// Connects to a node, exchanges the hellos, and then sends the requests. Returns the node's first batch, and the further ones.
pub(super) async fn open_stream(
    local: &LocalNode,
    hop: &Hop,
    relayed: Vec<Hello>,
    requests: Frames<RequestBatch>,
) -> Result<(ResponseBatch, Frames<ResponseBatch>), String> {
    let connection = local.connector.dial(&hop.endpoint).await?;
    let first = RequestBatch {
        hello: Some(local.hello(hop.node, &connection.session)),
        clock_ms: local.clock.uptime_ms(),
        requests: Vec::new(),
        relayed,
        padding: vec![0; PADDING_BYTES],
    };
    let requests = stream::once(ready(Ok(first))).chain(requests).boxed();
    let greeted = timeout(CONNECT_TIMEOUT, async {
        let mut responses = connection.peer.exchange(&connection.session, requests).await?;
        Ok((responses.try_next().await?.unwrap_or_default(), responses))
    });
    let silent = |_| format!("no hello within {CONNECT_TIMEOUT:?}; it is frozen, or large packets are lost");
    let (first, responses) = greeted.await.map_err(silent)?.map_err(|status| error_text(&status))?;
    local.check_hello(first.hello.clone(), Some(hop.node), &connection.session)?;
    let keep_connection = move |_: &_| {
        let _open = &connection;
    };
    Ok((first, responses.inspect(keep_connection).boxed()))
}

/// Sends requests as soon as there are any.
fn request_batches(link: &Link, session: Arc<Session>) -> Frames<RequestBatch> {
    let batches = stream::unfold((session, Arc::clone(&link.local.clock)), |(session, clock)| async move {
        let requests = session.next_batch().await?;
        let padding = session.take_padding();
        let batch = RequestBatch { clock_ms: clock.uptime_ms(), requests, padding, ..RequestBatch::default() };
        Some((Ok(batch), (session, clock)))
    });
    batches.boxed()
}
