//! Tests of the library, mostly with valid and invalid documents. A comment such as `D/P-01` is the id of a conformance scenario.
#![expect(clippy::unwrap_used, reason = "tests")]

mod capabilities;
mod check;
mod docs;
mod examples;
mod fixtures;
mod hash;
mod json;
mod parallel;
mod performance;
#[path = "../../../node/testing/src/reference_data.rs"]
mod reference_data;
mod robustness;
mod saved;
mod split;
mod steps;
mod top;
mod yaml;

use agentprocess::{Document, Issue};

/// A valid file with two steps and a body.
pub const MINIMAL_FILE: &str = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it, next: z }\n  - { id: z, finish: ok }\n---\n\nBody.\n";

/// Reads a file and panics if it has issues.
pub fn read_valid(file: impl AsRef<[u8]>) -> Document {
    let file = file.as_ref();
    Document::read(file)
        .unwrap_or_else(|issues| panic!("{}\n{}", String::from_utf8_lossy(file), format_issues(&issues)))
}

/// Asserts that a file has exactly these issues, in any order. Each expected issue is a path and a part of the message.
pub fn assert_issues(file: impl AsRef<[u8]>, expected: &[(&str, &str)]) {
    let file = file.as_ref();
    let text = String::from_utf8_lossy(file);
    let found = Document::read(file).expect_err(&text);
    for (path, message) in expected {
        let is_reported = found.iter().any(|issue| issue.path == *path && issue.message.contains(message));
        assert!(is_reported, "{text}\nno {path}: {message} in\n{}", format_issues(&found));
    }
    assert_eq!(found.len(), expected.len(), "{text}\n{}", format_issues(&found));
}

/// Asserts that a valid file has exactly these warnings, in the form of [`assert_issues`].
pub fn assert_warnings(file: impl AsRef<[u8]>, expected: &[(&str, &str)]) {
    let found = read_valid(file).warnings;
    for (path, message) in expected {
        let is_reported = found.iter().any(|issue| issue.path == *path && issue.message.contains(message));
        assert!(is_reported, "no {path}: {message} in\n{}", format_issues(&found));
    }
    assert_eq!(found.len(), expected.len(), "{}", format_issues(&found));
}

fn format_issues(issues: &[Issue]) -> String {
    issues.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

/// Returns a file with this frontmatter.
pub fn with_frontmatter(frontmatter: &str) -> String {
    format!("---\n{}\n---\n", frontmatter.trim_end())
}

/// Returns a file with these steps, which are the elements of a YAML flow sequence.
pub fn with_steps(steps: &str) -> String {
    with_frontmatter(&format!("name: p\ndescription: d\nsteps: [{steps}]"))
}

/// Returns a valid file with additional keys at the top level.
pub fn with_top_keys(keys: &str) -> String {
    with_frontmatter(&format!(
        "name: p\ndescription: d\nsteps: [{{ id: a, agent: do it }}, {{ id: z, finish: ok }}]\n{keys}"
    ))
}

/// Returns a file whose agent step `a` has additional keys. The steps `y` and `z` follow, and `z` is the finish.
pub fn with_agent_keys(keys: &str) -> String {
    with_steps(&format!("{{ id: a, agent: do it, {keys} }}, {{ id: y, agent: x }}, {{ id: z, finish: ok }}"))
}

/// Returns a file with a single input `x`, which has this declaration.
pub fn with_input(declaration: &str) -> String {
    with_top_keys(&format!("inputs: {{ x: {declaration} }}"))
}
