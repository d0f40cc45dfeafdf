//! Chooses the stream for a request. Each stream to a peer has its own connection, so none waits for the bytes of another.
//!
//! For example, 400 clients read a run of 900 KB through this node. The leader queues 64 MiB of responses, and lets small ones pass.
//! It drops the others, and answers [`NO_ROOM`]. This node repeats those calls on the stream for large calls, three at a time.
//! Heartbeats and appends notice nothing.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_env::network::limits::{BODY_BYTES_MAX, QUEUE_BYTES_MAX, SMALL_BODY_BYTES_MAX};
use quorate_proto::GroupId;
use quorate_raft::raft::{Lane, PeerCallError};
use tokio::sync::Semaphore;

use super::session::{CallResult, SentRequests, Session};

/// The peer has processed the request, and dropped the response. Other releases recognize this text, so it never changes.
pub(super) const NO_ROOM: &str = "its queue has no room for the response";
/// The responses to this many calls always fit into the peer's queue.
const REPEATED_CALLS_MAX: usize = QUEUE_BYTES_MAX / BODY_BYTES_MAX;

/// The sessions of one route. They begin and end together.
pub(super) struct Lanes {
    pub(super) control: Arc<Session>,
    pub(super) log: Arc<Session>,
    pub(super) calls: Arc<Session>,
    pub(super) large_calls: Arc<Session>,
    repeated_calls: Semaphore,
}

impl Lanes {
    pub(super) fn new(peer: u64, sent: &Arc<SentRequests>) -> Arc<Self> {
        let [control, log, calls, large_calls] = std::array::from_fn(|_| Session::new(peer, Arc::clone(sent)));
        Arc::new(Self { control, log, calls, large_calls, repeated_calls: Semaphore::new(REPEATED_CALLS_MAX) })
    }

    /// Queues the request before it returns. Fails if the request cannot be sent.
    pub(super) fn call(
        self: Arc<Self>,
        lane: Lane,
        group: GroupId,
        body: Vec<u8>,
    ) -> Result<BoxFuture<'static, CallResult>, String> {
        let session = match lane {
            Lane::Control => &self.control,
            Lane::Log => &self.log,
            Lane::Calls if body.len() > SMALL_BODY_BYTES_MAX => &self.large_calls,
            Lane::Calls => return self.small_call(group, body),
        };
        Ok(Arc::clone(session).call(group, body)?.boxed())
    }

    /// Repeats the call once if its response finds no room.
    fn small_call(self: Arc<Self>, group: GroupId, body: Vec<u8>) -> Result<BoxFuture<'static, CallResult>, String> {
        let first = Arc::clone(&self.calls).call(group, body.clone())?;
        Ok(Box::pin(async move {
            let no_room = match first.await {
                Err(error) if error.why == NO_ROOM => error,
                result => return result,
            };
            let _turn = self.repeated_calls.acquire().await;
            let second = Arc::clone(&self.large_calls).call(group, body).map_err(|_| no_room)?;
            // The first request has run, whatever happens to the second.
            second.await.map_err(|error| PeerCallError { may_have_run: true, ..error })
        }))
    }

    /// All pending requests fail.
    pub(super) fn close(&self, reason: &str) {
        for session in self.all() {
            session.close(reason);
        }
    }

    /// Number of pending requests, and bytes in the queues.
    pub(super) fn load(&self) -> (usize, usize) {
        let loads = self.all().map(Session::load);
        (loads.iter().map(|(requests, _)| requests).sum(), loads.iter().map(|(_, bytes)| bytes).sum())
    }

    fn all(&self) -> [&Session; 4] {
        [&self.control, &self.log, &self.calls, &self.large_calls]
    }
}
