//! The cases of a backtest, as the server exports them and as `cases.jsonl` has them. People can edit that file, so each field can be missing.

use agentprocess::json::Object;
use quorate_views::record::StepDecision;
use quorate_views::{Lenient, View};

use super::CallEvent;

/// One result of an agent: what it got, what it did, and what people made of it.
#[derive(Clone, Debug, Default, View)]
#[view(default, keys)]
pub struct BacktestCase {
    pub run_id: Option<String>,
    /// Its number among the step's results in the run, from 1.
    pub number: Option<u64>,
    pub version: Option<u64>,
    /// The [result of `claim`](quorate_views::claim::ClaimAnswer), as the agent got it.
    pub claim: Object,
    /// The ids of the other steps that were open.
    pub open_steps: Vec<String>,
    #[view(optional)]
    pub actions: Option<Vec<CaseAction>>,
    /// Each is a [`CaseCall`], with the fields of its end after those of its beginning.
    pub calls: Vec<Object>,
    /// The [record](quorate_views::record::Record) of the work, without its author, time and evidence.
    pub result: Object,
    #[view(optional)]
    pub decision: Option<StepDecision>,
    /// The id of the approval.
    #[view(optional)]
    pub decided_in: Option<String>,
    /// The note of a rejection.
    #[view(optional)]
    pub note: Option<String>,
    /// The files that the claim cites. The node adds them.
    #[view(optional)]
    pub files: Vec<CaseFile>,
}

#[derive(Clone, Debug, View)]
#[view(default)]
pub struct CaseAction {
    pub action: Option<u32>,
    pub tool: String,
    pub arguments: Object,
}

#[derive(Clone, Debug, View)]
#[view(lenient)]
pub struct CaseCall {
    pub may_write: Option<bool>,
    #[view(flatten)]
    pub event: CallEvent,
}

/// A file that retention has deleted has only its id and its step.
#[derive(Clone, Debug, View)]
#[view(optional, keys)]
pub struct CaseFile {
    pub id: String,
    /// `None` for an input.
    #[view(default)]
    pub step: Option<String>,
    pub name: Option<String>,
    pub content_type: Option<String>,
    /// The signed URL. A saved case has none.
    pub url: Option<String>,
}

impl BacktestCase {
    pub fn calls(&self) -> impl Iterator<Item = CaseCall> {
        self.calls.iter().map(CaseCall::read_lenient)
    }
}
