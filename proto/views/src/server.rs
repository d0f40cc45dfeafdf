//! What a server says about itself, its processes and its files.

use agentprocess::json::{Number, Object, Value};
use serde::{Deserialize, Serialize};

use crate::{Raw, View};

/// The answer of `describe` (DESC-LIMITS).
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct DescribeAnswer {
    pub protocol: String,
    pub version: String,
    pub profiles: Vec<String>,
    pub lease_seconds: Raw<Value>,
    /// How the server names people.
    pub person: Object,
    pub tools: Vec<String>,
    pub max_upload_bytes: Option<u64>,
    pub limits: Limits,
}

#[derive(Clone, Debug, Default, View)]
#[view(lenient)]
pub struct Limits {
    pub run_data_bytes: Option<u64>,
    pub check_pass: Option<Number>,
    pub check_fail: Option<Number>,
    pub check_confidence: Option<Number>,
    pub check_state_bytes: Option<u64>,
}

/// The answer of a tool that lists something.
#[derive(Clone, Debug, Serialize, Deserialize, View)]
#[serde(rename_all = "camelCase")]
#[view(lenient)]
pub struct ListAnswer<T> {
    pub items: Vec<T>,
    #[view(default)]
    pub next_cursor: Option<String>,
}

/// An item of `list_processes`.
#[derive(Clone, Debug, View)]
#[view(lenient)]
pub struct ListedProcess {
    pub name: String,
    #[view(default)]
    pub description: String,
    #[view(default)]
    pub version: u32,
    /// The declarations of its inputs.
    #[view(default)]
    pub inputs: Object,
    #[view(optional)]
    pub requires: Option<Requirements>,
}

#[derive(Clone, Debug, View)]
pub struct Requirements {
    pub systems: Vec<String>,
}

/// The answer of `quorate_steps`.
#[derive(Clone, Debug, View)]
pub struct AgentSteps {
    pub steps: Vec<String>,
}

/// The answer of `upload`.
#[derive(Clone, Debug, View)]
#[view(keys)]
pub struct Upload {
    pub id: String,
    pub sha256: String,
    pub bytes: u64,
}
