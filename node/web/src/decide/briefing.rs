//! What a decision depends on: the story of the run, with the latest results first.

use quorate_model::story::{self, Act, Story};
use quorate_statemachine::shard::change::SERVER;

use super::changes::{StepChanges, since_last_look};
use super::files::texts;
use crate::Web;
use crate::item::run::{Item, Run};
use crate::story::{Entry, Reader};

/// The briefing on a decision page, with the lists of [`story::Briefing`].
pub(super) struct Briefing {
    pub(super) warnings: Vec<String>,
    pub(super) causes: Vec<Entry>,
    /// The changes of steps, with a label that says since when.
    pub(super) changed: Option<(&'static str, Vec<StepChanges>)>,
    pub(super) results: Vec<Entry>,
    pub(super) decisions: Vec<Entry>,
    pub(super) comments: Vec<Entry>,
    pub(super) others: Vec<Entry>,
    pub(super) is_complete: bool,
}

impl Briefing {
    /// `person` is the identity id of the visitor.
    pub(super) async fn new(
        web: &Web,
        reader: &Reader<'_>,
        (run, item): (&Run, &Item),
        story: &Story,
        person: &str,
    ) -> Self {
        let mut parts = story.briefing(&item.view.step_id);
        let mut warnings = parts.warnings();
        // The server can stop a step during a call of its agent. Its note is a fact, and not the agent's claim.
        if let Some(escalation) = item.view.escalation.as_ref().filter(|escalation| escalation.by == SERVER) {
            let is_in_call = |entry: &mut &story::Entry| {
                matches!(entry.act, Act::Escalated) && entry.is_by_agent() && entry.at == escalation.at
            };
            if parts.causes.extract_if(.., is_in_call).count() > 0 {
                warnings.splice(0..0, escalation.note.lines().map(str::to_owned));
            }
        }
        let mut files = Vec::new();
        for entry in [&parts.causes[..], &parts.results].concat() {
            files.extend(entry.evidence().map(|item| item.reference.clone()));
        }
        let mut texts = texts(web, run, &files, reader.files).await.into_iter().collect();
        let mut with_previews = |entries: &[&story::Entry]| {
            entries.iter().map(|entry| reader.brief(entry).with_previews(&mut texts)).collect()
        };
        Self {
            warnings,
            causes: with_previews(&parts.causes),
            changed: since_last_look(reader, person),
            results: with_previews(&parts.results),
            decisions: parts.decisions.iter().map(|entry| reader.brief(entry)).collect(),
            comments: parts.comments.iter().map(|entry| reader.brief(entry)).collect(),
            others: parts.others.iter().map(|entry| reader.brief(entry)).collect(),
            is_complete: story.is_complete,
        }
    }
}
