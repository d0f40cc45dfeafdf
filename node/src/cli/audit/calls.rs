//! Collects the calls of an audit log, each with what later entries say of it.

use std::collections::{HashMap, HashSet};

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_service::audit::changes_calls;
use serde::Serialize;

use super::export::{is_set, text, time};

#[derive(Default)]
pub(super) struct Calls {
    /// Oldest first.
    pub(super) all: Vec<Call>,
    pub(super) refused: u64,
    pub(super) of_test_runs: u64,
    positions: HashMap<CallId, usize>,
    /// The runs and steps whose requester has given an answer that lets calls be made. A confirmation has no step.
    answered_by_requester: HashSet<[String; 2]>,
    /// The `show` of the last rule. Most calls share it.
    show: Object,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub(super) struct CallId {
    pub(super) run: String,
    pub(super) step: String,
    pub(super) call: u64,
}

#[expect(clippy::struct_excessive_bools, reason = "independent facts of the log")]
pub(super) struct Call {
    pub(super) id: CallId,
    pub(super) at: Timestamp,
    pub(super) tool: String,
    pub(super) key: String,
    /// Without those that are hashed or erased.
    pub(super) arguments: Value,
    pub(super) has_hidden_arguments: bool,
    /// The `show` of its rule.
    pub(super) show: Object,
    pub(super) is_action: bool,
    pub(super) requester: String,
    pub(super) approvers: Vec<String>,
    pub(super) is_self_approved: bool,
    /// Whether its rule has a threshold that let it pass without an approval.
    pub(super) passed_approval_if: bool,
    /// Who has allowed it despite a limit, or despite a possible call of another cluster.
    pub(super) allowed_by: Option<String>,
    pub(super) outcome: Outcome,
    /// From the tool, or from the person who said that it happened.
    pub(super) result: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// Also a call that has not ended in this log.
    Unknown,
    /// It may still have had an effect.
    Failed,
    /// It did not reach the tool, or a person has said that it did not happen.
    NotMade,
}

impl Calls {
    /// For each line of a file.
    pub(super) fn add(&mut self, entry: &Object) {
        let answered = entry.get("answered").and_then(Value::as_object);
        if answered.is_some_and(|answer| is_set(answer, "byRequester") && changes_calls(answer)) {
            self.answered_by_requester.insert(["run", "step"].map(|name| text(entry, name).to_owned()));
        }
        match text(entry, "what") {
            "call_begun" | "call_made_by_hand" if text(entry, "mode") == "test" => self.of_test_runs += 1,
            "call_begun" | "call_made_by_hand" => self.begin(entry),
            "call_refused" => self.refused += 1,
            "call_ended" | "call_settled" => self.update(entry),
            _ => {}
        }
    }

    fn begin(&mut self, entry: &Object) {
        let of_rule = |name: &str| entry.get("rule")?.as_object()?.get(name);
        let show = of_rule("show").and_then(Value::as_object);
        if let Some(show) = show.filter(|show| **show != self.show) {
            self.show = show.clone();
        }
        let approvers = entry.get("approvedBy").and_then(Value::as_array).unwrap_or_default();
        let mut approvers: Vec<_> = approvers.iter().filter_map(Value::as_str).map(str::to_owned).collect();
        let requester = text(entry, "requester").to_owned();
        let has_answered =
            |step: &str| self.answered_by_requester.contains(&[text(entry, "run").to_owned(), step.to_owned()]);
        if (has_answered(text(entry, "step")) || has_answered("")) && !approvers.contains(&requester) {
            approvers.push(requester.clone());
        }
        let is_made_by_hand = text(entry, "what") == "call_made_by_hand";
        self.positions.insert(CallId::of(entry), self.all.len());
        self.all.push(Call {
            id: CallId::of(entry),
            at: time(entry),
            tool: text(entry, "tool").to_owned(),
            key: text(entry, "key").to_owned(),
            arguments: entry.get("arguments").cloned().unwrap_or(Value::Null),
            has_hidden_arguments: is_set(entry, "erased") || entry.get("hashed").is_some(),
            show: show.map(|_| self.show.clone()).unwrap_or_default(),
            is_action: entry.get("action").is_some(),
            is_self_approved: is_set(entry, "samePerson") || approvers.contains(&requester),
            passed_approval_if: approvers.is_empty()
                && of_rule("approval_if").is_some()
                && of_rule("approvedIn").is_none(),
            requester,
            approvers,
            allowed_by: of_rule("allowedBy").and_then(Value::as_str).map(str::to_owned),
            outcome: if is_made_by_hand { Outcome::Done } else { Outcome::Unknown },
            result: text(entry, "result").to_owned(),
        });
    }

    /// A call that is done stays done. A call that began before the log's period is not collected.
    fn update(&mut self, entry: &Object) {
        let Some(call) = self.positions.get(&CallId::of(entry)).map(|position| &mut self.all[*position]) else {
            return;
        };
        let (outcome, result) = match (text(entry, "outcome"), text(entry, "answer"), call.outcome) {
            (.., Outcome::Done) => return,
            ("done", ..) => (Outcome::Done, text(entry, "result")),
            (_, "happened", _) => (Outcome::Done, text(entry, "reason")),
            ("not_made", ..) | (_, "not_happened" | "skip", _) => (Outcome::NotMade, ""),
            ("failed", _, Outcome::Unknown) => (Outcome::Failed, ""),
            _ => return,
        };
        call.outcome = outcome;
        result.clone_into(&mut call.result);
    }
}

impl CallId {
    fn of(entry: &Object) -> Self {
        let call = entry.get("call").and_then(Value::as_u64).unwrap_or(0);
        Self { run: text(entry, "run").to_owned(), step: text(entry, "step").to_owned(), call }
    }
}

/// As `quorate runs settle-call` takes it.
impl std::fmt::Display for CallId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} {}", self.run, self.step, self.call)
    }
}
