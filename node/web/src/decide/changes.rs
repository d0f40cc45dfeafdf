//! What changed in the data of a run: since a rejection, or while a person was reading.
//!
//! Earlier records stay in a step's `history`. So it is enough to know how many there were.

use std::collections::BTreeMap;

use agentprocess::Step;
use quorate_model::sentence::title;
use quorate_model::view::instruction::plain;
use quorate_model::view::{self, StepData};

use super::record::{Reader, Record};
use super::run::Run;

/// The changes of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StepChanges {
    pub(super) step: String,
    pub(super) rows: Vec<Row>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) label: String,
    /// Empty if there was nothing.
    pub(super) before: String,
    pub(super) now: String,
}

impl Row {
    pub(super) fn is_changed(&self) -> bool {
        self.before != self.now
    }
}

/// The steps with data, such as `check_vendor:1+,approve:0`: the length of the history, and `+` for a present record. A
/// form sends it back, to find out what has changed since.
pub(super) fn seen(run: &Run) -> String {
    let marks = run.view.data.steps.iter().map(|data| format!("{}:{}", data.id, mark(data)));
    marks.collect::<Vec<_>>().join(",")
}

fn mark(data: &StepData) -> String {
    let present = match (&data.record, &data.open_check) {
        (Some(_), _) => "+",
        (None, Some(check)) => check.at.as_str(),
        (None, None) => "",
    };
    format!("{}{present}", data.history.len())
}

/// What changed since the run looked like `seen`.
pub(super) fn since(reader: &Reader, seen: &str) -> Vec<StepChanges> {
    let seen: BTreeMap<&str, &str> = seen.split(',').filter_map(|step| step.split_once(':')).collect();
    let changed = reader.run.process.steps.iter().filter_map(|step| {
        let data = reader.run.view.data.step(&step.id)?;
        let before = seen.get(step.id.as_str()).copied().unwrap_or_default();
        if before == mark(data) {
            return None;
        }
        let earlier = before.strip_suffix('+').and_then(|length| data.history.get(length.parse::<usize>().ok()?));
        Some(compare(reader, step, earlier, data.record.as_ref()))
    });
    changed.collect()
}

/// What the steps did differently after a rejection at `rejected`, the time of its record.
pub(super) fn since_rejection(reader: &Reader, rejected: &str) -> Vec<StepChanges> {
    let repeated = reader.run.process.steps.iter().filter_map(|step| {
        let data = reader.run.view.data.step(&step.id)?;
        // Times have one form, so that their texts have their order.
        let earlier = data.history.iter().rfind(|record| record.at.as_str() <= rejected)?;
        let now = data.record.as_ref().filter(|record| step.work().is_some() && record.at.as_str() >= rejected)?;
        Some(compare(reader, step, Some(earlier), Some(now)))
    });
    repeated.collect()
}

fn compare(reader: &Reader, step: &Step, before: Option<&view::Record>, now: Option<&view::Record>) -> StepChanges {
    let rows_of =
        |record: Option<&view::Record>| record.map(|record| rows(&reader.record(step, record))).unwrap_or_default();
    let (before, now) = (rows_of(before), rows_of(now));
    let value = |rows: &[(String, String)], label: &str| {
        rows.iter().find(|(known, _)| known == label).map(|(_, text)| text.clone()).unwrap_or_default()
    };
    let mut labels: Vec<&String> = now.iter().map(|(label, _)| label).collect();
    labels.extend(before.iter().map(|(label, _)| label).filter(|label| !now.iter().any(|(known, _)| known == *label)));
    let row = |label: &String| Row { label: label.clone(), before: value(&before, label), now: value(&now, label) };
    StepChanges { step: title(&step.id), rows: labels.into_iter().map(row).collect() }
}

fn rows(record: &Record) -> Vec<(String, String)> {
    let files: Vec<_> = record.evidence.iter().map(|item| item.name.as_str()).collect();
    let mut rows: Vec<_> = record.data.iter().map(|datum| (datum.label.clone(), datum.text.clone())).collect();
    let others = [
        ("Evidence", files.join("\n")),
        ("Decision", title(&record.decision)),
        ("In words", if record.is_agent { plain(&record.summary) } else { record.summary.clone() }),
        ("Goes on to", record.next.clone()),
    ];
    rows.extend(others.into_iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| (label.to_owned(), text)));
    rows
}
