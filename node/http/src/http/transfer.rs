//! Enforces a minimum transfer rate, so that slow clients do not hold memory for long.

use std::convert::Infallible;
use std::fmt::Debug;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use hyper::body::{Frame, SizeHint};
use quorate_proto::Caller;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::body::BodyReader;

/// The slowest transfer rate that is accepted: 256 kbit/s.
const BYTES_PER_SECOND_MIN: u64 = 32 << 10;
/// The size of a response frame. A client that stops reading leaves at most one in the buffers of HTTP/2.
const FRAME_BYTES: usize = 16 << 10;

/// The time limit of a transfer. Each byte extends it.
pub struct TransferDeadline {
    /// When the transfer ends if no more bytes arrive.
    pub deadline: Instant,
    stall_timeout: Duration,
}

impl TransferDeadline {
    /// A transfer may stop for `stall_timeout`, and must keep the minimum rate on average.
    pub fn new(stall_timeout: Duration) -> Self {
        Self { deadline: Instant::now() + stall_timeout, stall_timeout }
    }

    pub fn add(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        let earned = Duration::from_micros(bytes.saturating_mul(1_000_000) / BYTES_PER_SECOND_MIN);
        self.deadline = (self.deadline + earned).min(Instant::now() + self.stall_timeout);
    }

    /// Waits for something that does not depend on the client. This time does not count.
    pub async fn pause<T>(&mut self, work: impl Future<Output = T>) -> T {
        let start = Instant::now();
        let result = work.await;
        self.deadline += start.elapsed();
        result
    }
}

/// The body of a request, which fails if the client is too slow.
pub fn require_pace(body: Body, stall_timeout: Duration) -> Body {
    let start = (body.into_data_stream(), None);
    Body::from_stream(stream::try_unfold(start, move |(mut body, pace)| async move {
        let mut pace = pace.unwrap_or_else(|| TransferDeadline::new(stall_timeout));
        let Some(data) = timeout_at(pace.deadline, body.next()).await? else { return Ok::<_, BoxError>(None) };
        let data = data?;
        pace.add(data.len());
        Ok(Some((data, (body, Some(pace)))))
    }))
}

/// The parts of a response.
type Parts<E> = BoxStream<'static, Result<Vec<u8>, E>>;

/// A body of `length` bytes. The next part is only read once the client has taken the previous one. If the client is too
/// slow, the parts are dropped and the response ends with an error.
pub fn body<E: Debug + Send + 'static>(parts: Parts<E>, length: u64, stall_timeout: Duration) -> Body {
    send_body(parts, Some(length), stall_timeout)
}

/// Streams a response body from parts whose total length is not known.
pub fn body_of_unknown_length<E: Debug + Send + 'static>(parts: Parts<E>, stall_timeout: Duration) -> Body {
    send_body(parts, None, stall_timeout)
}

fn send_body<E: Debug + Send + 'static>(parts: Parts<E>, rest: Option<u64>, stall_timeout: Duration) -> Body {
    let (sender, frames) = mpsc::channel(1);
    // In its own task: HTTP/2 does not poll a body while the client accepts no data, so the body cannot have a time limit.
    tokio::spawn(send(parts, sender, stall_timeout));
    Body::new(FrameBody { frames, rest })
}

/// Streams a text as a response body. Returns `None` if the caller's unread responses take too much memory.
pub fn text(text: Vec<u8>, limits: &BodyReader, caller: &Caller) -> Option<Body> {
    if text.len() <= FRAME_BYTES {
        return Some(text.into());
    }
    let (length, permits) = (text.len() as u64, limits.memory.reserve_response(caller, text.len())?);
    // The stream holds the permits. It is dropped after the last frame.
    let part = stream::iter([Ok::<_, Infallible>(text)]).inspect(move |_| {
        let _ = &permits;
    });
    Some(body(part.boxed(), length, limits.stall_timeout))
}

struct FrameBody {
    /// Ends with an empty frame, unless the response is incomplete.
    frames: mpsc::Receiver<Bytes>,
    /// Number of bytes that have not been received yet, if it is known.
    rest: Option<u64>,
}

impl HttpBody for FrameBody {
    type Data = Bytes;
    type Error = &'static str;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, &'static str>>> {
        Poll::Ready(match ready!(self.frames.poll_recv(context)) {
            Some(frame) if !frame.is_empty() => {
                self.rest = self.rest.map(|rest| rest.saturating_sub(frame.len() as u64));
                Some(Ok(Frame::data(frame)))
            }
            end if self.rest.map_or(end.is_some(), |rest| rest == 0) => None,
            Some(_) | None => Some(Err("the response is incomplete")),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.rest == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.rest.map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

async fn send<E: Debug>(mut parts: Parts<E>, client: mpsc::Sender<Bytes>, stall_timeout: Duration) {
    let mut pace = TransferDeadline::new(stall_timeout);
    while let Some(part) = pace.pause(parts.next()).await {
        let part = match part {
            Ok(part) => part,
            Err(error) => return tracing::warn!(?error, "cannot complete a response"),
        };
        for frame in part.chunks(FRAME_BYTES) {
            // A copy, since a slice would keep the whole part in memory.
            match timeout_at(pace.deadline, client.send(Bytes::copy_from_slice(frame))).await {
                Ok(Ok(())) => pace.add(frame.len()),
                Ok(Err(_)) => return,
                Err(_) => return tracing::info!("a client reads too slowly; its response was ended"),
            }
        }
    }
    // Fails if the client has gone.
    let _ = timeout_at(pace.deadline, client.send(Bytes::new())).await;
}
