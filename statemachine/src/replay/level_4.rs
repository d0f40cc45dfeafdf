//! The rule of 0.3.0 for repeated calls, which feature level 5 has replaced.

use quorate_proto::tools::CallOutcome;

use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::repeats::RepeatDecision;
use crate::shard::run::head::StepHead;

/// Decides whether a call repeats an earlier one, and which idempotency key it gets.
pub(crate) fn plan_repeat(calls: &Calls, new: &CallRow, step: &StepHead) -> RepeatDecision {
    let is_done_before = |old: &CallRow| {
        let is_same = old.identity == new.identity && old.round == new.round;
        is_same && old.counts() && !old.is_of_claim && old.outcome() == CallOutcome::Done
    };
    if let Some((number, _)) = (1..).zip(&calls.rows).find(|(_, old)| !new.is_repeatable && is_done_before(old)) {
        return RepeatDecision::Repeat(number);
    }
    let ends_key = |old: &CallRow| match old.outcome() {
        CallOutcome::Done => old.is_freed() || old.is_of_present_claim(step),
        CallOutcome::Failed => old.is_freed(),
        CallOutcome::Unknown | CallOutcome::NotExecuted => false,
    };
    let last = calls.rows.iter().rfind(|old| old.identity == new.identity);
    RepeatDecision::Execute {
        identity: new.identity.clone(),
        effect: last.map_or(1, |last| last.effect + u32::from(ends_key(last))),
    }
}
