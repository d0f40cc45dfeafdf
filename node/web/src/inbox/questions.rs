//! Open questions in the inbox: those for the person, and those for which their items wait.

use std::collections::BTreeMap;

use quorate_model::admin::FoundRun;
use quorate_proto::Caller;
use quorate_service::api::Names;

pub(super) struct Asked {
    pub(super) run: String,
    pub(super) name: String,
    pub(super) by: String,
}

pub(super) fn for_person(runs: &[FoundRun], caller: &Caller, names: &Names) -> Vec<Asked> {
    let asked = |run: &FoundRun| {
        let question = run.questions.iter().find(|question| question.is_for(caller))?;
        Some(Asked { run: run.id.clone(), name: run.name(&names.titles(&run.process)), by: names.of(&question.by) })
    };
    runs.iter().filter_map(asked).collect()
}

/// Who is asked, by the id of the work item.
pub(super) fn by_item(runs: &[FoundRun]) -> BTreeMap<String, String> {
    runs.iter().flat_map(|run| &run.questions).map(|question| (question.item.clone(), question.to.clone())).collect()
}
