//! The workflows of agent steps, as the pages show them.

use agentprocess::Process;
use agentprocess::json::{Object, Value};
use agentprocess::workflow::workflows_of;

use super::changes::Change;
use super::words::title;

pub(super) struct WorkflowText {
    pub(super) name: String,
    /// One line for each other key of the top level.
    pub(super) settings: Vec<String>,
    /// The id of each step, and one line for each of its fields.
    pub(super) steps: Vec<(String, Vec<String>)>,
}

impl WorkflowText {
    pub(super) fn new(workflow: &Object) -> Self {
        let mut settings = workflow.clone();
        let (name, steps) = (settings.remove("name"), settings.remove("steps"));
        let steps = steps.iter().filter_map(Value::as_object).flat_map(Object::iter);
        Self {
            name: name.as_ref().map_or_default(text),
            settings: lines(&settings),
            steps: steps.map(|(id, step)| (id.to_owned(), step.as_object().map_or_default(lines))).collect(),
        }
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn lines(fields: &Object) -> Vec<String> {
    fields.iter().map(|(key, value)| format!("{key}: {}", text(value))).collect()
}

/// The steps of `process` whose workflow differs between two sources. The changed lines show the details.
pub(super) fn compare_workflows(process: &Process, old: &str, new: &str) -> Vec<Change> {
    let (old, new) = (workflows_of(old), workflows_of(new));
    let changes = process.steps.iter().filter_map(|step| {
        let now = match (old.get(&step.id), new.get(&step.id)) {
            (old, new) if old == new => return None,
            (None, _) => "the workflow is new",
            (_, None) => "the workflow was removed",
            _ => "the workflow has changed",
        };
        Some(Change { about: title(&step.id), now: now.to_owned(), before: String::new() })
    });
    changes.collect()
}
