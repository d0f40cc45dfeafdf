//! Request and response bodies of the administration API, shared with the command line.
//!
//! Doc comments here are the descriptions in the `OpenAPI` document.

mod action_limits;
mod agent_keys;
mod audit;
mod backup;
mod bindings;
mod call_list;
mod calls;
mod cluster;
mod escalations;
mod figures;
mod keys;
mod pauses;
mod queries;
mod restore_checklist;
mod restored;
mod retention;
mod rights;
mod runs;
mod schedules;
mod stores;
mod webhooks;
mod work;

use std::collections::BTreeMap;

use quorate_proto::Refusal;
use quorate_views::envelope::RefusalView;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

pub use action_limits::*;
pub use agent_keys::*;
pub use audit::*;
pub use backup::*;
pub use bindings::*;
pub use call_list::*;
pub use calls::*;
pub use cluster::*;
pub use escalations::*;
pub use figures::*;
pub use keys::*;
pub use pauses::*;
pub use queries::read_time;
pub use restore_checklist::*;
pub use restored::*;
pub use retention::*;
pub use rights::*;
pub use runs::*;
pub use schedules::*;
pub use stores::*;
pub use webhooks::*;
pub use work::*;

/// An error response.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ErrorBody {
    pub error: ErrorDetails,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ErrorDetails {
    /// `invalid`, `conflict`, `forbidden`, `not_found`, `retry` or `internal`.
    pub code: String,
    /// The error and how to fix it.
    pub message: String,
    /// All issues of the request or file, each with its location.
    #[serde(default)]
    pub issues: Vec<String>,
}

impl From<Refusal> for ErrorDetails {
    fn from(Refusal { code, message, issues }: Refusal) -> Self {
        Self { code: code.as_str().to_owned(), message, issues }
    }
}

impl From<RefusalView> for ErrorDetails {
    fn from(RefusalView { code, message, issues }: RefusalView) -> Self {
        Self { code, message, issues }
    }
}

/// The error response for a missing or invalid token, or one without access to this server.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TokenErrorBody {
    /// `invalid_token` or `access_denied`.
    pub error: String,
    pub error_description: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ImportQuery {
    /// Name of the file's folder. It must be the name of the process. Omit it for a file without a folder.
    pub folder: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct PageQuery {
    /// The `next` value of the previous page.
    pub after: Option<String>,
    /// Maximum number of items: 1 to 100, 50 by default.
    pub limit: Option<usize>,
}

/// An imported process that is not published yet.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Draft {
    /// Name of the process.
    pub process: String,
    pub description: String,
    /// The content hash that the published version will have.
    pub hash: String,
    /// The roles that need a group, with their groups in the latest version.
    pub roles: Vec<RoleToBind>,
    /// External systems that the process requires (`requires.systems`).
    pub systems: Vec<String>,
    /// Profiles that the process requires.
    pub profiles: Vec<String>,
    /// Requirements that this server does not support. The draft can be published only if there are none.
    pub not_offered: Vec<String>,
    /// Possible mistakes that do not prevent publishing.
    pub warnings: Vec<String>,
    /// Number of the latest published version, if there is one.
    pub latest_version: Option<u32>,
    /// Whether the latest version has the same content. Then publishing does not create a new version.
    pub identical: bool,
    /// Unified diff from the latest version's file.
    pub difference: Option<String>,
    /// Time of the import (RFC 3339).
    pub imported_at: String,
    /// The operator who imported it.
    pub imported_by: String,
    /// The name and address of that operator, if they are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub imported_by_name: Option<String>,
    /// The bindings that are published with it. Without any, the present ones stay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bindings: Option<BindingsOfDraft>,
    /// One sentence for each way in which its steps can write without an approval.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unapproved_writes: Vec<String>,
}

impl Draft {
    /// Returns the hash that publishing must name. It also covers the draft's bindings.
    pub fn hash_to_publish(&self) -> &str {
        self.bindings.as_ref().map_or(&self.hash, |bindings| &bindings.hash)
    }

    /// Whether publishing would change nothing.
    pub fn is_published(&self) -> bool {
        self.identical && self.bindings.is_none()
    }

    pub fn importer(&self) -> &str {
        self.imported_by_name.as_deref().unwrap_or(&self.imported_by)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RoleToBind {
    /// Name of the role.
    pub role: String,
    /// The role's group in the draft's bindings, or else in the latest version, if it has one.
    pub group: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DraftPage {
    /// The drafts, sorted by process name.
    pub items: Vec<Draft>,
    /// The `after` value for the next page. `null` on the last page.
    pub next: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishRequest {
    /// Maps roles to groups. Other roles keep their group from the latest version.
    #[serde(default)]
    pub roles: BTreeMap<String, String>,
    /// The group that decides escalations. Default: the organization's group in the settings, or the operators.
    pub escalations: Option<String>,
    /// The draft's hash. The request fails if another draft was imported since. Default: the current draft.
    /// If somebody else has imported the draft with bindings, it must be `bindings.hash`.
    pub hash: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Published {
    /// Whether this request created the version. If the latest version has the same content, no version is added.
    pub created: bool,
    /// The published version.
    pub version: Version,
    /// Possible mistakes, such as groups without known members.
    pub warnings: Vec<String>,
    /// One line for each field of the bindings that the draft has changed. A repetition with the same `Idempotency-Key` has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// One sentence for each way in which its steps can write without an approval.
    #[serde(default, rename = "unapprovedWrites", skip_serializing_if = "Vec::is_empty")]
    pub unapproved_writes: Vec<String>,
}

/// A published version. Its content never changes, but its roles can be bound to other groups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Version {
    /// Name of the process.
    pub process: String,
    /// Number of the version, starting at 1.
    pub version: u32,
    pub description: String,
    /// Content hash: SHA-256 in lower-case hex.
    pub hash: String,
    /// Maps roles to groups.
    pub roles: BTreeMap<String, String>,
    /// The group that decides escalations. `null`: the operators.
    pub escalations: Option<String>,
    /// External systems that the process requires.
    pub systems: Vec<String>,
    /// Time of publication (RFC 3339).
    pub published_at: String,
    /// The operator who published it.
    pub published_by: String,
    /// The name and address of that operator, if they are known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub published_by_name: Option<String>,
    /// Whether the process or this version is retired. Then the version cannot be started.
    pub retired: bool,
}

/// A published process.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessItem {
    /// Name of the process.
    pub process: String,
    pub latest_version: u32,
    /// A retired process cannot be started and is hidden from agents. Its runs continue.
    pub retired: bool,
    /// External systems that its latest version requires.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub systems: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ProcessPage {
    /// The processes, sorted by name.
    pub items: Vec<ProcessItem>,
    /// The `after` value for the next page. `null` on the last page.
    pub next: Option<String>,
}

/// A process with a page of its versions.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct VersionPage {
    /// Name of the process.
    pub process: String,
    pub latest_version: u32,
    pub retired: bool,
    /// The versions, newest first.
    pub items: Vec<Version>,
    /// One sentence for each way in which the latest version can write without an approval.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unapproved_writes: Vec<String>,
    /// The `after` value for the next page. `null` on the last page.
    pub next: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MapRequest {
    /// Maps roles to groups. Other roles keep their group. Existing work items keep theirs too.
    pub roles: BTreeMap<String, String>,
}

/// The groups that roles can be bound to.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct GroupList {
    /// Sorted by name.
    pub items: Vec<Group>,
    /// `true`: the settings list all groups, and roles can be bound to no other. `false`: any group can be used.
    pub complete: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Group {
    pub name: String,
    /// Whether a member has signed in to the web UI in the last 90 days, or at this node since it started.
    pub seen: bool,
}

/// A change made by an operator, to a process or to the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecordItem {
    /// Time of the change (RFC 3339).
    pub at: String,
    /// The operator.
    pub by: String,
    /// For processes `imported`, `published`, `mapped`, `bound`, `retired` or `restored`; for the cluster `drained`, `resumed`, `removed`,
    /// `shards_added`, `join_token_created`, `key_added`, `key_withdrawn`, `deletion_paused` or `deletion_resumed`; for runs
    /// `erasure_requested`; for versions `version_retired` or `version_restored`; for people `deputy_set` or `deputy_removed`.
    pub what: String,
    /// Name of the process.
    pub process: Option<String>,
    /// Number of the node, for `drained`, `resumed` and `removed`.
    pub node: Option<u64>,
    /// Number of shards after the change, for `shards_added`.
    pub shards: Option<u16>,
    /// Number of the signing key, for `key_added` and `key_withdrawn`.
    pub key: Option<u32>,
    /// Number of the version, for `published`, `mapped`, `version_retired` and `version_restored`.
    pub version: Option<u32>,
    /// The content hash, for `imported` and `published`.
    pub hash: Option<String>,
    /// Groups of all roles after the change, for `published` and `mapped`.
    pub roles: Option<BTreeMap<String, String>>,
    /// Id of the run, for `erasure_requested`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// The operator's reason, for `erasure_requested` and `deletion_paused`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The absent person, for `deputy_set` and `deputy_removed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// The delegate and the time, for `deputy_set`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub absence: Option<Absence>,
    /// For `agent_key_created` and `agent_key_revoked`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_key: Option<KeyDetails>,
    /// Name of the schedule, for `schedule_paused`, `schedule_resumed` and `schedule_run`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The changed fields of the bindings with their old and new values, for `bound`. The details of `trail_kept`, `runs_exported`,
    /// `calls_exported`, `cases_exported`, `message_discarded`, `limits_confirmed` and `sessions_ended`. The scope and the reason of `writes_paused`, `resume_requested`
    /// and `writes_resumed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Vec<String>>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordPage {
    /// The changes, newest first.
    pub items: Vec<RecordItem>,
    /// The `after` value for the next page. `null` on the last page.
    pub next: Option<String>,
}

/// The limits of an organization, and what it uses of them.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OrganizationLimits {
    pub organization: String,
    /// Runs that have not ended, without test runs.
    pub open_runs: LimitStatus,
    /// Size of uploaded files and of the journals of runs, which contain the run data.
    pub stored_bytes: LimitStatus,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct LimitStatus {
    pub used: u64,
    /// `null`: no limit.
    pub limit: Option<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct AuditQuery {
    /// The first entries have this time or a later one (RFC 3339).
    pub since: Option<String>,
    /// The last entries have this time or an earlier one. Default: now.
    pub until: Option<String>,
    /// `next` of the last signature line of an earlier response. Continues after it, and needs `prev`. The response is empty if there
    /// are no newer entries.
    pub after: Option<String>,
    /// SHA-256 hash of that signature line with its line feed, in hex. The new lines continue the chain.
    pub prev: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditKeys {
    /// Ed25519 public keys as in a PEM file, newest last.
    pub keys: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EscalateRequest {
    /// Id of the step.
    pub step: String,
    /// The people who get the step read it, and the run's record shows it.
    pub reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EscalatedStep {
    /// Id of the run.
    pub run: String,
    /// Id of the step, which now waits for a person.
    pub step: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HoldRequest {
    /// The audit log and the run's record show it.
    pub reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LegalHold {
    /// Id of the run.
    pub run: String,
    /// Whether the run has a legal hold now.
    pub held: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct RemindRequest {
    /// Ids of up to 1000 runs.
    pub runs: Vec<String>,
    /// Only says whom the request would remind.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reminders {
    pub dry_run: bool,
    /// One for each run, in the order of the request.
    pub runs: Vec<RunReminder>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RunReminder {
    pub run: String,
    /// Ids of the work items whose assignees were reminded, now or within the last day.
    pub items: Vec<String>,
    /// Why nobody was reminded of the run, or of some of its items.
    pub reason: Option<String>,
}

/// A size as people read it, rounded down.
pub fn size_text(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => {
            let tenths = (u128::from(bytes) * 10) >> shift;
            format!("{}.{} {unit}", tenths / 10, tenths % 10)
        }
        None => format!("{bytes} B"),
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdvanceClockRequest {
    /// A duration: a number and `s`, `m`, `h` or `d`, such as `10m`.
    pub advance: String,
    /// `true`: fire all timers that become due. `false`: leave them to the next call, as if timers were late.
    #[serde(default = "default_settle")]
    pub settle: bool,
}

fn default_settle() -> bool {
    true
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TestClock {
    /// The time of the test clock (RFC 3339).
    pub now: String,
}
