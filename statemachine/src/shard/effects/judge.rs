//! Judges the queue of a step by the present rules: which approvals it needs, and which rules it breaks.
//!
//! A limit on an amount applies to the sum of the step's actions with that tool. For example, two refunds of 60 need the approval of
//! a tier with `above: { EUR: 100 }`. So does one of -5 or one of `"60"`, since a value that cannot be judged never passes.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::codec;
use quorate_proto::condition::{Relation, at, split_need_path};
use quorate_proto::controls::Need;
use quorate_proto::reading::Finding;
use quorate_proto::tiers::Tier;
use quorate_proto::tools::{ToolCall, ToolRules};
use quorate_proto::views::Reason;
use sha2::{Digest, Sha256};

use super::context::Context;
use super::effect::EffectState;
use super::objection::Violation;
use super::plan::{Action, ActionRow, Plan};
use super::sentences::EvaluatedCheck;
use crate::replay;
use crate::shard::rules;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

#[derive(Default)]
pub(crate) struct Judgement {
    /// Why no action of the queue may be made.
    pub(crate) violations: Vec<Violation>,
    pub(crate) reasons: Vec<Reason>,
}

/// The arguments of one tool's actions.
#[derive(Default)]
struct Calls {
    queued: Vec<Value>,
    /// The calls that may have happened before a rework, and that are in no list now. They still count for a sum.
    earlier: Vec<Value>,
}

pub(crate) fn judgement(
    facts: Facts<'_>,
    rules: &ToolRules,
    plan: &Plan,
    executed_in: StepIndex,
) -> Result<Judgement, Fatal> {
    let id = &facts.process.steps[executed_in].id;
    let queue: BTreeSet<_> = plan.queue(facts, executed_in).into_iter().collect();
    let mut judgement = Judgement::default();
    let mut by_tool = BTreeMap::<String, Calls>::new();
    for number in (1..=plan.last).filter(|_| !queue.is_empty()) {
        if queue.contains(&number) {
            let Action { row, call, .. } = Action::of(facts, number)?;
            let proposer = &facts.process.steps[row.proposed_in as StepIndex].id;
            if rules.proposal(proposer, &call.tool).is_none_or(|bound| bound.executed_in != id) {
                judgement
                    .violations
                    .push(format!("The bindings no longer allow action {number}, of {}.", call.tool).into());
            }
            by_tool.entry(call.tool).or_default().queued.push(call.arguments.into());
            continue;
        }
        let row = ActionRow::of(facts, number)?;
        if row.executed_in as StepIndex == executed_in && is_summed(facts, &row)? {
            let call = Action::of(facts, number)?.call;
            by_tool.entry(call.tool).or_default().earlier.push(call.arguments.into());
        }
    }
    for bound in rules.actions().filter(|bound| bound.executed_in == id) {
        let Some(calls) = by_tool.get(bound.tool).filter(|calls| !calls.queued.is_empty()) else { continue };
        let count = calls.queued.len() + calls.earlier.len();
        if let Some(max) = bound.rule.calls.filter(|max| count > *max as usize) {
            judgement
                .violations
                .push(format!("The run has {count} actions of {}, and may have {max}.", bound.tool).into());
        }
        // A proposal with that argument is refused, but the rule can get its `key_argument` later.
        let is_given = |pointer: &&String| calls.queued.iter().any(|arguments| at(arguments, pointer).is_some());
        if let Some(pointer) = bound.rule.effect.key_argument.as_ref().filter(is_given) {
            let tool = bound.tool;
            judgement
                .violations
                .push(format!("The idempotency key would replace the argument {pointer} of {tool}.").into());
        }
        judgement.violations.extend(violations(facts, bound.tool, bound.action, calls)?);
        for tier in bound.action.tiers() {
            judgement.reasons.extend(reasons(facts, bound.tool, bound.action, tier, calls)?);
        }
    }
    Ok(judgement)
}

/// What one call breaks by itself.
pub(crate) fn violations_of(facts: Facts<'_>, rule: &ActionRule, call: &ToolCall) -> Result<Vec<Violation>, Fatal> {
    violations(facts, &call.tool, rule, &Calls { queued: vec![call.arguments.clone().into()], earlier: Vec::new() })
}

/// Whether the `reads_if` of an action says that a call of this step only reads.
pub(crate) fn only_reads(facts: Facts<'_>, rules: &ToolRules, step: StepIndex, call: &ToolCall) -> Result<bool, Fatal> {
    let id = &facts.process.steps[step].id;
    let of_others = || rules.actions().find(|bound| bound.tool == call.tool && !rules.steps.contains_key(id));
    // A hashed argument would look like a missing one.
    let Some(bound) = rules.proposal(id, &call.tool).or_else(of_others).filter(|_| call.hashed.is_empty()) else {
        return Ok(false);
    };
    let reading = replay::reading_rules(facts.store())?;
    bound.action.only_reads(&call.arguments.clone().into(), reading, |path| facts.value(path))
}

/// Whether an action that is in no list counts for the sums of its step.
fn is_summed(facts: Facts<'_>, row: &ActionRow) -> Result<bool, Fatal> {
    if !replay::COUNTED_SUMS.applies(facts.store())? {
        return Ok(row.call.is_some() && !row.is_skipped);
    }
    Ok(EffectState::of(facts, row)?.call().is_some())
}

fn violations(facts: Facts<'_>, tool: &str, rule: &ActionRule, calls: &Calls) -> Result<Vec<Violation>, Fatal> {
    let mut found = Vec::new();
    for check in &rule.require.0 {
        let operand = operand(facts, check)?;
        let is_summed = matches!(check.relation, Relation::AtMost | Relation::Below);
        let findings = calls.findings(facts, rule, check, operand.as_ref(), is_summed)?;
        if let Some(finding) = findings.iter().find(|finding| finding.holds != Some(true)) {
            found.push(EvaluatedCheck { tool, check, operand, finding }.violation());
        }
    }
    Ok(found)
}

fn reasons(facts: Facts<'_>, tool: &str, rule: &ActionRule, tier: &Tier, calls: &Calls) -> Result<Vec<Reason>, Fatal> {
    let reason = |text, details| Reason { approval: tier.approval.clone(), text, ..details };
    if !tier.has_threshold() {
        return Ok(vec![reason(format!("Each call of {tool} needs it."), Reason::default())]);
    }
    let mut found = Vec::new();
    for check in &tier.needed_if.0 {
        let operand = operand(facts, check)?;
        let is_summed = matches!(check.relation, Relation::Above | Relation::AtLeast);
        let findings = calls.findings(facts, rule, check, operand.as_ref(), is_summed)?;
        if let Some(finding) = findings.iter().find(|finding| finding.holds != Some(false)) {
            let judged = EvaluatedCheck { tool, check, operand, finding };
            found.push(reason(judged.reason(), judged.details()));
        }
    }
    // Also a tier that judges other arguments is needed for an amount that nobody can read.
    if let Some(amount) = rule.amount.as_ref().filter(|_| found.is_empty())
        && let Err(doubt) = amount.totals(&calls.queued.iter().collect::<Vec<_>>())
    {
        found.push(reason(format!("{} in {tool} {doubt}.", amount.at), Reason::default()));
    }
    // Otherwise an agent could answer a rejection with a smaller amount, and nobody would see it.
    if facts.process.step_index(&tier.approval).map_or(Ok(false), |approval| has_decided(facts, approval))? {
        found.push(reason("A person has decided about the actions of this run before.".to_owned(), Reason::default()));
    }
    Ok(found)
}

fn has_decided(facts: Facts<'_>, approval: StepIndex) -> Result<bool, Fatal> {
    let step = &facts.head.steps[approval];
    Ok(!step.history.is_empty()
        || step.current.is_some_and(|current| current.kept)
        || Context::of(facts)?.is_amended_in(approval))
}

impl Calls {
    fn findings(
        &self,
        facts: Facts<'_>,
        rule: &ActionRule,
        check: &Check,
        operand: Option<&Value>,
        is_summed: bool,
    ) -> Result<Vec<Finding>, Fatal> {
        let reading = rule.reading(&check.pointer, replay::reading_rules(facts.store())?);
        Ok(if is_summed {
            reading.judge_sums(check, operand, &self.queued.iter().chain(&self.earlier).collect::<Vec<_>>())
        } else {
            reading.judge_each(check, operand, &self.queued.iter().collect::<Vec<_>>())
        })
    }
}

fn operand(facts: Facts<'_>, check: &Check) -> Result<Option<Value>, Fatal> {
    check.path().map_or_else(|| Ok(Some(check.operand.clone())), |path| facts.value(path))
}

/// The executing step, if actions imply this need and one of their proposing steps is done. Until then, the need applies.
pub(crate) fn judged_step(facts: Facts<'_>, need: &Need) -> Option<StepIndex> {
    let mut steps = need.condition.0.iter().filter_map(|comparison| split_need_path(&comparison.path));
    let is_done = |id| facts.process.step_index(id).is_some_and(|step| facts.is_done(step));
    facts.process.step_index(steps.find(|(proposer, _)| is_done(proposer))?.1)
}

pub(crate) fn needs_approval(facts: Facts<'_>, executed_in: StepIndex, approval: &str) -> Result<bool, Fatal> {
    let (rules, plan) = (rules::tools(facts.store(), &facts.head.org, &facts.head.process)?, Plan::of(facts)?);
    Ok(needed_approvals(facts, &rules, &plan, executed_in)?.contains(approval))
}

pub(super) fn needed_approvals(
    facts: Facts<'_>,
    rules: &ToolRules,
    plan: &Plan,
    executed_in: StepIndex,
) -> Result<BTreeSet<String>, Fatal> {
    let progress = u32::try_from(executed_in).ok().and_then(|position| plan.progress.get(&position));
    if let Some(progress) = progress.filter(|_| facts.submitted.is_none())
        && progress.basis == basis(facts, rules)?
    {
        return Ok(progress.needs.clone());
    }
    Ok(judgement(facts, rules, plan, executed_in)?.reasons.into_iter().map(|reason| reason.approval).collect())
}

/// One sentence for each reason. `None` if the approval is not needed.
pub(crate) fn explain(facts: Facts<'_>, executed_in: StepIndex, approval: &str) -> Result<Option<Vec<String>>, Fatal> {
    let rules = rules::tools(facts.store(), &facts.head.org, &facts.head.process)?;
    let reasons = judgement(facts, &rules, &Plan::of(facts)?, executed_in)?.reasons.into_iter();
    let texts: Vec<_> = reasons.filter(|reason| reason.approval == approval).map(|reason| reason.text).collect();
    Ok(Some(texts).filter(|texts| !texts.is_empty()))
}

/// A digest of all that a judgement depends on. Lists, run data and approvals change only together with a completion, or with an
/// amendment, which drops the stored judgements. So does the end of a skip.
pub(super) fn basis(facts: Facts<'_>, rules: &ToolRules) -> Result<[u8; 16], Fatal> {
    let mut bytes = codec::encode(&(rules, facts.head.completions));
    // The same rules read some values in another way since then.
    if replay::MONEY.applies(facts.store())? {
        bytes.extend(replay::MONEY.level().to_be_bytes());
    }
    let digest = Sha256::digest(bytes);
    Ok(std::array::from_fn(|index| digest[index]))
}
