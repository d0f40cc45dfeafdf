//! Warnings about a workflow that does not fit its step: it reads what the claim lacks, or finishes with a result that the
//! server would refuse. Each run of such a workflow fails.

use std::collections::BTreeMap;

use super::formats::{is_computed, marked_expression};
use super::kinds::all_steps;
use super::place::Place;
use crate::issues::Issues;
use crate::json::Value;

/// The fields of the worker's input (`docs/reference/worker.md`).
const INPUT: [&str; 13] = [
    "runId",
    "stepId",
    "process",
    "version",
    "step",
    "data",
    "body",
    "handoff",
    "mode",
    "key",
    "try",
    "issues",
    "extensions",
];
const RESULT: [&str; 8] = ["output", "summary", "next", "reason", "files", "links", "escalate", "retry"];

/// The names in the data of a run.
pub(super) struct RunData<'a> {
    inputs: Vec<&'a str>,
    /// The output fields by step. `None` if the step's output is not declared, such as an event's.
    outputs: BTreeMap<&'a str, Option<Vec<&'a str>>>,
}

impl<'a> RunData<'a> {
    pub fn of(process: &Place<'a>) -> Self {
        let steps = process.get("steps").map_or_default(|steps| steps.items());
        let output = |step: &Place<'a>| (step.has("agent") || step.has("task")).then(|| keys(step, "output"));
        let outputs = steps.iter().filter_map(|step| Some((step.text("id")?, output(step)))).collect();
        Self { inputs: keys(process, "inputs"), outputs }
    }

    /// `names` follow `inputs` in a template or an expression.
    fn check(&self, names: &[&str], path: &str, warnings: &mut Issues) {
        let mut expect = |depth: usize, known: &[&str]| {
            let Some(name) = names.get(depth).filter(|name| !name.is_empty() && !known.contains(name)) else { return };
            let message = format!("inputs.{} does not exist", names[..=depth].join("."));
            warnings.add_unknown(path, message, name, known.iter().copied());
        };
        match names {
            ["data", "inputs", ..] => expect(2, &self.inputs),
            ["data", "steps", step, rest @ ..] => match self.outputs.get(step) {
                None => expect(2, &self.outputs.keys().copied().collect::<Vec<_>>()),
                Some(Some(fields)) if rest.first() == Some(&"output") => expect(4, fields),
                Some(_) => {}
            },
            ["data", ..] => expect(1, &["inputs", "steps"]),
            [name, ..] if !INPUT.contains(name) && self.inputs.contains(name) => {
                warnings.add(path, format!("inputs.{name} does not exist; did you mean inputs.data.inputs.{name}?"));
            }
            _ => expect(0, &INPUT),
        }
    }
}

fn keys<'a>(place: &Place<'a>, key: &str) -> Vec<&'a str> {
    place.members_of(key).into_iter().map(|(name, _)| name).collect()
}

pub(super) fn add_warnings(step: &Place, workflow: &Place, data: &RunData, warnings: &mut Issues) {
    for (_, node) in all_steps(workflow) {
        for (field, place) in node.members() {
            let has_steps = matches!(field, "body" | "branches") && node.text("kind") != Some("http");
            if has_steps || field == "description" {
                continue;
            }
            let is_expression = matches!(field, "when" | "expr" | "while" | "until" | "filter" | "condition");
            place.for_each_text(&mut |text, path| {
                let expression = marked_expression(text).or((is_expression && !text.contains("{{")).then_some(text));
                for names in expression.map_or_else(|| template_paths(text), expression_paths) {
                    if let ["inputs", names @ ..] = names.as_slice()
                        && !warnings.is_full()
                    {
                        data.check(names, path, warnings);
                    }
                }
            });
        }
        if node.text("kind") == Some("finish") && node.text("status").is_none_or(|status| status == "completed") {
            check_result(step, &node, warnings);
        }
    }
}

/// A template is a path with dots or a JSON pointer, and then maybe `| default`.
fn template_paths(text: &str) -> Vec<Vec<&str>> {
    let templates = text.split("{{").skip(1).filter_map(|rest| rest.split_once("}}")?.0.split('|').next());
    let paths = templates.map(str::trim).map(|path| match path.strip_prefix('/') {
        Some(pointer) => pointer.split('/').collect(),
        None => path.split('[').next().unwrap_or_default().split('.').collect(),
    });
    paths.collect()
}

/// The chains of names in CEL, outside of its strings and without the names of methods.
fn expression_paths(expression: &str) -> Vec<Vec<&str>> {
    let (mut paths, mut start, mut quote, mut escaped) = (Vec::new(), 0, None, false);
    for (index, c) in expression.char_indices().chain([(expression.len(), ' ')]) {
        if quote.is_none() && (c.is_ascii_alphanumeric() || matches!(c, '_' | '.')) {
            continue;
        }
        let mut names: Vec<_> = expression[start..index].split('.').collect();
        if c == '(' {
            names.pop();
        }
        if names.len() > 1 {
            paths.push(names);
        }
        start = index + c.len_utf8();
        quote = match quote {
            Some(open) => (escaped || c != open).then_some(open),
            None => matches!(c, '\'' | '"').then_some(c),
        };
        escaped = c == '\\' && !escaped;
    }
    paths
}

fn check_result(step: &Place, finish: &Place, warnings: &mut Issues) {
    let Some(result) = finish.get("output").filter(|result| result.value.as_object().is_some()) else {
        if !finish.text("output").is_some_and(is_computed) {
            warnings.add(&finish.path, "has no result for the step; add output: { output: …, summary: … }");
        }
        return;
    };
    for (key, place) in result.members().into_iter().filter(|(key, _)| !RESULT.contains(key)) {
        warnings.add_unknown(place.path, "is no part of a step's result; its fields go into output", key, RESULT);
    }
    if result.has("escalate") || result.has("retry") {
        return;
    }
    let routes = step.get("next").map_or_default(|next| next.items());
    let evidence = step.get("evidence").map_or_default(|kinds| kinds.items());
    let needs = |kind| evidence.iter().any(|item| item.value.as_str() == Some(kind));
    let required = [
        ("summary", true),
        ("next", !routes.is_empty()),
        ("reason", !routes.is_empty()),
        ("files", needs("file")),
        ("links", needs("link")),
    ];
    for (key, _) in required.into_iter().filter(|(key, is_required)| *is_required && !result.has(key)) {
        warnings.add(&result.path, format!("{key} is missing, so the server refuses the result"));
    }
    if let Some(next) = result.get("next") {
        let targets: Vec<_> = routes.iter().filter_map(|route| route.text("to").or(route.value.as_str())).collect();
        if let Some(name) = next.value.as_str().filter(|name| !is_computed(name) && !targets.contains(name)) {
            warnings.add_unknown(next.path, format!("the step has no route to {name}"), name, targets);
        }
    }
    if !result.text("output").is_some_and(is_computed) {
        check_fields(step, &result, warnings);
    }
}

fn check_fields(step: &Place, result: &Place, warnings: &mut Issues) {
    let declared: BTreeMap<_, _> = step.members_of("output").into_iter().collect();
    let given: BTreeMap<_, _> = result.members_of("output").into_iter().collect();
    for (name, place) in given.iter().filter(|(name, _)| !declared.contains_key(*name)) {
        warnings.add_unknown(&place.path, "the step declares no such field", name, declared.keys().copied());
    }
    for (name, field) in &declared {
        let is_optional = field.get("optional").is_some_and(|optional| *optional.value == Value::Bool(true));
        if !is_optional && !given.contains_key(name) {
            warnings.add(&result.path, format!("output.{name} is missing, so the server refuses the result"));
        }
    }
}
