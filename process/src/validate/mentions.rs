//! Warnings about names that the server does not check: paths in instructions, and roles.

use std::collections::{BTreeMap, BTreeSet};

use crate::issues::Issues;
use crate::model::{Assignee, FieldType, Fields, Process};
use crate::similar::{is_swapped, most_similar};

/// Maximum number of paths that are reported, because each suggestion takes time.
const PATHS_MAX: usize = 50;

/// Of each field, the part that a path in a sentence can name.
type Names<'a> = BTreeSet<&'a str>;

pub(super) fn warn_about_names(process: &Process, warnings: &mut Issues) {
    let inputs = names(&process.inputs);
    // The output of other steps is not declared.
    let outputs: BTreeMap<&str, Option<Names<'_>>> =
        process.steps.iter().map(|step| (step.id.as_str(), step.work().map(|work| names(&work.output)))).collect();
    let (people, mut reported) = (person_fields(process), 0);
    for (index, step) in process.steps.iter().enumerate() {
        if let Some(Assignee::Role(role)) = step.person() {
            let initiator =
                || most_similar(role, ["initiator"]).filter(|_| role.starts_with("init")).map(str::to_owned);
            // A step can choose one member of a role, as in the output `onCall` beside the role `on-call`.
            let is_meant = |path: &&String| path.starts_with("inputs.") || path.ends_with(role.as_str());
            if let Some(meant) = people.get(&letters(role)).filter(is_meant).cloned().or_else(initiator) {
                let message = format!("{role} is a role, which is bound to a group; did you mean {meant}?");
                warnings.add(format!("steps[{index}].person"), message);
            }
        }
        let mut texts: Vec<_> = step.text().map(|text| (step.kind_name().to_owned(), text)).into_iter().collect();
        let routes = step.work().map_or_default(|work| work.next.routes()).iter().enumerate();
        texts.extend(routes.filter_map(|(i, route)| Some((format!("next[{i}].when"), route.when.as_deref()?))));
        for (key, text) in texts {
            let words: BTreeSet<&str> = text.split(|c: char| !is_in_name(c) && !matches!(c, '.' | '/')).collect();
            let unknown = words.into_iter().filter_map(|word| unknown_path(word, &inputs, &outputs));
            for message in unknown.chain(placeholder(text, &inputs)).take(PATHS_MAX - reported) {
                warnings.add(format!("steps[{index}].{key}"), message);
                reported += 1;
            }
        }
    }
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-')
}

/// Ends at other letters, too: some languages write no space after a name.
fn first_word(text: &str) -> &str {
    text.split(|c| !is_in_name(c)).next().unwrap_or_default().trim_end_matches(['-', '_'])
}

fn names(fields: &Fields) -> Names<'_> {
    fields.declared.iter().map(|field| first_word(&field.name)).collect()
}

/// Normalizes a name, so that `team-lead` equals `teamLead`.
fn letters(name: &str) -> String {
    name.replace(['-', '_', ' '], "").to_ascii_lowercase()
}

/// The path of each `person` field, by the [`letters`] of its name.
fn person_fields(process: &Process) -> BTreeMap<String, String> {
    let outputs =
        process.steps.iter().filter_map(|step| Some((format!("steps.{}.output", step.id), &step.work()?.output)));
    let mut paths = BTreeMap::new();
    for (prefix, fields) in outputs.chain([("inputs".to_owned(), &process.inputs)]) {
        for field in fields.declared.iter().filter(|field| field.schema.kind == FieldType::Person) {
            paths.insert(letters(&field.name), format!("{prefix}.{}", field.name));
        }
    }
    paths
}

/// The first input that is written as in a template, such as `{{cost}}`.
fn placeholder(text: &str, inputs: &Names<'_>) -> Option<String> {
    let mut names = text.split("{{").skip(1).filter_map(|rest| Some(rest.split_once("}}")?.0.trim()));
    let name = names.find(|name| inputs.contains(name))?;
    Some(format!("{name} in braces is not replaced by its value; did you mean inputs.{name}?"))
}

fn unknown_path(word: &str, inputs: &Names<'_>, outputs: &BTreeMap<&str, Option<Names<'_>>>) -> Option<String> {
    if let Some(rest) = word.strip_prefix("inputs.") {
        return unknown_name("inputs", first_word(rest), inputs);
    }
    let (start, name) = word.split_once('.').map(|(start, rest)| (start, first_word(rest)))?;
    if matches!(start.to_ascii_lowercase().as_str(), "input" | "inputs") && inputs.contains(name) {
        return Some(format!("{start}.{name} does not exist; did you mean inputs.{name}?"));
    }
    let rest = word.strip_prefix("steps.")?;
    let id = rest.split(['.', '/']).next()?;
    let Some(output) = outputs.get(id) else {
        let id = Some(first_word(id)).filter(|id| !id.is_empty() && !outputs.contains_key(*id))?;
        return unknown_name("steps", id, &outputs.keys().copied().collect());
    };
    let field = rest.strip_prefix(id)?.strip_prefix(".output.")?;
    unknown_name(&format!("steps.{id}.output"), first_word(field), output.as_ref()?)
}

fn unknown_name(prefix: &str, name: &str, known: &Names<'_>) -> Option<String> {
    if name.is_empty() || known.contains(name) {
        return None;
    }
    let swapped = known.iter().copied().find(|other| is_swapped(name, other));
    let similar = swapped.or_else(|| most_similar(name, known.iter().copied()));
    let hint = similar.map_or_default(|similar| format!("; did you mean {prefix}.{similar}?"));
    Some(format!("{prefix}.{name} does not exist{hint}"))
}
