//! Validates the parsed frontmatter by the rules of §2 and the publication rules of the profiles.
//!
//! 1. [`raw_step`] parses each step on its own.
//! 2. [`edges`] replaces the step ids in `next` and similar keys by step indexes.
//! 3. [`branches`] finds the steps of each parallel branch.
//! 4. [`graph`] reports cycles and unreachable steps.
//! 5. [`build`] resolves paths into run data and creates the steps of the [`Process`].

mod branches;
mod build;
mod check;
mod edges;
pub(crate) mod expect;
mod fields;
mod graph;
mod keys;
mod mentions;
mod paths;
mod raw_step;
mod repairs;
mod routes;
mod warnings;

use std::collections::BTreeSet;

use crate::issues::Issues;
use crate::json::{Object, Value};
use crate::model::{Fields, Process};
use expect::{expect_list, expect_mapping, expect_text, refuse_unknown_keys, required, required_text};

/// Keys that the JSON Schema of `core-2` allows but its text does not (SCHEMA-EXTRA).
const SCHEMA_ONLY_KEYS: [&str; 3] = ["data_sources", "emails", "files"];

/// Returns the process if there are no issues, then the issues, then the warnings.
pub(crate) fn validate(root: &Value) -> (Option<Process>, Issues, Issues) {
    let (mut issues, mut warnings) = (Issues::default(), Issues::default());
    let Value::Object(root) = root else {
        issues.add("frontmatter", "must be a mapping with name, description and steps");
        return (None, issues, warnings);
    };
    let process = parse_process(root, &mut issues, &mut warnings).filter(|_| issues.is_empty());
    if process.is_none() && issues.is_empty() {
        // Every function that returns `None` must report an issue. If one does not, the caller still gets an issue.
        issues.add("frontmatter", "cannot be read as a process");
    }
    (process, issues, warnings)
}

fn parse_process(root: &Object, issues: &mut Issues, warnings: &mut Issues) -> Option<Process> {
    for (key, _) in root.iter().filter(|(key, _)| SCHEMA_ONLY_KEYS.contains(key)) {
        issues.add(key, "unknown key: schemas name it, but core-2 does not have it; remove it");
    }
    let mut unknown = Issues::default();
    refuse_unknown_keys(root, "", &["name", "description", "inputs", "requires", "steps"], &mut unknown);
    issues.add_consequences(unknown);
    let name = parse_name(root, issues);
    let description = required_text(root, "", "description", issues);
    let inputs = root.get("inputs").map_or_else(Fields::default, |value| fields::parse_fields(value, "inputs", issues));
    let systems = root.get("requires").map_or_else(Vec::new, |value| parse_systems(value, issues));
    let steps = required(root, "", "steps", issues).and_then(|value| expect_list(value, "steps", issues))?;
    if steps.is_empty() {
        issues.add("steps", "at least one step is needed");
        return None;
    }
    let raw_steps: Vec<_> =
        steps.iter().enumerate().map(|(index, step)| raw_step::parse_step(index, step, issues)).collect();
    let edges = edges::resolve_edges(&raw_steps, issues);
    let branches = branches::find_branches(&raw_steps, &edges, issues);
    graph::check_graph(&raw_steps, &edges, &branches, issues);
    let resolver = paths::PathResolver { inputs: &inputs, raw_steps: &raw_steps, step_indexes: &edges.step_indexes };
    let steps = build::build_steps(&raw_steps, &edges, &branches, &resolver, issues);
    let process =
        Process { name: name?.to_owned(), description: description?.to_owned(), inputs, systems, steps: steps? };
    if issues.is_empty() {
        warnings::add_warnings(&process, &raw_steps, warnings);
        mentions::warn_about_names(&process, warnings);
    }
    Some(process)
}

fn parse_name<'a>(root: &'a Object, issues: &mut Issues) -> Option<&'a str> {
    let name = required_text(root, "", "name", issues)?;
    if !is_valid_name(name) {
        issues.add("name", name_issue(name));
        return None;
    }
    Some(name)
}

fn name_issue(name: &str) -> String {
    let rule = "use up to 64 lower-case letters (a to z), digits and single hyphens between them";
    repairs::with_repair(rule, repairs::name(name, "-").filter(|name| is_valid_name(name)))
}

fn is_valid_name(name: &str) -> bool {
    let is_valid_part = |part: &str| !part.is_empty() && part.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9'));
    name.len() <= 64 && name.split('-').all(is_valid_part)
}

fn id_issue(id: &str) -> String {
    let rule = "use up to 64 lower-case letters (a to z), digits, _ and -, and start with a letter";
    repairs::with_repair(rule, repairs::name(id, "_").filter(|id| is_valid_id(id)))
}

/// Whether `id` can be a step id or an event name: `^[a-z][a-z0-9_-]{0,63}$` (§2.2).
pub fn is_valid_id(id: &str) -> bool {
    let is_allowed = |b: u8| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    id.starts_with(|c: char| c.is_ascii_lowercase()) && id.len() <= 64 && id.bytes().all(is_allowed)
}

/// Parses `requires.systems`, a list of at least one name without duplicates (LIST-FORMS).
fn parse_systems(value: &Value, issues: &mut Issues) -> Vec<String> {
    let Some(requires) = expect_mapping(value, "requires", issues) else { return Vec::new() };
    refuse_unknown_keys(requires, "requires", &["systems"], issues);
    let path = "requires.systems";
    let value = required(requires, "requires", "systems", issues);
    let Some(names) = value.and_then(|value| expect_list(value, path, issues)) else { return Vec::new() };
    if names.is_empty() {
        issues.add(path, "at least one system is needed; or remove requires");
    }
    let mut seen = BTreeSet::new();
    for (i, value) in names.iter().enumerate() {
        let path = format!("{path}[{i}]");
        match expect_text(value, &path, issues) {
            Some(name) if !is_valid_name(name) => issues.add(path, name_issue(name)),
            Some(name) if !seen.insert(name) => issues.add(path, "listed twice; keep one"),
            Some(_) | None => {}
        }
    }
    names.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}
