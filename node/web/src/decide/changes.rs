//! What changed in the data of a run: since a person last decided, or while they were reading.
//!
//! Earlier records stay in a step's `history`. So it is enough to know how many there were.

use std::collections::BTreeMap;

use agentprocess::{Step, StepKind};
use quorate_model::sentence::title;
use quorate_model::view::instruction::plain;
use quorate_model::view::{self, StepData};

use crate::item::run::Run;
use crate::story::Reader;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StepChanges {
    pub(super) step: String,
    pub(super) rows: Vec<Row>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) label: String,
    /// The earlier value. Empty if there was none.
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
    let changed = reader.process.iter().flat_map(|process| &process.steps).filter_map(|step| {
        let data = reader.view.data.step(&step.id)?;
        let before = seen.get(step.id.as_str()).copied().unwrap_or_default();
        if before == mark(data) {
            return None;
        }
        let earlier = before.strip_suffix('+').and_then(|length| data.history.get(length.parse::<usize>().ok()?));
        Some(compare(reader, step, earlier, data.record.as_ref()))
    });
    changed.collect()
}

/// What steps did differently since the last decision of this person. Without one, since the last rejection.
pub(super) fn since_last_look(reader: &Reader, person: &str) -> Option<(&'static str, Vec<StepChanges>)> {
    let data = &reader.view.data;
    let own = data.all_records().filter(|(_, record)| record.decision.is_present() && record.by == person);
    let rejections = data.records().filter(|(_, record)| record.has_decision(view::StepDecision::Rejected));
    let (since, at) = match own.map(|(_, record)| &record.at).max() {
        Some(at) => ("Since your last decision", at),
        None => ("Since it was sent back", rejections.map(|(_, record)| &record.at).max()?),
    };
    let changes = redone_after(reader, at);
    (!changes.is_empty()).then_some((since, changes))
}

fn redone_after(reader: &Reader, at: &str) -> Vec<StepChanges> {
    let repeated = reader.process.iter().flat_map(|process| &process.steps).filter_map(|step| {
        let data = reader.view.data.step(&step.id)?;
        // Times have one form, so that their texts have their order.
        let earlier = data.history.iter().rfind(|record| record.at.as_str() <= at)?;
        let now = data.record.as_ref().filter(|record| step.work().is_some() && record.at.as_str() >= at)?;
        Some(compare(reader, step, Some(earlier), Some(now)))
    });
    repeated.collect()
}

fn compare(reader: &Reader, step: &Step, before: Option<&view::Record>, now: Option<&view::Record>) -> StepChanges {
    let now = now.map_or_default(|record| rows(reader, step, record, before));
    let before = before.map_or_default(|record| rows(reader, step, record, None));
    let value = |rows: &[(String, String)], label: &str| {
        rows.iter().find(|(known, _)| known == label).map_or_default(|(_, text)| text.clone())
    };
    let mut labels: Vec<&String> = now.iter().map(|(label, _)| label).collect();
    labels.extend(before.iter().map(|(label, _)| label).filter(|label| !now.iter().any(|(known, _)| known == *label)));
    let row = |label: &String| Row { label: label.clone(), before: value(&before, label), now: value(&now, label) };
    StepChanges { step: reader.clock.titles.step(&step.id), rows: labels.into_iter().map(row).collect() }
}

/// Marks a file that has the name of one in the `earlier` record, but other content.
fn file_label(reader: &Reader, file: &view::Evidence, earlier: Option<&view::Record>) -> String {
    let name = reader.evidence_name(file);
    let earlier = earlier.iter().flat_map(|record| record.evidence());
    let hashes: Vec<_> = earlier.filter(|old| reader.evidence_name(old) == name).map(|old| &old.sha256).collect();
    let is_new = !hashes.is_empty() && !hashes.contains(&&file.sha256);
    format!("{name}{}", if is_new { " (new content)" } else { "" })
}

fn rows(reader: &Reader, step: &Step, record: &view::Record, earlier: Option<&view::Record>) -> Vec<(String, String)> {
    let files: Vec<_> = record.evidence().iter().map(|item| file_label(reader, item, earlier)).collect();
    let declared = step.work().map_or_default(|work| work.output.clone());
    let mut rows: Vec<_> =
        reader.data(&declared, &record.output()).into_iter().map(|datum| (datum.label, datum.text)).collect();
    let questions = record.check.get().into_iter().flat_map(|check| check.questions);
    let verdicts: Vec<_> = questions.map(|question| format!("{}: {}", question.result_text(), question.ask)).collect();
    let words = record.note.as_deref().or(record.summary.as_deref()).unwrap_or_default();
    let others = [
        ("Evidence", files.join("\n")),
        ("Check", verdicts.join("\n")),
        ("Decision", record.decision.as_str().map_or_default(title)),
        ("In words", if matches!(step.kind, StepKind::Agent(_)) { plain(words) } else { words.to_owned() }),
        ("Route", record.next.as_deref().map_or_default(|next| reader.clock.titles.step(next))),
    ];
    rows.extend(others.into_iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| (label.to_owned(), text)));
    rows
}
