//! A run with its data, its steps and its open work items (§3). Times are RFC 3339 in one form, so that their texts have their order.

use agentprocess::json::{Object, Value};
use serde::Deserialize;

use crate::record::Record;
use crate::work_item::WorkItem;
use crate::{Lenient, Raw, View};

/// The answer of `get_run` and of all changes of a run.
#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct RunAnswer {
    pub run: Run,
    pub data: Raw<Data>,
    /// In the order of the process.
    pub steps: Vec<Step>,
    pub work_items: Vec<WorkItem>,
    #[view(default)]
    pub body: String,
}

/// The part of a [`RunAnswer`] that `quorate_submit` returns.
#[derive(View)]
pub struct ShortRunAnswer {
    pub run: Run,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct Run {
    pub id: String,
    pub process: String,
    pub version: u32,
    pub mode: String,
    pub state: String,
    pub outcome: Option<String>,
    pub ended: Option<Ended>,
    pub started_by: String,
    pub started_at: String,
    pub updated_at: String,
}

#[derive(Clone, Debug, Default, View)]
#[view(lenient)]
pub struct Ended {
    pub by: String,
    #[view(default)]
    pub at: String,
    pub note: Option<String>,
}

#[derive(Clone, Debug, View)]
#[view(lenient)]
pub struct Step {
    pub id: String,
    pub kind: String,
    /// `None` if the run has not reached it.
    pub state: Option<String>,
    /// Only an open step has this field and the next one (DUE-EDGE).
    #[view(optional)]
    pub due: Option<String>,
    #[view(optional)]
    pub overdue: Option<bool>,
}

/// Run data (§3.1).
#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct Data {
    pub inputs: Object,
    /// A [`StepEntry`] for each step with data.
    pub steps: Object,
}

/// One step in run data.
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct StepEntry {
    /// It has no author and no time while the step is done again, or a person decides on its check.
    #[view(flatten)]
    pub record: Record,
    /// The earlier records, oldest first.
    pub history: Vec<Value>,
}

/// An item of `list_runs`.
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct ListedRun {
    pub id: String,
    #[view(default)]
    pub process: String,
    #[view(default)]
    pub version: u32,
    pub state: String,
    #[view(default)]
    pub outcome: Option<String>,
    pub started_at: String,
    pub updated_at: String,
    /// A shard leaves out large inputs, and the node adds them.
    #[view(optional)]
    pub inputs: Option<Object>,
}

/// The answer of `send_event`. Commands read it in its serde form.
#[derive(Clone, Debug, Deserialize, View)]
#[serde(rename_all = "camelCase")]
pub struct EventAnswer {
    /// The run that got the event, if it was sent by key.
    #[view(optional)]
    pub run_id: Option<String>,
    /// The step that has taken the event. `None` if the run holds it.
    pub consumed_by: Option<String>,
}

impl Run {
    pub fn has_ended(&self) -> bool {
        matches!(&*self.state, "ended" | "cancelled")
    }
}

impl Step {
    pub fn is_overdue(&self) -> bool {
        self.overdue == Some(true)
    }
}

impl Data {
    /// The present record of each step with data, by its id.
    pub fn records(&self) -> impl Iterator<Item = (&str, Record)> {
        self.steps.iter().filter_map(|(id, entry)| Some((id, Record::read_lenient(entry.as_object()?))))
    }
}
