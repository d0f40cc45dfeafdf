//! A run as `get_run` returns it, with its process.

use agentprocess::json::{Object, Value};
use agentprocess::{Process, Step, StepIndex};
use quorate_proto::Caller;
use quorate_service::api::envelope::retry;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::shard::read::is_assigned;

use crate::Web;
use crate::error::PageError;
use crate::sentence::run_name;

pub(super) struct Run {
    view: Object,
    pub(super) process: Process,
}

/// An open work item.
pub(super) struct Item {
    object: Object,
    /// Position of its step.
    pub(super) step: StepIndex,
}

pub(super) fn text<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.get(name)?.as_str()
}

/// Empty if there is no such object.
pub(super) fn object(parent: &Object, name: &str) -> Object {
    parent.get(name).and_then(Value::as_object).cloned().unwrap_or_default()
}

pub(super) fn objects<'a>(parent: &'a Object, name: &str) -> impl DoubleEndedIterator<Item = &'a Object> + use<'a> {
    parent.get(name).and_then(Value::as_array).unwrap_or_default().iter().filter_map(Value::as_object)
}

impl Run {
    pub(super) async fn read(web: &Web, caller: &Caller, id: &str) -> Result<Self, PageError> {
        let mut arguments = Object::new();
        arguments.set("runId", id);
        let view = web.call_exact(caller, "get_run", &arguments).await?;
        let run = object(&view, "run");
        let number = run.get("version").and_then(Value::as_u64).and_then(|number| u32::try_from(number).ok());
        let catalog = web.tools.catalog().await.map_err(quorate_proto::Refusal::from)?;
        let name = text(&run, "process").unwrap_or_default();
        let version = catalog::version(&catalog, &caller.org, name, number.unwrap_or(0));
        let version = version.map_err(|error| PageError::internal(&error.to_string()))?;
        let version = version.ok_or_else(|| retry("this node does not know the process of this run yet"))?;
        Ok(Self { view, process: version.process })
    }

    /// A field of `run`, such as `id`.
    pub(super) fn field(&self, name: &str) -> String {
        text(&object(&self.view, "run"), name).unwrap_or_default().to_owned()
    }

    pub(super) fn version(&self) -> u64 {
        object(&self.view, "run").get("version").and_then(Value::as_u64).unwrap_or(0)
    }

    pub(super) fn name(&self) -> String {
        run_name(&self.process, &self.inputs())
    }

    pub(super) fn inputs(&self) -> Object {
        object(&object(&self.view, "data"), "inputs")
    }

    /// The data of all steps.
    pub(super) fn steps(&self) -> Object {
        object(&object(&self.view, "data"), "steps")
    }

    pub(super) fn item(&self, id: &str) -> Option<Item> {
        let object = objects(&self.view, "workItems").find(|item| text(item, "id") == Some(id))?;
        Some(Item { object: object.clone(), step: self.process.step_index(text(object, "stepId")?)? })
    }

    pub(super) fn step(&self, item: &Item) -> &Step {
        &self.process.steps[item.step]
    }

    pub(super) fn is_overdue(&self, item: &Item) -> bool {
        let step = objects(&self.view, "steps").nth(item.step);
        step.and_then(|step| step.get("overdue")).and_then(Value::as_bool).unwrap_or(false)
    }

    /// The files that the run cites anywhere, each with its signed URL.
    pub(super) fn files(&self) -> Vec<(String, String)> {
        let steps = self.steps();
        let records: Vec<_> = steps.iter().filter_map(|(_, step)| step.as_object()).collect();
        let history = records.iter().flat_map(|step| objects(step, "history"));
        let items = objects(&self.view, "workItems").map(|item| object(&object(item, "escalation"), "candidate"));
        let cited = records.iter().copied().chain(history).cloned().chain(items);
        cited
            .flat_map(|record| {
                let files =
                    objects(&record, "evidence").filter_map(|item| Some((text(item, "ref")?, text(item, "url")?)));
                files.map(|(file, url)| (file.to_owned(), url.to_owned())).collect::<Vec<_>>()
            })
            .collect()
    }

    /// A text of the process with the values of its paths, such as `inputs.vendorName`.
    pub(super) fn with_values(&self, text: &str) -> String {
        let is_in_path = |c: char| c.is_alphanumeric() || matches!(c, '.' | '_' | '-');
        let words = text.split_inclusive(|c| !is_in_path(c)).map(|word| {
            let path = word.trim_end_matches(|c| !is_in_path(c) || matches!(c, '.' | '-'));
            format!("{}{}", self.value_at(path).as_deref().unwrap_or(path), &word[path.len()..])
        });
        words.collect()
    }

    /// The value at a path of run data, if it is short.
    fn value_at(&self, path: &str) -> Option<String> {
        let mut value = Value::from(object(&self.view, "data"));
        let is_path = path.starts_with("inputs.") || path.starts_with("steps.");
        for name in path.split('.').filter(|_| is_path) {
            value = value.as_object()?.get(name)?.clone();
        }
        match value {
            Value::String(text) => Some(text).filter(|text| is_path && !text.is_empty() && !text.contains('\n')),
            Value::Number(number) => Some(number.as_str().to_owned()),
            Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
        }
    }
}

impl Item {
    pub(super) fn text(&self, name: &str) -> &str {
        text(&self.object, name).unwrap_or_default()
    }

    /// Empty if it is `null`.
    pub(super) fn object(&self, name: &str) -> Object {
        object(&self.object, name)
    }

    pub(super) fn objects(&self, name: &str) -> impl DoubleEndedIterator<Item = &Object> {
        objects(&self.object, name)
    }

    /// Whether evidence of this kind is required.
    pub(super) fn needs(&self, kind: &str) -> bool {
        let kinds = self.object.get("evidence").and_then(Value::as_array).unwrap_or_default();
        kinds.iter().any(|needed| needed.as_str() == Some(kind))
    }

    pub(super) fn is_escalated(&self) -> bool {
        !self.object("escalation").is_empty()
    }

    /// The work that a check was unsure about.
    pub(super) fn candidate(&self) -> Option<Object> {
        Some(object(&self.object("escalation"), "candidate")).filter(|candidate| !candidate.is_empty())
    }

    pub(super) fn may_decide(&self, caller: &Caller) -> bool {
        is_assigned(caller, &self.object("assignedTo"))
    }
}
