//! The inputs of a run that a gateway starts for a call that it holds.

use agentprocess::json::Object;

use crate::View;

/// The process of 0.4.0 lacks some of them, and an owner can declare more.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys, snake_case)]
pub struct HeldCallInputs {
    /// The name of the run.
    pub call: String,
    pub agent: String,
    /// The tool, as `SERVER/TOOL`.
    pub tool: String,
    pub arguments: Option<Object>,
    /// The hash of the call.
    pub digest: String,
    pub destination: Option<String>,
    /// The person for whom the agent acts.
    pub requester: String,
    pub agent_reason: Option<String>,
    /// The session of the tool server in which the call must be made.
    pub session: Option<String>,
    /// The gateway that has this session.
    pub replica: Option<String>,
    /// A sentence about the earlier calls.
    pub earlier: String,
    /// Whether the call may double an effect.
    pub again: bool,
    /// Its place among the calls of its agent, from 1. It is 0 if the process has no such input.
    pub position: u64,
}
