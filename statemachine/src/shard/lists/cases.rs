//! What lists show of a run: its name, its requester, its first numbers, and whether it has failed a check.

use agentprocess::json::Object;
use agentprocess::{DataPath, FieldType, Fields, Process};
use quorate_proto::{Case, RunId};

use super::scalar_inputs::scalar_inputs;
use crate::shard::people::subject::subject;
use crate::shard::run::data;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::submission::blind;
use crate::store::{Fatal, Read};

/// Maximum number of numeric fields of a case. It is more than a list shows, since that omits numbers such as `invoiceNumber`.
const NUMBERS_MAX: usize = 6;
/// Maximum size of the run data that is read. The remaining runs get only their requester.
const BYTES_MAX: u64 = 32 << 20;

/// Omits the runs that the organization does not have in this shard.
pub(crate) fn cases(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    runs: &[RunId],
) -> Result<Vec<(RunId, Case)>, Fatal> {
    let (mut cases, mut bytes) = (Vec::new(), 0);
    for run in runs {
        let Some(head) = read::head(store, org, *run)? else { continue };
        let mut case = Case { started_by: head.started_by.clone(), ..Case::default() };
        if bytes < BYTES_MAX {
            let definition = definitions.of(store, &head)?;
            let inputs = scalar_inputs(store, &definition.process, *run)?;
            bytes += data::bytes(&head, &definition.process);
            case.subject = subject(&definition.process, &inputs);
            case.numbers = numbers(&head, &definition.process, &inputs, &Journal::new(store, *run))?;
        }
        cases.push((*run, case));
    }
    Ok(cases)
}

pub(crate) fn failed_checks(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    runs: &[RunId],
) -> Result<Vec<RunId>, Fatal> {
    let mut failed = Vec::new();
    for run in runs {
        let Some(head) = read::head(store, org, *run)? else { continue };
        if blind::shows_failure(&head, &definitions.of(store, &head)?.process, &Journal::new(store, *run))? {
            failed.push(*run);
        }
    }
    Ok(failed)
}

/// An output replaces an earlier field of the same name.
fn numbers(head: &Head, process: &Process, inputs: &Object, journal: &Journal) -> Result<Object, Fatal> {
    let outputs = process.steps.iter().enumerate().flat_map(|(step, definition)| {
        let fields = definition.work().into_iter().flat_map(|work| number_fields(&work.output));
        fields.map(move |field| DataPath::Output { step, field })
    });
    let mut numbers = Object::new();
    for path in number_fields(&process.inputs).map(DataPath::Input).chain(outputs) {
        let value = match &path {
            DataPath::Input(field) => inputs.get(field).cloned(),
            DataPath::Output { .. } => data::at_path(head, journal, &path)?,
        };
        if let Some(value) = value.filter(|value| value.as_number().is_some()) {
            let (DataPath::Input(field) | DataPath::Output { field, .. }) = path;
            numbers.set(field, value);
        }
        if numbers.len() == NUMBERS_MAX {
            break;
        }
    }
    Ok(numbers)
}

/// Omits choices, such as a cost centre.
fn number_fields(fields: &Fields) -> impl Iterator<Item = String> {
    let numbers = fields.declared.iter().filter(|field| field.schema.kind == FieldType::Number);
    numbers.filter(|field| field.schema.one_of.is_none()).map(|field| field.name.clone())
}
