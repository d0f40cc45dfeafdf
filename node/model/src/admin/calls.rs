//! Recorded tool calls, and what people say about them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

/// A call of a tool that may write.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordedCall {
    pub run: String,
    pub process: String,
    pub step: String,
    /// Its number in the step, from 1.
    pub call: u32,
    /// `SERVER/TOOL`.
    pub tool: String,
    #[schema(value_type = Object)]
    pub arguments: Box<RawValue>,
    /// The hash of each other argument: those that are secret, or too large.
    #[serde(default)]
    pub hashed: BTreeMap<String, String>,
    /// The idempotency key.
    pub key: String,
    /// When it began (RFC 3339).
    pub at: String,
    /// Only of a call that another cluster, such as this one before a restore, was about to execute: when (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "announcedAt")]
    pub foreign_intent_at: Option<String>,
    /// `running`, `unknown`, `not_made` or `failed`. `done`: its result meets the rule of success. `answered`: the tool has answered,
    /// and has no such rule. `happened`: a person has said so. `made_by_hand`: a person has executed it herself.
    pub outcome: String,
    /// The first 4 KiB of the tool's answer, or a person's reference.
    #[serde(default)]
    pub result: String,
    /// Whether it waits for a person.
    #[serde(rename = "unsettled")]
    pub unreconciled: bool,
    /// Whether a person has let it no longer count.
    pub freed: bool,
    /// What an owner can answer now.
    pub answers: Vec<CallAnswer>,
    /// Those of `answers` that you may not give, each with the reason. Lists across runs omit it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub refused: BTreeMap<CallAnswer, String>,
    /// The first of two people who must ask for a second effect.
    pub again_asked_by: Option<String>,
    /// What becomes of the same call after a return or a rework: `made`, `recorded` (it gets this result), `refused` or
    /// `skipped`.
    pub on_repeat: String,
    /// The open approvals whose rejection sends the run back to its step, or to an earlier one.
    pub reworked_by: Vec<String>,
}

/// `again` asks for a second effect of a call that is done. `skip`: an action did not happen, and the step goes on without it.
/// A step with one route stays with people if all its actions are skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CallAnswer {
    Happened,
    NotHappened,
    Again,
    Skip,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RunCalls {
    pub process: String,
    /// At most 100: the unreconciled ones, and then the latest.
    pub calls: Vec<RecordedCall>,
    /// The number of the others.
    pub omitted: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ActionsQuery {
    /// Id of a work item of the run. The answer then has what approving it allows.
    pub item: Option<String>,
}

/// The actions of a run, or what a work item allows. The manual of the profile `quorate-actions-1` describes the fields.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(value_type = Object)]
pub struct RunActions(pub Box<RawValue>);

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct UnreconciledQuery {
    /// Name of a process.
    pub process: Option<String>,
    /// The `next` value of the previous page, with the same process.
    pub cursor: Option<String>,
    /// Number of calls: 1 to 100, which is the default. Calls of a step that began at the same time count as one.
    pub limit: Option<usize>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[schema(as = UnsettledCalls)]
pub struct UnreconciledCalls {
    /// The oldest first.
    pub items: Vec<RecordedCall>,
    /// The `cursor` value for the next page. `null` on the last page.
    pub next: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schema(as = SettleCallRequest)]
pub struct ReconcileCallRequest {
    /// Id of the step.
    pub step: String,
    /// The number of the call in its step, from 1.
    pub call: u32,
    pub answer: CallAnswer,
    /// For `happened` the reference, which agents get as the result. For `again` the reason. Optional for `not_happened` and `skip`.
    /// The run and the audit log show it.
    #[serde(default)]
    pub note: String,
    /// `true`: only show the call, and check that the answer fits its outcome, and that you may give it.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SkipActionRequest {
    /// `snapshot` of the work item, as for the tool `decide`.
    pub snapshot: String,
    /// Why the action is not executed. The run and the audit log show it.
    pub note: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = MadeByHandRequest)]
pub struct ExecutedByHandRequest {
    /// `snapshot` of the work item, as for the tool `decide`.
    pub snapshot: String,
    /// What identifies the action in the other system, such as the id of the payment. Later actions get it as its result.
    pub reference: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ApproveSomeRequest {
    /// `snapshot` of the work item, as for the tool `decide`.
    pub snapshot: String,
    /// Numbers of actions. Those that refer to their results are left out, too.
    pub leave_out: Vec<u32>,
    /// For the agent and the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CorrectRequest {
    /// `snapshot` of the work item, as for the tool `decide`.
    pub snapshot: String,
    pub action: u32,
    /// One of the action's `correctable`, such as `/amount`.
    pub pointer: String,
    /// In the tool's unit, such as `4000` for €40 in cents. It gets the type of the present value.
    pub value: String,
    /// For the agent and the record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = SettledCall)]
pub struct ReconciledCall {
    pub run: String,
    pub step: String,
    pub call: u32,
    pub result: ReconcileResult,
    /// After a dry run: the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<RecordedCall>,
}

/// `resumed`: the step is back with the agents. `recorded`: it stays where it is. `needs_second_person`: nothing changes until another
/// owner gives the same answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SettleResult)]
pub enum ReconcileResult {
    Resumed,
    Recorded,
    NeedsSecondPerson,
    DryRun,
}

impl ReconcileResult {
    pub fn text(self) -> &'static str {
        match self {
            Self::Resumed => "Your answer is recorded. The agents go on with the step.",
            Self::Recorded => "Your answer is recorded.",
            Self::NeedsSecondPerson => {
                "Your request is recorded. The call still counts until another owner or operator asks for the same."
            }
            Self::DryRun => "Nothing was changed.",
        }
    }
}
