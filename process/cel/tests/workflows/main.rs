//! Workflow documents, alone and in a process. `make check NAME=workflow-validator` compares many more with real agentd.
#![expect(clippy::unwrap_used, reason = "tests")]

mod documents;
mod profile;
#[path = "../../../../node/testing/src/reference_data.rs"]
mod reference_data;

use agentprocess::Issue;

/// A workflow with these steps beside a start and a finish.
fn workflow(steps: &str) -> String {
    format!("{{ name: w, steps: {{ go: {{ kind: manual }}, end: {{ kind: finish, depends_on: [go] }}, {steps} }} }}")
}

/// A workflow whose step `x` has these fields.
fn with_step(fields: &str) -> String {
    workflow(&format!("x: {{ depends_on: [go], {fields} }}"))
}

fn paths(issues: &[Issue]) -> Vec<&str> {
    issues.iter().map(|issue| issue.path.as_str()).collect()
}
