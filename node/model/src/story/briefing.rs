//! The story in the order in which a decision needs it.

use super::build::REFUSED_CALL;
use super::{Act, Entry, Fact, Story};

/// Each entry but the start is in exactly one list, latest first unless it says otherwise.
#[derive(Debug, Default)]
pub struct Briefing<'a> {
    /// What has happened at the open step, and the last rejection unless an approval has settled it.
    pub causes: Vec<&'a Entry>,
    /// The step results that currently count.
    pub results: Vec<&'a Entry>,
    pub decisions: Vec<&'a Entry>,
    /// The comments, oldest first.
    pub comments: Vec<&'a Entry>,
    pub others: Vec<&'a Entry>,
}

impl Story {
    /// Builds the briefing for the open work item of this step.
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
            // The actions themselves show their amendments.
            let is_cause = !matches!(entry.act, Act::Overdue | Act::ActionCorrected | Act::ActionsLeftOut);
            let list = if is_open_rejection || (is_here && is_open_attempt && is_cause) {
                &mut briefing.causes
            } else if matches!(entry.act, Act::Approved | Act::Rejected) {
                &mut briefing.decisions
            } else if entry.act == Act::Done && !entry.is_superseded && entry.by.is_some() {
                &mut briefing.results
            } else if entry.act.is_comment() {
                &mut briefing.comments
            } else {
                &mut briefing.others
            };
            list.push(entry);
        }
        briefing.comments.reverse();
        briefing
    }

    pub fn has_refused_call(&self) -> bool {
        self.refused_calls().next().is_some()
    }

    /// Each call with the reason for its refusal, oldest first.
    pub fn refused_calls(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().flat_map(|entry| &entry.facts).filter_map(|fact| {
            let Fact::Warning { label: REFUSED_CALL, text } = fact else { return None };
            Some(text.as_str())
        })
    }

    /// Why the approval of this step needs its own page, and must not be one of several.
    pub fn needs_own_page(&self, step: &str) -> Option<String> {
        if self.has_refused_call() {
            Some("A tool call was refused.".to_owned())
        } else if let Some(warning) = self.briefing(step).warnings().into_iter().next() {
            Some(warning)
        } else if self.entries.iter().any(|entry| entry.act == Act::Rejected) {
            Some("Its data have changed after a rejection.".to_owned())
        } else if self.entries.iter().any(|entry| matches!(entry.act, Act::ActionCorrected | Act::ActionsLeftOut)) {
            Some("A person has changed its actions.".to_owned())
        } else {
            (!self.is_complete).then(|| "Its story is too long to check here.".to_owned())
        }
    }
}

impl Briefing<'_> {
    /// A line for each question that a present result has not passed, and for each other warning about one.
    pub fn warnings(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for entry in &self.results {
            let step = entry.step_title.as_deref().unwrap_or_default();
            // Earlier checks of a try are about work that was refused.
            if let Some(Fact::Check(check)) = entry.facts.iter().rfind(|fact| matches!(fact, Fact::Check(_))) {
                for question in check.questions.iter().filter(|question| question.result != "pass") {
                    lines.push(format!("{}: {} ({step})", question.result_text(), as_clause(&question.ask)));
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

/// Other first words keep their case, since they may be names or German nouns.
fn as_clause(sentence: &str) -> String {
    match sentence.split_once(' ') {
        Some((first @ ("Each" | "Every" | "All" | "The" | "No"), rest)) => format!("{} {rest}", first.to_lowercase()),
        Some(_) | None => sentence.to_owned(),
    }
}
