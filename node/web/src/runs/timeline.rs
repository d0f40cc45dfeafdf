//! The story of a run on its page: the timeline, and for paper the instructions.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use quorate_model::story::Story;
use quorate_model::view::instruction::Values;
use quorate_model::view::with_file_names;
use quorate_views::run::Data;

use crate::prose;
use crate::story::{Entry, Reader};

pub(super) struct Row {
    /// The date, set only in the first row of each day.
    pub(super) day: String,
    pub(super) time: String,
    /// The latest entry of each step has an address.
    pub(super) anchor: Option<String>,
    pub(super) entry: Entry,
}

/// Builds the rows of the timeline, latest first.
pub(super) fn rows(reader: &Reader, story: &Story) -> Vec<Row> {
    let mut seen = BTreeSet::new();
    let mut last_day = String::new();
    let rows = story.entries.iter().rev().map(|told| {
        let entry = reader.entry(told);
        let (day, time) = entry.at.text.rsplit_once(", ").unwrap_or((&entry.at.text, ""));
        let is_new = last_day != day;
        day.clone_into(&mut last_day);
        let anchor = told.step.clone().filter(|step| seen.insert(step.clone()));
        Row { day: if is_new { day.to_owned() } else { String::new() }, time: time.to_owned(), anchor, entry }
    });
    rows.collect()
}

/// Titles and safe HTML: what each reached step asks for, and the body of the process.
pub(super) fn instructions(reader: &Reader, body: &str) -> Vec<(String, String)> {
    let view = reader.view;
    // A repeated step had several values, so paths to them stay paths. The timeline has each value.
    let mut data = with_file_names(view.data.json.clone(), &view.input_files);
    if let Value::Object(data) = &mut data
        && let Some(Value::Object(steps)) = data.get_mut(Data::STEPS)
    {
        for step in view.data.steps.iter().filter(|step| !step.history.is_empty()) {
            steps.remove(&step.id);
        }
    }
    let steps = reader.process.iter().flat_map(|process| &process.steps).zip(&view.steps);
    let reached = steps.filter(|(step, now)| now.state.is_some() || view.data.step(&step.id).is_some());
    let mut texts: Vec<_> =
        reached.filter_map(|(step, _)| Some((reader.clock.titles.step(&step.id), step.text()?))).collect();
    texts.push(("All steps".to_owned(), prose::without_title(body)));
    texts.retain(|(_, text)| !text.trim().is_empty());
    if let Some(process) = reader.process {
        data = quorate_model::view::shown::with_choices(process, data);
    }
    let values = Values { data: &data, time: reader.clock };
    texts.into_iter().map(|(title, text)| (title, prose::with_values(text, values))).collect()
}
