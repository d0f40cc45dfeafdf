//! What a person needs to know about a run besides the answer of `get_run`.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::question::Offer;
use quorate_proto::titles::Titles;
use serde::{Deserialize, Serialize};

use super::{InputFiles, Reports, RunView};
use crate::admin::{HeldEvent, StopRequest};

/// The MCP resource `inputs://PROCESS/VERSION` has the declared inputs of a version. `list_processes` has only those of the latest.
pub const INPUTS_SCHEME: &str = "inputs://";

/// The MCP resource `actions://RUN` has the [`Actions`](super::Actions) of a run, and `actions://WORK_ITEM` what approving allows.
pub const ACTIONS_SCHEME: &str = "actions://";

/// The MCP resource `context://RUN`, for commands. The tools of the protocol have none of it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunContext {
    /// The Markdown of the process after its front matter.
    pub body: String,
    /// Names with addresses, by identity id or address.
    pub people: BTreeMap<String, String>,
    /// See [`own_part`].
    pub own_part: Vec<String>,
    /// What the run is about, if an input says so.
    pub case: Option<String>,
    /// Name and address of the person who started it, or the id of the agent.
    pub requester: Option<String>,
    /// The request of the person who started the run to stop it, while it is pending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_request: Option<StopRequest>,
    /// A sentence for each pause of writes that concerns the open run, and for a blocker of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write_pauses: Vec<String>,
    /// What agents have reported about the present results and the open escalations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reports: Reports,
    /// The fields with `one_of`, as `inputs.NAME` or `steps.ID.NAME`. Their values are shown as written.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub choices: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub input_files: InputFiles,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_events: Vec<HeldEvent>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_held_events: bool,
    /// Whether the run is a [pending call](super::pending_call).
    #[serde(rename = "isHeldCall", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pending_call: bool,
    #[serde(default, skip_serializing_if = "Titles::is_empty")]
    pub titles: Titles,
    /// What the reader can answer, by the id of each open work item.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub offers: BTreeMap<String, Offer>,
    /// The names of the inputs and of each step's outputs in the order of the process, by `inputs` or `steps.ID`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, Vec<String>>,
}

impl RunContext {
    pub const SCHEME: &str = "context://";

    /// An agent, a group or an unknown person stays as it is.
    pub fn name<'a>(&'a self, who: &'a str) -> &'a str {
        self.people.get(who).map_or(who, String::as_str)
    }
}

impl RunView {
    /// Everybody who has acted on the run, and the people for whom it waits.
    pub fn people(&self) -> BTreeSet<&str> {
        let mut people = BTreeSet::from([self.run.started_by.as_str()]);
        people.extend(self.run.ended.as_ref().map(|ended| ended.by.as_str()));
        people.extend(self.data.all_records().map(|(_, record)| record.by.as_str()));
        for item in &self.work_items {
            people.extend(item.assigned_to.person.as_deref());
            people.extend(item.escalation.as_ref().map(|escalation| escalation.by.as_str()));
            people.extend(item.handoff.as_ref().and_then(|handoff| Some(handoff.returned.as_ref()?.by.as_str())));
        }
        people
    }
}

/// What the person with this identity id has done in the run, in sentences. Only bindings forbid to approve one's own request, or to
/// approve twice. So people are told.
pub fn own_part(view: &RunView, titles: &Titles, id: &str) -> Vec<String> {
    let mut sentences = Vec::new();
    if view.run.started_by == id {
        sentences.push("You started this run.".to_owned());
    }
    for (step, record) in view.data.all_records().filter(|(_, record)| record.by == id) {
        let sentence = format!("{}: {} by you.", titles.step(step), record.decision.as_str().unwrap_or("done"));
        if !sentences.contains(&sentence) {
            sentences.push(sentence);
        }
    }
    sentences
}
