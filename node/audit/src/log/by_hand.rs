//! Finds the payments that people have made themselves. No limit and no threshold has judged those.

use quorate_proto::question::Answer;
use quorate_proto::views::{AuditAct, AuditEntry};
use serde::Serialize;

/// An action that a person has recorded as made, or a step with open actions that she has completed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExecutedByHand {
    pub run: String,
    pub step: String,
    pub at: String,
    pub by: String,
    /// The number of the call. `None` for a completion, which names no call.
    pub call: Option<u64>,
    pub tool: Option<String>,
    /// What the server had asked her.
    pub question: Vec<String>,
    /// The limits that had stopped the call. Entries from before 0.6.0 name none.
    pub stopped_by: Vec<String>,
}

impl ExecutedByHand {
    /// Reads a log entry about a call or completion that a person executed by hand. `None` for other entries.
    pub(super) fn of(entry: &AuditEntry) -> Option<Self> {
        let is_completion =
            entry.answered.as_ref().is_some_and(|answered| answered.answer.get() == Some(Answer::Complete));
        if entry.is_test() || !(is_completion || entry.is(AuditAct::CallExecutedByHand)) {
            return None;
        }
        Some(Self {
            run: entry.run.clone(),
            step: entry.step.clone(),
            at: entry.at.clone(),
            by: entry.by.clone().unwrap_or_default(),
            call: entry.call.get(),
            tool: entry.tool.clone(),
            question: entry.answered.iter().flat_map(|answered| answered.question.texts()).map(str::to_owned).collect(),
            stopped_by: entry.rule.get().unwrap_or_default().stopped_by.texts().map(str::to_owned).collect(),
        })
    }
}
