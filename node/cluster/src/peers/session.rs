//! The requests on one stream to a peer. Each has a number and waits for the response with the same number.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use quorate_env::network::limits::{BODY_BYTES_MAX, PADDING_BYTES, PENDING_GROUP_REQUESTS_MAX, PENDING_REQUESTS_MAX};
use quorate_env::trace::trace_parent;
use quorate_proto::GroupId;
use quorate_proto::peers::response::Outcome;
use quorate_proto::peers::{Request, Response};
use quorate_raft::raft::PeerCallError;
use tokio::sync::oneshot;

use super::lock;
use super::send_queue::SendQueue;

pub(super) type CallResult = Result<Vec<u8>, PeerCallError>;

/// When the stream ends, its requests fail. The next session does not repeat them.
pub(super) struct Session {
    peer: u64,
    queue: SendQueue<Request>,
    pending: Mutex<PendingRequests>,
    wants_padding: AtomicBool,
    sent: Arc<SentRequests>,
}

/// The totals of all sessions with one peer.
#[derive(Default)]
pub(super) struct SentRequests {
    pub(super) bytes: AtomicU64,
    pub(super) messages: AtomicU64,
}

#[derive(Default)]
struct PendingRequests {
    close_reason: Option<String>,
    last_number: u64,
    by_number: BTreeMap<u64, PendingRequest>,
    count_by_group: BTreeMap<GroupId, usize>,
}

struct PendingRequest {
    group: GroupId,
    bytes: usize,
    sent: bool,
    result: oneshot::Sender<CallResult>,
}

/// Removes the request when its caller stops waiting.
struct RemoveOnDrop {
    session: Arc<Session>,
    number: u64,
}

impl Drop for RemoveOnDrop {
    fn drop(&mut self) {
        lock(&self.session.pending).remove(self.number);
    }
}

impl PendingRequests {
    fn remove(&mut self, number: u64) -> Option<PendingRequest> {
        let request = self.by_number.remove(&number)?;
        if let Some(count) = self.count_by_group.get_mut(&request.group) {
            *count = count.saturating_sub(1);
        }
        Some(request)
    }

    /// Adds a pending request, and returns its number.
    fn add(&mut self, group: GroupId, bytes: usize, result: oneshot::Sender<CallResult>) -> Result<u64, String> {
        if let Some(reason) = &self.close_reason {
            return Err(reason.clone());
        }
        if self.by_number.len() >= PENDING_REQUESTS_MAX {
            return Err(format!("{PENDING_REQUESTS_MAX} requests to it are already waiting for a response"));
        }
        let count = self.count_by_group.entry(group).or_default();
        if *count >= PENDING_GROUP_REQUESTS_MAX {
            return Err(format!(
                "{PENDING_GROUP_REQUESTS_MAX} requests to its replica of this group are already waiting for a response"
            ));
        }
        *count += 1;
        self.last_number += 1;
        self.by_number.insert(self.last_number, PendingRequest { group, bytes, sent: false, result });
        Ok(self.last_number)
    }
}

impl Session {
    pub(super) fn new(peer: u64, sent: Arc<SentRequests>) -> Arc<Self> {
        Arc::new(Self {
            peer,
            queue: SendQueue::new(),
            pending: Mutex::default(),
            wants_padding: AtomicBool::new(false),
            sent,
        })
    }

    /// The peer answers an empty batch at once.
    pub(super) fn ping(&self) {
        self.queue.request_empty_batch();
    }

    /// Tests whether large packets still arrive: the next batch gets padding, and so does the peer's response.
    pub(super) fn send_padding(&self) {
        self.wants_padding.store(true, Ordering::Relaxed);
        self.ping();
    }

    pub(super) fn take_padding(&self) -> Vec<u8> {
        if self.wants_padding.swap(false, Ordering::Relaxed) { vec![0; PADDING_BYTES] } else { Vec::new() }
    }

    /// Queues the request before it returns, so requests are sent in the order of the calls. Fails if the request cannot be sent.
    pub(super) fn call(
        self: Arc<Self>,
        group: GroupId,
        body: Vec<u8>,
    ) -> Result<impl Future<Output = CallResult> + Send + use<>, String> {
        let bytes = body.len();
        if bytes > BODY_BYTES_MAX {
            return Err(format!("the request has {bytes} bytes, more than the maximum of {BODY_BYTES_MAX}"));
        }
        let shard = match group {
            GroupId::Catalog => None,
            GroupId::Shard(shard) => Some(u32::from(shard)),
        };
        let peer = self.peer;
        let (sender, receiver) = oneshot::channel();
        let number = lock(&self.pending).add(group, bytes, sender)?;
        let remove_on_drop = RemoveOnDrop { session: self, number };
        let queued =
            remove_on_drop.session.queue.push(bytes, Request { number, shard, body, trace_parent: trace_parent() });
        queued.map_err(|_| "the queue of requests to it is full".to_owned())?;
        Ok(async move {
            let result = receiver.await;
            drop(remove_on_drop);
            let closed = || PeerCallError { peer, may_have_run: true, why: "the connection was closed".to_owned() };
            result.unwrap_or_else(|_| Err(closed()))
        })
    }

    /// Waits for requests to send. Returns `None` once the session is closed.
    pub(super) async fn next_batch(&self) -> Option<Vec<Request>> {
        let is_wanted = |request: &Request| match lock(&self.pending).by_number.get_mut(&request.number) {
            Some(pending) => {
                pending.sent = true;
                true
            }
            None => false,
        };
        let requests = self.queue.next_batch(is_wanted).await?;
        let bytes: usize = requests.iter().map(|request| request.body.len()).sum();
        self.sent.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.sent.messages.fetch_add(1, Ordering::Relaxed);
        Some(requests)
    }

    pub(super) fn complete(&self, response: Response) {
        let Some(request) = lock(&self.pending).remove(response.number) else { return };
        let error = |may_have_run, why| Err(PeerCallError { peer: self.peer, may_have_run, why });
        let result = match response.outcome {
            Some(Outcome::Body(body)) => Ok(body),
            Some(Outcome::Refused(why)) => error(false, why),
            Some(Outcome::Failed(why)) => error(true, why),
            None => error(true, "its response is empty".to_owned()),
        };
        // Fails if the caller has just stopped waiting.
        drop(request.result.send(result));
    }

    /// Closes the session. All pending requests fail.
    pub(super) fn close(&self, reason: &str) {
        self.queue.close();
        let mut pending = lock(&self.pending);
        pending.close_reason.get_or_insert_with(|| reason.to_owned());
        pending.count_by_group.clear();
        for (_, request) in std::mem::take(&mut pending.by_number) {
            let error = PeerCallError { peer: self.peer, may_have_run: request.sent, why: reason.to_owned() };
            drop(request.result.send(Err(error)));
        }
    }

    pub(super) fn pending_bytes(&self) -> usize {
        lock(&self.pending).by_number.values().map(|request| request.bytes).sum()
    }

    /// Number of pending requests, and bytes in the queue.
    pub(super) fn load(&self) -> (usize, usize) {
        // `next_batch` locks the queue and then the pending requests. Holding both locks here could cause a deadlock.
        let pending = lock(&self.pending).by_number.len();
        (pending, self.queue.bytes())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;

    #[test]
    fn load_and_next_batch_do_not_deadlock() {
        let session = Session::new(2, Arc::default());
        let (done, all_done) = channel();
        let (sending_session, sending_done) = (Arc::clone(&session), done.clone());
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                for _ in 0..20_000 {
                    let calls: Vec<_> =
                        (0..8).map(|_| Arc::clone(&sending_session).call(GroupId::Catalog, vec![1]).unwrap()).collect();
                    assert_eq!(sending_session.next_batch().await.unwrap().len(), calls.len());
                }
            });
            sending_done.send(()).unwrap();
        });
        std::thread::spawn(move || {
            for _ in 0..200_000 {
                session.load();
            }
            done.send(()).unwrap();
        });
        for _ in 0..2 {
            all_done.recv_timeout(Duration::from_secs(30)).expect("no deadlock");
        }
    }
}
