//! Run data (§3.1): the inputs, and the records of the steps.

use agentprocess::json::{Object, Value};
use quorate_views::record::Evidence;
use quorate_views::run::{Data, StepEntry};
use quorate_views::{Mismatch, View};
use serde::de::Error as _;
use serde_json::Error;

use super::{Record, Verdict};

#[derive(Clone, Debug)]
pub struct RunData {
    pub inputs: Object,
    /// The steps that have data, in the order of the process.
    pub steps: Vec<StepData>,
    /// The whole run data without the URLs of files. A snapshot covers this, and paths in a process refer to it.
    pub json: Value,
}

#[derive(Clone, Debug)]
pub struct StepData {
    pub id: String,
    /// The step's current result. `None` while the step is done again, or a person decides on its check.
    pub record: Option<Record>,
    /// The verdict on which a person has to decide.
    pub open_check: Option<Verdict>,
    /// Earlier records, oldest first.
    pub history: Vec<Record>,
}

impl RunData {
    pub fn step(&self, id: &str) -> Option<&StepData> {
        self.steps.iter().find(|step| step.id == id)
    }

    /// The present records, each with the id of its step.
    pub fn records(&self) -> impl Iterator<Item = (&str, &Record)> {
        self.steps.iter().filter_map(|step| Some((step.id.as_str(), step.record.as_ref()?)))
    }

    /// Returns the results of all steps, each after the earlier ones of its step.
    pub fn all_records(&self) -> impl Iterator<Item = (&str, &Record)> {
        self.steps
            .iter()
            .flat_map(|step| step.history.iter().chain(&step.record).map(|record| (step.id.as_str(), record)))
    }

    pub(super) fn read(mut data: Object) -> Result<Self, Error> {
        let Some(Value::Object(inputs)) = data.get(Data::INPUTS).cloned() else {
            return Err(Error::missing_field(Data::INPUTS));
        };
        let Some(Value::Object(entries)) = data.get_mut(Data::STEPS) else {
            return Err(Error::missing_field(Data::STEPS));
        };
        let mut steps = Vec::new();
        for (id, entry) in entries.iter_mut() {
            steps.push(StepData::read(id, entry).map_err(|error| Error::custom(format!("step {id}: {error}")))?);
            remove_urls(entry);
        }
        Ok(Self { inputs, steps, json: data.into() })
    }
}

/// The fields of a step besides those of its record.
#[derive(View)]
struct StepFields {
    #[view(optional)]
    check: Option<Verdict>,
    history: Vec<Record>,
}

impl StepData {
    fn read(id: &str, entry: &Value) -> Result<Self, Mismatch> {
        let has_record =
            entry.as_object().is_some_and(|entry| entry.get(Record::BY).or(entry.get(Record::AT)).is_some());
        let record = has_record.then(|| Record::from_json(entry)).transpose()?;
        let StepFields { check, history } = StepFields::from_json(entry)?;
        Ok(Self { id: id.to_owned(), open_check: check.filter(|_| !has_record), record, history })
    }
}

/// Removes the file URLs from the evidence of a record and of its history.
fn remove_urls(record: &mut Value) {
    let Value::Object(record) = record else { return };
    if let Some(Value::Array(evidence)) = record.get_mut(Record::EVIDENCE) {
        for item in evidence {
            if let Value::Object(item) = item {
                item.remove(Evidence::URL);
            }
        }
    }
    if let Some(Value::Array(history)) = record.get_mut(StepEntry::HISTORY) {
        history.iter_mut().for_each(remove_urls);
    }
}
