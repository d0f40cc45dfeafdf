//! A run as `get_run` returns it, with its process.

use std::collections::BTreeMap;

use agentprocess::json::Object;
use agentprocess::{Process, Step, StepIndex};
use quorate_model::sentence::{subject_name, title};
use quorate_model::view::instruction::Values;
use quorate_model::view::{RunView, WorkItem, shown, with_file_names};
use quorate_proto::Caller;
use quorate_service::api::envelope::retry;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::shard::read::is_assigned;
use quorate_statemachine::shard::subject::subject;

use crate::Web;
use crate::error::PageError;
use crate::prose;
use crate::time::Clock;

pub(super) struct Run {
    pub(super) view: RunView,
    pub(super) process: Process,
    /// The Markdown of the process after its front matter.
    pub(super) body: String,
    /// The group of each role.
    pub(super) roles: BTreeMap<String, String>,
}

/// An open work item.
pub(super) struct Item {
    pub(super) view: WorkItem,
    /// Position of its step.
    pub(super) step: StepIndex,
}

impl Run {
    pub(super) async fn read(web: &Web, caller: &Caller, id: &str) -> Result<Self, PageError> {
        let view = web.get_run(caller, id).await?;
        let catalog = web.catalog().await.map_err(quorate_proto::Refusal::from)?;
        let version = catalog::version(&catalog, &caller.org, &view.run.process, view.run.version);
        let version = version.map_err(|error| PageError::internal(&error.to_string()))?;
        let version = version.ok_or_else(|| retry("this node does not know the process of this run yet"))?;
        Ok(Self { view, process: version.process, body: version.body, roles: version.roles })
    }

    pub(super) fn name(&self) -> String {
        run_name(&self.process, &self.view.data.inputs)
    }

    pub(super) fn item(&self, id: &str) -> Option<Item> {
        let item = self.view.work_item(id)?;
        Some(Item { view: item.clone(), step: self.process.step_index(&item.step_id)? })
    }

    pub(super) fn step(&self, item: &Item) -> &Step {
        &self.process.steps[item.step]
    }

    pub(super) fn is_overdue(&self, item: &Item) -> bool {
        self.view.steps.get(item.step).is_some_and(|step| step.overdue)
    }

    /// The files that the run cites anywhere, each with its signed URL.
    pub(super) fn files(&self) -> Vec<(String, String)> {
        self.view.file_urls().into_iter().map(|(file, url)| (file.to_owned(), url.to_owned())).collect()
    }

    /// A text of the process as safe HTML, with the values of its paths, such as `inputs.vendorName`.
    pub(super) fn with_values(&self, text: &str, clock: &Clock) -> String {
        let data = shown::with_choices(&self.process, self.view.data.json.clone());
        let data = with_file_names(data, &self.view.input_files);
        prose::with_values(text, Values { data: &data, time: &clock.writer() })
    }

    /// Whether its name is a text of the requester.
    pub(super) fn has_own_name(&self) -> bool {
        subject(&self.process, &self.view.data.inputs).is_some()
    }
}

impl Item {
    pub(super) fn may_decide(&self, caller: &Caller) -> bool {
        let (assigned, mut fields) = (self.view.assigned_to.clone(), Object::new());
        fields.set("group", assigned.group).set("person", assigned.person);
        is_assigned(caller, &fields)
    }
}

/// The name of a run: its first text, or the name of its process.
fn run_name(process: &Process, inputs: &Object) -> String {
    match subject(process, inputs) {
        Some((field, value)) => subject_name(&field, &value),
        None => title(&process.name),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_run_has_the_name_of_its_first_text() {
        let name = |process: &str, inputs: &str| {
            let inputs = agentprocess::json::parse(inputs.as_bytes(), 10).unwrap();
            let path = format!("{}/../../examples/{process}/PROCESS.md", env!("CARGO_MANIFEST_DIR"));
            let document = agentprocess::Document::read(&std::fs::read(path).unwrap()).unwrap();
            run_name(&document.process, inputs.as_object().unwrap())
        };
        assert_eq!(name("supplier-onboarding", r#"{"amount":1,"vendorName":"Northwind"}"#), "Northwind");
        assert_eq!(name("goodwill-refund", r#"{"orderId":"104923","complaint":"Late"}"#), "Order 104923");
        assert_eq!(name("data-subject-request", r#"{"requestRef":"DSR-7"}"#), "Request DSR-7");
        assert_eq!(name("supplier-onboarding", r#"{"amount":1,"vendorName":" "}"#), "Supplier onboarding");
    }
}
