//! Faults of single messages. A held message travels with the next frame of its stream after its release, so later ones overtake it.
//!
//! A node answers requests in any order, and handles each in its own task, except for appends. So any response can be late, and any
//! request but an append.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::peers::{Request, RequestBatch, Response, ResponseBatch};
use quorate_raft::raft::request_kind;
use tokio::sync::oneshot;

use super::network::Way;
use crate::dice::dice;
use crate::report;
use crate::shared::Shared;
use crate::world::{elapsed, world};

/// The kind of a client's call that has taken effect. The other kinds are those of [`request_kind`].
pub const WRITE: &str = "write";

#[derive(Default)]
pub struct Messages {
    /// The longest time for each step of a snapshot transfer. The states here are small, unlike those of an old cluster.
    pub snapshot_ms: Shared<u64>,
    pub trap: Shared<Option<Trap>>,
    /// How often the trapped messages were released.
    pub releases: Shared<u64>,
    awaited: Shared<Option<(&'static str, oneshot::Sender<u16>)>>,
}

/// Holds some of the messages from and to a machine, until the next release.
#[derive(Clone, Copy)]
pub struct Trap {
    pub machine: u16,
    pub percent: u64,
}

impl Messages {
    /// Returns the machine that has given the next answer of this kind, in the moment of its arrival.
    pub async fn next_answer(&self, kind: &'static str) -> Option<u16> {
        let (sender, receiver) = oneshot::channel();
        self.awaited.set(Some((kind, sender)));
        receiver.await.ok()
    }

    pub fn report_answer(&self, kind: &str, machine: u16) {
        if let Some((_, sender)) = self.awaited.with(|awaited| awaited.take_if(|(wanted, _)| *wanted == kind)) {
            sender.send(machine).ok();
        }
    }

    /// Decoding each request takes time, so it is done only for a fault.
    fn is_watching(&self) -> bool {
        self.snapshot_ms.get() > 0
            || self.trap.get().is_some()
            || self.awaited.with(|awaited| awaited.as_ref().is_some_and(|(_, sender)| !sender.is_closed()))
    }
}

#[derive(Clone, Copy)]
enum Until {
    Time(Duration),
    /// [`Messages::releases`] is greater than this.
    Release(u64),
}

impl Until {
    fn has_come(self) -> bool {
        match self {
            Self::Time(at) => elapsed() >= at,
            Self::Release(releases) => world().messages.releases.get() > releases,
        }
    }
}

/// Sees the messages of one stream when they arrive.
#[derive(Default)]
pub struct Tap {
    way: Way,
    /// The kinds of the unanswered requests, by their numbers.
    kinds: BTreeMap<u64, &'static str>,
    requests: Vec<(Until, Request)>,
    responses: Vec<(Until, Response)>,
}

impl Tap {
    pub fn new(way: Way) -> Self {
        Self { way, ..Self::default() }
    }

    /// While requests are held, returns an empty batch with the same clock.
    pub fn pass_requests(&mut self, batch: &mut RequestBatch) -> Option<RequestBatch> {
        if world().messages.is_watching() {
            for request in std::mem::take(&mut batch.requests) {
                let kind = request_kind(&request.body).unwrap_or_default();
                self.kinds.insert(request.number, kind);
                match self.trap(kind).filter(|_| kind != "append") {
                    Some(until) => self.requests.push((until, request)),
                    None => batch.requests.push(request),
                }
            }
        }
        batch.requests.extend(released(&mut self.requests));
        (!self.requests.is_empty()).then(|| RequestBatch { clock_ms: batch.clock_ms, ..RequestBatch::default() })
    }

    /// While responses are held, returns an empty batch with the same clocks.
    pub fn pass_responses(&mut self, batch: &mut ResponseBatch) -> Option<ResponseBatch> {
        for response in std::mem::take(&mut batch.responses) {
            let kind = self.kinds.remove(&response.number).unwrap_or_default();
            if let Some(until) = self.trap(kind).or_else(|| slow_snapshot(kind)) {
                self.responses.push((until, response));
            } else {
                world().messages.report_answer(kind, self.way.1);
                batch.responses.push(response);
            }
        }
        batch.responses.extend(released(&mut self.responses));
        (!self.responses.is_empty()).then(|| ResponseBatch {
            clock_ms: batch.clock_ms,
            last_request_clock_ms: batch.last_request_clock_ms,
            last_request_received_ms: batch.last_request_received_ms,
            ..ResponseBatch::default()
        })
    }

    /// A transfer of leadership passes, since it causes the election that the others wait for.
    fn trap(&self, kind: &str) -> Option<Until> {
        let Trap { machine, percent } = world().messages.trap.get()?;
        ([self.way.0, self.way.1].contains(&machine) && kind != "transfer" && dice().percent(percent))
            .then(|| Until::Release(world().messages.releases.get()))
    }
}

fn slow_snapshot(kind: &str) -> Option<Until> {
    let longest = Some(world().messages.snapshot_ms.get()).filter(|longest| *longest > 0 && kind == "snapshot")?;
    report::count("event", "SlowSnapshot");
    Some(Until::Time(elapsed() + dice().ms(longest / 2, longest)))
}

fn released<T>(held: &mut Vec<(Until, T)>) -> impl Iterator<Item = T> {
    held.extract_if(.., |(until, _)| until.has_come()).map(|(_, message)| message)
}
