//! A run as `get_run` returns it, with its process.

use agentprocess::json::Object;
use agentprocess::{Process, Step, StepIndex};
use quorate_model::sentence::subject_name;
use quorate_model::view::instruction::Values;
use quorate_model::view::{RunView, WorkItem, shown, with_file_names};
use quorate_proto::Caller;
use quorate_proto::RunId;
use quorate_proto::titles::Titles;
use quorate_service::api::Names;
use quorate_service::api::envelope::retry;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::catalog::read::VersionRow;
use quorate_statemachine::shard::read::is_assigned;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::shard::subject::subject;
use quorate_views::Fields as _;

use crate::Web;
use crate::error::PageError;
use crate::lists::group_name;
use crate::prose;
use crate::time::Clock;

pub(crate) struct Run {
    pub(crate) view: RunView,
    pub(crate) version: VersionRow,
    pub(crate) titles: Titles,
}

/// An open work item.
pub(crate) struct Item {
    pub(crate) view: WorkItem,
    pub(crate) step: StepIndex,
}

impl Run {
    pub(crate) async fn read(web: &Web, caller: &Caller, id: &str) -> Result<Self, PageError> {
        let view = web.get_run(caller, id).await?;
        let catalog = web.catalog().await.map_err(quorate_proto::Refusal::from)?;
        let version = catalog::version(&catalog, &caller.org, &view.run.process, view.run.version);
        let version = version.map_err(|error| PageError::internal(&error.to_string()))?;
        let version = version.ok_or_else(|| retry("this node does not know the process of this run yet"))?;
        let rules = bindings::rules(&catalog, &caller.org, &view.run.process)?;
        Ok(Self { view, version, titles: rules.map_or_default(|row| row.rules.controls.titles) })
    }

    pub(crate) fn id(&self) -> Result<RunId, PageError> {
        Ok(self.view.run.id.parse().map_err(|_| run_not_found())?)
    }

    pub(crate) fn name(&self) -> String {
        run_name(&self.version.process, &self.titles, &self.view.data.inputs)
    }

    pub(crate) fn item(&self, id: &str) -> Option<Item> {
        let item = self.view.work_item(id)?;
        Some(Item { view: item.clone(), step: self.version.process.step_index(&item.step_id)? })
    }

    pub(crate) fn step(&self, item: &Item) -> &Step {
        &self.version.process.steps[item.step]
    }

    pub(crate) fn is_overdue(&self, item: &Item) -> bool {
        self.view.steps.get(item.step).is_some_and(quorate_model::view::Step::is_overdue)
    }

    /// The files that the run cites anywhere, each with its signed URL.
    pub(crate) fn files(&self) -> Vec<(String, String)> {
        self.view.file_urls().into_iter().map(|(file, url)| (file.to_owned(), url.to_owned())).collect()
    }

    /// A text of the process as safe HTML, with the values of its paths, such as `inputs.vendorName`.
    pub(crate) fn with_values(&self, text: &str, clock: &Clock) -> String {
        let data = shown::with_choices(&self.version.process, self.view.data.json.clone());
        let data = with_file_names(data, &self.view.input_files);
        prose::with_values(text, Values { data: &data, time: clock })
    }

    /// The name of a person or a group.
    pub(crate) fn who(&self, names: &Names, who: &str) -> String {
        group_name(&self.version, &self.titles, "", who).unwrap_or_else(|| names.of(who))
    }
}

impl Item {
    pub(crate) fn may_decide(&self, caller: &Caller) -> bool {
        is_assigned(caller, &self.view.assigned_to.clone().into_object())
    }
}

/// The name of a run: its first text, or the name of its process.
fn run_name(process: &Process, titles: &Titles, inputs: &Object) -> String {
    match subject(process, inputs) {
        Some((field, value)) => subject_name(&field, &value),
        None => titles.process(&process.name),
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
            run_name(&document.process, &Titles::default(), inputs.as_object().unwrap())
        };
        assert_eq!(name("supplier-onboarding", r#"{"amount":1,"vendorName":"Northwind"}"#), "Northwind");
        assert_eq!(name("goodwill-refund", r#"{"orderId":"104923","complaint":"Late"}"#), "Order 104923");
        assert_eq!(name("data-subject-request", r#"{"requestRef":"DSR-7"}"#), "Request DSR-7");
        assert_eq!(name("supplier-onboarding", r#"{"amount":1,"vendorName":" "}"#), "Supplier onboarding");
    }
}
