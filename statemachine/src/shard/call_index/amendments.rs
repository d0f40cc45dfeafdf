//! The entry of the audit log about actions that a person has corrected or left out.
//!
//! The log has no proposals. So the entry has all that `audit verify` needs to judge the calls that follow it.

use agentprocess::StepIndex;
use agentprocess::json::{Object, Value};
use quorate_proto::EventName;

use super::entries::details_of;
use crate::shard::actions::plan::{Action, Plan};
use crate::shard::run::event::{Event, JournalRow};
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// Adds `amended` if the row has an amendment.
pub(crate) fn add_fields(facts: Facts<'_>, row: &JournalRow, fields: &mut Object) -> Result<(), Fatal> {
    let Some(amendment) = row.events.iter().find_map(Event::amendment) else { return Ok(()) };
    let mut amended = details_of(row, EventName::ActionsAmended).unwrap_or_default();
    if let Some((correction, Value::Object(shown))) = amendment.correction.as_ref().zip(amended.get_mut("correction")) {
        add_proposal(facts, amendment.item, correction.action, shown)?;
    }
    let mut voided = Vec::new();
    for event in &row.events {
        if let Event::Rewound { steps } = event {
            voided.extend(steps.iter().map(|step| Value::from(facts.process.steps[*step as StepIndex].id.as_str())));
        }
    }
    amended.set("voided", voided);
    fields.set("amended", amended);
    Ok(())
}

/// The arguments before the correction, and those that the work item has offered to correct.
fn add_proposal(facts: Facts<'_>, item: u32, action: u32, correction: &mut Object) -> Result<(), Fatal> {
    let Action { row, call, .. } = Action::of(facts, action)?;
    let shown = Plan::of(facts)?.shown(facts.journal, item)?;
    let made_in = &facts.process.steps[row.made_in as StepIndex].id;
    let rule = shown.as_ref().and_then(|shown| shown.rules.rule(made_in, &call.tool)?.action());
    let correctable: Vec<_> = rule.iter().flat_map(|rule| &rule.correctable).cloned().map(Value::from).collect();
    correction.set("arguments", call.arguments).set("correctable", correctable);
    Ok(())
}
