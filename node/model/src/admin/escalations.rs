//! Escalations in groups, and claims that operators end.

use std::collections::BTreeMap;

use quorate_proto::question::QuestionKind;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ErrorDetails;

/// One request reads at most this many escalations, the oldest first.
pub const ESCALATIONS_MAX: usize = 10_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EscalationGroups {
    /// At most 200 groups, the largest first.
    pub groups: Vec<EscalationGroup>,
    /// Whether there are more groups, or more than 10,000 escalations. They show once these are solved.
    pub has_more: bool,
}

/// The open escalations of one step whose notes have the same first line, except for numbers and ids.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EscalationGroup {
    /// Depends only on the process, the step, the note, and a question that needs its own decision.
    pub id: String,
    pub process: String,
    pub step: String,
    /// The first line of the oldest note, with at most 200 characters.
    pub note: String,
    pub count: usize,
    /// When the oldest one was escalated (RFC 3339).
    pub first: String,
    /// When the newest one was escalated.
    pub last: String,
    /// Ids of the three oldest runs.
    pub examples: Vec<String>,
    /// How often these steps have called each tool that may write.
    #[serde(default)]
    pub tool_calls: BTreeMap<String, u64>,
    /// What they ask, such as `limit`.
    #[serde(default)]
    pub question: Vec<String>,
    /// `true`: a return can cause a call, so each step needs a decision on its work item.
    #[serde(default)]
    pub needs_own_decision: bool,
}

impl EscalationGroup {
    pub fn is_about_restore(&self) -> bool {
        [QuestionKind::RestoredRun, QuestionKind::RestoredStep].iter().any(|kind| self.question == [kind.as_str()])
    }

    /// Lists the tool calls, such as "shop/refund (2×)". Empty without calls.
    pub fn called(&self) -> String {
        self.tool_calls.iter().map(|(tool, calls)| format!("{tool} ({calls}×)")).collect::<Vec<_>>().join(", ")
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReturnGroupRequest {
    /// The agents get it with their next claim, and the runs show it. A dry run needs none.
    #[serde(default)]
    pub note: String,
    /// Only steps that were escalated at this time or before (RFC 3339). Send `last` of the group, so that steps that fail again are
    /// not returned by your next request.
    pub until: Option<String>,
    /// Maximum number of steps: 1 to 10,000, which is the default.
    pub limit: Option<usize>,
    /// `true`: only say which steps would be returned.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReturnedGroup {
    /// Ids of the runs whose step was returned, or would be without `dryRun`. Empty if the group has no open escalation.
    pub returned: Vec<String>,
    pub failed: Vec<NotReturned>,
    /// Whether the group may have more steps than this request has tried.
    pub has_more: bool,
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NotReturned {
    pub run: String,
    /// With the code `conflict`, the step has changed meanwhile. With `retry`, the outcome is unknown.
    pub error: ErrorDetails,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EndClaimRequest {
    /// Id of the step.
    pub step: String,
    /// Identity id of an agent. If another one holds the step, the request is refused.
    pub holder: Option<String>,
    /// The run and the audit log show it. A dry run needs none.
    #[serde(default)]
    pub reason: String,
    /// `true`: only say who holds the step.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndedClaim {
    pub run: String,
    pub step: String,
    /// After a dry run: identity id of the agent that holds the step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holder: Option<String>,
    pub dry_run: bool,
}
