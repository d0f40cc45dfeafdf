//! What people call a process and its parts.

use std::collections::BTreeMap;

pub use agentprocess::names::{capital, title, words};
use agentprocess::{Process, StepKind, map};
use serde::{Deserialize, Serialize};

/// What has no title here gets one from its name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Titles {
    pub process: Option<String>,
    pub steps: BTreeMap<String, String>,
    pub roles: BTreeMap<String, String>,
    /// The titles of fields by name, for inputs, outputs and the columns of lists alike.
    pub fields: BTreeMap<String, String>,
    /// The currency or unit of a number, by the name of its field.
    pub units: BTreeMap<String, String>,
}

pub static NO_TITLES: Titles = Titles {
    process: None,
    steps: BTreeMap::new(),
    roles: BTreeMap::new(),
    fields: BTreeMap::new(),
    units: BTreeMap::new(),
};

impl Titles {
    pub fn process(&self, name: &str) -> String {
        self.process.clone().unwrap_or_else(|| title(name))
    }

    pub fn step(&self, id: &str) -> String {
        self.steps.get(id).cloned().unwrap_or_else(|| title(id))
    }

    pub fn role(&self, name: &str) -> String {
        self.roles.get(name).cloned().unwrap_or_else(|| title(name))
    }

    pub fn field(&self, name: &str) -> String {
        self.fields.get(name).cloned().unwrap_or_else(|| title(name))
    }

    /// The outcome of the finish step `id`.
    pub fn finish<'a>(&'a self, id: &str, outcome: &'a str) -> &'a str {
        self.steps.get(id).map_or(outcome, String::as_str)
    }

    /// The outcome of a run. It keeps its name if several finish steps have it, and their titles differ.
    pub fn outcome<'a>(&'a self, process: Option<&Process>, outcome: &'a str) -> &'a str {
        let steps = process.into_iter().flat_map(|process| &process.steps);
        let ends = steps.filter(|step| matches!(&step.kind, StepKind::Finish { outcome: own } if own == outcome));
        let mut titles = ends.map(|step| self.finish(&step.id, outcome));
        titles.next().filter(|first| titles.all(|other| other == *first)).unwrap_or(outcome)
    }

    pub fn for_map(&self) -> map::Titles {
        map::Titles { steps: self.steps.clone(), roles: self.roles.clone(), fields: self.fields.clone() }
    }

    pub fn is_empty(&self) -> bool {
        *self == NO_TITLES
    }
}
