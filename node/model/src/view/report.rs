//! What an agent says it has used for its work.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::sentence::quantity;

/// By step id.
pub type Reports = BTreeMap<String, Report>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub model: Option<String>,
    pub tools: Vec<ToolCalls>,
    pub turns: Option<u64>,
    pub input_tokens: Option<u64>,
    pub output_tokens: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolCalls {
    pub name: String,
    pub calls: u64,
}

/// One line, which is empty if the report is.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        parts.extend(self.model.as_ref().map(|model| format!("model {model}")));
        let tools: Vec<_> = self.tools.iter().map(|ToolCalls { name, calls }| format!("{name} ({calls}×)")).collect();
        if !tools.is_empty() {
            parts.push(format!("called {}", tools.join(", ")));
        } else if self.model.is_some() {
            // An approver wants to know if a model has looked nothing up.
            parts.push("no tool calls".to_owned());
        }
        let counts = [(self.turns, "turn"), (self.input_tokens, "input token"), (self.output_tokens, "output token")];
        parts.extend(counts.into_iter().filter_map(|(count, unit)| Some(quantity(count?, unit))));
        f.write_str(&parts.join("; "))
    }
}
