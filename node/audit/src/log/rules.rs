//! Judges whether a call of an audit log had the approvals that its recorded rule demands.
//!
//! For example, a rule needs finance above €100. A call of €48 passes without a person. A second call of €60 in the same step does not,
//! since a threshold judges their sum.

use std::collections::BTreeMap;
use std::fmt;

use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::condition::Relation;
use quorate_proto::reading::ReadingRules;
use quorate_proto::views::RecordedRule;
use quorate_statemachine::shard::actions::secrets::overlaps;
use serde::Serialize;

use super::calls::{LoggedCall, Outcome};
use super::consent::CallApprovals;

pub(crate) enum Verdict {
    Followed,
    NoApprovalRule,
    /// A threshold needs run data, or arguments that are erased or secret.
    LacksData,
    Broken(Breach),
}

#[derive(Serialize)]
#[serde(tag = "breach", rename_all = "snake_case")]
pub enum Breach {
    /// The entry itself says that the approval was needed.
    NotApproved {
        approval: String,
    },
    SameApprover,
    AboveThreshold {
        approval: String,
    },
    /// An erasure can hide that a call was above its threshold.
    Erased,
    UnknownRule,
}

/// Gets the calls oldest first.
#[derive(Default)]
pub(crate) struct RuleJudge<'a> {
    /// The arguments of the actions that are done, by run, step and tool, and then by their number.
    done: BTreeMap<[&'a str; 3], BTreeMap<Option<u64>, &'a Value>>,
}

impl<'a> RuleJudge<'a> {
    pub(crate) fn judge(&mut self, call: &'a LoggedCall<CallApprovals>, rule: &RecordedRule) -> Verdict {
        let consent = &call.details;
        let mut summed = Vec::new();
        if let Some(arguments) = &consent.arguments {
            let action = rule.action.get();
            let done = self.done.entry([&call.id.run, &call.id.step, &call.tool]).or_default();
            summed.push(arguments);
            summed.extend(done.iter().filter(|(other, _)| **other != action).map(|(_, arguments)| *arguments));
            if call.outcome == Outcome::Done {
                done.insert(action, arguments);
            }
        }
        let approval = rule.bound.approval.texts().next();
        match approval {
            None if !rule.bound.approvals.is_present() => Verdict::NoApprovalRule,
            _ if call.is_action => judge_action(consent, rule, &summed).unwrap_or_else(Verdict::Broken),
            Some(id) if consent.approvers.is_empty() => {
                Verdict::Broken(Breach::NotApproved { approval: id.to_owned() })
            }
            Some(_) | None => Verdict::Followed,
        }
    }
}

/// `summed` has the arguments of the call, and then those of the earlier actions. It is empty if they are erased.
fn judge_action(consent: &CallApprovals, recorded: &RecordedRule, summed: &[&Value]) -> Result<Verdict, Breach> {
    let given: Vec<_> = recorded.approved_in.texts().chain(recorded.also_approved_in.texts()).collect();
    let needed: Vec<_> = recorded.needed_approvals.texts().collect();
    if let Some(missing) = needed.iter().find(|approval| !given.contains(approval)) {
        return Err(Breach::NotApproved { approval: (*missing).to_owned() });
    }
    if consent.approvers.len() < needed.len() && !recorded.bound.same_approver {
        return Err(Breach::SameApprover);
    }
    let rule = ActionRule::from_record(&recorded.bound).ok_or(Breach::UnknownRule)?;
    let not_given = || rule.tiers().filter(|tier| !given.contains(&tier.approval.as_str()));
    if let Some(always) = not_given().find(|tier| !tier.has_threshold()) {
        return Err(Breach::NotApproved { approval: always.approval.clone() });
    }
    let mut verdict = Verdict::Followed;
    for tier in not_given() {
        for check in &tier.needed_if.0 {
            let is_masked = consent.secrets.iter().any(|pointer| overlaps(&check.pointer, pointer));
            if summed.is_empty() || is_masked || check.path().is_some() {
                verdict = Verdict::LacksData;
            } else if !passes(&rule, reading_rules(recorded, &rule), check, summed) {
                return Err(Breach::AboveThreshold { approval: tier.approval.clone() });
            }
        }
    }
    Ok(verdict)
}

/// How the server has read the arguments. Entries of releases up to 0.4.0 name no level.
fn reading_rules(recorded: &RecordedRule, rule: &ActionRule) -> ReadingRules {
    if recorded.level.is_present() || rule.amount.is_some() { ReadingRules::Declared } else { ReadingRules::Literal }
}

fn passes(rule: &ActionRule, rules: ReadingRules, check: &Check, summed: &[&Value]) -> bool {
    let reading = rule.reading(&check.pointer, rules);
    let findings = if matches!(check.relation, Relation::Above | Relation::AtLeast) {
        reading.judge_sums(check, Some(&check.operand), summed)
    } else {
        reading.judge_each(check, Some(&check.operand), &summed[..1])
    };
    findings.iter().all(|finding| finding.holds == Some(false))
}

impl Breach {
    /// Whether it shows without the call's arguments, so that no erasure changes it.
    pub(crate) fn is_about_people(&self) -> bool {
        matches!(self, Self::NotApproved { .. } | Self::SameApprover)
    }
}

impl fmt::Display for Breach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotApproved { approval } => write!(f, "It lacks the approval {approval}."),
            Self::SameApprover => f.write_str("One person gave several of its approvals."),
            Self::AboveThreshold { approval } => write!(f, "Its arguments need the approval {approval}."),
            Self::Erased => f.write_str("Its arguments are erased. Use an earlier log, or --accept-erased RUN."),
            Self::UnknownRule => f.write_str("This release cannot read its rule. Use a newer one."),
        }
    }
}
