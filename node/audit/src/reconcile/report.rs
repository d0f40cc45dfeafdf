//! The result of a comparison. `quorate audit reconcile --json` prints it as it is.

use serde::Serialize;

use super::findings::Finding;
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
    /// The findings, sorted by kind.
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
    /// The total of each currency, such as `1250.00 EUR`.
    pub sums: Vec<String>,
    pub incoming: usize,
    pub ignored: usize,
    pub skipped_lines: Vec<u64>,
    pub reading: Vec<String>,
}

/// A call of unknown outcome that happened, as a booked line proves.
pub struct ProvenCall<'a> {
    pub call: &'a CallId,
    pub note: &'a str,
}

impl Report {
    /// A statement never proves that a call did not happen: the bank can still book it, or can have used another account.
    pub fn reconciliations(&self) -> impl Iterator<Item = ProvenCall<'_>> {
        self.findings
            .iter()
            .filter_map(|found| Some(ProvenCall { call: found.call.as_ref()?, note: found.proof.as_ref()? }))
    }
}
