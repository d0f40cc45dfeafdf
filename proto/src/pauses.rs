//! Pauses of the calls that may write (WRITE-PAUSE).

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The writes that one pause stops.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PauseScope {
    Organization,
    Process(String),
    /// `SERVER/TOOL`, or `SERVER/*` for all tools of a server.
    Tool(String),
    /// The writes of the agent with this identity id.
    Agent(String),
}

impl PauseScope {
    pub const KINDS: [&str; 4] = ["organization", "process", "tool", "agent"];

    /// Returns the scope's kind, one of [`Self::KINDS`].
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Organization => "organization",
            Self::Process(_) => "process",
            Self::Tool(_) => "tool",
            Self::Agent(_) => "agent",
        }
    }

    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Organization => None,
            Self::Process(name) | Self::Tool(name) | Self::Agent(name) => Some(name),
        }
    }

    pub fn process(&self) -> Option<&str> {
        if let Self::Process(process) = self { Some(process) } else { None }
    }

    pub fn covers_process(&self, process: &str) -> bool {
        *self == Self::Organization || self.process() == Some(process)
    }

    pub fn is_of_tool(&self, tool: &str) -> bool {
        let Self::Tool(name) = self else { return false };
        name.strip_suffix('*').map_or(name == tool, |server| tool.starts_with(server))
    }

    pub fn is_of_agent(&self, id: &str) -> bool {
        matches!(self, Self::Agent(agent) if agent == id)
    }

    /// Describes the pause for agents, and for all who read a run. They are not told the reason.
    pub fn sentence(&self) -> String {
        format!("The writes of {self} are paused.")
    }

    /// Returns the confirmation for the person who has paused or resumed.
    pub fn confirmation(&self, is_paused: bool) -> String {
        if is_paused {
            format!("{} No further call begins.", self.sentence())
        } else {
            format!("The writes of {self} are resumed.")
        }
    }
}

/// Names the scope, such as "the process payout".
impl fmt::Display for PauseScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {}", self.kind())?;
        self.name().map_or(Ok(()), |name| write!(f, " {name}"))
    }
}

/// All pauses of an organization, as a shard needs them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallPauses {
    pub org: String,
    /// Grows with each change of `scopes`.
    pub number: u64,
    pub scopes: BTreeSet<PauseScope>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PauseChange {
    Pause {
        scope: PauseScope,
        reason: String,
    },
    /// Resumes writes. For a protected process, the first request only asks. `is_owner`: whether the bindings name the caller as an owner.
    Resume {
        scope: PauseScope,
        reason: String,
        is_owner: bool,
    },
    /// Adds the pauses of a shard that knows changes which the catalog has lost in a recovery.
    Adopt {
        number: u64,
        scopes: BTreeSet<PauseScope>,
    },
}
