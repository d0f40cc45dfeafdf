//! What is left to do after a restore or a recovery. `quorate cluster finish-restore` and the page `/restored` show it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::sentence::quantity;

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreChecklist {
    /// The last restore or recovery, as a sentence. `null`: the cluster knows of none.
    pub restore: Option<String>,
    pub scope: ChecklistScope,
    /// In a safe order. Empty if nothing is left within `scope`.
    pub tasks: Vec<RestoreTask>,
    /// What the restore could not know, and what else keeps calls waiting.
    pub warnings: Vec<String>,
}

/// What the caller may see: all organizations, her own, or the processes that she owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChecklistScope {
    Server,
    Organization,
    Processes,
}

/// In the order of the list. `unknown`: a part of the list cannot be read now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RestoreTaskKind {
    SkipRepeats,
    Release,
    #[serde(rename = "settle_calls")]
    ReconcileCalls,
    ConfirmLimits,
    ConfirmRuns,
    CheckSteps,
    ApplyProcess,
    OtherOrganizations,
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreTask {
    pub kind: RestoreTaskKind,
    pub process: Option<String>,
    /// The number of its items, calls, runs, steps or organizations. Otherwise 1.
    pub count: u64,
    /// Why you cannot do it.
    pub obstacle: Option<String>,
    /// The kind of the task that comes first.
    pub waits_for: Option<RestoreTaskKind>,
}

impl RestoreChecklist {
    pub fn verdict(&self) -> String {
        let scope = match self.scope {
            ChecklistScope::Server => "",
            ChecklistScope::Organization => " in your organization",
            ChecklistScope::Processes => " in the processes that you own",
        };
        match self.tasks.len() {
            0 => format!("Nothing is left to do{scope}."),
            1 => format!("1 task is left{scope}."),
            count => format!("{count} tasks are left{scope}."),
        }
    }

    /// Says which task comes before this one. The tasks count from 1.
    pub fn order_text(&self, task: &RestoreTask) -> Option<String> {
        let kind = task.waits_for?;
        let position = self.tasks.iter().position(|first| first.kind == kind && first.concerns(task))?;
        Some(format!("Do task {} first.", position + 1))
    }
}

impl RestoreTask {
    pub fn new(kind: RestoreTaskKind, process: Option<&str>) -> Self {
        Self { kind, process: process.map(str::to_owned), count: 1, obstacle: None, waits_for: None }
    }

    /// A task without a process concerns all others.
    pub fn concerns(&self, other: &Self) -> bool {
        self.process.is_none() || self.process == other.process
    }

    pub fn title(&self) -> String {
        let process = self.process.as_deref().unwrap_or_default();
        let count = |unit| quantity(self.count, unit);
        match self.kind {
            RestoreTaskKind::SkipRepeats => format!("Skip {} of messages and schedules", count("duplicate")),
            RestoreTaskKind::Release => "End maintenance mode".to_owned(),
            RestoreTaskKind::ReconcileCalls => format!("Reconcile {} of unknown outcome in {process}", count("call")),
            RestoreTaskKind::ConfirmLimits => format!("Confirm the limits of {process}"),
            RestoreTaskKind::ConfirmRuns => format!("Cancel or confirm {} of {process}", count("run")),
            RestoreTaskKind::CheckSteps => format!("Check {} of {process}", count("step")),
            RestoreTaskKind::ApplyProcess => format!("Apply the process {process} again"),
            RestoreTaskKind::OtherOrganizations => format!("Tell {}", count("other organization")),
            RestoreTaskKind::Unknown => "Look again, since this list is incomplete".to_owned(),
        }
    }

    pub fn reason(&self) -> &'static str {
        match self.kind {
            RestoreTaskKind::SkipRepeats => {
                "They happened in the lost time. Those that you do not skip happen again when maintenance mode ends."
            }
            RestoreTaskKind::Release => "Until then, schedules, messages, deletion and steps with writing tools wait.",
            RestoreTaskKind::ReconcileCalls => {
                "The old cluster may have executed them. A bank statement reconciles many at once. A person answers for the rest."
            }
            RestoreTaskKind::ConfirmLimits => {
                "Their counters can lack the calls of lost runs. Until then, each action is escalated to a person."
            }
            RestoreTaskKind::ConfirmRuns => {
                "A cancellation can have been lost, so ask the requesters. After a confirmation, agents execute the calls."
            }
            RestoreTaskKind::CheckSteps => {
                "They may have acted in the lost time. A person gets each step when its run reaches it, even after a confirmation."
            }
            RestoreTaskKind::ApplyProcess => {
                "Its rules belong to a version that was lost. If it is retired, bring it back afterwards."
            }
            RestoreTaskKind::OtherOrganizations => "They have tasks left, too.",
            RestoreTaskKind::Unknown => "More tasks can be left.",
        }
    }

    /// The arguments of the `quorate` commands that do it.
    pub fn commands(&self) -> Vec<String> {
        let finish = |option: &str| format!("cluster finish-restore {option}");
        let process = self.process.as_deref().unwrap_or_default();
        let list = |name: &str| format!("runs {name} --process {process}");
        match self.kind {
            _ if self.obstacle.is_some() => Vec::new(),
            RestoreTaskKind::SkipRepeats => vec![finish("--skip-repeats")],
            RestoreTaskKind::Release => vec![finish("--release")],
            RestoreTaskKind::ReconcileCalls => vec![finish("--statement FILE"), list("calls")],
            RestoreTaskKind::ConfirmLimits => vec![finish("--confirm-limits")],
            RestoreTaskKind::ConfirmRuns => vec![list("restored"), finish("--confirm-runs NOTE")],
            RestoreTaskKind::CheckSteps => vec![list("restored"), "runs escalations".to_owned()],
            RestoreTaskKind::ApplyProcess => vec!["process apply FOLDER".to_owned()],
            RestoreTaskKind::OtherOrganizations | RestoreTaskKind::Unknown => Vec::new(),
        }
    }
}
