//! Bodies of the audit log's pages.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{Absence, AssignedTo};

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct AuditPageQuery {
    /// Only entries that contain this text, such as a person, a run, a process or `node 4`.
    pub text: Option<String>,
    /// `runs`, or `changes` of processes and the cluster.
    pub about: Option<String>,
    /// Only entries with this time or a later one (RFC 3339).
    pub since: Option<String>,
    /// Only entries with this time or an earlier one.
    pub until: Option<String>,
    /// The `next` value of the previous page.
    pub after: Option<String>,
    /// Maximum number of items: 1 to 100, 50 by default.
    pub limit: Option<usize>,
}

/// What a person or an operator did, a started run, or a tool call.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditItem {
    /// RFC 3339.
    pub at: String,
    /// Identity id.
    pub by: String,
    /// Name and address of the person, as far as they are known now. The exported log has only the id.
    #[serde(rename = "byName", skip_serializing_if = "Option::is_none")]
    pub by_name: Option<String>,
    /// As in the exported log, such as `approved` or `drained`.
    pub what: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// Number of a process version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// Number of a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<u64>,
    /// Number of shards after the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<u16>,
    /// Number of a signing key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u32>,
    /// Content hash of the process version, or of the run data that the person saw.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// Why somebody erased a run, paused deletion, or reassigned a work item.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The former assignee, for `reassigned`.
    #[serde(rename = "assignedBefore", skip_serializing_if = "Option::is_none")]
    pub assigned_before: Option<AssignedTo>,
    /// The new assignee, for `reassigned`.
    #[serde(rename = "assignedTo", skip_serializing_if = "Option::is_none")]
    pub assigned_to: Option<AssignedTo>,
    /// The absent person, for `deputy_set` and `deputy_removed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub absence: Option<Absence>,
    /// For `agent_key_created` and `agent_key_revoked`.
    #[serde(rename = "agentKey", skip_serializing_if = "Option::is_none")]
    pub agent_key: Option<super::KeyDetails>,
    /// Name of the schedule, for `schedule_paused`, `schedule_resumed` and `schedule_run`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// `SERVER/TOOL`, for an entry about a call. The exported log also has its arguments and its result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tool: Option<String>,
    /// The number of the call in its step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub call: Option<u32>,
    /// `key` of a call in the exported log.
    #[serde(rename = "idempotencyKey", skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
    /// Identity ids of the people who allowed the call, for `call_begun`.
    #[serde(rename = "approvedBy", skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<Vec<String>>,
    /// `done`, `failed`, `unknown` or `not_made`, for `call_ended`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// `happened`, `not_happened`, `skip` or `again`, for `call_settled`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// `true` if the run of the call was erased.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<AuditOrigin>,
    /// The changed fields of the bindings with their old and new values, for `bound`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Vec<String>>,
}

/// Where a call came from.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditOrigin {
    /// IP address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Id of the OAuth client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditItemPage {
    /// Newest first. There can be fewer than `limit`, or none, even if older ones match.
    pub items: Vec<AuditItem>,
    /// The `after` value for the next page. `null`: there are no older entries.
    pub next: Option<String>,
    /// The time of the oldest entry that was searched (RFC 3339).
    pub searched_to: Option<String>,
}
