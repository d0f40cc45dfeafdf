//! Why a step goes to people after a restore.

use quorate_proto::question::Question;
use serde::{Deserialize, Serialize};

use crate::replay::questions::notes;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// The doubt's kind and facts, in the frozen form of feature level 4.
    pub note: String,
    /// Whether a person has got the question. An answer to an earlier escalation does not end the doubt.
    pub is_shown: bool,
}

impl Doubt {
    /// The most important facts come first.
    pub(super) fn new<'a>(needs_check: bool, facts: impl IntoIterator<Item = &'a str>) -> Self {
        Self { note: notes::doubt(needs_check, facts), is_shown: false }
    }

    pub(crate) fn needs_check(&self) -> bool {
        notes::doubt_needs_check(&self.note)
    }

    pub(super) fn facts(&self) -> impl Iterator<Item = &str> {
        notes::doubt_facts(&self.note)
    }

    pub(super) fn question(&self) -> Question {
        notes::read(&self.note)
    }

    /// Merges two doubts about one step, such as after a second restore.
    pub(super) fn and(&self, other: &Self) -> Self {
        let both = match (self.needs_check(), other.needs_check()) {
            (true, false) => return self.clone(),
            (false, true) => Self::new(true, other.facts().chain(self.facts())),
            (needs_check, _) => Self::new(needs_check, self.facts().chain(other.facts())),
        };
        if both.note == self.note { self.clone() } else { both }
    }
}
