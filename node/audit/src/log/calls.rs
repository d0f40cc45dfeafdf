//! Collects the calls of an audit log, each with what later entries say of it.
//!
//! A log can have millions of calls. So each command keeps only the [`Details`] that it needs, and calls share their common texts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_proto::views::{AuditAct, AuditEntry};
use serde::{Serialize, Serializer};

use super::export::time;

pub(crate) struct Calls<D> {
    /// The calls, oldest first.
    pub(crate) all: Vec<LoggedCall<D>>,
    pub(crate) refused: u64,
    pub(crate) of_test_runs: u64,
    /// How many calls from before the log's period turn out to be done in it.
    pub(crate) done_earlier: usize,
    /// The positions of the calls that no agent has reported as done.
    open: BTreeMap<CallId, usize>,
    /// The interned names of steps and tools.
    names: BTreeSet<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct CallId {
    pub run: Box<str>,
    #[serde(serialize_with = "serialize_name")]
    pub step: Arc<str>,
    pub call: u64,
}

pub(crate) struct LoggedCall<D> {
    pub(crate) id: CallId,
    pub(crate) at: Timestamp,
    pub(crate) tool: Arc<str>,
    pub(crate) is_action: bool,
    pub(crate) is_erased: bool,
    pub(crate) outcome: Outcome,
    pub(crate) details: D,
}

/// What one command keeps of a call.
pub(crate) trait Details {
    /// The call is done. Its result is from the tool, or from the person who said that it happened.
    fn finish(&mut self, _result: &str) {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The outcome is unknown, or the call has not ended in this log.
    Unknown,
    /// The call failed, but may still have had an effect.
    Failed,
    /// The call did not reach the tool, or a person has said that it did not happen.
    NotExecuted,
}

impl<D: Details> Calls<D> {
    pub(crate) fn new() -> Self {
        Self {
            all: Vec::new(),
            refused: 0,
            of_test_runs: 0,
            done_earlier: 0,
            open: BTreeMap::new(),
            names: BTreeSet::new(),
        }
    }

    /// Adds one entry of the log. `details` is called if the entry begins a call.
    pub(crate) fn add(&mut self, entry: &AuditEntry, details: impl FnOnce() -> D) {
        match entry.what.get() {
            Some(AuditAct::CallBegun | AuditAct::CallExecutedByHand) if entry.is_test() => self.of_test_runs += 1,
            Some(AuditAct::CallBegun | AuditAct::CallExecutedByHand) => self.begin(entry, details()),
            Some(AuditAct::CallRefused) => self.refused += 1,
            Some(AuditAct::CallEnded | AuditAct::CallReconciled) if entry.needs_second_person != Some(true) => {
                self.update(entry);
            }
            Some(_) | None => {}
        }
    }

    fn begin(&mut self, entry: &AuditEntry, details: D) {
        let mut call = LoggedCall {
            id: self.id(entry),
            at: entry.foreign_intent_at.as_str().and_then(Timestamp::parse).unwrap_or_else(|| time(entry)),
            tool: self.intern(entry.tool.as_deref().unwrap_or_default()),
            is_action: entry.action.is_present(),
            is_erased: entry.erased,
            outcome: Outcome::Unknown,
            details,
        };
        if entry.is(AuditAct::CallExecutedByHand) {
            call.finish(entry.result.as_deref().unwrap_or_default());
        } else {
            self.open.insert(call.id.clone(), self.all.len());
        }
        self.all.push(call);
    }

    /// A call that began before the log's period is not collected.
    fn update(&mut self, entry: &AuditEntry) {
        let id = self.id(entry);
        let (outcome, answer) = (entry.outcome.get(), entry.answer.get());
        let Some(call) = self.open.get(&id).map(|position| &mut self.all[*position]) else {
            let is_done =
                (outcome == Some(CallOutcome::Done) || answer == Some(CallAnswer::Happened)) && !entry.is_test();
            self.done_earlier += usize::from(is_done);
            return;
        };
        match (outcome, answer) {
            _ if call.outcome == Outcome::Done => {}
            (Some(CallOutcome::Done), _) => call.finish(entry.result.as_deref().unwrap_or_default()),
            (_, Some(CallAnswer::Happened)) => call.finish(entry.reason.as_deref().unwrap_or_default()),
            (Some(CallOutcome::NotExecuted), _) | (_, Some(CallAnswer::NotHappened | CallAnswer::Skip)) => {
                call.outcome = Outcome::NotExecuted;
            }
            (Some(CallOutcome::Failed), _) if call.outcome == Outcome::Unknown => call.outcome = Outcome::Failed,
            _ => {}
        }
        if outcome == Some(CallOutcome::Done) {
            self.open.remove(&id);
        }
    }

    fn id(&mut self, entry: &AuditEntry) -> CallId {
        let call = entry.call.get().unwrap_or(0);
        CallId { run: entry.run.as_str().into(), step: self.intern(&entry.step), call }
    }

    fn intern(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return Arc::clone(known);
        }
        let new = Arc::from(name);
        self.names.insert(Arc::clone(&new));
        new
    }
}

impl<D: Details> LoggedCall<D> {
    pub(crate) fn is_of(&self, tools: &[String]) -> bool {
        tools.iter().any(|tool| **tool == *self.tool)
    }

    fn finish(&mut self, result: &str) {
        self.outcome = Outcome::Done;
        self.details.finish(result);
    }
}

fn serialize_name<S: Serializer>(name: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(name)
}

/// Formats the id as `quorate runs settle-call` takes it.
impl std::fmt::Display for CallId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {}", self.run, self.step, self.call)
    }
}
