//! Says who has approved the calls of an audit log.

use std::collections::BTreeMap;

use anyhow::ensure;
use quorate_model::sentence::quantity;
use quorate_proto::views::RecordedRule;
use serde::Serialize;

use super::by_hand::ExecutedByHand;
use super::calls::{CallId, Calls, LoggedCall, Outcome};
use super::consent::CallApprovals;
use super::export::Export;
use super::rules::{Breach, RuleJudge, Verdict};
use crate::unchecked::{Subject, Unchecked};

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Approvals {
    pub tools: BTreeMap<String, ApprovalCounts>,
    /// The calls without the approval of another person.
    pub exceptions: Vec<UnapprovedCall>,
    pub broken_rules: Vec<BrokenRule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<Override>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "madeByHand")]
    pub executed_by_hand: Vec<ExecutedByHand>,
    #[serde(rename = "notMade")]
    pub not_executed: u64,
    /// The number of refused calls of all tools.
    pub refused: u64,
    pub of_test_runs: u64,
}

/// What the options ask of each call.
#[derive(Clone, Copy, Default)]
pub struct ApprovalRequirements {
    pub four_eyes: bool,
    pub rules: bool,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApprovalCounts {
    pub calls: u64,
    pub approved_by_others: u64,
    pub approved_by_requester: u64,
    pub not_approved: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UnapprovedCall {
    #[serde(flatten)]
    pub id: CallId,
    pub at: String,
    pub tool: String,
    pub requester: String,
    /// The approvers: none, or a list with the requester under one of their names.
    pub approved_by: Vec<String>,
    pub passed_approval_if: bool,
    /// Another cluster began the call, so a restore can have lost its approvals.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub of_another_cluster: bool,
}

impl UnapprovedCall {
    pub fn has_unknown_approvers(&self) -> bool {
        self.of_another_cluster && self.approved_by.is_empty() && !self.passed_approval_if
    }
}

#[derive(Serialize)]
pub struct BrokenRule {
    #[serde(flatten)]
    pub id: CallId,
    pub at: String,
    pub tool: String,
    #[serde(flatten)]
    pub breach: Breach,
}

/// A call that the server had stopped, and that a person has allowed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Override {
    #[serde(flatten)]
    pub id: CallId,
    pub at: String,
    pub tool: String,
    pub allowed_by: String,
}

impl Approvals {
    /// Judges the approvals of the calls of these tools, or of all tools if none is named.
    pub(crate) fn of(
        calls: &Calls<CallApprovals>,
        log: &Export,
        tools: &[String],
        demands: ApprovalRequirements,
        unchecked: &mut Unchecked,
    ) -> Self {
        let mut found = Self { refused: calls.refused, of_test_runs: calls.of_test_runs, ..Self::default() };
        let mut judge = RuleJudge::default();
        // The earlier period may have taken them for calls that did not happen.
        unchecked.add(Subject::EarlierApprovals, calls.done_earlier);
        for call in &calls.all {
            if !tools.is_empty() && !call.is_of(tools) {
                unchecked.add(Subject::OtherTools, 1);
                continue;
            }
            if call.outcome == Outcome::NotExecuted {
                found.not_executed += 1;
                continue;
            }
            let rule = call.details.rule();
            found.add(call, &rule);
            unchecked.add_if(Subject::Approvals, !demands.rules && !demands.four_eyes);
            let is_hidden = call.is_erased && !log.accepted_erasures.contains(&*call.id.run);
            match judge.judge(call, &rule) {
                Verdict::Followed => {}
                Verdict::NoApprovalRule => unchecked.add_if(Subject::CallsWithoutApprovalRule, demands.rules),
                Verdict::LacksData if is_hidden && demands.rules => found.add_breach(call, Breach::Erased),
                Verdict::LacksData => unchecked.add(Subject::Thresholds, 1),
                // `--four-eyes` demands proof for each call.
                Verdict::Broken(Breach::NotApproved { .. } | Breach::AboveThreshold { .. })
                    if rule.foreign_intent_at.is_present() && !demands.four_eyes =>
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

    pub(crate) fn check(&self, demands: ApprovalRequirements) -> anyhow::Result<()> {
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

    fn add_breach(&mut self, call: &LoggedCall<CallApprovals>, breach: Breach) {
        let tool = call.tool.to_string();
        self.broken_rules.push(BrokenRule { id: call.id.clone(), at: call.at.to_string(), tool, breach });
    }

    fn add(&mut self, call: &LoggedCall<CallApprovals>, rule: &RecordedRule) {
        let consent = &call.details;
        if let Some(allowed_by) = &rule.allowed_by {
            self.overrides.push(Override {
                id: call.id.clone(),
                at: call.at.to_string(),
                tool: call.tool.to_string(),
                allowed_by: allowed_by.clone(),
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
        self.exceptions.push(UnapprovedCall {
            id: call.id.clone(),
            at: call.at.to_string(),
            tool: call.tool.to_string(),
            requester: consent.requester.clone(),
            approved_by: consent.approvers.clone(),
            passed_approval_if: consent.needed_no_approval(rule),
            of_another_cluster: rule.foreign_intent_at.is_present(),
        });
    }
}
