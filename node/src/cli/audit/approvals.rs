//! Says who has approved the calls of an audit log.

use std::collections::BTreeMap;

use quorate_model::sentence::quantity;
use serde::Serialize;

use super::calls::{Call, CallId, Calls, Outcome};
use crate::cli::terminal::complete_table;

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Approvals {
    pub(super) tools: BTreeMap<String, Counts>,
    /// The calls without the approval of another person.
    pub(super) exceptions: Vec<Exception>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    overrides: Vec<Override>,
    not_made: u64,
    /// Of all tools.
    refused: u64,
    of_test_runs: u64,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Counts {
    calls: u64,
    approved_by_others: u64,
    approved_by_requester: u64,
    not_approved: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Exception {
    #[serde(flatten)]
    id: CallId,
    at: String,
    tool: String,
    requester: String,
    /// Empty, or with the requester under one of their names.
    approved_by: Vec<String>,
    passed_approval_if: bool,
}

/// A call that the server had stopped, and that a person has allowed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Override {
    #[serde(flatten)]
    id: CallId,
    at: String,
    tool: String,
    allowed_by: String,
}

impl Approvals {
    /// Of these tools, or of all.
    pub(super) fn of(calls: &Calls, tools: &[String]) -> Self {
        let mut found = Self { refused: calls.refused, of_test_runs: calls.of_test_runs, ..Self::default() };
        for call in calls.all.iter().filter(|call| tools.is_empty() || tools.contains(&call.tool)) {
            found.add(call);
        }
        found
    }

    fn add(&mut self, call: &Call) {
        if call.outcome == Outcome::NotMade {
            self.not_made += 1;
            return;
        }
        if let Some(allowed_by) = call.allowed_by.clone() {
            self.overrides.push(Override {
                id: call.id.clone(),
                at: call.at.to_string(),
                tool: call.tool.clone(),
                allowed_by,
            });
        }
        let counts = self.tools.entry(call.tool.clone()).or_default();
        counts.calls += 1;
        if call.approvers.is_empty() {
            counts.not_approved += 1;
        } else if call.is_self_approved {
            counts.approved_by_requester += 1;
        } else {
            counts.approved_by_others += 1;
            return;
        }
        self.exceptions.push(Exception {
            id: call.id.clone(),
            at: call.at.to_string(),
            tool: call.tool.clone(),
            requester: call.requester.clone(),
            approved_by: call.approvers.clone(),
            passed_approval_if: call.passed_approval_if,
        });
    }

    pub(super) fn print(&self) {
        if self.tools.is_empty() {
            println!("The log has no call that was made.");
        } else {
            self.print_tables();
            self.print_overrides();
        }
        let Self { not_made, refused, of_test_runs, .. } = self;
        if not_made + refused + of_test_runs > 0 {
            println!(
                "Not counted: {} not made, {refused} refused, {of_test_runs} of test runs.",
                quantity(*not_made, "call")
            );
        }
    }

    fn print_overrides(&self) {
        if self.overrides.is_empty() {
            return;
        }
        println!("\nAllowed despite a limit or a restore: {}", quantity(self.overrides.len() as u64, "call"));
        let row = |call: &Override| [call.at.clone(), call.id.to_string(), call.tool.clone(), call.allowed_by.clone()];
        let header = ["BEGAN", "CALL", "TOOL", "ALLOWED BY"];
        println!("{}", complete_table(header, &self.overrides.iter().map(row).collect::<Vec<_>>()));
    }

    fn print_tables(&self) {
        let row = |(tool, counts): (&String, &Counts)| {
            let Counts { calls, approved_by_others: others, approved_by_requester: own, not_approved } = counts;
            [tool.clone(), calls.to_string(), others.to_string(), own.to_string(), not_approved.to_string()]
        };
        let header = ["TOOL", "CALLS", "APPROVED BY OTHERS", "BY THE REQUESTER", "BY NOBODY"];
        println!("{}\n", complete_table(header, &self.tools.iter().map(row).collect::<Vec<_>>()));
        if self.exceptions.is_empty() {
            return println!("Each call was approved by somebody other than its requester.");
        }
        println!("Not approved, or approved by the requester: {}", quantity(self.exceptions.len() as u64, "call"));
        let passed = self.exceptions.iter().filter(|call| call.passed_approval_if).count();
        if passed > 0 {
            println!("Of these, {passed} passed `approval_if`, and so needed no approval.");
            println!("Their runs can have other approvals, which did not show the call and do not count here.");
        }
        let row = |call: &Exception| {
            let nobody = if call.passed_approval_if { "nobody (none needed)" } else { "nobody" };
            let approvers = if call.approved_by.is_empty() { nobody.to_owned() } else { call.approved_by.join(", ") };
            [call.at.clone(), call.id.to_string(), call.tool.clone(), call.requester.clone(), approvers]
        };
        let header = ["BEGAN", "CALL", "TOOL", "REQUESTER", "APPROVED BY"];
        println!("{}", complete_table(header, &self.exceptions.iter().map(row).collect::<Vec<_>>()));
    }
}
