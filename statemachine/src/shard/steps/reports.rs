//! What agents have reported about their work (CLAIM-GIVE-BACK). Reports are only in the journal: they are no run data, so they change
//! neither a snapshot nor what later steps see.

use std::collections::BTreeMap;

use agentprocess::json::Object;
use quorate_proto::{Report, RunId};
use quorate_views::View;
use quorate_views::report::{self, ToolCalls};

use crate::shard::run::event::{Event, JournalRow};
use crate::shard::run::head::Pointer;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// A report is found if the run has changed at most this often between it and the end of its claim.
const ROWS_MAX: usize = 200;
/// A sum over claims reads at most this many changes of the run.
const SUMMED_ROWS_MAX: usize = 2000;
const SUMMED_TOOLS_MAX: usize = 200;

/// Returns, by step id, the last report of the claim that led to the step's current record, or to its open escalation.
pub fn of_run(store: &dyn Read, definitions: &Definitions, org: &str, run: RunId) -> Result<Object, Fatal> {
    let mut reports = Object::new();
    let Some(head) = read::head(store, org, run)? else { return Ok(reports) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, run));
    for (position, (step, state)) in (0..).zip(definition.process.steps.iter().zip(&head.steps)) {
        let end = state.item.as_ref().and_then(|item| item.escalation).or(state.current.map(|current| current.at));
        if let Some(end) = end.filter(|_| matches!(step.kind, agentprocess::StepKind::Agent(_)))
            && let Some(report) = last_of_claim(&journal, position, end)?
        {
            reports.set(step.id.as_str(), view(report).into_json());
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
                | Event::Asked { step, .. }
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

/// The sum of the last reports of a step's claims before `revision`, since it was reached or returned.
pub(crate) fn of_earlier_claims(journal: &Journal, revision: u64, position: u32) -> Result<Report, Fatal> {
    let (mut sum, mut tools, mut is_counted) = (Report::default(), BTreeMap::<String, u64>::new(), false);
    let add = |sum: Option<u64>, more: Option<u64>| sum.into_iter().chain(more).reduce(u64::saturating_add);
    // Returns whether the row starts the series.
    let mut read = |row: &JournalRow| {
        for event in row.events.iter().rev() {
            if let Event::Reported { step, report } = event
                && *step == position
                && !report.is_empty()
                && !std::mem::replace(&mut is_counted, true)
            {
                sum.turns = add(sum.turns, report.turns);
                sum.input_tokens = add(sum.input_tokens, report.input_tokens);
                sum.output_tokens = add(sum.output_tokens, report.output_tokens);
                for (tool, calls) in &report.tools {
                    *tools.entry(tool.clone()).or_default() += calls;
                }
            }
            is_counted &= !matches!(event, Event::Claimed { step, .. } if *step == position);
            if matches!(event, Event::Reached { step, .. } | Event::Returned { step, .. } if *step == position) {
                return true;
            }
        }
        false
    };
    for revision in (1..revision).rev().take(SUMMED_ROWS_MAX) {
        if journal.with_row(revision, &mut read)? {
            break;
        }
    }
    Ok(Report { tools: tools.into_iter().take(SUMMED_TOOLS_MAX).collect(), ..sum })
}

pub(crate) fn view(Report { model, tools, turns, input_tokens, output_tokens }: Report) -> report::Report {
    let tools = tools.into_iter().map(|(name, calls)| ToolCalls { name, calls }).collect();
    report::Report { model, tools, turns, input_tokens, output_tokens }
}
