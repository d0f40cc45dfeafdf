//! Why somebody may or may not do something.

use quorate_proto::{Caller, share_name};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// A process or a run, and whose rights to explain.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct RightsQuery {
    /// Name of a process. Give either this or `run`.
    pub process: Option<String>,
    /// Id of a run.
    pub run: Option<String>,
    /// E-mail address or identity id. Default: the caller. Only operators and auditors name others.
    pub person: Option<String>,
    /// Identity id of an agent, instead of `person`.
    pub agent: Option<String>,
    /// The groups of that person or agent, separated by commas. Default: those of the person's last sign-in to the pages.
    pub groups: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rights {
    /// Identity id.
    pub who: String,
    pub groups: Vec<String>,
    pub process: String,
    pub rights: Vec<ExplainedRight>,
    /// What the server had to assume.
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ExplainedRight {
    /// `start`, `publish`, `read`, `manage`, `send_event`, `claim` or `decide`. For a process, `read` means all its runs.
    pub action: String,
    /// For `claim` and `decide`. For `send_event`, the name of an event whose senders the bindings name.
    pub step: Option<String>,
    pub allowed: bool,
    pub reason: String,
}

/// Give one of the two.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct AccessQuery {
    /// Id of a run, to list its readers.
    pub run: Option<String>,
    /// E-mail address or identity id, to list this person's rights in all processes.
    pub person: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccessReview {
    pub items: Vec<HeldRight>,
    /// What the server had to assume.
    pub notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HeldRight {
    pub who: String,
    pub process: String,
    /// `read`, `start`, `manage` or `decide`.
    pub action: String,
    pub reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveReaderRequest {
    /// As in the bindings: an e-mail address, `id:ID`, `agent:ID` or `group:ID`.
    pub reader: String,
    pub reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EndSessionsRequest {
    /// E-mail address or identity id.
    pub person: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct EndedSessions {
    /// Identity id.
    pub person: String,
}

/// What limits an open work item besides its assignee.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ItemRules {
    pub excluded: Vec<ExcludedPerson>,
    /// The group from which the assignee took the item.
    pub taken_from: Option<String>,
    /// Why a gate asks for this approval, such as "Difference is 80,000, above 100."
    #[serde(default)]
    pub needed_because: Vec<String>,
    /// The identity id behind the address of the assignee, if the run knows it.
    #[serde(default)]
    pub assignee_id: Option<String>,
}

/// Somebody who may not decide an approval.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExcludedPerson {
    /// Identity ids and e-mail addresses.
    pub names: Vec<String>,
    pub reason: String,
    /// Whether the exclusion ends when somebody reassigns the item.
    pub as_deputy: bool,
}

impl ItemRules {
    pub fn exclusion(&self, caller: &Caller) -> Option<String> {
        let excluded = self.excluded.iter().find(|person| share_name(&person.names, caller.own_names()));
        excluded.map(|person| person.reason.clone())
    }

    /// Why an assignee may not decide. The shard checks it again.
    pub fn obstacle(&self, caller: &Caller) -> Option<String> {
        let left = self.taken_from.as_ref().filter(|group| !caller.groups.contains(*group));
        self.exclusion(caller).or_else(|| left.map(|group| format!("Only a member of {group} may decide this.")))
    }
}
