//! The simulated network. It behaves like HTTP/2 over TCP: frames stay in order and wait while their link is cut, and a stream
//! ends when its packets are no longer acknowledged.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::stream::{self, AbortHandle, StreamExt as _};
use madsim::runtime::NodeHandle;
use quorate_env::network::limits::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};
use quorate_env::network::{Accept, Connection, Endpoint, Frames, Network, PeerService, REFUSED, TlsSession};
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::peers::response::Outcome;
use quorate_proto::peers::{
    JoinRequest, JoinResponse, NodeInfoResponse, RequestBatch, Response, ResponseBatch, UnneededRequest,
    UnneededResponse,
};
use quorate_raft::raft::request_kind;
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{sleep, sleep_until, timeout};
use tonic::Status;

use super::messages::Tap;
use crate::dice::dice;
use crate::report;
use crate::shared::Shared;
use crate::world::{elapsed, sleep_ms, world};

/// A larger frame needs a large packet.
const SMALL_FRAME_BYTES: usize = 1000;
/// The distance of the empty frames with which held messages can leave an idle stream.
const RELEASE_INTERVAL: Duration = Duration::from_millis(100);

/// From one machine to another.
pub type Way = (u16, u16);
/// Refuses connections once its service is dropped.
type Listener = (NodeHandle, std::sync::Weak<Arc<dyn PeerService>>);

#[derive(Default)]
pub struct Links {
    pub faults: Shared<BTreeMap<Way, LinkFaults>>,
    /// The number of frames that have arrived.
    pub frames: Shared<u64>,
    /// The last stall of each machine.
    pub stalls: Shared<BTreeMap<u16, Stall>>,
    listeners: Shared<BTreeMap<u16, Listener>>,
    /// Each with the time of its last answered ping.
    streams: Shared<Vec<(Way, AbortHandle, Duration)>>,
}

/// Faults can overlap, so each is a sum.
#[derive(Clone, Copy, Default)]
pub struct LinkFaults {
    pub cut: u64,
    pub slower_ms: u64,
    pub breaks_snapshots: u64,
    pub drops_large_packets: u64,
}

/// The frames to a machine wait in one queue, as in a congested switch. From `end` on, they arrive one by one in their order.
#[derive(Clone, Copy)]
pub struct Stall {
    pub start: Instant,
    pub end: Instant,
    /// How many times faster the queue drains than it has filled.
    pub speed: u32,
}

impl Stall {
    /// When a frame leaves the queue that has reached it at `due`. `None` if it does not have to wait.
    fn release(self, due: Instant) -> Option<Instant> {
        Some(self.end + due.checked_duration_since(self.start)? / self.speed).filter(|at| *at > Instant::now())
    }
}

pub fn address(machine: u16) -> String {
    format!("m{machine}:7000")
}

fn faults(way: Way) -> LinkFaults {
    world().links.faults.with(|faults| faults.get(&way).copied().unwrap_or_default())
}

fn arrival(way: Way) -> Instant {
    let longest = world().setup.latency_ms + faults(way).slower_ms;
    Instant::now() + dice().ms(longest - longest.min(10) + 1, longest)
}

async fn arrive(way: Way, at: Instant) {
    if at > Instant::now() {
        sleep_until(at).await;
    }
    if let Some(release) = world().links.stalls.with(|stalls| stalls.get(&way.1)?.release(at)) {
        sleep_until(release).await;
    }
    while faults(way).cut > 0 {
        sleep_ms(200).await;
    }
    world().links.frames.with(|frames| *frames += 1);
    report::add_to_digest(&[way.0.to_le_bytes(), way.1.to_le_bytes()].concat());
}

async fn cross(way: Way) {
    arrive(way, arrival(way)).await;
}

impl Links {
    /// Ends the streams whose pings get no answer. Never returns.
    pub async fn ping(&self) {
        loop {
            sleep(KEEP_ALIVE_INTERVAL).await;
            self.streams.with(|streams| {
                streams.retain_mut(|((from, to), stream, answered)| {
                    if faults((*from, *to)).cut + faults((*to, *from)).cut == 0 {
                        *answered = elapsed();
                    }
                    if elapsed() >= *answered + KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT {
                        stream.abort();
                    }
                    !stream.is_aborted()
                });
            });
        }
    }

    /// Ends the streams of a machine at once.
    pub fn reset(&self, machine: u16) {
        for ((from, to), stream, _) in self.streams.get() {
            if from == machine || to == machine {
                stream.abort();
            }
        }
    }
}

/// Returns the far end of a stream. A task of the present process sends the frames.
fn transmit<T: Send + 'static>(way: Way, mut frames: Frames<T>, bytes: fn(&T) -> usize) -> Frames<T> {
    let (sender, receiver) = unbounded_channel();
    let sending = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Some(frame) = frames.next().await
            && sender.send((arrival(way), frame)).is_ok()
        {}
    }));
    let far_end = stream::unfold((receiver, sending), move |(mut receiver, sending)| async move {
        let (at, frame) = receiver.recv().await.unzip();
        arrive(way, at.unwrap_or_else(|| arrival(way))).await;
        let frame = frame?;
        if faults(way).drops_large_packets > 0 && frame.as_ref().is_ok_and(|frame| bytes(frame) > SMALL_FRAME_BYTES) {
            // TCP gives up.
            sleep(KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT).await;
            return None;
        }
        Some((frame, (receiver, sending)))
    });
    let (far_end, stream) = stream::abortable(far_end.fuse());
    world().links.streams.with(|streams| streams.push((way, stream, elapsed())));
    far_end.boxed()
}

/// While `pass` holds messages, it returns an empty frame. That is passed on if no other frame arrives.
fn tapped<T: Send + 'static>(
    frames: Frames<T>,
    tap: Arc<Shared<Tap>>,
    pass: fn(&mut Tap, &mut T) -> Option<T>,
) -> Frames<T> {
    let frames = stream::unfold((frames, tap, None::<T>), move |(mut frames, tap, empty)| async move {
        let mut frame = match empty {
            Some(empty) => timeout(RELEASE_INTERVAL, frames.next()).await.unwrap_or(Some(Ok(empty)))?,
            None => frames.next().await?,
        };
        let empty = frame.as_mut().ok().and_then(|frame| tap.with(|tap| pass(tap, frame)));
        Some((frame, (frames, tap, empty)))
    });
    frames.fuse().boxed()
}

pub fn listen(machine: u16, process: NodeHandle) -> Accept {
    Box::new(move |service| {
        Box::pin(async move {
            let service = Arc::new(service);
            world().links.listeners.with(|listeners| listeners.insert(machine, (process, Arc::downgrade(&service))));
            std::future::pending::<()>().await;
        })
    })
}

/// The network card of this machine.
pub struct Interface(pub u16);

impl Network for Interface {
    /// The port is the number of the machine.
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<Vec<SocketAddr>, String>> {
        let machine = address.trim_start_matches('m').trim_end_matches(":7000").parse().expect("a machine");
        Box::pin(std::future::ready(Ok(vec![([127, 0, 0, 1], machine).into()])))
    }

    fn dial<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, Result<Connection, String>> {
        Box::pin(async move {
            let (from, to) = (self.0, endpoint.socket.port());
            cross((from, to)).await;
            let listener = world().links.listeners.with(|listeners| listeners.get(&to).cloned());
            let peer = listener.and_then(|(process, service)| {
                Some(Peer { from, to, process, service: Arc::clone(&*service.upgrade()?) })
            });
            cross((to, from)).await;
            Ok(Connection { peer: Box::new(peer.ok_or(REFUSED)?), session: TlsSession::default() })
        })
    }

    fn certificate_expiry(&self) -> Option<u64> {
        None
    }
}

struct Peer {
    from: u16,
    to: u16,
    process: NodeHandle,
    service: Arc<dyn PeerService>,
}

impl Peer {
    /// Runs a call in the process of the peer.
    async fn call<T: Send + 'static, F: Future<Output = Result<T, Status>> + Send + 'static>(
        &self,
        call: impl FnOnce(Arc<dyn PeerService>) -> F,
    ) -> Result<T, Status> {
        cross((self.from, self.to)).await;
        let answer = AbortOnDropHandle::new(self.process.spawn(call(Arc::clone(&self.service)))).await;
        cross((self.to, self.from)).await;
        answer.unwrap_or_else(|_| Err(Status::unknown("Connection reset by peer")))
    }
}

fn request_bytes(batch: &RequestBatch) -> usize {
    batch.padding.len() + batch.requests.iter().map(|request| request.body.len()).sum::<usize>()
}

fn response_bytes(batch: &ResponseBatch) -> usize {
    let bytes = |response: &Response| if let Some(Outcome::Body(body)) = &response.outcome { body.len() } else { 0 };
    batch.padding.len() + batch.responses.iter().map(bytes).sum::<usize>()
}

fn breaks_snapshot(way: Way, batch: &RequestBatch) -> bool {
    let has_snapshot = || batch.requests.iter().any(|request| request_kind(&request.body) == Some("snapshot"));
    let breaks = faults(way).breaks_snapshots > 0 && has_snapshot() && dice().percent(50);
    if breaks {
        report::count("event", "InterruptedSnapshot");
    }
    breaks
}

#[tonic::async_trait]
impl PeerService for Peer {
    async fn exchange(&self, _: &TlsSession, requests: Frames<RequestBatch>) -> Result<Frames<ResponseBatch>, Status> {
        let (from, to) = (self.from, self.to);
        let requests = requests.take_while(move |batch| {
            std::future::ready(!batch.as_ref().is_ok_and(|batch| breaks_snapshot((from, to), batch)))
        });
        let tap = Arc::new(Shared::new(Tap::new((from, to))));
        let requests =
            tapped(transmit((from, to), requests.boxed(), request_bytes), Arc::clone(&tap), Tap::pass_requests);
        self.call(move |service| async move {
            let responses = service.exchange(&TlsSession::default(), requests).await?;
            Ok(tapped(transmit((to, from), responses, response_bytes), tap, Tap::pass_responses))
        })
        .await
    }

    async fn node_info(&self) -> Result<NodeInfoResponse, Status> {
        self.call(|service| async move { service.node_info().await }).await
    }

    async fn join(&self, request: JoinRequest) -> Result<JoinResponse, Status> {
        self.call(|service| async move { service.join(request).await }).await
    }

    async fn check_unneeded(&self, request: UnneededRequest) -> Result<UnneededResponse, Status> {
        self.call(|service| async move { service.check_unneeded(request).await }).await
    }
}
