//! Records that a person has made a stopped action herself, outside of Quorate.
//!
//! For example, a limit stops the payment of an invoice, and Kim pays it at the bank. She enters the transfer `T-4711`. That is a call
//! like any other: it is in the lists and in the audit log, and later actions can refer to its result.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use quorate_proto::question::{Question, StopCause};

use crate::replay;
use crate::shard::effects::calls::Calls;
use crate::shard::effects::effect::{Effect, EffectState};
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::new_call::NewCall;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

pub(crate) fn is_possible(change: &Change, step: StepIndex, number: u32) -> Result<bool, Fatal> {
    let ledger = Ledger::of(Facts::of(change))?;
    let Some(action) = ledger.unfinished_action(step, number)? else { return Ok(false) };
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    Ok(replay::BY_HAND.applies(change.store)?
        && matches!(EffectState::of(ledger.facts, &action.row)?, EffectState::Open)
        && ledger.rule(&rules, step, &action.call.tool).is_some()
        && Calls::in_change(change, step)?.rows.iter().all(|row| !row.details.is_unreconciled))
}

/// Records that `person` made an action by hand after `question` stopped it. This must be the first event of the change.
pub(crate) fn record(
    change: &mut Change,
    number: u32,
    person: &str,
    reference: &str,
    question: Option<&Question>,
) -> Result<(), Fatal> {
    let facts = Facts::of(change);
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    let mut new = NewCall::of_effect(change, &Ledger::of(facts)?, &rules, &Effect::of(facts, number)?, person)?;
    if let Some((rule, Question::StoppedCall(stopped))) = new.rule.as_mut().zip(question)
        && replay::BY_HAND_NAMES_LIMITS.applies(change.store)?
    {
        let limits = stopped.causes.iter().filter_map(|cause| match cause {
            StopCause::Limit { name, .. } => Some(name),
            StopCause::IntentRecord { .. } => None,
        });
        let limits: BTreeSet<_> = limits.cloned().collect();
        rule.stopped_by = (!limits.is_empty()).then(|| Vec::from_iter(limits)).into();
    }
    new.record(change, Some(reference.to_owned())).map(drop)
}
