//! What a drill has sent, and what it was told. Times are milliseconds since the first write.

use std::cell::RefCell;
use std::time::Instant;

use serde::Serialize;

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) writes: Vec<Write>,
    pub(super) errors: Vec<FailedCall>,
    pub(super) events: Vec<Event>,
    /// No new write was sent after this time.
    pub(super) until_ms: u64,
}

/// One event for a run. All its calls have the same request id.
pub(super) struct Write {
    /// The name of the event, which no other write has.
    pub(super) name: String,
    /// The index of the write's run.
    pub(super) run: usize,
    /// Index of the node that got its last call.
    pub(super) node: usize,
    /// When it was answered or given up.
    pub(super) at_ms: u64,
    pub(super) outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Acknowledged,
    /// The write was acknowledged, but the same call was refused later.
    Contradicted,
    Refused,
    /// The write may or may not have taken effect. Both are correct.
    Unknown,
}

impl Outcome {
    pub(super) fn is_acknowledged(self) -> bool {
        matches!(self, Self::Acknowledged | Self::Contradicted)
    }
}

pub(super) struct FailedCall {
    pub(super) node: usize,
    pub(super) at_ms: u64,
    pub(super) reason: String,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Event {
    pub(super) at_ms: u64,
    pub(super) kind: EventKind,
    pub(super) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum EventKind {
    /// The drill did something.
    Action,
    /// A node has another state.
    Node,
    Leader,
    Gap,
    Error,
}

/// Fills a ledger. All parts of a drill run in one task.
pub(super) struct Recorder {
    start: Instant,
    ledger: RefCell<Ledger>,
}

impl Recorder {
    pub(super) fn new() -> Self {
        Self { start: Instant::now(), ledger: RefCell::default() }
    }

    pub(super) fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn add_write(&self, write: Write) {
        self.ledger.borrow_mut().writes.push(write);
    }

    pub(super) fn add_error(&self, node: usize, reason: String) {
        self.ledger.borrow_mut().errors.push(FailedCall { node, at_ms: self.now_ms(), reason });
    }

    /// Records an event of the drill, and prints it.
    pub(super) fn add_event(&self, kind: EventKind, text: String) {
        let at_ms = self.now_ms();
        eprintln!("{:>8}  {text}", seconds(at_ms));
        self.ledger.borrow_mut().events.push(Event { at_ms, kind, text });
    }

    pub(super) fn print_progress(&self) {
        let ledger = self.ledger.borrow();
        let acknowledged = ledger.writes.iter().filter(|write| write.outcome.is_acknowledged()).count();
        let time = seconds(self.now_ms());
        eprintln!("{time:>8}  Writes acknowledged: {acknowledged}. Errors: {}.", ledger.errors.len());
    }

    pub(super) fn end_writing(&self) {
        self.ledger.borrow_mut().until_ms = self.now_ms();
    }

    pub(super) fn into_ledger(self) -> Ledger {
        self.ledger.into_inner()
    }
}

/// Formats milliseconds as seconds, such as `12.3 s`.
pub(super) fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1000, ms % 1000 / 100)
}
