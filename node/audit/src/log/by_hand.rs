//! Finds the payments that people have made themselves. No limit and no threshold has judged those.

use agentprocess::json::{Object, Value};
use serde::Serialize;

use super::export::{text, texts};

/// An action that a person has recorded as made, or a step with open actions that she has completed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MadeByHand {
    pub run: String,
    pub step: String,
    pub at: String,
    pub by: String,
    /// `None` for a completion, which names no call.
    pub call: Option<u64>,
    pub tool: Option<String>,
    /// What the server had asked her.
    pub question: Vec<String>,
    /// The limits that had stopped the call. Entries from before 0.6.0 name none.
    pub stopped_by: Vec<String>,
}

impl MadeByHand {
    /// For each line of a file.
    pub(super) fn of(entry: &Object) -> Option<Self> {
        let answered = entry.get("answered").and_then(Value::as_object);
        let is_completion = answered.is_some_and(|answered| text(answered, "answer") == "completed");
        if text(entry, "mode") == "test" || !(is_completion || text(entry, "what") == "call_made_by_hand") {
            return None;
        }
        let list = |fields: Option<&Object>, name| {
            fields.into_iter().flat_map(|it| texts(it, name)).map(str::to_owned).collect()
        };
        Some(Self {
            run: text(entry, "run").to_owned(),
            step: text(entry, "step").to_owned(),
            at: text(entry, "at").to_owned(),
            by: text(entry, "by").to_owned(),
            call: entry.get("call").and_then(Value::as_u64),
            tool: entry.get("tool").and_then(Value::as_str).map(str::to_owned),
            question: list(answered, "question"),
            stopped_by: list(entry.get("rule").and_then(Value::as_object), "stoppedBy"),
        })
    }
}
