//! Judges the queue of a step by the present rules: which approvals it needs, and which rules it breaks.
//!
//! A limit on an amount applies to the sum of the step's actions with that tool. For example, two refunds of 60 need the approval of
//! `approval_if: { /amount: { above: 100 } }`. So does one of -5 or one of `"60"`, since a value that cannot be judged never passes.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::{StepIndex, truncate_for_issue};
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::{Check, Finding, VALUES_MAX};
use quorate_proto::codec;
use quorate_proto::condition::{Comparison, Relation, at, for_people, split_need_path};
use quorate_proto::controls::Need;
use quorate_proto::tools::{ToolCall, ToolRules};
use sha2::{Digest, Sha256};

use super::plan::{Action, ActionRow, Plan};
use crate::shard::rules;
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

#[derive(Default)]
pub(crate) struct Judgement {
    /// Why no action of the queue may be made.
    pub(crate) violations: Vec<String>,
    pub(crate) reasons: Vec<Reason>,
}

/// Why an approval is needed.
pub(crate) struct Reason {
    pub(crate) approval: String,
    pub(crate) text: String,
    /// The parts of a threshold, so that pages can show its amounts.
    pub(crate) details: Object,
}

/// The arguments of one tool's actions.
#[derive(Default)]
struct Calls {
    queued: Vec<Value>,
    /// Those that the step began before a rework, and that are in no list now. They still count for a sum.
    earlier: Vec<Value>,
}

pub(crate) fn judgement(
    facts: Facts<'_>,
    rules: &ToolRules,
    plan: &Plan,
    made_in: StepIndex,
) -> Result<Judgement, Fatal> {
    let id = &facts.process.steps[made_in].id;
    let queue: BTreeSet<_> = plan.queue(facts, made_in).into_iter().collect();
    let mut judgement = Judgement::default();
    let mut by_tool = BTreeMap::<String, Calls>::new();
    for number in (1..=plan.last).filter(|_| !queue.is_empty()) {
        if queue.contains(&number) {
            let Action { row, call, .. } = Action::of(facts, number)?;
            let proposer = &facts.process.steps[row.proposed_in as StepIndex].id;
            if rules.proposal(proposer, &call.tool).is_none_or(|bound| bound.made_in != id) {
                judgement.violations.push(format!("The bindings no longer allow action {number}, of {}.", call.tool));
            }
            by_tool.entry(call.tool).or_default().queued.push(call.arguments.into());
            continue;
        }
        let row = ActionRow::of(facts, number)?;
        if row.made_in as StepIndex == made_in && row.call.is_some() && !row.is_skipped {
            let call = Action::of(facts, number)?.call;
            by_tool.entry(call.tool).or_default().earlier.push(call.arguments.into());
        }
    }
    for bound in rules.actions().filter(|bound| bound.made_in == id) {
        let Some(calls) = by_tool.get(bound.tool).filter(|calls| !calls.queued.is_empty()) else { continue };
        let count = calls.queued.len() + calls.earlier.len();
        if let Some(max) = bound.rule.calls.filter(|max| count > *max as usize) {
            judgement.violations.push(format!("The run has {count} actions of {}, and may have {max}.", bound.tool));
        }
        // A proposal with that argument is refused, but the rule can get its `key_argument` later.
        let is_given = |pointer: &&String| calls.queued.iter().any(|arguments| at(arguments, pointer).is_some());
        if let Some(pointer) = bound.rule.effect.key_argument.as_ref().filter(is_given) {
            let tool = bound.tool;
            judgement.violations.push(format!("The idempotency key would replace the argument {pointer} of {tool}."));
        }
        judgement.violations.extend(violations(facts, bound.tool, bound.action, calls)?);
        judgement.reasons.extend(reasons(facts, bound.tool, bound.action, calls)?);
    }
    Ok(judgement)
}

/// What one call breaks by itself.
pub(crate) fn violations_of(facts: Facts<'_>, rule: &ActionRule, call: &ToolCall) -> Result<Vec<String>, Fatal> {
    violations(facts, &call.tool, rule, &Calls { queued: vec![call.arguments.clone().into()], earlier: Vec::new() })
}

pub(crate) fn only_reads(facts: Facts<'_>, rule: &ActionRule, call: &ToolCall) -> Result<bool, Fatal> {
    // A hashed argument would look like a missing one.
    if !call.hashed.is_empty() {
        return Ok(false);
    }
    rule.only_reads(&call.arguments.clone().into(), |path| facts.value(path))
}

fn violations(facts: Facts<'_>, tool: &str, rule: &ActionRule, calls: &Calls) -> Result<Vec<String>, Fatal> {
    let mut found = Vec::new();
    for check in &rule.require.0 {
        let operand = operand(facts, check)?;
        let is_summed = matches!(check.relation, Relation::AtMost | Relation::Below);
        let findings = calls.findings(check, operand.as_ref(), is_summed);
        if let Some(finding) = findings.iter().find(|finding| finding.holds != Some(true)) {
            let (fact, rule) = (fact(tool, check, finding), predicate(check, operand));
            found.push(format!("{fact}, but the rule requires that it {rule}."));
        }
    }
    Ok(found)
}

fn reasons(facts: Facts<'_>, tool: &str, rule: &ActionRule, calls: &Calls) -> Result<Vec<Reason>, Fatal> {
    let reason = |text, details| Reason { approval: rule.approval.clone(), text, details };
    if rule.approval_if.0.is_empty() {
        return Ok(vec![reason(format!("Each call of {tool} needs it."), Object::new())]);
    }
    let mut found = Vec::new();
    for check in &rule.approval_if.0 {
        let operand = operand(facts, check)?;
        let is_summed = matches!(check.relation, Relation::Above | Relation::AtLeast);
        let findings = calls.findings(check, operand.as_ref(), is_summed);
        let Some(finding) = findings.iter().find(|finding| finding.holds != Some(false)) else { continue };
        let mut details = Object::new();
        details.set("tool", tool).set("pointer", check.pointer.as_str()).set("relation", check.relation.name());
        details.set("limit", operand.clone()).set("value", finding.value.clone());
        details.set("count", finding.count as u64).set("isKnown", finding.holds.is_some());
        let (fact, rule) = (fact(tool, check, finding), predicate(check, operand));
        let text = match finding.holds {
            Some(_) => format!("{fact}, which {rule}."),
            None => format!("{fact}, so nobody can tell whether it {rule}."),
        };
        found.push(reason(text, details));
    }
    // Otherwise an agent could answer a rejection with a smaller amount, and nobody would see it.
    let approval = facts.process.step_index(&rule.approval).map(|step| &facts.head.steps[step]);
    if approval.is_some_and(|step| !step.history.is_empty() || step.current.is_some_and(|current| current.kept)) {
        found.push(reason("A person has decided about the actions of this run before.".to_owned(), Object::new()));
    }
    Ok(found)
}

impl Calls {
    fn findings(&self, check: &Check, operand: Option<&Value>, is_summed: bool) -> Vec<Finding> {
        if is_summed {
            vec![check.judge_sum(operand, &self.queued.iter().chain(&self.earlier).collect::<Vec<_>>())]
        } else {
            check.judge_each(operand, &self.queued.iter().collect::<Vec<_>>())
        }
    }
}

fn operand(facts: Facts<'_>, check: &Check) -> Result<Option<Value>, Fatal> {
    check.path().map_or_else(|| Ok(Some(check.operand.clone())), |path| facts.value(path))
}

/// Such as "The sum of /amount in shop/refund is 120".
fn fact(tool: &str, Check { pointer, .. }: &Check, Finding { value, count, .. }: &Finding) -> String {
    let shown = value.as_ref().map(|value| truncate_for_issue(&for_people(value)).into_owned());
    match (shown, count) {
        (_, 0) => format!("{pointer} in {tool} has more than {VALUES_MAX} values"),
        (None, _) => format!("{pointer} in {tool} is missing"),
        (Some(shown), 1) => format!("{pointer} in {tool} is {shown}"),
        (Some(shown), _) => format!("The sum of {pointer} in {tool} is {shown}"),
    }
}

/// Such as "is at most 100".
fn predicate(check: &Check, operand: Option<Value>) -> String {
    let shown = match (&operand, check.path()) {
        (Some(value), _) => truncate_for_issue(&for_people(value)).into_owned(),
        (None, path) => format!("{}, which the run lacks", path.unwrap_or_default()),
    };
    let value = operand.unwrap_or(Value::Null);
    Comparison { path: check.pointer.clone(), relation: check.relation, value }.predicate_with(&shown)
}

/// The making step, if actions imply this need and one of their proposing steps is done. Until then, the need applies.
pub(crate) fn judged_step(facts: Facts<'_>, need: &Need) -> Option<StepIndex> {
    let mut steps = need.condition.0.iter().filter_map(|comparison| split_need_path(&comparison.path));
    let is_done = |id| facts.process.step_index(id).is_some_and(|step| facts.is_done(step));
    facts.process.step_index(steps.find(|(proposer, _)| is_done(proposer))?.1)
}

pub(crate) fn needs_approval(facts: Facts<'_>, made_in: StepIndex, approval: &str) -> Result<bool, Fatal> {
    let (rules, plan) = (rules::tools(facts.store(), &facts.head.org, &facts.head.process)?, Plan::of(facts)?);
    let progress = u32::try_from(made_in).ok().and_then(|position| plan.progress.get(&position));
    if let Some(progress) = progress.filter(|it| facts.submitted.is_none() && it.basis == basis(facts, &rules)) {
        return Ok(progress.needs.contains(approval));
    }
    Ok(judgement(facts, &rules, &plan, made_in)?.reasons.iter().any(|reason| reason.approval == approval))
}

/// One sentence for each reason. `None` if the approval is not needed.
pub(crate) fn explain(facts: Facts<'_>, made_in: StepIndex, approval: &str) -> Result<Option<Vec<String>>, Fatal> {
    let rules = rules::tools(facts.store(), &facts.head.org, &facts.head.process)?;
    let reasons = judgement(facts, &rules, &Plan::of(facts)?, made_in)?.reasons.into_iter();
    let texts: Vec<_> = reasons.filter(|reason| reason.approval == approval).map(|reason| reason.text).collect();
    Ok(Some(texts).filter(|texts| !texts.is_empty()))
}

/// A digest of all that a judgement depends on. Lists, run data and approvals change only together with a completion.
pub(super) fn basis(facts: Facts<'_>, rules: &ToolRules) -> [u8; 16] {
    let digest = Sha256::digest(codec::encode(&(rules, facts.head.completions)));
    std::array::from_fn(|index| digest[index])
}
