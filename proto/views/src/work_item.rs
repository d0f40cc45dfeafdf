//! The work that `get_work` lists: work items for people (§3.4), and ready steps for agents.

use agentprocess::json::Object;

use crate::record::{Record, Verdict};
use crate::{Raw, View};

#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct WorkItem {
    pub id: String,
    pub step_id: String,
    /// The kind of its step.
    pub kind: String,
    pub text: String,
    /// The declarations of its fields.
    pub output: Option<Object>,
    /// The required kinds of evidence.
    pub evidence: Option<Vec<String>>,
    /// `None` if there is no choice.
    pub next: Option<Vec<Route>>,
    pub handoff: Option<Handoff>,
    pub assigned_to: Assignee,
    pub snapshot: String,
    pub due: Option<String>,
    pub escalation: Option<Escalation>,
    /// `test` in a test run.
    #[view(optional)]
    pub mode: Option<String>,
    pub decide: Decide,
}

#[derive(Clone, Debug, View)]
#[view(keys)]
pub struct Route {
    pub to: String,
    #[view(optional)]
    pub when: Option<String>,
}

/// A group or a person.
#[derive(Clone, Debug, Default, View)]
#[view(optional, keys)]
pub struct Assignee {
    pub group: Option<String>,
    pub person: Option<String>,
}

#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct Note {
    pub note: String,
    pub by: String,
    pub at: String,
}

/// Why an agent or a check gave a step to people.
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct Escalation {
    pub note: String,
    pub by: String,
    pub at: String,
    #[view(optional)]
    pub check: Raw<Verdict>,
    /// The work that the check was unsure about.
    #[view(optional)]
    pub candidate: Option<Record>,
}

/// What earlier tries left for the next one.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Handoff {
    pub progress: Option<String>,
    pub returned: Option<Note>,
    pub issues: Vec<String>,
    pub check: Raw<Verdict>,
}

/// The call of a tool that a client can make next.
#[derive(Clone, Debug, Default, View)]
#[view(default, lenient)]
pub struct SuggestedCall {
    pub tool: String,
    pub arguments: Object,
}

/// How to decide a work item.
#[derive(Clone, Debug, Default, View)]
pub struct Decide {
    #[view(flatten)]
    pub call: SuggestedCall,
    pub decisions: Vec<String>,
}

/// An item of `get_work` for an agent.
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct ReadyItem {
    pub run_id: String,
    pub step_id: String,
    pub process: String,
    pub version: u32,
    pub mode: String,
    pub ready_since: String,
    pub due: Option<String>,
    pub overdue: bool,
    pub handoff: Option<Handoff>,
    pub claim: SuggestedCall,
    /// Whether the step is deferred (LEASE-REPEATED). Only the node that merges the pages of all shards knows whether other work is
    /// ready. It removes the field.
    #[view(optional)]
    pub deferred: bool,
}

/// An item of `get_work` for a person.
#[derive(Clone, Debug, View)]
#[view(keys)]
pub struct AssignedItem {
    pub run_id: String,
    pub process: String,
    pub version: u32,
    pub mode: String,
    pub work_item: WorkItem,
}

impl Assignee {
    pub fn name(&self) -> &str {
        self.group.as_deref().or(self.person.as_deref()).unwrap_or_default()
    }
}

impl WorkItem {
    /// The declarations of its fields, if any.
    pub fn output(&self) -> Object {
        self.output.clone().unwrap_or_default()
    }

    /// Whether evidence of this kind is required.
    pub fn needs(&self, kind: &str) -> bool {
        self.evidence.iter().flatten().any(|needed| needed == kind)
    }

    pub fn is_escalated(&self) -> bool {
        self.escalation.is_some()
    }

    /// The work that a check was unsure about.
    pub fn candidate(&self) -> Option<&Record> {
        self.escalation.as_ref()?.candidate.as_ref()
    }

    /// The group or the person that may decide.
    pub fn assignee(&self) -> Option<&str> {
        self.assigned_to.group.as_deref().or(self.assigned_to.person.as_deref())
    }
}
