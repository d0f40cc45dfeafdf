//! Checks the examples in the documentation and the skill.
#![expect(clippy::disallowed_methods, reason = "tests read files")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentprocess::Document;
use serde_json::Value;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(file: &str) -> String {
    std::fs::read_to_string(root().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// The content of all code blocks in this language. The name of a file may follow the language.
fn code_blocks(text: &str, language: &str) -> Vec<String> {
    let start = format!("\n```{language}");
    let content = |block: &str| block.split_once("\n```")?.0.split_once('\n').map(|(_, lines)| format!("{lines}\n"));
    text.split(&start).skip(1).map(|block| content(block).unwrap()).collect()
}

/// Completes a part of the frontmatter, such as a few steps, as the introduction of the reference says.
fn complete(example: &str) -> String {
    let mut file = format!("---\n{example}");
    for (key, value) in [("name", "name: example\n"), ("description", "description: d\n"), ("steps", "steps:\n")] {
        if !example.lines().any(|line| line.starts_with(&format!("{key}:"))) {
            // A list of steps is the last key of each example.
            let end = if key == "steps" { file.len() } else { 4 };
            file.insert_str(end, value);
        }
    }
    if !file.contains("id: done") {
        file += "  - { id: done, finish: done }\n";
    }
    file + "---\n"
}

fn assert_valid(place: &str, file: &str) {
    let document = Document::read(file.as_bytes()).unwrap_or_else(|issues| panic!("{place}: {issues:#?}\n{file}"));
    assert!(document.warnings.is_empty(), "{place}: {:#?}\n{file}", document.warnings);
}

#[test]
fn examples_in_the_documentation_are_valid() {
    for (place, at_least) in [
        ("README.md", 1),
        ("docs/concepts/processes.md", 1),
        ("docs/start/first-process.md", 1),
        ("docs/reference/process.md", 24),
        ("skills/agentprocess/references/writing.md", 1),
    ] {
        let text = read(place);
        let parts = code_blocks(&text, "yaml").into_iter().map(|part| complete(&part));
        let files: Vec<String> = parts.chain(code_blocks(&text, "markdown")).collect();
        for file in &files {
            assert_valid(place, file);
        }
        assert!(files.len() >= at_least, "{place}");
    }
}

/// Adds the names of all properties that a JSON Schema declares.
fn add_properties(schema: &Value, names: &mut BTreeSet<String>) {
    if let Some(properties) = schema.get("properties").and_then(Value::as_object) {
        names.extend(properties.keys().cloned());
    }
    match schema {
        Value::Object(object) => object.values().for_each(|value| add_properties(value, names)),
        Value::Array(list) => list.iter().for_each(|value| add_properties(value, names)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[test]
fn reference_describes_every_key() {
    let mut keys = BTreeSet::new();
    add_properties(&serde_json::from_str(&read("schemas/process-document.json")).unwrap(), &mut keys);
    let reference = read("docs/reference/process.md").to_lowercase();
    let is_described = |key: &String| {
        let (heading, row) = (format!("# {key}\n"), format!("\n| `{key}` |"));
        reference.contains(&heading) || reference.contains(&row)
    };
    let missing: Vec<_> = keys.iter().filter(|key| !is_described(key)).collect();
    assert!(missing.is_empty() && keys.len() > 30, "{missing:?}");
}
