//! The data and files of a run, as people read them.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use quorate_model::sentence::title;
use quorate_model::view::{RunData, shown};
use quorate_service::api::{FileInfos, Names};

use super::super::table::table;
use super::super::time::Clock;

/// An input, or a field of a result.
pub(super) struct Datum {
    pub(super) name: String,
    /// The step with this result.
    pub(super) step: Option<String>,
    pub(super) text: String,
    /// Whether the text is shown on demand.
    pub(super) is_long: bool,
    /// A list of objects as safe HTML.
    pub(super) table: Option<String>,
}

/// A file or link that somebody gave as evidence.
pub(super) struct Evidence {
    pub(super) name: String,
    pub(super) url: Option<String>,
    pub(super) is_file: bool,
    pub(super) step: String,
    pub(super) by: String,
}

/// The inputs, and then the present results of the steps.
pub(super) fn data(data: &RunData, clock: &Clock) -> Vec<Datum> {
    let fields = |fields: &Object, step: Option<&str>| {
        let data = fields.iter().map(|(name, value)| {
            let (text, name) = (shown::text(name, value, &clock.writer()), title(name));
            let table = table(&name, value, clock);
            Datum { name, step: step.map(title), is_long: text.len() > 300, text, table }
        });
        data.collect::<Vec<_>>()
    };
    let mut all = fields(&data.inputs, None);
    for (step, record) in data.records() {
        all.extend(fields(&record.output, Some(step)));
    }
    all
}

/// The ids of all files in [`evidence`].
pub(super) fn files(data: &RunData) -> BTreeSet<String> {
    let files = data.all_records().flat_map(|(_, record)| &record.evidence).filter(|item| item.is_file());
    files.map(|item| item.reference.clone()).collect()
}

/// The evidence of all steps, also of earlier tries.
pub(super) fn evidence(data: &RunData, files: &FileInfos, names: &Names) -> Vec<Evidence> {
    let mut all = Vec::new();
    for (step, record) in data.all_records() {
        all.extend(record.evidence.iter().map(|item| {
            let (reference, is_file) = (item.reference.as_str(), item.is_file());
            let url = if is_file { item.url.as_deref().unwrap_or_default() } else { reference };
            // Agents write links. Others, such as `javascript:`, would run in this page.
            let is_web = url.starts_with("https://") || url.starts_with("http://");
            Evidence {
                name: files.get(reference).map_or(reference, |info| &info.name).to_owned(),
                url: is_web.then(|| url.to_owned()),
                is_file,
                step: title(step),
                by: names.of(&record.by),
            }
        }));
    }
    all
}
