//! Builds the run view and the result of `claim` (tools.md).

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::Claim;

use super::run::head::{Head, ItemHead, StepState};
use super::run::journal::Journal;
use super::run::{data, input_files};
use super::steps::item::{handoff, mode, overdue, set_requirements, work_item};
use super::steps::workflows;
use super::storage::rows::Definition;
use super::tools;
use crate::store::{Fatal, Read};

/// The run view as of `at`, without file URLs.
pub fn run(head: &Head, definition: &Definition, journal: &Journal, at: Timestamp) -> Result<Value, Fatal> {
    let process = &definition.process;
    let data = data::run_data(head, process, journal)?;
    let snapshot = data::snapshot(&data);
    let mut items: Vec<(usize, &ItemHead)> =
        head.steps.iter().enumerate().filter_map(|(i, s)| Some((i, s.item.as_ref()?))).collect();
    items.sort_by_key(|(_, item)| item.number);
    let items = items.into_iter().map(|found| work_item(head, process, found, journal, &snapshot));
    let mut view = Object::new();
    view.set("run", run_fields(head)).set("data", data).set("steps", steps(head, definition, at));
    view.set("workItems", items.collect::<Result<Vec<_>, _>>()?).set("body", definition.body.as_str());
    Ok(view.into())
}

/// Only `run` and `steps` of the run view.
pub fn short_run(head: &Head, definition: &Definition, at: Timestamp) -> Value {
    let mut view = Object::new();
    view.set("run", run_fields(head)).set("steps", steps(head, definition, at));
    view.into()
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
    let mut fields = Object::new();
    fields.set("id", step.id.as_str()).set("instructions", work.map_or("", |w| w.instructions.as_str()));
    set_requirements(&mut fields, process, work);
    let mut view = Object::new();
    view.set("expiresAt", claim.expires.to_string()).set("mode", mode(head)).set("step", fields);
    view.set("handoff", handoff(&state.handoff, journal)?).set("body", definition.body.as_str());
    view.set("data", data::run_data(head, process, journal)?);
    let mut extensions = Object::new();
    if let Some(workflow) = workflows::of_step(store, head, &step.id)? {
        extensions.set("workflow", workflow);
    }
    input_files::add_to(&mut extensions, journal)?;
    tools::view::add_to_claim(&mut extensions, store, (head, process, journal), claim)?;
    if !extensions.is_empty() {
        view.set("extensions", extensions);
    }
    Ok(view.into())
}

fn run_fields(head: &Head) -> Object {
    let mut fields = Object::new();
    fields.set("id", head.run.to_string()).set("process", head.process.as_str());
    fields.set("version", u64::from(head.version)).set("mode", mode(head));
    let outcome = head.ended.as_ref().and_then(|e| e.outcome.clone());
    fields.set("state", head.state().as_str()).set("outcome", outcome);
    let ended = head.ended.as_ref().map(|ended| {
        let mut fields = Object::new();
        fields.set("by", ended.by.as_str()).set("at", ended.at.to_string()).set("note", ended.note.clone());
        fields
    });
    fields.set("ended", ended).set("startedBy", head.started_by.as_str());
    fields.set("startedAt", head.started_at.to_string()).set("updatedAt", head.updated_at.to_string());
    fields
}

/// `steps` of the run view. Only open steps have `due` and `overdue` (DUE-EDGE).
fn steps(head: &Head, definition: &Definition, at: Timestamp) -> Vec<Value> {
    let each = definition.process.steps.iter().zip(&head.steps).map(|(step, state)| {
        let mut fields = Object::new();
        fields.set("id", step.id.as_str()).set("kind", step.kind_name());
        fields.set("state", state.state.map(StepState::as_str));
        if let Some(due) = state.due.filter(|_| state.is_open()) {
            fields.set("due", due.to_string()).set("overdue", overdue(state.due, at));
        }
        Value::from(fields)
    });
    each.collect()
}
