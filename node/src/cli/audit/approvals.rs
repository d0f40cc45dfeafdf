//! Says who has approved the calls of an audit log.

use std::collections::BTreeMap;

use anyhow::ensure;
use quorate_model::sentence::quantity;
use serde::Serialize;

use super::calls::{Call, CallId, Calls, Outcome};
use super::consent::Consent;
use super::export::Export;
use super::rules::{Breach, RuleJudge, Verdict};
use super::unchecked::{Subject, Unchecked};
use crate::cli::terminal::complete_table;

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Approvals {
    tools: BTreeMap<String, Counts>,
    /// The calls without the approval of another person.
    exceptions: Vec<Exception>,
    broken_rules: Vec<BrokenRule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    overrides: Vec<Override>,
    not_made: u64,
    /// Of all tools.
    refused: u64,
    of_test_runs: u64,
}

/// What the options ask of each call.
#[derive(Clone, Copy)]
pub(super) struct Demands {
    pub(super) four_eyes: bool,
    pub(super) rules: bool,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Counts {
    calls: u64,
    approved_by_others: u64,
    approved_by_requester: u64,
    not_approved: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Exception {
    #[serde(flatten)]
    id: CallId,
    at: String,
    tool: String,
    requester: String,
    /// Empty, or with the requester under one of their names.
    approved_by: Vec<String>,
    passed_approval_if: bool,
    /// Another cluster began the call, so a restore can have lost its approvals.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    of_another_cluster: bool,
}

impl Exception {
    fn has_unknown_approvers(&self) -> bool {
        self.of_another_cluster && self.approved_by.is_empty() && !self.passed_approval_if
    }

    fn approvers_text(&self) -> String {
        if !self.approved_by.is_empty() {
            self.approved_by.join(", ")
        } else if self.passed_approval_if {
            "nobody (none needed)".to_owned()
        } else if self.has_unknown_approvers() {
            "unknown (lost in a restore)".to_owned()
        } else {
            "nobody".to_owned()
        }
    }
}

#[derive(Serialize)]
struct BrokenRule {
    #[serde(flatten)]
    id: CallId,
    at: String,
    tool: String,
    #[serde(flatten)]
    breach: Breach,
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
    pub(super) fn of(
        calls: &Calls<Consent>,
        log: &Export,
        tools: &[String],
        demands: Demands,
        unchecked: &mut Unchecked,
    ) -> Self {
        let mut found = Self { refused: calls.refused, of_test_runs: calls.of_test_runs, ..Self::default() };
        let mut judge = RuleJudge::default();
        for call in &calls.all {
            if !tools.is_empty() && !call.is_of(tools) {
                unchecked.add(Subject::OtherTools, 1);
                continue;
            }
            if call.outcome == Outcome::NotMade {
                found.not_made += 1;
                continue;
            }
            found.add(call);
            unchecked.add_if(Subject::Approvals, !demands.rules && !demands.four_eyes);
            let is_hidden = call.is_erased && !log.accepted_erasures.contains(&*call.id.run);
            match judge.judge(call) {
                Verdict::Followed => {}
                Verdict::NoApprovalRule => unchecked.add_if(Subject::CallsWithoutApprovalRule, demands.rules),
                Verdict::LacksData if is_hidden && demands.rules => found.add_breach(call, Breach::Erased),
                Verdict::LacksData => unchecked.add(Subject::Thresholds, 1),
                // `--four-eyes` demands proof for each call.
                Verdict::Broken(Breach::NotApproved { .. } | Breach::AboveThreshold { .. })
                    if call.details.is_announced() && !demands.four_eyes =>
                {
                    unchecked.add(Subject::LostApprovals, 1);
                }
                Verdict::Broken(breach) => {
                    unchecked.add_if(Subject::Thresholds, !demands.rules && !breach.is_about_people());
                    found.add_breach(call, breach);
                }
            }
        }
        found
    }

    pub(super) fn check(&self, demands: Demands) -> anyhow::Result<()> {
        let calls = |count: usize| quantity(count as u64, "call");
        if demands.four_eyes {
            ensure!(!self.tools.is_empty(), "--four-eyes: the log has no call to judge; check its period");
            let count = self.exceptions.len();
            ensure!(count == 0, "--four-eyes: not approved, or approved by the requester: {}", calls(count));
            let count = self.broken_rules.iter().filter(|call| call.breach.is_about_people()).count();
            ensure!(count == 0, "--four-eyes: not approved by all people whom the rule needs: {}", calls(count));
        }
        if demands.rules {
            ensure!(!self.tools.is_empty(), "--rules: the log has no call to judge; check its period");
            let count = self.broken_rules.len();
            ensure!(count == 0, "--rules: not shown to follow the rule: {}", calls(count));
            let count = self.exceptions.iter().filter(|call| !call.approved_by.is_empty()).count();
            ensure!(count == 0, "--rules: approved by the requester: {}", calls(count));
        }
        Ok(())
    }

    fn add_breach(&mut self, call: &Call<Consent>, breach: Breach) {
        let tool = call.tool.to_string();
        self.broken_rules.push(BrokenRule { id: call.id.clone(), at: call.at.to_string(), tool, breach });
    }

    fn add(&mut self, call: &Call<Consent>) {
        let consent = &call.details;
        if let Some(allowed_by) = consent.allowed_by() {
            self.overrides.push(Override {
                id: call.id.clone(),
                at: call.at.to_string(),
                tool: call.tool.to_string(),
                allowed_by: allowed_by.to_owned(),
            });
        }
        let counts = self.tools.entry(call.tool.to_string()).or_default();
        counts.calls += 1;
        if consent.approvers.is_empty() {
            counts.not_approved += 1;
        } else if consent.is_self_approved {
            counts.approved_by_requester += 1;
        } else {
            counts.approved_by_others += 1;
            return;
        }
        self.exceptions.push(Exception {
            id: call.id.clone(),
            at: call.at.to_string(),
            tool: call.tool.to_string(),
            requester: consent.requester.clone(),
            approved_by: consent.approvers.clone(),
            passed_approval_if: consent.needed_no_approval(),
            of_another_cluster: consent.is_announced(),
        });
    }

    pub(super) fn print(&self) {
        if self.tools.is_empty() {
            println!("The log has no call that was made.");
        } else {
            self.print_tables();
            self.print_broken_rules();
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

    fn print_broken_rules(&self) {
        if self.broken_rules.is_empty() {
            return;
        }
        println!("\nNot shown to follow the rule: {}", quantity(self.broken_rules.len() as u64, "call"));
        let row =
            |call: &BrokenRule| [call.at.clone(), call.id.to_string(), call.tool.clone(), call.breach.to_string()];
        let header = ["BEGAN", "CALL", "TOOL", "REASON"];
        println!("{}", complete_table(header, &self.broken_rules.iter().map(row).collect::<Vec<_>>()));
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
            println!("Of these, {passed} passed a threshold, and so needed no approval. --rules accepts that.");
            println!("Their runs can have other approvals, which did not show the call and do not count here.");
        }
        let unknown = self.exceptions.iter().filter(|call| call.has_unknown_approvers()).count();
        if unknown > 0 {
            println!("Of these, {unknown} may have had approvals that a restore has lost. --rules accepts that.");
        }
        let row = |call: &Exception| {
            [call.at.clone(), call.id.to_string(), call.tool.clone(), call.requester.clone(), call.approvers_text()]
        };
        let header = ["BEGAN", "CALL", "TOOL", "REQUESTER", "APPROVED BY"];
        println!("{}", complete_table(header, &self.exceptions.iter().map(row).collect::<Vec<_>>()));
    }
}
