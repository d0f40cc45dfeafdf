//! Collects the calls of an audit log, each with what later entries say of it.
//!
//! A log can have millions of calls. So each command keeps only the [`Details`] that it needs, and calls share their common texts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use serde::{Serialize, Serializer};

use super::export::{is_set, text, time};

pub(crate) struct Calls<D> {
    /// Oldest first.
    pub(crate) all: Vec<Call<D>>,
    pub(crate) refused: u64,
    pub(crate) of_test_runs: u64,
    /// How many calls from before the log's period turn out to be done in it.
    pub(crate) done_earlier: usize,
    /// The positions of the calls that no agent has reported as done.
    open: BTreeMap<CallId, usize>,
    /// Of steps and tools.
    names: BTreeSet<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct CallId {
    pub run: Box<str>,
    #[serde(serialize_with = "serialize_name")]
    pub step: Arc<str>,
    pub call: u64,
}

pub(crate) struct Call<D> {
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
    /// Also a call that has not ended in this log.
    Unknown,
    /// It may still have had an effect.
    Failed,
    /// It did not reach the tool, or a person has said that it did not happen.
    NotMade,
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

    /// For each line of a file. `details` is called if the line begins a call.
    pub(crate) fn add(&mut self, entry: &Object, details: impl FnOnce() -> D) {
        match text(entry, "what") {
            "call_begun" | "call_made_by_hand" if text(entry, "mode") == "test" => self.of_test_runs += 1,
            "call_begun" | "call_made_by_hand" => self.begin(entry, details()),
            "call_refused" => self.refused += 1,
            "call_ended" | "call_settled" if !is_set(entry, "needsSecondPerson") => self.update(entry),
            _ => {}
        }
    }

    fn begin(&mut self, entry: &Object, details: D) {
        let mut call = Call {
            id: self.id(entry),
            at: Timestamp::parse(text(entry, "announcedAt")).unwrap_or_else(|| time(entry)),
            tool: self.share(text(entry, "tool")),
            is_action: entry.get("action").is_some(),
            is_erased: is_set(entry, "erased"),
            outcome: Outcome::Unknown,
            details,
        };
        if text(entry, "what") == "call_made_by_hand" {
            call.finish(text(entry, "result"));
        } else {
            self.open.insert(call.id.clone(), self.all.len());
        }
        self.all.push(call);
    }

    /// A call that began before the log's period is not collected.
    fn update(&mut self, entry: &Object) {
        let id = self.id(entry);
        let (outcome, answer) = (text(entry, "outcome"), text(entry, "answer"));
        let Some(call) = self.open.get(&id).map(|position| &mut self.all[*position]) else {
            let is_done = (outcome == "done" || answer == "happened") && text(entry, "mode") != "test";
            self.done_earlier += usize::from(is_done);
            return;
        };
        match (outcome, answer) {
            _ if call.outcome == Outcome::Done => {}
            ("done", _) => call.finish(text(entry, "result")),
            (_, "happened") => call.finish(text(entry, "reason")),
            ("not_made", _) | (_, "not_happened" | "skip") => call.outcome = Outcome::NotMade,
            ("failed", _) if call.outcome == Outcome::Unknown => call.outcome = Outcome::Failed,
            _ => {}
        }
        if outcome == "done" {
            self.open.remove(&id);
        }
    }

    fn id(&mut self, entry: &Object) -> CallId {
        let call = entry.get("call").and_then(Value::as_u64).unwrap_or(0);
        CallId { run: text(entry, "run").into(), step: self.share(text(entry, "step")), call }
    }

    fn share(&mut self, name: &str) -> Arc<str> {
        if let Some(known) = self.names.get(name) {
            return Arc::clone(known);
        }
        let new = Arc::from(name);
        self.names.insert(Arc::clone(&new));
        new
    }
}

impl<D: Details> Call<D> {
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

/// As `quorate runs settle-call` takes it.
impl std::fmt::Display for CallId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {}", self.run, self.step, self.call)
    }
}
