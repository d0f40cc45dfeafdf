//! The result of a comparison. `quorate audit reconcile --json` prints it as it is.

use quorate_model::admin::CallAnswer;
use serde::Serialize;

use super::findings::{Finding, Kind};
use crate::log::CallId;
use crate::unchecked::Unchecked;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub log: LogSummary,
    pub statement: StatementSummary,
    /// How many lines agree with their call.
    pub agreed: usize,
    pub differences: usize,
    /// Sorted by kind.
    pub findings: Vec<Finding>,
    pub warnings: Vec<String>,
    pub unchecked: Unchecked,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LogSummary {
    pub since: Option<String>,
    pub until: String,
    pub key: String,
    pub trusted: bool,
    pub tools: Vec<String>,
    pub payments: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatementSummary {
    pub first_day: String,
    pub last_day: String,
    pub payments: usize,
    /// One for each currency, such as `1250.00 EUR`.
    pub sums: Vec<String>,
    pub incoming: usize,
    pub ignored: usize,
    pub skipped_lines: Vec<u64>,
    pub reading: Vec<String>,
}

/// What the statements say about a call of unknown outcome.
pub struct Settlement<'a> {
    pub call: &'a CallId,
    pub answer: CallAnswer,
    pub note: &'a str,
}

impl Report {
    /// The answers that need no check by a person.
    pub fn settlements(&self) -> impl Iterator<Item = Settlement<'_>> {
        // A missing line proves nothing if the statement can be that of another account, or if a line can belong to another call.
        let is_guess = |found: &Finding| {
            found.kind == Kind::WithoutReference || (found.kind == Kind::Happened && found.answer.is_none())
        };
        let is_conclusive = self.differences == 0 && self.agreed > 0 && !self.findings.iter().any(is_guess);
        let all = self.findings.iter().filter_map(|found| {
            let (answer, note) = found.answer.as_ref()?;
            Some(Settlement { call: found.call.as_ref()?, answer: *answer, note })
        });
        all.filter(move |settlement| settlement.answer == CallAnswer::Happened || is_conclusive)
    }
}
