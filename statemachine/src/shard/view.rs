//! Builds the run view and the result of `claim` (tools.md).

use std::cell::LazyCell;

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::Claim;
use quorate_views::claim::{ClaimAnswer, ClaimedStep, Extensions};
use quorate_views::run::{Ended, Run, RunAnswer, ShortRunAnswer, Step};
use quorate_views::{Fields, Raw, View};

use super::run::head::{Head, ItemHead, StepState};
use super::run::journal::Journal;
use super::run::{data, input_files};
use super::steps::item::{evidence_kinds, handoff, mode, output_fields, overdue, routes, work_item};
use super::steps::workflows;
use super::storage::rows::Definition;
use super::tools;
use crate::store::{Fatal, Read};

/// The run view as of `at`, without file URLs.
pub fn run(head: &Head, definition: &Definition, journal: &Journal, at: Timestamp) -> Result<Value, Fatal> {
    let process = &definition.process;
    let data = data::run_data(head, process, journal)?;
    let snapshot = LazyCell::new(|| data::snapshot(&data));
    let mut items: Vec<(usize, &ItemHead)> =
        head.steps.iter().enumerate().filter_map(|(i, s)| Some((i, s.item.as_ref()?))).collect();
    items.sort_by_key(|(_, item)| item.number);
    let items = items.into_iter().map(|found| work_item(head, process, found, journal, &snapshot));
    let view = RunAnswer {
        run: run_fields(head),
        data: Raw::stored(data.as_object()),
        steps: steps(head, definition, at),
        work_items: items.collect::<Result<_, _>>()?,
        body: definition.body.clone(),
    };
    Ok(view.into_json())
}

/// Builds only `run` and `steps` of the run view.
pub fn short_run(head: &Head, definition: &Definition, at: Timestamp) -> Value {
    ShortRunAnswer { run: run_fields(head), steps: steps(head, definition, at) }.into_json()
}

/// The result of `claim`, without the token.
pub fn claim(
    store: &dyn Read,
    head: &Head,
    definition: &Definition,
    journal: &Journal,
    claim: &Claim,
) -> Result<Value, Fatal> {
    let process = &definition.process;
    let position = claim.step as usize;
    let (Some(step), Some(state)) = (process.steps.get(position), head.steps.get(position)) else {
        return Err(Fatal(format!("run {}: a claim of a step that does not exist", head.run)));
    };
    let work = step.work();
    let mut extensions = Extensions {
        workflow: workflows::of_step(store, head, &step.id)?.map(Value::from).into(),
        input_files: input_files::views(journal)?,
        ..Extensions::default()
    };
    tools::view::add_to_claim(&mut extensions, store, (head, process, journal), claim)?;
    let view = ClaimAnswer {
        token: String::new(),
        expires_at: claim.expires.to_string(),
        mode: mode(head).to_owned(),
        step: ClaimedStep {
            id: step.id.clone(),
            instructions: work.map_or_default(|work| work.instructions.clone()),
            output: work.and_then(output_fields),
            evidence: work.and_then(evidence_kinds),
            next: work.and_then(|work| routes(process, work)),
        },
        handoff: handoff(&state.handoff, journal)?,
        body: definition.body.clone(),
        data: Raw::stored(data::run_data(head, process, journal)?.as_object()),
        extensions: Raw::stored(Some(&extensions.into_object()).filter(|fields| !fields.is_empty())),
    };
    Ok(view.into_json())
}

fn run_fields(head: &Head) -> Run {
    let ended = head.ended.as_ref();
    Run {
        id: head.run.to_string(),
        process: head.process.clone(),
        version: head.version,
        mode: mode(head).to_owned(),
        state: head.state().as_str().to_owned(),
        outcome: ended.and_then(|ended| ended.outcome.clone()),
        ended: ended.map(|ended| Ended { by: ended.by.clone(), at: ended.at.to_string(), note: ended.note.clone() }),
        started_by: head.started_by.clone(),
        started_at: head.started_at.to_string(),
        updated_at: head.updated_at.to_string(),
    }
}

fn steps(head: &Head, definition: &Definition, at: Timestamp) -> Vec<Step> {
    let each = definition.process.steps.iter().zip(&head.steps).map(|(step, state)| {
        let due = state.due.filter(|_| state.is_open());
        Step {
            id: step.id.clone(),
            kind: step.kind_name().to_owned(),
            state: state.state.map(StepState::as_str).map(str::to_owned),
            due: due.map(|due| due.to_string()),
            overdue: due.map(|_| overdue(due, at)),
        }
    });
    each.collect()
}
