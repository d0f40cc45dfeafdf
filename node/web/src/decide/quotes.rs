//! What agents and people have said about proposed actions. It leaves the story, so that the page has each text once.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_model::sentence::capital;
use quorate_model::story::{Act, Entry, Fact, Story};
use quorate_model::view::Actions;

use super::approval::Approval;
use crate::visitor::Visitor;

pub(super) struct Quote {
    pub(super) heading: &'static str,
    pub(super) caption: String,
    pub(super) text: String,
    pub(super) is_markdown: bool,
    pub(super) by: String,
    pub(super) is_by_agent: bool,
}

impl Quote {
    pub(super) fn claim(text: String, by: String) -> Self {
        let caption = "Not checked".to_owned();
        Self { heading: "The agent’s claim", caption, text, is_markdown: false, by, is_by_agent: true }
    }
}

#[derive(Default)]
pub(super) struct AgentStatements {
    pub(super) quotes: Vec<Quote>,
    /// The warning about refused calls.
    pub(super) refusals: Option<String>,
}

pub(super) fn take(story: &mut Story, approval: &Approval, visitor: &Visitor) -> AgentStatements {
    let refusals = approval.allows.as_ref().and_then(|calls| take_refusals(story, &calls.allowed.attempts));
    let mut quotes = take_rejections(story, visitor);
    quotes.extend(take_claims(story, &approval.actions));
    AgentStatements { quotes, refusals }
}

/// The notes of rejections, latest first.
fn take_rejections(story: &mut Story, visitor: &Visitor) -> Vec<Quote> {
    let rejections: Vec<_> = story.entries.extract_if(.., |entry| entry.act == Act::Rejected).collect();
    let quote = |mut entry: Entry| {
        let text = take_words(&mut entry);
        let by = entry.by?;
        Some(Quote {
            heading: if by.id == visitor.caller.id { "You asked" } else { "Sent back" },
            caption: capital(&visitor.clock.moment(Timestamp::parse(&entry.at)?).text),
            text,
            is_markdown: false,
            by: by.name,
            is_by_agent: false,
        })
    };
    rejections.into_iter().rev().filter_map(quote).collect()
}

/// What the proposers have said. Their output, evidence, checks and warnings stay in the story.
fn take_claims(story: &mut Story, actions: &Actions) -> Vec<Quote> {
    let proposers: BTreeSet<_> = actions.actions.iter().map(|action| &action.proposed_in).collect();
    let mut claims = Vec::new();
    story.entries.retain_mut(|entry| {
        let has_proposed = entry.step.as_ref().is_some_and(|step| proposers.contains(step));
        if !has_proposed || entry.act != Act::Done || entry.is_superseded || !entry.is_by_agent() {
            return true;
        }
        let text = take_words(entry);
        let by = entry.by.as_ref().filter(|_| !text.is_empty());
        claims.extend(by.map(|by| Quote { is_markdown: true, ..Quote::claim(text, by.name.clone()) }));
        entry.facts.iter().any(|fact| !matches!(fact, Fact::Line { .. } | Fact::Hash { .. }))
    });
    claims
}

/// Replaces the refused calls of the story with `attempts`, which tell the first of them.
fn take_refusals(story: &mut Story, attempts: &[String]) -> Option<String> {
    let first = attempts.first()?;
    let refused: Vec<_> = story.refused_calls().map(str::to_owned).collect();
    for entry in &mut story.entries {
        entry.facts.retain(|fact| !matches!(fact, Fact::Warning { text, .. } if refused.contains(text)));
    }
    if refused.len() > attempts.len() {
        return Some(format!("{first} The run’s timeline has several more refused calls."));
    }
    Some(attempts.join(" "))
}

fn take_words(entry: &mut Entry) -> String {
    let said = entry.facts.extract_if(.., |fact| matches!(fact, Fact::Said { .. }));
    let texts = said.filter_map(|fact| if let Fact::Said { text, .. } = fact { Some(text) } else { None });
    texts.collect::<Vec<_>>().join("\n\n")
}
