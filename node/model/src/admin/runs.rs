//! Runs as operators find them, and changes of many runs at once.

use std::collections::BTreeMap;

use quorate_proto::question::Offer;
use quorate_proto::titles::Titles;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::{ErrorDetails, ItemRules};
use crate::sentence::subject_name;

/// Selects runs that match all given parameters. An empty parameter counts as omitted.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct RunQuery {
    /// Words of the inputs, such as `northwind 1049`. The last one may be incomplete.
    pub q: Option<String>,
    /// Name of the process.
    pub process: Option<String>,
    /// Number of a version. Needs `process`.
    pub version: Option<String>,
    /// `open`, `active`, `waiting`, `ended` or `cancelled`.
    pub state: Option<String>,
    /// The outcome with which the runs ended.
    pub outcome: Option<String>,
    /// E-mail address of a person who started the run or acted on it; the identity id if the address is not known.
    pub person: Option<String>,
    /// The runs started at this time or later (RFC 3339 or a date).
    pub after: Option<String>,
    /// The runs started before this time.
    pub before: Option<String>,
    /// `true`: only runs in which a tool call or a proposal was refused.
    #[serde(default, rename = "refusedCall")]
    pub refused_call: bool,
    /// The `next` value of the previous page, with the same other parameters.
    pub cursor: Option<String>,
    /// Maximum number of runs: 1 to 100, 50 by default.
    pub limit: Option<usize>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RunPage {
    /// The runs, newest start first.
    pub items: Vec<FoundRun>,
    /// The `cursor` value for the next page. `null` on the last page. A page can have fewer runs than the limit, even if more follow.
    pub next: Option<String>,
    /// Names with addresses of the people in this answer, by identity id or address. Omitted if none is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub people: BTreeMap<String, String>,
}

/// A run, and who is to act.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct FoundRun {
    pub id: String,
    /// Name of the process.
    pub process: String,
    pub version: u32,
    /// `active`, `waiting`, `ended` or `cancelled`.
    pub state: String,
    pub outcome: Option<String>,
    /// RFC 3339.
    pub started_at: String,
    pub updated_at: String,
    /// `live` or `test`.
    pub mode: String,
    /// Identity id of the starter.
    pub started_by: String,
    pub started_by_agent: bool,
    /// Whether a legal hold keeps the run from being deleted. Always `false` for others than operators and auditors.
    pub legal_hold: bool,
    /// Omitted if they are larger than 4 KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub inputs: Option<Box<RawValue>>,
    /// The input that tells people which run this is.
    pub subject: Option<Subject>,
    /// The steps that are not done.
    pub open: Vec<OpenStep>,
    /// Set while the person who started the run asks to stop it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_request: Option<StopRequest>,
    /// By the id of the open work item. Lists omit it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub item_rules: BTreeMap<String, ItemRules>,
    /// By the id of the open work item: its `question`, the `answers` that you can give, those that `needsSecondPerson`, the reason for
    /// each answer that is `refused`, and whether a client `showsCalls` before a return. Lists omit it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, Object>)]
    pub offers: BTreeMap<String, Offer>,
    /// Other names of the starter, or of the person for whom it acted.
    #[serde(default, skip_serializing)]
    pub requester_aliases: Vec<String>,
    /// The events that no step has taken, at most 20. Omitted in lists, and if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_events: Vec<HeldEvent>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_held_events: bool,
    /// The start of the note with which the run has ended, or with which it was just rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The number of its comments. Omitted if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comments: Option<u32>,
    /// The questions that wait for an answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub questions: Vec<OpenQuestion>,
    /// The ids of the steps that were completed after a claim had ended without a result.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub possibly_twice: Vec<String>,
    /// Whether an agent has tried a tool call or a proposal that the server refused. Omitted if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refused_call: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OpenQuestion {
    /// Id of the work item that it is about.
    pub item: String,
    /// E-mail address or identity id.
    pub by: String,
    /// The same of the person who is asked.
    pub to: String,
}

impl OpenQuestion {
    pub fn is_for(&self, caller: &quorate_proto::Caller) -> bool {
        quorate_proto::share_name(std::slice::from_ref(&self.to), caller.own_names())
    }
}

impl FoundRun {
    /// The name of the run, or the title of its process.
    pub fn name(&self, titles: &Titles) -> String {
        run_name(self.subject.as_ref(), &self.process, titles)
    }

    /// Why the caller may not decide an open step, even as its assignee.
    pub fn obstacle(&self, step: &OpenStep, caller: &quorate_proto::Caller) -> Option<String> {
        self.item_rules.get(step.work_item.as_ref()?)?.obstacle(caller)
    }

    /// Who started it, and the people for whom it waits.
    pub fn people(&self) -> impl Iterator<Item = &str> {
        let asked = self.open.iter().filter_map(|step| step.assigned_to.as_ref()?.person.as_deref());
        asked.chain([self.started_by.as_str()])
    }
}

/// The name of a run with this subject, or else the title of its process.
pub fn run_name(subject: Option<&Subject>, process: &str, titles: &Titles) -> String {
    subject.map_or_else(|| titles.process(process), |subject| subject_name(&subject.field, &subject.value))
}

/// An event that a run keeps until a step waits for it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HeldEvent {
    pub name: String,
    /// Identity id of the sender.
    pub by: String,
    /// RFC 3339.
    pub at: String,
    /// A JSON object as text. `null` if it is larger than 4 KiB.
    pub data: Option<String>,
    /// Whether any step of the process waits for this name.
    pub awaited: bool,
    /// A similar name that the run still needs.
    pub likely: Option<String>,
}

impl HeldEvent {
    /// What becomes of the event, in sentences.
    pub fn outlook(&self) -> String {
        let name = &self.name;
        match &self.likely {
            _ if self.awaited => format!("{name} is held until a step waits for it."),
            Some(likely) => format!("No step awaits {name}. Did the sender mean {likely}?"),
            None => format!("No step awaits {name}."),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StopRequest {
    /// RFC 3339.
    pub at: String,
    pub reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StopReason {
    /// Everybody who sees the run can read it.
    pub reason: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Subject {
    /// Name of the input.
    pub field: String,
    pub value: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenStep {
    pub id: String,
    /// `agent`, `task`, `approve`, `wait`, `wait_until` or `wait_for`.
    pub kind: String,
    /// `ready`, `claimed` or `waiting`.
    pub state: String,
    /// Id of the open work item.
    pub work_item: Option<String>,
    /// Who may decide the work item.
    pub assigned_to: Option<AssignedTo>,
    /// Identity id of the agent that works on the step.
    pub claimed_by: Option<String>,
    /// RFC 3339.
    pub due: Option<String>,
    pub overdue: bool,
    /// When the step's wait ends or times out, or when the pause of a ready step ends (RFC 3339).
    pub fires: Option<String>,
}

/// A group or a person.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AssignedTo {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StuckRuns {
    pub causes: Vec<StuckCause>,
    /// Names with addresses of the people in this answer, by identity id or address. Omitted if none is known.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub people: BTreeMap<String, String>,
}

/// Steps that do not go on for the same reason.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StuckCause {
    /// `no_members`: the group that is to decide has no members. `overdue`. `escalated`: an agent or a check gave the step to people.
    /// `failing`: leases ended, or submitted work was refused at least three times. `unclaimed`: ready for agents for more than an hour.
    /// `stop_requested`: the person who started the run asks to stop it. `undecided`: a work item without a due time, open for a week.
    /// `given_back`: agents released their claim with a pause at least three times.
    /// `unawaited_event`: the run got an event that no step of its process awaits.
    /// `blocked`: an approval that the gate of the step needs does not count.
    /// `no_agent`: the bindings of the process name no agent for one of its steps.
    /// `no_approver`: each known assignee, or the delegate of an absent one, is an auditor or is excluded.
    /// `unsettled_call`: a person must reconcile a tool call of unknown outcome, or a failed action. Its run may have ended.
    pub cause: String,
    /// The group, for `no_members`.
    pub group: Option<String>,
    /// At most 100 steps, the oldest problem first.
    pub steps: Vec<StuckStep>,
    pub has_more: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StuckStep {
    pub run: FoundRun,
    pub step_id: String,
    /// Since when the problem exists (RFC 3339).
    pub since: String,
    /// How many leases ended since the step became ready, for `failing`.
    pub leases_ended: u32,
    /// How many submissions were refused since then, for `failing`.
    pub refused: u32,
    /// How often agents released their claim with a pause since then.
    #[serde(default)]
    pub given_back: u32,
    /// How often the step has called each tool that may write.
    #[serde(default)]
    pub tool_calls: std::collections::BTreeMap<String, u64>,
    /// What earlier claims left for the next one.
    pub handoff: Option<StuckHandoff>,
    /// Why the step was escalated.
    pub escalation: Option<StuckEscalation>,
    /// What an escalated step asks, such as `limit`. The manual's page "Who may answer" has all names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub question: Vec<String>,
    /// Whether its return can cause a call, so that nobody returns it together with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_own_decision: bool,
    /// The event, for `unawaited_event`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<HeldEvent>,
    /// The calls, for `unsettled_call`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<super::RecordedCall>,
}

impl StuckStep {
    /// Lists the step's calls, such as "shop/refund, call 1".
    pub fn calls_text(&self) -> String {
        let texts = self.calls.iter().map(|call| {
            let failure = if call.has_failed() { " (failed)" } else { "" };
            format!("{}, call {}{failure}", call.tool, call.call)
        });
        texts.collect::<Vec<_>>().join("; ")
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StuckHandoff {
    /// Issues of the last refused submission.
    #[serde(default)]
    pub issues: Vec<String>,
    /// The last progress note, or the note of a give-back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StuckEscalation {
    pub note: String,
    /// Identity id, or `server`.
    pub by: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CancelRuns {
    /// Ids of at most 100 runs.
    pub runs: Vec<String>,
    /// The runs and the audit log show it. A dry run needs none.
    #[serde(default)]
    pub reason: String,
    /// `true`: only say which runs can be cancelled.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CancelledRuns {
    /// One result for each run, in the order of the request.
    pub runs: Vec<CancelledRun>,
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CancelledRun {
    pub run: String,
    /// Why the run is not cancelled. `null`: it is, or would be without `dryRun`.
    pub error: Option<ErrorDetails>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct CaseQuery {
    /// Id of a step for agents.
    pub step: String,
    /// The `next` value of the previous page, with the same step.
    pub cursor: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CasePage {
    /// The cases of up to 20 runs, newest run first, in the format of a backtest's `cases.jsonl`. Each file has a `url`.
    #[schema(value_type = Vec<Object>)]
    pub items: Vec<Box<RawValue>>,
    /// The `cursor` value for the next page. `null` on the last page. A page can be empty although more follow.
    pub next: Option<String>,
}
