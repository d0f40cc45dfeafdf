//! The inputs of a run that a gateway starts for a call that it holds.

use agentprocess::json::Object;

use crate::View;

/// The inputs that the server and the pages know.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys, snake_case)]
pub struct HeldCallInputs {
    pub agent: String,
    /// `SERVER/TOOL`.
    pub tool: String,
    pub arguments: Option<Object>,
    /// The hash of the call.
    pub digest: String,
    /// The person for whom the agent acts.
    pub requester: String,
    pub agent_reason: String,
    /// A sentence about the earlier calls.
    pub earlier: String,
}
