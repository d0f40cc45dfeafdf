//! Records that a person has made a stopped action herself, outside of Quorate.
//!
//! For example, a limit stops the payment of an invoice, and Kim pays it at the bank. She enters the transfer `T-4711`. That is a call
//! like any other: it is in the lists and in the audit log, and later actions can refer to its result.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::question::{Question, StopCause};
use quorate_proto::tools::ToolCall;

use super::make;
use super::plan::{Action, ActionRow, Plan};
use super::state::State;
use crate::replay;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::gates::Facts;
use crate::shard::tools::Calls;
use crate::store::Fatal;

pub(crate) fn is_possible(change: &Change, step: StepIndex, number: u32) -> Result<bool, Fatal> {
    let (facts, id) = (Facts::of(change), &change.process().steps[step].id);
    let Some(action) = super::unfinished(facts, step, number)? else { return Ok(false) };
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    Ok(replay::BY_HAND.applies(change.store)?
        && matches!(State::of(facts, &action.row)?, State::Open)
        && rules.rule(id, &action.call.tool).is_some_and(|rule| rule.action().is_some())
        && Calls::in_change(change, step)?.rows.iter().all(|row| !row.details.is_unsettled))
}

/// Records that `person` made an action by hand after `question` stopped it. This must be the first event of the change.
pub(crate) fn record(
    change: &mut Change,
    step: StepIndex,
    number: u32,
    person: &str,
    reference: &str,
    question: Option<&Question>,
) -> Result<(), Fatal> {
    let facts = Facts::of(change);
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    let action = Action::of(facts, number)?;
    // A reference without a result stays as it was proposed.
    let mut arguments = Value::from(action.call.arguments.clone());
    make::resolve(facts, &mut arguments)?;
    let call = ToolCall { arguments: arguments.as_object().cloned().unwrap_or_default(), ..action.call.clone() };
    let mut new = make::new_call(change, &rules, &Plan::of(facts)?, step, &action, call, person)?;
    if let Some((rule, Question::StoppedCall(stopped))) = new.rule.as_mut().zip(question)
        && replay::BY_HAND_NAMES_LIMITS.applies(change.store)?
    {
        let limits = stopped.causes.iter().filter_map(|cause| match cause {
            StopCause::Limit { name, .. } => Some(name),
            StopCause::Announcement { .. } => None,
        });
        let limits: BTreeSet<_> = limits.cloned().collect();
        rule.stopped_by = (!limits.is_empty()).then(|| Vec::from_iter(limits)).into();
    }
    let call = new.record(change, Some(reference.to_owned()))?;
    ActionRow { call: Some(call), ..action.row }.store(change, number);
    Ok(())
}
