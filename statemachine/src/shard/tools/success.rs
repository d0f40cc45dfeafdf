//! Judges a tool's answer by its rule of success. The proposer does this, since the log gets at most the start of an answer.

use agentprocess::json::{self, Value};
use quorate_proto::condition::{Comparison, Condition, at};
use quorate_proto::shard::Token;
use quorate_proto::tools::{CallOutcome, CallResult, RESULT_TEXT};
use quorate_proto::views::RecordedRule;
use quorate_views::Lenient;

use crate::replay;
use crate::shard::effects::calls::Calls;
use crate::shard::effects::results;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::journal::Journal;
use crate::store::{Fatal, Read};

const DEPTH_MAX: usize = 64;

/// The outcome of a call, by the rule with which it began. `structured` is the structured content of its result.
pub fn outcome(
    store: &dyn Read,
    token: &Token,
    number: u32,
    result: &CallResult,
    structured: Option<&Value>,
) -> Result<CallOutcome, Fatal> {
    if result.outcome != CallOutcome::Done {
        return Ok(result.outcome);
    }
    let calls = Calls::of_call(store, token.run, token.step, number)?;
    let Some(row) = calls.get(number) else { return Ok(CallOutcome::Unknown) };
    let begun = results::event_at(&Journal::new(store, token.run), row.begun)?;
    let ToolEvent::Begun { rule: Some(rule), .. } = begun else { return Ok(CallOutcome::Done) };
    let rule = RecordedRule::read_lenient(&rule).bound;
    if rule.pays_without_success() && replay::UNJUDGED_PAYMENTS.applies(store)? {
        return Ok(CallOutcome::Unknown);
    }
    let Some(success) = rule.success.get() else { return Ok(CallOutcome::Done) };
    Ok(Condition::from_json(&success).map_or(CallOutcome::Unknown, |success| judge(&success, result, structured)))
}

/// An answer that contradicts the rule is a failure. One that the rule cannot judge, such as a proxy's error page, proves nothing.
fn judge(success: &Condition, result: &CallResult, structured: Option<&Value>) -> CallOutcome {
    let text = (!result.is_cut).then(|| Value::from(result.text.as_str()));
    let parsed = json::parse(result.text.as_bytes(), DEPTH_MAX).ok();
    // A server can wrap its JSON text in a structured result, such as `{"result": "{…}"}`. So a pointer tries both.
    let documents: Vec<&Value> =
        structured.into_iter().chain(&parsed).filter(|it| matches!(it, Value::Object(_) | Value::Array(_))).collect();
    let holds = |comparison: &Comparison| match comparison.path.as_str() {
        RESULT_TEXT => comparison.holds(Some(text.as_ref()?)),
        _ if documents.is_empty() => None,
        pointer => comparison.holds(documents.iter().find_map(|document| at(document, pointer))),
    };
    let verdicts: Vec<_> = success.0.iter().map(holds).collect();
    if verdicts.contains(&Some(false)) {
        CallOutcome::Failed
    } else if verdicts.contains(&None) {
        CallOutcome::Unknown
    } else {
        CallOutcome::Done
    }
}
