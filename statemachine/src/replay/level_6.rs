//! The rules of 0.5.0 that feature level 7 has replaced.

use agentprocess::StepIndex;
use agentprocess::json::{Number, Object, Value, canonical};
use quorate_proto::amount::Amount;
use quorate_proto::bindings::RunRules;
use quorate_proto::condition::{at, for_people};
use quorate_proto::question::Question;
use quorate_proto::{Caller, share_name};
use quorate_views::actions::Definition;

use crate::shard::actions::correction::is_whole;
use crate::shard::effects::plan::{ActionRow, Plan};
use crate::shard::effects::waivers::{Waiver, Waivers};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// Whether the executing step has completed since the action was last fixed.
pub(crate) fn was_passed_over(facts: Facts<'_>, row: &ActionRow) -> bool {
    let executing = &facts.head.steps[row.executed_in as StepIndex];
    let fixed = facts.head.steps[row.proposed_in as StepIndex].current;
    executing
        .current
        .as_ref()
        .or(executing.history.last())
        .zip(fixed)
        .is_some_and(|(executed, fixed)| executed.order > fixed.order)
}

/// Finds another tier that the caller has ever renewed, if the question is about an expired approval.
pub(crate) fn renewed_tier(
    facts: Facts<'_>,
    rules: &RunRules,
    step: StepIndex,
    question: Option<&Question>,
    caller: &Caller,
) -> Result<Option<String>, Fatal> {
    let Some(Question::ExpiredApproval { approval, .. }) = question else { return Ok(None) };
    let waivers = Waivers::of(facts, &Plan::of(facts)?, step)?;
    let step = position(step)?;
    let is_hers = |other: &String| {
        let renewal = waivers.get(&Waiver::Expiry { step, approval: other.clone() });
        renewal.is_some_and(|renewal| share_name(&renewal.by, caller.own_names()))
    };
    Ok(rules.controls.tools.other_tiers(approval).into_iter().map(str::to_owned).find(is_hers))
}

/// Checks a corrected value against the schema of its tool.
pub(crate) fn check_correction(definition: Option<&Object>, corrected: &Value, pointer: &str) -> Result<(), String> {
    let schema = definition.and_then(|definition| schema_at(definition, pointer));
    schema.zip(at(corrected, pointer)).map_or(Ok(()), |(schema, value)| check_schema(schema, value))
}

fn schema_at<'a>(definition: &'a Object, pointer: &str) -> Option<&'a Object> {
    let inner = |schema: &'a Value, part| at(schema, &format!("/properties/{part}")).or_else(|| at(schema, "/items"));
    pointer.split('/').skip(1).try_fold(definition.get(Definition::INPUT_SCHEMA)?, inner)?.as_object()
}

fn check_schema(schema: &Object, value: &Value) -> Result<(), String> {
    if let Some(choices) = schema.get("enum").and_then(Value::as_array)
        && choices.iter().all(|choice| canonical(choice) != canonical(value))
    {
        return Err(format!(
            "The tool takes one of {}.",
            choices.iter().map(for_people).collect::<Vec<_>>().join(", ")
        ));
    }
    if let Some(max) = schema.get("maxLength").and_then(Value::as_u64)
        && value.as_str().is_some_and(|text| text.chars().count() as u64 > max)
    {
        return Err(format!("The tool takes at most {max} characters."));
    }
    let Some(number) = value.as_number() else { return Ok(()) };
    if schema.get("type").and_then(Value::as_str) == Some("integer") && !is_whole(number.as_str()) {
        return Err("The tool takes a whole number.".to_owned());
    }
    let amount = |number: &Number| Amount::of_text(number.as_str());
    let bound = |name| schema.get(name).and_then(Value::as_number).filter(|bound| amount(bound).is_some());
    // A negative number is no amount, and so is less than each bound.
    if let Some(min) = bound("minimum").filter(|min| amount(number) < amount(min)) {
        return Err(format!("The tool takes at least {}.", min.as_str()));
    }
    if let Some(max) = bound("maximum").filter(|max| amount(number) > amount(max)) {
        return Err(format!("The tool takes at most {}.", max.as_str()));
    }
    Ok(())
}
