//! The data and files of a run, as people read them.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_service::api::FileInfos;

use super::super::sentence::title;
use super::super::time::Clock;

/// A text of an object, or nothing.
pub(super) fn text<'a>(object: &'a Object, name: &str) -> &'a str {
    object.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// The objects of a list.
pub(super) fn list<'a>(object: &'a Object, name: &str) -> impl Iterator<Item = &'a Object> {
    object.get(name).and_then(Value::as_array).unwrap_or_default().iter().filter_map(Value::as_object)
}

/// An input, or a field of a result.
pub(super) struct Datum {
    pub(super) name: String,
    /// The step with this result.
    pub(super) step: Option<String>,
    pub(super) text: String,
    /// Whether the value has several parts, which are shown on demand.
    pub(super) is_long: bool,
}

/// A file or link that somebody gave as evidence.
pub(super) struct Evidence {
    pub(super) name: String,
    pub(super) url: Option<String>,
    pub(super) is_file: bool,
    pub(super) step: String,
    pub(super) by: String,
}

/// The inputs, and then the present results of the steps. `data` is that of the run view.
pub(super) fn data(data: &Object, clock: &Clock) -> Vec<Datum> {
    let fields = |fields: &Object, step: Option<&str>| {
        let shown = fields.iter().map(|(name, value)| {
            let text = show(value, clock);
            Datum { name: title(name), step: step.map(title), is_long: text.len() > 300 || is_nested(value), text }
        });
        shown.collect::<Vec<_>>()
    };
    let mut all = data.get("inputs").and_then(Value::as_object).map_or_else(Vec::new, |inputs| fields(inputs, None));
    for (step, record) in steps(data) {
        let output = record.get("output").and_then(Value::as_object);
        all.extend(output.map_or_else(Vec::new, |output| fields(output, Some(step))));
    }
    all
}

/// The ids of all files in [`evidence`].
pub(super) fn files(data: &Object) -> BTreeSet<String> {
    let records = steps(data).flat_map(|(_, record)| list(record, "history").chain([record]));
    let files = records.flat_map(|record| list(record, "evidence")).filter(|item| text(item, "kind") == "file");
    files.map(|item| text(item, "ref").to_owned()).collect()
}

/// The evidence of all steps, also of earlier tries.
pub(super) fn evidence(data: &Object, files: &FileInfos) -> Vec<Evidence> {
    let mut all = Vec::new();
    for (step, record) in steps(data) {
        for record in list(record, "history").chain([record]) {
            all.extend(list(record, "evidence").map(|item| {
                let (reference, is_file) = (text(item, "ref"), text(item, "kind") == "file");
                let url = if is_file { text(item, "url") } else { reference };
                // Agents write links. Others, such as `javascript:`, would run in this page.
                let is_web = url.starts_with("https://") || url.starts_with("http://");
                Evidence {
                    name: files.get(reference).map_or(reference, |info| &info.name).to_owned(),
                    url: is_web.then(|| url.to_owned()),
                    is_file,
                    step: title(step),
                    by: text(record, "by").to_owned(),
                }
            }));
        }
    }
    all
}

fn steps(data: &Object) -> impl Iterator<Item = (&str, &Object)> {
    let steps = data.get("steps").and_then(Value::as_object).into_iter().flat_map(Object::iter);
    steps.filter_map(|(step, record)| Some((step, record.as_object()?)))
}

fn is_nested(value: &Value) -> bool {
    match value {
        Value::Object(_) => true,
        Value::Array(values) => values.iter().any(|value| matches!(value, Value::Array(_) | Value::Object(_))),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn show(value: &Value, clock: &Clock) -> String {
    match value {
        Value::Null => "None given".to_owned(),
        Value::Bool(true) => "Yes".to_owned(),
        Value::Bool(false) => "No".to_owned(),
        Value::Number(number) => number.as_str().to_owned(),
        Value::String(text) => Timestamp::parse(text).map_or_else(|| text.clone(), |at| clock.moment(at).text),
        Value::Array(values) if values.is_empty() => "None given".to_owned(),
        Value::Array(values) if is_nested(value) => {
            values.iter().map(|value| show(value, clock)).collect::<Vec<_>>().join("\n")
        }
        Value::Array(values) => values.iter().map(|value| show(value, clock)).collect::<Vec<_>>().join(", "),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| format!("{}: {}", title(name), show(value, clock)));
            fields.collect::<Vec<_>>().join(", ")
        }
    }
}
