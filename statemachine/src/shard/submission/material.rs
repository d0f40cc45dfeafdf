//! What the evaluator of a check sees of a run (profile-check §2).

use agentprocess::Question;
use agentprocess::json::{Object, Value};
use quorate_proto::RunRevision;
use quorate_views::run::Data;

use crate::shard::run::data;
use crate::shard::run::head::Head;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read::head_at;
use crate::store::{Fatal, Read};

/// The run that submitted work belongs to, and the questions about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EvaluationInput {
    /// The step's instructions.
    pub instructions: String,
    /// The process document's body.
    pub body: String,
    /// Run data without file URLs.
    pub data: Value,
    /// Whether `data` is only a part of the run data.
    pub truncated: bool,
    pub questions: Vec<Question>,
}

/// The material for the check of a step. The run data has at most `bytes_max` bytes as compact JSON.
pub fn material(
    store: &dyn Read,
    definitions: &Definitions,
    revision: &RunRevision,
    step: u32,
    bytes_max: u64,
) -> Result<EvaluationInput, Fatal> {
    let gone = || Fatal(format!("run {} is gone", revision.run));
    let (head, journal) = head_at(store, revision)?.ok_or_else(gone)?;
    let definition = definitions.of(store, &head)?;
    let work = definition.process.steps.get(step as usize).and_then(|step| step.work());
    let Some((work, check)) = work.and_then(|work| Some((work, work.check.as_ref()?))) else {
        return Err(Fatal(format!("run {}: step {step} has no check", head.run)));
    };
    let mut data = data::run_data(&head, &definition.process, &journal)?;
    let oldest_first = steps_by_age(&head).into_iter().map(|step| definition.process.steps[step].id.as_str());
    let truncated = truncate(&mut data, oldest_first, bytes_max);
    Ok(EvaluationInput {
        instructions: work.instructions.clone(),
        body: definition.body.clone(),
        data,
        truncated,
        questions: check.questions.clone(),
    })
}

/// The steps with data, those that completed first at the beginning.
fn steps_by_age(head: &Head) -> Vec<usize> {
    let last = |step: usize| {
        let state = &head.steps[step];
        state.current.or_else(|| state.history.last().copied()).map(|completion| completion.order)
    };
    let mut steps: Vec<usize> = (0..head.steps.len()).filter(|step| last(*step).is_some()).collect();
    steps.sort_by_key(|step| last(*step));
    steps
}

/// Removes whole steps until the data fits, oldest first, and the inputs last (CHK-TRUNC). Returns whether it removed
/// anything.
pub fn truncate<'a>(data: &mut Value, oldest_first: impl Iterator<Item = &'a str>, bytes_max: u64) -> bool {
    let mut bytes = data::value_bytes(data);
    if bytes <= bytes_max {
        return false;
    }
    let Value::Object(data) = data else { return false };
    if let Some(Value::Object(steps)) = data.get_mut(Data::STEPS) {
        for id in oldest_first {
            if bytes <= bytes_max {
                return true;
            }
            if let Some(removed) = steps.remove(id) {
                let comma = u64::from(!steps.is_empty());
                bytes -= data::value_bytes(&id.into()) + 1 + data::value_bytes(&removed) + comma;
            }
        }
    }
    if bytes > bytes_max {
        data.set(Data::INPUTS, Object::new());
    }
    true
}
