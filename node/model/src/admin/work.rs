//! Open work items, their reassignment, and deputies.

use std::collections::BTreeMap;

use quorate_proto::Assigned;
use quorate_proto::views::Assignee;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{AssignedTo, ErrorDetails, StuckStep, Subject};

/// The most work items in one page or request.
pub const WORK_ITEMS_MAX: usize = 1000;

/// Selects the open work items of a person or of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct WorkQuery {
    /// E-mail address or identity id. Finds the items of this person alone, not those of the person's groups.
    pub person: Option<String>,
    /// Id of a group. Give either this or `person`.
    pub group: Option<String>,
    /// Name of the process.
    pub process: Option<String>,
    /// Number of a version. Needs `process`.
    pub version: Option<u32>,
    /// Only steps of this role.
    pub role: Option<String>,
    /// The `next` value of the previous page, with the same other parameters.
    pub cursor: Option<String>,
    /// Maximum number of items: 1 to 1000, 100 by default.
    pub limit: Option<usize>,
}

impl WorkQuery {
    /// The parameters that are set, for a URL.
    pub fn parameters(&self) -> Vec<(&'static str, String)> {
        let all = [
            ("person", self.person.clone()),
            ("group", self.group.clone()),
            ("process", self.process.clone()),
            ("version", self.version.map(|version| version.to_string())),
            ("role", self.role.clone()),
            ("cursor", self.cursor.clone()),
            ("limit", self.limit.map(|limit| limit.to_string())),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct WorkPage {
    /// The oldest first.
    pub items: Vec<WaitingItem>,
    /// The `cursor` value for the next page. `null` on the last page. A page can have fewer items than the limit, even if more follow.
    pub next: Option<String>,
    /// The groups of the person at the last sign-in. The person may decide their items, too. Empty unless the caller is an
    /// operator or that person.
    pub groups: Vec<String>,
}

/// An open work item.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitingItem {
    pub id: String,
    pub run: String,
    pub process: String,
    pub version: u32,
    pub step: String,
    /// The input that tells people which run this is.
    pub subject: Option<Subject>,
    pub assigned_to: AssignedTo,
    /// When the item was opened (RFC 3339).
    pub since: String,
    pub due: Option<String>,
    pub overdue: bool,
}

impl WaitingItem {
    /// Returns the work item of a stuck step, or `None` if it has none.
    pub fn of(StuckStep { run, step_id, since, .. }: StuckStep) -> Option<Self> {
        let step = run.open.into_iter().find(|step| step.id == step_id)?;
        Some(Self {
            id: step.work_item?,
            run: run.id,
            process: run.process,
            version: run.version,
            step: step_id,
            subject: run.subject,
            assigned_to: step.assigned_to?,
            since,
            due: step.due,
            overdue: step.overdue,
        })
    }
}

impl AssignedTo {
    pub fn name(&self) -> &str {
        self.group.as_deref().or(self.person.as_deref()).unwrap_or_default()
    }
}

impl From<Assignee> for AssignedTo {
    fn from(Assignee { group, person }: Assignee) -> Self {
        Self { group, person }
    }
}

impl From<Assigned> for AssignedTo {
    fn from(assigned: Assigned) -> Self {
        Assignee::from(&assigned).into()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReassignRequest {
    /// Ids of at most 1000 work items.
    pub items: Vec<String>,
    pub to: AssignedTo,
    /// The runs and the audit log show it. A dry run needs none.
    #[serde(default)]
    pub reason: String,
    /// `true`: only say which items can be reassigned.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reassignment {
    /// One result for each item, in the order of the request.
    pub items: Vec<ReassignedItem>,
    pub to: AssignedTo,
    pub dry_run: bool,
    /// Possible mistakes, and later steps that still go to a former assignee.
    pub warnings: Vec<String>,
    /// Names with addresses of the people in this answer, by identity id or address. Omitted if none is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub people: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReassignedItem {
    pub item: String,
    /// Name of the process. `null` if the item is not open, like the next three.
    pub process: Option<String>,
    pub step: Option<String>,
    pub subject: Option<Subject>,
    pub assigned_before: Option<AssignedTo>,
    /// Why the item does not have the new assignee. `null`: it has, or would have without `dryRun`. With the code `retry`, the outcome is
    /// unknown.
    pub error: Option<ErrorDetails>,
}

/// A time in which a delegate gets the work items of a person.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Absence {
    pub deputy: AssignedTo,
    /// RFC 3339.
    pub since: String,
    /// `null`: the person does not come back.
    pub until: Option<String>,
}

impl From<quorate_proto::Absence> for Absence {
    fn from(absence: quorate_proto::Absence) -> Self {
        let (since, until) = (absence.since.to_string(), absence.until.map(|until| until.to_string()));
        Self { deputy: absence.deputy.into(), since, until }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AbsentPerson {
    /// E-mail address, or identity id if the address is not known.
    pub person: String,
    pub absence: Absence,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DeputyList {
    /// Present and future absences: all for an operator, and the caller's own for others.
    pub items: Vec<AbsentPerson>,
    /// Possible mistakes in the change.
    pub warnings: Vec<String>,
    /// Names with addresses of the people in this answer, by identity id or address. Omitted if none is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub people: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetDeputyRequest {
    /// E-mail address or identity id of the absent person. Default: the caller. Only operators name others.
    pub person: Option<String>,
    pub deputy: AssignedTo,
    /// When the absence starts (RFC 3339, or a date for its start in UTC), at most 180 days ago. Default: now.
    pub since: Option<String>,
    /// When the person is back, in the same form. Default: never.
    pub until: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveDeputyRequest {
    /// Default: the caller. Only operators name others.
    pub person: Option<String>,
}
