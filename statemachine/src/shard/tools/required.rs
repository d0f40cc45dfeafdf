//! Compares what a step has done with what its rules expect. A model that says "Paid." has proved nothing.

use agentprocess::StepIndex;
use quorate_proto::released_texts::CALLS_ISSUE;
use quorate_proto::tools::{CallOutcome, ToolRule};

use crate::replay;
use crate::shard::effects::calls::Calls;
use crate::shard::effects::identity::{digest, digests};
use crate::shard::effects::{event, results};
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// Why an agent cannot complete the step yet. A test run has no real effects, so it requires none.
pub(crate) fn issues(change: &Change, step: StepIndex) -> Result<Vec<String>, Fatal> {
    let tools = not_done(change, step, |rule| rule.effect.required && !change.head.test)?;
    let issue = |tool| format!("{CALLS_ISSUE}the step requires a successful call of {tool}; make it, or escalate");
    Ok(tools.into_iter().map(issue).collect())
}

/// Records the restricted tools that a just completed step has not called successfully.
pub(crate) fn record_omitted(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    if !replay::OMITTED_TOOLS.applies(change.store)? {
        return Ok(());
    }
    for tool in not_done(change, step, ToolRule::has_limits)? {
        change.emit(event(position(step)?, ToolEvent::Omitted { tool }))?;
    }
    Ok(())
}

fn not_done(change: &Change, step: StepIndex, is_expected: impl Fn(&ToolRule) -> bool) -> Result<Vec<String>, Fatal> {
    let rules = super::rules(change.store, &change.head.org, &change.head.process)?;
    let Some(of_step) = rules.steps.get(&change.process().steps[step].id) else { return Ok(Vec::new()) };
    let calls = Calls::in_change(change, step)?;
    let mut tools = Vec::new();
    for (tool, rule) in of_step {
        if rule.action().is_none() && is_expected(rule) && !is_done(change, &calls, tool, rule)? {
            tools.push(tool.clone());
        }
    }
    Ok(tools)
}

/// A payment of the amount before a rework is no payment of the present one.
fn is_done(change: &Change, calls: &Calls, tool: &str, rule: &ToolRule) -> Result<bool, Fatal> {
    let mut bound = Vec::new();
    for (name, path) in &rule.approved.values {
        let Some(value) = Facts::of(change).value(path)? else { return Ok(false) };
        bound.push((name.as_str(), digest(calls.run, &value)));
    }
    for row in calls.rows.iter().filter(|row| row.tool == tool && row.counts() && row.outcome() == CallOutcome::Done) {
        // A backtest has no journal rows, and its values never change.
        if row.begun > change.head.revision {
            return Ok(true);
        }
        if let ToolEvent::Begun { call, .. } = results::event_at(&change.journal, row.begun)? {
            let given = digests(calls.run, &call);
            if bound.iter().all(|(name, hash)| given.get(name) == Some(hash)) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
