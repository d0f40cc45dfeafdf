//! What an agent says it has used for its work.

use serde::{Deserialize, Serialize};

use crate::View;

/// The context of a run has it in its serde form, with `null` for each missing field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, View)]
#[serde(rename_all = "camelCase")]
#[view(optional, lenient)]
pub struct Report {
    pub model: Option<String>,
    #[view(required)]
    pub tools: Vec<ToolCalls>,
    pub turns: Option<u64>,
    pub input_tokens: Option<u64>,
    pub output_tokens: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, View)]
#[view(lenient)]
pub struct ToolCalls {
    pub name: String,
    pub calls: u64,
}
