//! The story in the order in which a decision needs it.

use super::{Act, Entry, Fact, Story};
use crate::sentence::title;

/// Each entry but the start is in exactly one list, latest first.
#[derive(Debug, Default)]
pub struct Briefing<'a> {
    /// What has happened at the open step, and the last rejection unless an approval has settled it.
    pub causes: Vec<&'a Entry>,
    /// Those that count now.
    pub results: Vec<&'a Entry>,
    pub decisions: Vec<&'a Entry>,
    pub others: Vec<&'a Entry>,
}

impl Story {
    /// For the open work item of this step.
    pub fn briefing(&self, step: &str) -> Briefing<'_> {
        let mut briefing = Briefing::default();
        let mut is_open_attempt = true;
        let mut has_rejection = false;
        for entry in self.entries.iter().rev().filter(|entry| entry.act != Act::Started) {
            let is_here = entry.step.as_deref() == Some(step);
            is_open_attempt &= !(is_here && entry.act.completes_step());
            let is_open_rejection = entry.act == Act::Rejected
                && !has_rejection
                && !briefing.decisions.iter().any(|later| later.step == entry.step);
            has_rejection |= is_open_rejection;
            let list = if is_open_rejection || (is_here && is_open_attempt && entry.act != Act::Overdue) {
                &mut briefing.causes
            } else if matches!(entry.act, Act::Approved | Act::Rejected) {
                &mut briefing.decisions
            } else if entry.act == Act::Done && !entry.is_superseded && entry.by.is_some() {
                &mut briefing.results
            } else {
                &mut briefing.others
            };
            list.push(entry);
        }
        briefing
    }
}

impl Briefing<'_> {
    /// A line for each question that a present result has not passed, and for each other warning about one.
    pub fn warnings(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for entry in &self.results {
            let step = title(entry.step.as_deref().unwrap_or_default());
            // Earlier checks of a try are about work that was refused.
            if let Some(Fact::Check(check)) = entry.facts.iter().rfind(|fact| matches!(fact, Fact::Check(_))) {
                for question in check.questions.iter().filter(|question| question.result != "pass") {
                    lines.push(format!("{step}: check {}. {}", question.result_text().to_lowercase(), question.ask));
                }
                lines.extend(check.questions.is_empty().then(|| format!("{step}: check not answered.")));
            }
            for fact in &entry.facts {
                if let Fact::Warning { label, text } = fact {
                    lines.push(format!("{step}: {}. {text}", label.to_lowercase()));
                }
            }
        }
        lines
    }
}
