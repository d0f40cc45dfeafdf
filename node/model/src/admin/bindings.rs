//! Bodies of the routes for bindings.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

#[derive(Clone, Debug, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BindingsFormat {
    /// Answer with YAML instead of JSON.
    #[serde(default)]
    pub yaml: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct BindingsQuery {
    /// Only check the file, and list the changes.
    #[serde(default)]
    pub dry_run: bool,
    /// The `ETag` of the bindings that you have seen, as in `If-Match`. The request fails if they have changed since.
    pub revision: Option<String>,
    /// The hash of the draft. It is published in the same step.
    pub publish: Option<String>,
    /// The id of a proposed change of a protected process. That change is made, and the body is ignored.
    pub confirm: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ApplyRequest {
    /// The text of the PROCESS.md.
    pub source: String,
    /// The text of the bindings.yaml. Without it, the bindings stay as they are.
    pub bindings: Option<String>,
    /// Only check the files, and list the changes.
    #[serde(default)]
    pub dry_run: bool,
}

/// What has changed, or would change in a dry run.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Applied {
    pub process: String,
    /// The latest version afterwards. `null` if there is only a draft.
    pub version: Option<u32>,
    /// Whether this version is new.
    pub created: bool,
    /// A unified diff from the previous version to the new one.
    pub difference: Option<String>,
    /// One line for each changed field of the bindings. A repetition with the same `Idempotency-Key` has no lines, diff or warnings.
    pub changes: Vec<String>,
    pub warnings: Vec<String>,
    /// One line for each rule that gets weaker. The owners are told.
    #[serde(default)]
    #[schema(required = false)]
    pub weaker: Vec<String>,
    /// One line for each effect that is easy to miss, such as dropped messages.
    #[serde(default)]
    #[schema(required = false)]
    pub consequences: Vec<String>,
    /// One line for each schedule with new times: the expression in words, and the next three times.
    #[serde(default)]
    #[schema(required = false)]
    pub times: Vec<String>,
    /// External systems that the process requires.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub systems: Vec<String>,
    /// The id under which this change waits, or would wait, for a second person.
    #[serde(default)]
    pub proposal: Option<String>,
    /// One sentence for each way in which the process can write without an approval.
    #[serde(default, rename = "unapprovedWrites", skip_serializing_if = "Vec::is_empty")]
    pub unapproved_writes: Vec<String>,
    /// Set by a dry run that finds no change, if this node knows that all shards have the rules and roles already.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub installed: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportRequest {
    /// The text of the PROCESS.md.
    pub source: String,
    /// The text of the bindings.yaml. Roles, `access`, schedules and webhooks stay as they are if it leaves out their sections.
    pub bindings: String,
}

/// What publishing a draft would change in the bindings. In a list of drafts, only `hash` is filled in.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BindingsOfDraft {
    /// Covers the draft, its bindings and the present ones. Send it as the `hash` to publish.
    pub hash: String,
    /// One line for each changed field.
    pub changes: Vec<String>,
    /// One line for each rule that gets weaker.
    pub weaker: Vec<String>,
    /// Possible mistakes, and effects that are easy to miss.
    pub warnings: Vec<String>,
    /// The draft can be published only if there are none.
    pub issues: Vec<String>,
    /// The file as it was imported, if it has issues.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
}
