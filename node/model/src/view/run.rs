//! A run with its steps and open work items.

use std::collections::BTreeMap;

use agentprocess::json::Object;
use quorate_proto::question::Offer;
use quorate_proto::released_texts::without_allowed;
use quorate_statemachine::shard::questions::offers;
use serde::{Deserialize, Deserializer};

use super::{InputFiles, Record, RunData, Verdict, exact_object};
use crate::admin::AssignedTo;

/// The answer of `get_run` and of all changes of a run.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RunView {
    pub run: Run,
    pub data: RunData,
    /// In the order of the process.
    pub steps: Vec<Step>,
    pub work_items: Vec<WorkItem>,
    /// No tool returns them. Pages add them.
    #[serde(skip)]
    pub input_files: InputFiles,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    pub id: String,
    pub process: String,
    pub version: u32,
    pub mode: String,
    pub state: String,
    #[serde(deserialize_with = "Option::deserialize")]
    pub outcome: Option<String>,
    #[serde(deserialize_with = "Option::deserialize")]
    pub ended: Option<Ended>,
    pub started_by: String,
    pub started_at: String,
    pub updated_at: String,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Ended {
    pub by: String,
    #[serde(deserialize_with = "Option::deserialize")]
    pub note: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Step {
    pub id: String,
    pub kind: String,
    /// `None` if the run has not reached it.
    #[serde(deserialize_with = "Option::deserialize")]
    pub state: Option<String>,
    pub due: Option<String>,
    #[serde(default)]
    pub overdue: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkItem {
    pub id: String,
    pub step_id: String,
    /// That of its step.
    pub kind: String,
    /// As its author wrote it. Show what it allows from [`Allowed`](super::allowed::Allowed).
    #[serde(deserialize_with = "text_of_author")]
    pub text: String,
    /// The declarations of its fields.
    #[serde(deserialize_with = "exact_object")]
    pub output: Object,
    /// The required kinds.
    #[serde(deserialize_with = "Option::deserialize")]
    pub evidence: Option<Vec<String>>,
    /// `None` if there is no choice.
    #[serde(deserialize_with = "Option::deserialize")]
    pub next: Option<Vec<Route>>,
    pub assigned_to: AssignedTo,
    pub snapshot: String,
    #[serde(deserialize_with = "Option::deserialize")]
    pub due: Option<String>,
    #[serde(deserialize_with = "Option::deserialize")]
    pub escalation: Option<Escalation>,
    #[serde(deserialize_with = "Option::deserialize")]
    pub handoff: Option<Handoff>,
    pub decide: Decide,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Route {
    pub to: String,
    pub when: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Note {
    pub note: String,
    pub by: String,
    pub at: String,
}

/// Why an agent or a check gave a step to people.
#[derive(Clone, Debug, Deserialize)]
pub struct Escalation {
    pub note: String,
    pub by: String,
    pub at: String,
    #[serde(default, deserialize_with = "super::shared")]
    pub check: Option<Verdict>,
    /// The work that the check was unsure about.
    #[serde(default, deserialize_with = "super::shared")]
    pub candidate: Option<Record>,
}

/// What earlier tries left for the next one.
#[derive(Clone, Debug, Deserialize)]
pub struct Handoff {
    pub progress: Option<String>,
    pub returned: Option<Note>,
    #[serde(default)]
    pub issues: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Decide {
    pub decisions: Vec<String>,
}

impl RunView {
    /// The signed URLs of the files that the run data and the open work items cite, by file id.
    pub fn file_urls(&self) -> BTreeMap<&str, &str> {
        let records = self.data.all_records().map(|(_, record)| record);
        let candidates = self.work_items.iter().filter_map(WorkItem::candidate);
        let cited = records.chain(candidates).flat_map(Record::evidence);
        let inputs = self.input_files.values().map(|file| (file.id.as_str(), file.url.as_str()));
        cited.filter_map(|item| Some((item.reference.as_str(), item.url.as_deref()?))).chain(inputs).collect()
    }

    /// `None` if it is not open.
    pub fn work_item(&self, id: &str) -> Option<&WorkItem> {
        self.work_items.iter().find(|item| item.id == id)
    }
}

impl Run {
    pub fn has_ended(&self) -> bool {
        matches!(&*self.state, "ended" | "cancelled")
    }
}

impl WorkItem {
    /// Whether evidence of this kind is required.
    pub fn needs(&self, kind: &str) -> bool {
        self.evidence.iter().flatten().any(|needed| needed == kind)
    }

    pub fn is_escalated(&self) -> bool {
        self.escalation.is_some()
    }

    /// What the reader can answer. `offers` are those of the run's view, which a node of 0.4.0 lacks.
    pub fn offer(&self, offers: &BTreeMap<String, Offer>) -> Offer {
        offers.get(&self.id).cloned().unwrap_or_else(|| {
            let escalation = self.escalation.as_ref().filter(|it| it.by == "server" && it.candidate.is_none());
            offers::of_earlier_release(&self.decide.decisions, escalation.map(|it| it.note.as_str()))
        })
    }

    /// The work that a check was unsure about.
    pub fn candidate(&self) -> Option<&Record> {
        self.escalation.as_ref()?.candidate.as_ref()
    }

    /// The group or the person that may decide.
    pub fn assignee(&self) -> Option<&str> {
        self.assigned_to.group.as_deref().or(self.assigned_to.person.as_deref())
    }
}

fn text_of_author<'de, D: Deserializer<'de>>(json: D) -> Result<String, D::Error> {
    let mut text = String::deserialize(json)?;
    text.truncate(without_allowed(&text).len());
    Ok(text)
}
