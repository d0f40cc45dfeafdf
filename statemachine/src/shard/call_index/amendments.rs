//! The entry of the audit log about actions that a person has corrected or left out.
//!
//! The log has no proposals. So the entry has all that `audit verify` needs to judge the calls that follow it.

use agentprocess::StepIndex;
use quorate_proto::views::{Amendment, Correction};

use crate::shard::effects::plan::{Action, Plan};
use crate::shard::run::event::{Event, JournalRow};
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

pub(crate) fn of_row(facts: Facts<'_>, row: &JournalRow) -> Result<Option<Amendment>, Fatal> {
    let Some(amendment) = row.events.iter().find_map(Event::amendment) else { return Ok(None) };
    let mut amended = amendment.view();
    if let Some((correction, shown)) = amendment.correction.as_ref().zip(amended.correction.as_mut()) {
        add_proposal(facts, amendment.item, correction.action, shown)?;
    }
    let voided = amended.voided.insert(Vec::new());
    for event in &row.events {
        if let Event::Rewound { steps } = event {
            voided.extend(steps.iter().map(|step| facts.process.steps[*step as StepIndex].id.clone()));
        }
    }
    Ok(Some(amended))
}

/// The arguments before the correction, and those that the work item has offered to correct.
fn add_proposal(facts: Facts<'_>, item: u32, action: u32, correction: &mut Correction) -> Result<(), Fatal> {
    let Action { row, call, .. } = Action::of(facts, action)?;
    let shown = Plan::of(facts)?.shown(facts.journal, item)?;
    let executed_in = &facts.process.steps[row.executed_in as StepIndex].id;
    let rule = shown.as_ref().and_then(|shown| shown.rules.rule(executed_in, &call.tool)?.action());
    correction.arguments = Some(call.arguments);
    correction.correctable = Some(rule.iter().flat_map(|rule| &rule.correctable).cloned().collect());
    Ok(())
}
