//! Finds the changes of a draft that a backtest of one step cannot show.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use agentprocess::json::{Object, Value, canonical};
use agentprocess::{Process, yaml_file};
use anyhow::Context;

use super::cases::{BINDINGS, Cases};
use crate::process::bindings::{read_bindings, read_offline};
use crate::process::file::ProcessFile;

/// The keys of a step that its agent gets.
const TESTED_KEYS: [&str; 5] = ["id", "agent", "output", "evidence", "next"];

/// The parts of a file, by their names in the report.
type Parts = BTreeMap<String, Value>;

pub(super) fn of_process(cases: &Cases, draft: &[u8]) -> anyhow::Result<Option<String>> {
    let saved = ProcessFile::read(&cases.folder.join("PROCESS.md"))?;
    let step = &cases.index.step;
    let changed = changes(&process_parts(&saved.bytes, step)?, &process_parts(draft, step)?);
    Ok(changed.map(|names| format!("the draft's changes to {names}")))
}

/// `draft` is the path of `--draft`. Only the bindings of a folder apply.
pub(super) fn of_bindings(cases: &Cases, draft: &Path, process: &Process) -> anyhow::Result<Option<String>> {
    let path = if draft.is_dir() { draft.join(BINDINGS) } else { draft.with_file_name(BINDINGS) };
    if !path.is_file() {
        return Ok(None);
    }
    let unused = format!("{}; to use it, name its folder in --draft", path.display());
    let Ok((file, _)) = read_bindings(&path).and_then(|text| read_offline(text.as_bytes(), process)) else {
        return Ok(Some(unused));
    };
    // The server has written the saved file in the same form.
    let mut old = binding_parts(&read_bindings(&cases.folder.join(BINDINGS))?)?;
    let mut new = binding_parts(&file.to_yaml())?;
    // A file without these keeps those of the server.
    old.retain(|name, _| new.contains_key(name) || !["roles", "escalations"].contains(&name.as_str()));
    if !draft.is_dir() {
        return Ok(changes(&old, &new).map(|_| unused));
    }
    let step = &cases.index.step;
    let proposed = file.bindings.rules.controls.tools.actions().filter(|rule| rule.action.proposed_in.contains(step));
    for tested in
        proposed.map(|rule| format!("actions.{}", rule.tool)).chain(["gates".to_owned(), format!("tools.{step}")])
    {
        old.remove(&tested);
        new.remove(&tested);
    }
    Ok(changes(&old, &new).map(|names| format!("the changes to {names} in {BINDINGS}")))
}

/// Leaves out what is tested. Reads the YAML, because a [`Process`] names steps by positions, which a draft can change.
fn process_parts(file: &[u8], tested_step: &str) -> anyhow::Result<Parts> {
    let file = String::from_utf8_lossy(file);
    let lines: Vec<_> = file.lines().skip(1).take_while(|line| line.trim_end() != "---").collect();
    let frontmatter = read_yaml(&lines.join("\n"))?;
    let mut parts = Parts::new();
    let mut ids = Vec::new();
    let steps = frontmatter.get("steps").and_then(Value::as_array).unwrap_or_default();
    for step in steps.iter().filter_map(Value::as_object) {
        let id = step.get("id").and_then(Value::as_str).unwrap_or_default();
        ids.push(Value::from(id));
        if id == tested_step {
            let others = step.iter().filter(|(key, _)| !TESTED_KEYS.contains(key));
            parts.extend(others.map(|(key, value)| (format!("{id}.{key}"), value.clone())));
        } else {
            parts.insert(format!("the step {id}"), step.clone().into());
        }
    }
    parts.insert("the list of steps".to_owned(), ids.into());
    parts.extend(frontmatter.into_iter().filter(|(key, _)| key != "steps"));
    Ok(parts)
}

fn binding_parts(yaml: &str) -> anyhow::Result<Parts> {
    let mut parts: Parts = read_yaml(yaml)?.into_iter().collect();
    for section in ["tools", "actions"] {
        if let Some(Value::Object(entries)) = parts.remove(section) {
            parts.extend(entries.into_iter().map(|(name, rules)| (format!("{section}.{name}"), rules)));
        }
    }
    Ok(parts)
}

fn read_yaml(yaml: &str) -> anyhow::Result<Object> {
    let (value, _) = yaml_file::read(yaml).ok().context("a file of the cases is no valid YAML; save them again")?;
    Ok(value.as_object().cloned().unwrap_or_default())
}

/// The names of the parts that differ.
fn changes(old: &Parts, new: &Parts) -> Option<String> {
    let names: BTreeSet<_> = old.keys().chain(new.keys()).map(String::as_str).collect();
    let differs = |name: &&str| old.get(*name).map(canonical) != new.get(*name).map(canonical);
    let changed: Vec<_> = names.into_iter().filter(differs).collect();
    (!changed.is_empty()).then(|| changed.join(", "))
}
