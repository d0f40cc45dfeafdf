//! Queries on a valid process.

use std::collections::BTreeSet;
use std::fmt;

use crate::model::{
    Assignee, Branch, DataPath, EvidenceKind, Next, Process, Route, Step, StepIndex, StepKind, Target, Work,
};
use crate::time::Span;

/// The profile that a process with a `parallel:` step needs.
pub const PARALLEL_PROFILE: &str = "parallel-1";
/// The profile that a process with a `check:` key needs.
pub const CHECK_PROFILE: &str = "check-1";
/// The profile that a process with a `workflow:` key needs. See [`Document::read_with_workflows`](crate::Document::read_with_workflows).
pub const WORKFLOW_PROFILE: &str = "workflow-1";

impl Process {
    /// The index of the step with this id.
    pub fn step_index(&self, id: &str) -> Option<StepIndex> {
        self.steps.iter().position(|step| step.id == id)
    }

    /// The role names that an importer must map to groups (§7), sorted and without duplicates.
    pub fn roles(&self) -> Vec<&str> {
        let role = |step| match Step::person(step) {
            Some(Assignee::Role(role)) => Some(role.as_str()),
            Some(Assignee::Initiator | Assignee::Path(_)) | None => None,
        };
        self.steps.iter().filter_map(role).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The first step that is assigned to the person who started the run. If there is one, an agent cannot start the
    /// process (START-INITIATOR).
    pub fn initiator_step(&self) -> Option<&Step> {
        self.steps.iter().find(|step| step.person() == Some(&Assignee::Initiator))
    }

    /// The profiles that a server needs to run the process (§8).
    pub fn required_profiles(&self) -> Vec<&'static str> {
        let parallel = self.steps.iter().any(Step::is_parallel);
        let check = self.steps.iter().any(|step| step.work().is_some_and(|work| work.check.is_some()));
        [(parallel, PARALLEL_PROFILE), (check, CHECK_PROFILE)]
            .into_iter()
            .filter_map(|(needed, name)| needed.then_some(name))
            .collect()
    }

    /// The optional tools that the process needs (§4.2): `upload` for file evidence, `send_event` for `wait_for`.
    pub fn required_tools(&self) -> Vec<&'static str> {
        let upload = self.steps.iter().any(Step::needs_upload);
        let event = self.steps.iter().any(|step| matches!(step.kind, StepKind::WaitFor { .. }));
        [(upload, "upload"), (event, "send_event")]
            .into_iter()
            .filter_map(|(needed, name)| needed.then_some(name))
            .collect()
    }

    /// The id of the target step, or `join`.
    pub fn target_name(&self, target: Target) -> &str {
        match target {
            Target::Step(index) => &self.steps[index].id,
            Target::Join => "join",
        }
    }

    /// The target with this name among the routes of `next`. `None` if `next` is a single target.
    pub fn find_route(&self, next: &Next, name: &str) -> Option<Target> {
        next.routes().iter().map(|route| route.to).find(|to| self.target_name(*to) == name)
    }

    /// The steps of a parallel branch, in file order.
    pub fn branch_steps(&self, branch: Branch) -> impl Iterator<Item = StepIndex> {
        (0..self.steps.len()).filter(move |&index| self.steps[index].branch == Some(branch))
    }

    /// The path as it is written in a file, such as `inputs.owner`.
    pub fn path_name(&self, path: &DataPath) -> String {
        match path {
            DataPath::Input(field) => format!("inputs.{field}"),
            DataPath::Output { step, field } => format!("steps.{}.output.{field}", self.steps[*step].id),
        }
    }
}

impl Step {
    /// The key in the file that sets the kind of the step, such as `agent` or `wait_for`.
    pub fn kind_name(&self) -> &'static str {
        match self.kind {
            StepKind::Agent(_) => "agent",
            StepKind::Task { .. } => "task",
            StepKind::Approve { .. } => "approve",
            StepKind::Wait { .. } => "wait",
            StepKind::WaitUntil { .. } => "wait_until",
            StepKind::WaitFor { .. } => "wait_for",
            StepKind::Finish { .. } => "finish",
            StepKind::Parallel { .. } => "parallel",
        }
    }

    /// The work of an agent or task step; `None` for other kinds.
    pub fn work(&self) -> Option<&Work> {
        if let StepKind::Agent(work) | StepKind::Task { work, .. } = &self.kind { Some(work) } else { None }
    }

    /// The text for the agent or person who completes the step; `None` if the server completes it.
    pub fn text(&self) -> Option<&str> {
        if let StepKind::Approve { text, .. } = &self.kind { Some(text) } else { Some(&self.work()?.instructions) }
    }

    /// Who completes a task or approval; `None` for other kinds.
    pub fn person(&self) -> Option<&Assignee> {
        if let StepKind::Task { person, .. } | StepKind::Approve { person, .. } = &self.kind {
            Some(person)
        } else {
            None
        }
    }

    /// The step is overdue when this time has passed since it became ready.
    pub fn due(&self) -> Option<Span> {
        if let StepKind::Approve { due, .. } = self.kind { due } else { self.work()?.due }
    }

    /// Whether the step starts parallel branches.
    pub fn is_parallel(&self) -> bool {
        matches!(self.kind, StepKind::Parallel { .. })
    }

    /// Whether a submission must attach an uploaded file.
    pub fn needs_upload(&self) -> bool {
        let evidence = self.work().and_then(|work| work.evidence.as_deref());
        evidence.unwrap_or_default().contains(&EvidenceKind::File)
    }

    /// All targets of `next`, in file order. Empty for a `finish` step.
    pub fn next_targets(&self) -> Vec<Target> {
        match &self.kind {
            StepKind::Agent(work) | StepKind::Task { work, .. } => work.next.targets(),
            StepKind::Approve { next, .. }
            | StepKind::Wait { next, .. }
            | StepKind::WaitUntil { next, .. }
            | StepKind::WaitFor { next, .. } => vec![*next],
            StepKind::Parallel { next, .. } => vec![Target::Step(*next)],
            StepKind::Finish { .. } => Vec::new(),
        }
    }
}

impl Next {
    /// The only target. `None` if the agent or person chooses a route.
    pub fn single(&self) -> Option<Target> {
        if let Self::One(target) = self { Some(*target) } else { None }
    }

    /// The routes to choose from. Empty if there is a single target.
    pub fn routes(&self) -> &[Route] {
        if let Self::Choice(routes) = self { routes } else { &[] }
    }

    /// All targets in file order.
    pub fn targets(&self) -> Vec<Target> {
        match self {
            Self::One(target) => vec![*target],
            Self::Choice(routes) => routes.iter().map(|route| route.to).collect(),
        }
    }
}

impl Target {
    /// The step, or `None` for `join`.
    pub fn step(self) -> Option<StepIndex> {
        if let Self::Step(index) = self { Some(index) } else { None }
    }
}

impl EvidenceKind {
    /// The name of this kind in files and tool calls.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Link => "link",
        }
    }

    /// The kind with this name, or `None` if the name is unknown.
    pub fn from_name(word: &str) -> Option<Self> {
        [Self::File, Self::Link].into_iter().find(|kind| kind.as_str() == word)
    }
}

impl fmt::Display for EvidenceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
