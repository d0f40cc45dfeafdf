//! What agents have reported about their work (CLAIM-GIVE-BACK). Reports are only in the journal: they are no run data, so they change
//! neither a snapshot nor what later steps see.

use agentprocess::json::{Object, Value};
use quorate_proto::{Report, RunId};

use crate::shard::read;
use crate::shard::run::data::set_if_some;
use crate::shard::run::event::Event;
use crate::shard::run::head::Pointer;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::store::{Fatal, Read};

/// A report is found if the run has changed at most this often between it and the end of its claim.
const ROWS_MAX: usize = 200;

/// By step id: the last report of the claim that led to the step's present record, or to its open escalation.
pub fn of_run(store: &dyn Read, definitions: &Definitions, org: &str, run: RunId) -> Result<Object, Fatal> {
    let mut reports = Object::new();
    let Some(head) = read::head(store, org, run)? else { return Ok(reports) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, run));
    for (position, (step, state)) in (0..).zip(definition.process.steps.iter().zip(&head.steps)) {
        let end = state.item.as_ref().and_then(|item| item.escalation).or(state.current.map(|current| current.at));
        if let Some(end) = end.filter(|_| matches!(step.kind, agentprocess::StepKind::Agent(_)))
            && let Some(report) = last_of_claim(&journal, position, end)?
        {
            reports.set(step.id.as_str(), fields(&report));
        }
    }
    Ok(reports)
}

/// Reads the journal backwards, from the end of a claim to its start.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events neither start nor end a claim")]
fn last_of_claim(journal: &Journal, position: u32, end: Pointer) -> Result<Option<Report>, Fatal> {
    for revision in (1..end.revision).rev().take(ROWS_MAX) {
        for event in journal.row(revision)?.events {
            match event {
                Event::Reported { step, report } if step == position && !report.is_empty() => return Ok(Some(report)),
                // Earlier reports are about other work.
                Event::Claimed { step, .. }
                | Event::Reached { step, .. }
                | Event::Escalated { step, .. }
                | Event::LeaseEnded { step }
                | Event::GivenBack { step, .. }
                | Event::ClaimEnded { step, .. }
                    if step == position =>
                {
                    return Ok(None);
                }
                Event::CheckEscalated(escalation) if escalation.step == position => return Ok(None),
                _ => {}
            }
        }
    }
    Ok(None)
}

/// A report with the names of the call that sent it.
pub(crate) fn fields(report: &Report) -> Object {
    let mut fields = Object::new();
    set_if_some(&mut fields, "model", report.model.as_deref());
    let tools = report.tools.iter().map(|(name, calls)| {
        let mut tool = Object::new();
        tool.set("name", name.as_str()).set("calls", *calls);
        Value::from(tool)
    });
    fields.set("tools", tools.collect::<Vec<_>>());
    for (name, count) in
        [("turns", report.turns), ("inputTokens", report.input_tokens), ("outputTokens", report.output_tokens)]
    {
        if let Some(count) = count {
            fields.set(name, count);
        }
    }
    fields
}
