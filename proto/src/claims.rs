//! What the holder of a claim says besides its result (CLAIM-GIVE-BACK).

use agentprocess::time::{Span, Timestamp};
use serde::{Deserialize, Serialize};

/// What an agent used for the work of one claim, in its own words. The server cannot check it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub model: Option<String>,
    /// The name of each tool, and the number of its calls.
    pub tools: Vec<(String, u64)>,
    pub turns: Option<u64>,
    pub input_tokens: Option<u64>,
    pub output_tokens: Option<u64>,
}

impl Report {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// The give-backs with a pause since a step became ready, or since a person returned it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pauses {
    pub count: u32,
    /// When the first one started.
    pub since: Timestamp,
    /// The sum of the pauses that the holders asked for.
    pub total: Span,
}
