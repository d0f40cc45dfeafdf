//! Sends requests to one peer and receives the responses, over one stream. The stream is direct, or passes through relays.

use std::future::ready;
use std::sync::Arc;
use std::time::Instant;

use agentprocess::time::Timestamp;
use futures_util::{StreamExt, TryStreamExt as _, stream};
use quorate_env::network::limits::{CLOCK_INTERVAL, CONNECT_TIMEOUT, PADDING_BYTES};
use quorate_env::network::{Endpoint, Frames, TlsSession, error_text};
use quorate_proto::peers::{Hello, RequestBatch, ResponseBatch};
use tokio::time::timeout;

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

/// An open stream to a peer.
pub(super) struct Route {
    pub(super) first_hop: Hop,
    pub(super) session: Arc<Session>,
    pub(super) hello: Hello,
}

/// Dropping it closes the stream.
pub(super) struct PeerStream {
    pub(super) route: Arc<Route>,
    responses: Frames<ResponseBatch>,
    _session: CloseOnDrop,
}

struct CloseOnDrop(Arc<Session>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close("the connection was closed");
    }
}

impl PeerStream {
    /// Opens a stream to the peer of the link, and checks its hello.
    pub(super) async fn open(link: &Link, first_hop: Hop) -> Result<Self, String> {
        let (local, is_direct) = (&link.local, first_hop.node == link.peer);
        let session = CloseOnDrop(Session::new(link.peer, Arc::clone(&link.sent)));
        let relayed = if is_direct { Vec::new() } else { vec![local.hello(link.peer, &TlsSession::default())] };
        let requests = request_batches(link, Arc::clone(&session.0));
        let (first, responses) = open_stream(local, &first_hop, relayed, requests).await?;
        let hello = if is_direct { first.hello } else { first.relayed };
        let hello = local.check_relayed_hello(hello, Some(link.peer))?;
        let route = Arc::new(Route { first_hop, session: Arc::clone(&session.0), hello });
        Ok(Self { route, responses, _session: session })
    }

    /// Receives responses until the stream ends. Returns the reason.
    pub(super) async fn receive(&mut self, link: &Link) -> String {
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
                self.route.session.complete(response);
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

/// Sends requests as soon as there are any. Empty batches compare the clocks while there are none.
fn request_batches(link: &Link, session: Arc<Session>) -> Frames<RequestBatch> {
    let batches = stream::unfold((session, Arc::clone(&link.local.clock)), |(session, clock)| async move {
        let requests = timeout(CLOCK_INTERVAL, session.next_batch()).await.unwrap_or(Some(Vec::new()))?;
        let padding = session.take_padding();
        let batch = RequestBatch { clock_ms: clock.uptime_ms(), requests, padding, ..RequestBatch::default() };
        Some((Ok(batch), (session, clock)))
    });
    batches.boxed()
}
