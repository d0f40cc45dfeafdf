//! Sends requests to one peer and receives the responses, over one stream.

use std::future::ready;
use std::sync::Arc;
use std::time::Instant;

use agentprocess::time::Timestamp;
use futures_util::{Stream, StreamExt, TryStreamExt as _, stream};
use quorate_env::network::limits::{CLOCK_INTERVAL, CONNECT_TIMEOUT};
use quorate_env::network::{Connection, Frames, TlsSession, error_text};
use quorate_proto::peers::{Hello, RequestBatch, ResponseBatch};
use tokio::time::timeout;

use super::link::Link;
use super::lock;
use super::session::Session;
use super::skew::RoundTrip;

/// Connects to the peer, and exchanges messages until the connection fails. Returns the reason.
pub(super) async fn run(link: &Link) -> String {
    let session = Session::new(link.peer, Arc::clone(&link.sent_bytes));
    let opened = timeout(CONNECT_TIMEOUT, open_stream(link, Arc::clone(&session))).await;
    let (_connection, responses, hello) = match opened {
        Ok(Ok(opened)) => opened,
        Ok(Err(reason)) => return reason,
        Err(_) => return format!("no connection within {CONNECT_TIMEOUT:?}"),
    };
    link.set_connected(Arc::clone(&session), hello);
    receive(link, &session, responses).await
}

/// Opens a stream and checks the peer's hello. Also returns it.
async fn open_stream(link: &Link, session: Arc<Session>) -> Result<(Connection, Frames<ResponseBatch>, Hello), String> {
    let connection = link.local.connector.network.dial(&link.address()).await?;
    let requests = request_batches(link, session, &connection.session).map(Ok).boxed();
    let responses = connection.peer.exchange(&connection.session, requests).await;
    let mut responses = responses.map_err(|status| error_text(&status))?;
    let first = responses.try_next().await.map_err(|status| error_text(&status))?;
    let hello = link.local.check_hello(first.and_then(|first| first.hello), Some(link.peer), &connection.session)?;
    Ok((connection, responses, hello))
}

/// Sends the hello, and then requests as soon as there are any. Empty batches compare the clocks while there are none.
fn request_batches(
    link: &Link,
    session: Arc<Session>,
    tls_session: &TlsSession,
) -> impl Stream<Item = RequestBatch> + Send + use<> {
    let clock = Arc::clone(&link.local.clock);
    let hello = Some(link.local.hello(link.peer, tls_session));
    let first = RequestBatch { hello, clock_ms: clock.uptime_ms(), requests: Vec::new() };
    let rest = stream::unfold((session, clock), |(session, clock)| async move {
        let requests = timeout(CLOCK_INTERVAL, session.next_batch()).await.unwrap_or(Some(Vec::new()))?;
        let batch = RequestBatch { hello: None, clock_ms: clock.uptime_ms(), requests };
        Some((batch, (session, clock)))
    });
    stream::once(ready(first)).chain(rest)
}

/// Receives responses until the stream ends. Returns the reason.
async fn receive(link: &Link, session: &Session, mut responses: Frames<ResponseBatch>) -> String {
    loop {
        let batch = match responses.try_next().await {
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
            session.complete(response);
        }
    }
}
