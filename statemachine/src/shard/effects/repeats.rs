//! Decides whether a call repeats an earlier one, and which idempotency key it gets.
//!
//! All calls with one key are one **effect**. A try meets the effects with its arguments in their order, as in a numbered journal.
//! For example, a script pays 48 twice, and crashes. Its next try asks three times: it gets the first result, then the second, and
//! then a new key. A model gets the first result each time.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use quorate_proto::tools::{CallOutcome, CallResult, Try};

use super::calls::{CallKind, CallRow, Calls, WHOLE_CLAIM};
use super::identity::identity;
use super::new_call::NewCall;
use super::results;
use crate::replay;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, ToolEvent};
use crate::store::Fatal;

/// A number names an earlier call of the step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RepeatDecision {
    /// Make the call, with the key of these parts.
    Execute { identity: String, effect: u32 },
    /// An equal earlier call, with this number, has a result.
    Repeat(u32),
    /// An equal earlier call, with this number, has no outcome.
    Unreconciled(u32),
    /// The earlier call with this number has the same bound arguments and other free ones. Nobody can tell whether this one repeats it.
    Ambiguous(u32),
}

impl RepeatDecision {
    /// Compares a direct call with the earlier ones of its step.
    pub(super) fn of(change: &Change, new: &NewCall, in_try: Option<Try>, is_single: bool) -> Result<Self, Fatal> {
        let NewCall { calls, row, .. } = new;
        if !calls.has_details {
            return Ok(replay::level_4::plan_repeat(calls, row, &change.head.steps[calls.position as StepIndex]));
        }
        let decision = plan(calls, row, in_try, is_single, &BTreeSet::new());
        if matches!(decision, Self::Ambiguous(_)) && in_try.is_none() && replay::REFUSED_TWINS.applies(change.store)? {
            return Ok(plan(calls, row, in_try, is_single, &refused_in_claim(change, calls)?));
        }
        Ok(decision)
    }

    fn with_key_of(row: &CallRow) -> Self {
        Self::Execute { identity: row.identity.clone(), effect: row.effect }
    }
}

/// `is_single`: the rule allows only one effect. `asked_again` has the digests of the calls that the agent has asked for in vain.
fn plan(
    calls: &Calls,
    new: &CallRow,
    in_try: Option<Try>,
    is_single: bool,
    asked_again: &BTreeSet<String>,
) -> RepeatDecision {
    if new.details.kind == CallKind::Read {
        return with_new_key(calls, new);
    }
    let Try { number: try_number, is_program } = in_try.unwrap_or(WHOLE_CLAIM);
    let is_seen = |old: &CallRow| old.details.seen_in == Some(try_number);
    let is_safe = |old: &CallRow| old.is_repeatable && new.is_repeatable;
    let effects = effects(calls, new);
    // The calls of one effect can differ in their free arguments.
    let same_calls = calls.rows.iter().filter(|old| old.counts() && old.details.digest == new.details.digest);
    let same_keys: BTreeSet<_> = same_calls.map(CallRow::key_parts).collect();
    let (same, others): (Vec<_>, Vec<_>) = effects.iter().partition(|(_, old)| same_keys.contains(&old.key_parts()));
    for &(number, old) in same {
        let is_meant = is_program && is_seen(old);
        return match old.outcome() {
            CallOutcome::Done if is_meant => continue,
            // An agent without tries can get the result only from the tool.
            CallOutcome::Done if in_try.is_none() && is_safe(old) => RepeatDecision::with_key_of(old),
            CallOutcome::Failed if is_meant || is_safe(old) => RepeatDecision::with_key_of(old),
            CallOutcome::Unknown if is_safe(old) => RepeatDecision::with_key_of(old),
            CallOutcome::Done | CallOutcome::Failed => RepeatDecision::Repeat(number),
            CallOutcome::Unknown | CallOutcome::NotExecuted => RepeatDecision::Unreconciled(number),
        };
    }
    for &(number, old) in others.into_iter().filter(|(_, old)| old.identity == new.identity) {
        let is_done = old.outcome() == CallOutcome::Done;
        if is_single && is_safe(old) && !is_done {
            return RepeatDecision::with_key_of(old);
        }
        let knows_result = is_done && asked_again.contains(&old.details.digest);
        let is_another_call = knows_result || (is_seen(old) && (is_done || is_program));
        if !is_another_call {
            return RepeatDecision::Ambiguous(number);
        }
    }
    open_key(calls, new, &effects).map_or_else(|| with_new_key(calls, new), RepeatDecision::with_key_of)
}

/// The effects that a new call can repeat, in the order of their first calls. Each has the call that says most about it.
/// Without a rule, a return or a rework starts anew.
fn effects<'a>(calls: &'a Calls, new: &CallRow) -> Vec<(u32, &'a CallRow)> {
    let weight = |row: &CallRow| match row.outcome() {
        CallOutcome::Done => 2,
        CallOutcome::Unknown => 1,
        CallOutcome::Failed | CallOutcome::NotExecuted => 0,
    };
    let mut effects: Vec<(u32, &CallRow)> = Vec::new();
    let mut places = BTreeMap::new();
    for (number, old) in (1..).zip(&calls.rows).filter(|(_, old)| old.tool == new.tool && old.counts()) {
        let has_rule = [old.details.kind, new.details.kind].contains(&CallKind::WithRule);
        if has_rule || old.round == new.round {
            let place = *places.entry(old.key_parts()).or_insert(effects.len());
            match effects.get_mut(place) {
                Some(known) if weight(old) >= weight(known.1) => *known = (number, old),
                Some(_) => {}
                None => effects.push((number, old)),
            }
        }
    }
    effects
}

/// A call that no longer counts leaves its key to the next one: a frozen worker may still send it. Only a person who frees a call that is
/// done ends its key.
fn open_key<'a>(calls: &'a Calls, new: &CallRow, effects: &[(u32, &CallRow)]) -> Option<&'a CallRow> {
    let ended = calls.rows.iter().filter(|old| old.is_freed() && old.outcome() == CallOutcome::Done);
    let different = calls.rows.iter().filter(|old| old.counts() && old.details.digest != new.details.digest);
    let taken: BTreeSet<_> =
        effects.iter().map(|(_, old)| *old).chain(ended).chain(different).map(CallRow::key_parts).collect();
    let open = || calls.rows.iter().rev().filter(|old| !taken.contains(&old.key_parts()));
    open()
        .find(|old| old.details.digest == new.details.digest)
        .or_else(|| open().find(|old| old.identity == new.identity))
}

fn with_new_key(calls: &Calls, new: &CallRow) -> RepeatDecision {
    let last = calls.rows.iter().filter(|old| old.identity == new.identity).map(|old| old.effect).max();
    RepeatDecision::Execute { identity: new.identity.clone(), effect: last.map_or(1, |last| last + 1) }
}

/// The digests of the calls that the present claim was refused. An agent without tries gets the result of a repeat in such a refusal.
fn refused_in_claim(change: &Change, calls: &Calls) -> Result<BTreeSet<String>, Fatal> {
    let mut digests = BTreeSet::new();
    for revision in (1..=change.head.revision).rev() {
        for event in change.journal.row(revision)?.events {
            if matches!(event, Event::Claimed { step, .. } if step == calls.position) {
                return Ok(digests);
            }
            if let Event::Tool { step, event } = event
                && let ToolEvent::Refused { call, .. } = *event
                && step == calls.position
            {
                digests.insert(identity((calls.run, step), &call, None));
            }
        }
    }
    Ok(digests)
}

/// Continues "That call was made, and".
pub(super) fn what_became(change: &Change, calls: &Calls, number: u32) -> Result<String, Fatal> {
    let recorded = calls.get(number).and_then(CallRow::recorded);
    // Revisions start at 1, and a backtest has none.
    if recorded == Some(0) {
        return Ok("it has ended.".to_owned());
    }
    let result =
        recorded.map(|revision| results::result(&change.journal, revision)).transpose()?.map(results::shortened);
    Ok(match result {
        Some(CallResult { outcome: CallOutcome::Done, text, .. }) => {
            format!("it succeeded. Continue with its result: {text}")
        }
        Some(CallResult { outcome: CallOutcome::Failed, text, .. }) => {
            format!("it failed. It may have had an effect, so only a person can allow a repeat. Its result was: {text}")
        }
        Some(_) | None => {
            "its outcome is unknown. An owner must say whether it happened. Escalate the step.".to_owned()
        }
    })
}
