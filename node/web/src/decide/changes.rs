//! What changed in the data of a run: since a rejection, or while a person was reading.
//!
//! Earlier records stay in a step's `history`. So it is enough to know how many there were.

use std::collections::BTreeMap;

use agentprocess::Step;
use agentprocess::json::Object;

use super::record::{Reader, Record};
use super::run::{Run, object, objects, text};
use crate::sentence::title;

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
    let steps = run.steps();
    let marks = steps.iter().filter_map(|(id, data)| Some(format!("{id}:{}", mark(data.as_object()?))));
    marks.collect::<Vec<_>>().join(",")
}

fn mark(data: &Object) -> String {
    let check = object(data, "check");
    let present = match (text(data, "by"), text(&check, "at")) {
        (Some(_), _) => "+",
        (None, Some(at)) => at,
        (None, None) => "",
    };
    format!("{}{present}", objects(data, "history").count())
}

/// What changed since the run looked like `seen`.
pub(super) fn since(reader: &Reader, seen: &str) -> Vec<StepChanges> {
    let seen: BTreeMap<&str, &str> = seen.split(',').filter_map(|step| step.split_once(':')).collect();
    let steps = reader.run.steps();
    let changed = reader.run.process.steps.iter().filter_map(|step| {
        let data = steps.get(&step.id)?.as_object()?;
        let before = seen.get(step.id.as_str()).copied().unwrap_or_default();
        if before == mark(data) {
            return None;
        }
        let earlier = before.strip_suffix('+').and_then(|length| objects(data, "history").nth(length.parse().ok()?));
        Some(compare(reader, step, earlier, text(data, "by").map(|_| data)))
    });
    changed.collect()
}

/// What the steps did differently after a rejection at `rejected`, the time of its record.
pub(super) fn since_rejection(reader: &Reader, rejected: &str) -> Vec<StepChanges> {
    let steps = reader.run.steps();
    let repeated = reader.run.process.steps.iter().filter_map(|step| {
        let data = steps.get(&step.id)?.as_object()?;
        // Times have one form, so that their texts have their order.
        let earlier = objects(data, "history").rfind(|record| text(record, "at").is_some_and(|at| at <= rejected))?;
        let is_repeated = step.work().is_some() && text(data, "at").is_some_and(|at| at >= rejected);
        is_repeated.then(|| compare(reader, step, Some(earlier), Some(data)))
    });
    repeated.collect()
}

fn compare(reader: &Reader, step: &Step, before: Option<&Object>, now: Option<&Object>) -> StepChanges {
    let rows_of = |record: Option<&Object>| record.map(|record| rows(&reader.record(step, record))).unwrap_or_default();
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
        ("In words", record.summary.clone()),
        ("Goes on to", record.next.clone()),
    ];
    rows.extend(others.into_iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| (label.to_owned(), text)));
    rows
}
