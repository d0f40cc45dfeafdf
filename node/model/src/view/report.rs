//! What an agent says it has used for its work.

use std::collections::BTreeMap;

use quorate_views::report::{Report, ToolCalls};

use crate::sentence::quantity;

/// The progress reports of agents, by step id.
pub type Reports = BTreeMap<String, Report>;

/// One line, which is empty if the report is.
pub fn text(report: &Report) -> String {
    let mut parts = Vec::new();
    parts.extend(report.model.as_ref().map(|model| format!("model {model}")));
    let tools: Vec<_> = report.tools.iter().map(|ToolCalls { name, calls }| format!("{name} ({calls}×)")).collect();
    if !tools.is_empty() {
        parts.push(format!("called {}", tools.join(", ")));
    } else if report.model.is_some() {
        // An approver wants to know if a model has looked nothing up.
        parts.push("no tool calls".to_owned());
    }
    let counts = [(report.turns, "turn"), (report.input_tokens, "input token"), (report.output_tokens, "output token")];
    parts.extend(counts.into_iter().filter_map(|(count, unit)| Some(quantity(count?, unit))));
    parts.join("; ")
}
