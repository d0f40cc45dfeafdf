//! Compares `schemas/process-document.json` with the validator and with the schema of the specification, on many files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentprocess::Document;
use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind;
use quorate_testing::reference_data;
use quorate_testing::results::{ours, read, upstream, validator};
use serde_json::{Value, json};

/// The parsed frontmatter of all processes in this repository, and of the protocol's if they are available.
fn frontmatters() -> Vec<Value> {
    let own = ["examples", "tests/scenarios/processes"].map(|folder| reference_data::repository().join(folder));
    let folders = own.into_iter().chain(reference_data::find("upstream/conformance/fixtures"));
    let entries = folders.flat_map(|folder| std::fs::read_dir(folder).unwrap());
    let file = |path: PathBuf| if path.is_dir() { path.join("PROCESS.md") } else { path };
    let mut files: Vec<PathBuf> = entries.map(|entry| file(entry.unwrap().path())).collect();
    files.sort();
    files.retain(|file| file.extension().is_some_and(|e| e == "md") && file.exists());
    files.iter().map(|file| frontmatter(file)).collect()
}

fn frontmatter(file: &Path) -> Value {
    let text = std::fs::read_to_string(file).unwrap();
    let (yaml, body) = text.strip_prefix("---\n").unwrap().split_once("\n---\n").unwrap();
    let frontmatter = serde_saphyr::from_str(yaml).unwrap();
    let hash = |text: &str| document(text).unwrap().hash;
    assert_eq!(hash(&text), hash(&(process_file(&frontmatter) + body)), "{}", file.display());
    frontmatter
}

fn document(text: &str) -> Option<Document> {
    Document::read_with_workflows(None, text.as_bytes(), |_| Ok(())).ok().map(|(document, _)| document)
}

/// JSON is YAML, too.
fn process_file(frontmatter: &Value) -> String {
    format!("---\n{frontmatter}\n---\n")
}

/// Each variant differs from `value` in one place.
fn variants(value: &Value) -> Vec<Value> {
    let mut variants = replacements();
    match value {
        Value::Object(object) => {
            let with = |key: &str, value| {
                let mut changed = object.clone();
                changed.insert(key.to_owned(), value);
                Value::Object(changed)
            };
            for (key, value) in object {
                let mut without = object.clone();
                without.remove(key);
                variants.push(without.clone().into());
                without.insert(format!("{key}s"), value.clone());
                variants.push(without.into());
                variants.extend(self::variants(value).into_iter().map(|variant| with(key, variant)));
            }
            let added = keys().into_iter().filter(|(key, _)| !object.contains_key(*key));
            variants.extend(added.map(|(key, value)| with(key, value)));
        }
        Value::Array(list) => {
            for (i, value) in list.iter().enumerate() {
                let with = |values: Vec<Value>| [&list[..i], &values, &list[i + 1..]].concat().into();
                variants.extend([with(vec![]), with(vec![value.clone(), value.clone()])]);
                variants.extend(self::variants(value).into_iter().map(|variant| with(vec![variant])));
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
    variants
}

fn replacements() -> Vec<Value> {
    let text = ["", "x", "Bad Name", "inputs.x", "steps.a.output.x", "a.b", "2d", "2 days", "file", "list", "join"];
    let mut values: Vec<Value> = text.map(Value::from).into();
    values.extend([64, 65].map(|length| "a".repeat(length).into()));
    let others = r#"[null, true, 0, 0.5, 1, 1.5, 10, -1, [], ["x"], ["x", "y"], {}, {"x": "string"}, {"to": "x"}]"#;
    values.extend(serde_json::from_str::<Vec<Value>>(others).unwrap());
    values
}

/// Every key that a process file may have, and those that only the protocol's schema has.
fn keys() -> Vec<(&'static str, Value)> {
    let question = json!([{ "ask": "Good?" }]);
    [
        ("inputs", json!({})),
        ("requires", json!({ "systems": ["crm"] })),
        ("agent", json!("Look.")),
        ("task", json!("Look.")),
        ("finish", json!("done")),
        ("parallel", json!(["x", "y"])),
        ("output", json!({ "a": { "type": "list", "items": "date" } })),
        ("evidence", json!(["link"])),
        ("next", json!(["x", { "to": "y", "when": "Never" }])),
        ("person", json!("boss")),
        ("on_reject", json!("x")),
        ("due", json!("1d")),
        ("timeout", json!("1d")),
        ("on_timeout", json!("x")),
        ("check", question),
        ("advisory", json!(true)),
        ("when", json!("Always")),
        ("optional", json!(false)),
        ("one_of", json!(["x", "y"])),
        ("one_of", json!([1, 2])),
        ("one_of", json!([true])),
        ("one_of", json!({ "x": "First", "y": "Second" })),
        ("items", json!("string")),
        ("pass", json!(1)),
        ("pass", json!(["x"])),
        ("fail", json!(0.5)),
        ("unsure", json!(["x"])),
        ("levels", json!(["Bad", "Good"])),
        ("confidence", json!(0.8)),
        ("data_sources", json!([{ "key": "crm", "operations": ["read"] }])),
        ("emails", json!({ "templates": ["welcome"] })),
        ("files", json!(true)),
    ]
    .into()
}

/// A valid process with every key.
const EVERY_KEY: &str = r#"{
  "name": "every-key", "description": "d", "requires": { "systems": ["crm", "mail"] },
  "inputs": { "boss": "person", "at": "datetime", "size": { "type": "number", "one_of": [1, 2], "optional": true },
              "rows": { "type": "list", "description": "", "items": { "type": "string", "one_of": ["x"] } } },
  "steps": [
    { "id": "a", "agent": "Look.", "output": { "fine": "boolean" }, "evidence": ["file"], "due": "1d", "advisory": true,
      "check": [{ "ask": "Good?", "pass": 0.9, "fail": 0.5 },
                { "ask": "Which?", "one_of": { "x": "First", "y": "Second" }, "pass": ["x"], "unsure": ["y"] },
                { "ask": "How good?", "levels": ["Bad", "Good"], "pass": 1, "confidence": 0.8 }],
      "next": ["b", { "to": "c", "when": "Always" }] },
    { "id": "b", "task": "Do.", "person": "inputs.boss", "next": "c" },
    { "id": "c", "approve": "Fine?", "person": "lead", "on_reject": "a", "next": "d" },
    { "id": "d", "wait": "1d" },
    { "id": "e", "wait_until": "inputs.at" },
    { "id": "f", "wait_for": "paid", "timeout": "1d", "on_timeout": "z" },
    { "id": "g", "parallel": ["h", "i"], "next": "z" },
    { "id": "h", "agent": "Look.", "next": "join" },
    { "id": "i", "agent": "Look.", "next": "join" },
    { "id": "z", "finish": "done" }] }"#;

/// Calls `check` with some thousand frontmatters, most of them invalid.
fn for_each_frontmatter(mut check: impl FnMut(&Value)) {
    let every_key = serde_json::from_str(EVERY_KEY).unwrap();
    Document::read(process_file(&every_key).as_bytes()).unwrap();
    variants(&every_key).iter().for_each(&mut check);
    for frontmatter in frontmatters() {
        check(&frontmatter);
        // All variants of all processes would take too long.
        variants(&frontmatter).iter().step_by(19).for_each(&mut check);
    }
}

#[test]
fn valid_documents_match_the_schema() {
    let schema = validator(&read(&ours().join("process-document.json")));
    for_each_frontmatter(|frontmatter| {
        if document(&process_file(frontmatter)).is_some() {
            assert!(schema.is_valid(frontmatter), "{:?} {frontmatter}", schema.validate(frontmatter));
        }
    });
}

#[test]
fn document_schema_differs_only_as_documented() {
    let schema = validator(&read(&ours().join("process-document.json")));
    let Some(theirs) = upstream() else { return };
    let theirs = validator(&read(&theirs.join("process-document.json")));
    let mut narrower = BTreeSet::new();
    for_each_frontmatter(|frontmatter| {
        if theirs.is_valid(frontmatter) {
            schema.iter_errors(frontmatter).for_each(|error| add_places(&error, &mut narrower));
        } else if !frontmatter.to_string().contains(r#""workflow":"#) {
            assert!(!schema.is_valid(frontmatter), "{:?} {frontmatter}", theirs.validate(frontmatter));
        }
    });
    assert_eq!(narrower, documented_places());
}

/// Adds the place of an error. If no branch of `anyOf` matches, adds the errors of the branch with the right type.
fn add_places(error: &ValidationError<'_>, places: &mut BTreeSet<String>) {
    if let ValidationErrorKind::AnyOf { context } = error.kind() {
        let has_type = |errors: &&Vec<ValidationError<'_>>| {
            errors.iter().all(|e| e.kind().keyword() != "type" || e.instance_path() != error.instance_path())
        };
        if let Some(errors) = context.iter().find(has_type) {
            return errors.iter().for_each(|error| add_places(error, places));
        }
    }
    places.insert(place(error.instance_path().as_str()));
}

/// Simplifies a JSON pointer: `/steps/0/due` is `steps[].due`. All places in a field of `inputs` or `output` are `field`.
fn place(pointer: &str) -> String {
    let (mut place, mut parent) = (String::new(), "");
    for part in pointer.split('/').skip(1) {
        place = match parent {
            "inputs" | "output" => return "field".to_owned(),
            "check" => return "question".to_owned(),
            "" => part.to_owned(),
            _ if part.parse::<usize>().is_ok() => place + "[]",
            _ => format!("{place}.{part}"),
        };
        parent = part;
    }
    if place.is_empty() { "frontmatter".to_owned() } else { place }
}

/// The places in the first column of the table in `schemas/README.md`.
fn documented_places() -> BTreeSet<String> {
    let readme = std::fs::read_to_string(ours().join("README.md")).unwrap();
    let (_, table) = readme.split_once("\n| In `PROCESS.md` |").unwrap();
    let cells =
        table.lines().skip(2).map_while(|row| row.strip_prefix("| ")).map(|row| row.split(" | ").next().unwrap());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}
