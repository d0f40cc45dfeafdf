//! Which approvals a call has got, from whom, and what they have shown.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use quorate_proto::actions::ActionRule;
use quorate_proto::condition::split_path;
use quorate_proto::controls::{Gates, Need};
use quorate_proto::share_name;
use quorate_proto::tools::Approved;

use super::ledger::Ledger;
use super::plan::Plan;
use crate::shard::run::actors::{actor, names_of};
use crate::shard::run::event::Shown;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// Returns the actions that an approval showed. Empty unless the approval counts.
pub(super) fn approved_actions(facts: Facts<'_>, plan: &Plan, approval: &str) -> Result<Vec<u32>, Fatal> {
    let Some(step) = facts.process.step_index(approval) else { return Ok(Vec::new()) };
    match plan.items_of(step).next() {
        Some(item) if facts.counts(step)? => Ok(plan.shown(facts.journal, item)?.map_or_default(|it| it.actions)),
        Some(_) | None => Ok(Vec::new()),
    }
}

/// The ids of the tiers that count, and have shown the action.
pub(crate) fn given<'a>(
    facts: Facts<'_>,
    plan: &Plan,
    rule: &'a ActionRule,
    action: u32,
) -> Result<Vec<&'a str>, Fatal> {
    let mut given = Vec::new();
    for tier in rule.tiers() {
        if approved_actions(facts, plan, &tier.approval)?.contains(&action) {
            given.push(tier.approval.as_str());
        }
    }
    Ok(given)
}

/// Whether one person has given both approvals. That is refused, unless the rule has got its tiers only afterwards.
pub(super) fn have_one_approver(facts: Facts<'_>, one: &str, other: &str) -> Result<bool, Fatal> {
    let names = |approval| {
        let given = facts.process.step_index(approval).and_then(|step| facts.head.steps[step].current);
        let by = given.map(|given| actor(facts.journal, given.at)).transpose()?.flatten();
        by.map_or(Ok(Vec::new()), |by| names_of(facts.store(), facts.head, &by))
    };
    Ok(share_name(&names(one)?, names(other)?.iter().map(String::as_str)))
}

/// Whether a tier of the rule had shown the action before this revision. The run could not have gone on without that approval.
pub(crate) fn was_shown_before(
    ledger: &Ledger<'_>,
    rule: &ActionRule,
    action: u32,
    revision: u64,
) -> Result<bool, Fatal> {
    let Ledger { facts, plan } = ledger;
    for approval in rule.tiers().filter_map(|tier| facts.process.step_index(&tier.approval)) {
        if let Some(item) = plan.items_of(approval).find(|item| plan.shown[item].1.revision < revision)
            && plan.shown(facts.journal, item)?.is_some_and(|shown| shown.actions.contains(&action))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// What was shown by each approval that counts, and that the gate of the step or `named` has. An approval is missing here if the process had
/// no rules for calls until it was given, or if it was given below feature level 5.
pub(crate) fn of_approvals(
    facts: Facts<'_>,
    gates: &Gates,
    step: &str,
    named: &BTreeSet<String>,
) -> Result<Vec<(String, Shown)>, Fatal> {
    let plan = Plan::of(facts)?;
    let needed = gates.get(step).into_iter().flatten().flat_map(Need::ids);
    let mut found = Vec::new();
    for id in needed.chain(named.iter().map(String::as_str)).collect::<BTreeSet<_>>() {
        if let Some(approval) = facts.process.step_index(id)
            && let Some(item) = plan.items_of(approval).next()
            && facts.counts(approval)?
        {
            found.extend(plan.shown(facts.journal, item)?.map(|shown| (id.to_owned(), shown)));
        }
    }
    Ok(found)
}

/// The named values, if each approval counts and has seen them. Otherwise, why not.
pub(crate) fn approved_values(facts: Facts<'_>, approved: &Approved) -> Result<Result<Object, String>, Fatal> {
    let order = |id: &str| Some(facts.head.steps[facts.process.step_index(id)?].current?.order);
    for approval in &approved.approvals {
        if !facts.process.step_index(approval).map_or(Ok(false), |index| facts.counts(index))? {
            return Ok(Err(format!("This needs the approval {approval}, which is not given or no longer counts.")));
        }
    }
    let mut values = Object::new();
    for (name, path) in &approved.values {
        // A tool can take a missing amount for the whole one.
        let Some(value): Option<Value> = facts.value(path)? else {
            return Ok(Err(format!("The run has no value at {path}.")));
        };
        let produced = split_path(path).and_then(|(source, _)| order(source?));
        if let Some(approval) = approved.approvals.iter().find(|approval| order(approval) < produced) {
            return Ok(Err(format!("The value at {path} is newer than the approval {approval}.")));
        }
        values.set(name.as_str(), value);
    }
    Ok(Ok(values))
}
