//! The story of a run: each try, holder, report, value, verdict, route, reason and hand-over, in order.
//!
//! The decision page, the run's page, its print, `runs show` and `work show` all show a [`Story`]. They choose the layout, and
//! never the facts. An [`Entry`] is one act, such as a decision, or one claim from its start to its end:
//!
//! ```text
//! Pay: not completed in time by agent-1
//!   Claimed: 6 October 2026, 11:00 UTC+2
//!   Progress, 6 October 2026, 11:02 UTC+2: Transfer 4711 is sent
//! ```

mod actions;
mod briefing;
mod build;
mod calls;
mod entry;

use crate::view::shown::AnyFormat;
use crate::view::{Change, RunView};

pub use briefing::Briefing;
pub use entry::{Act, Actor, Entry, Fact, LineKind};

/// A short story keeps this many of the latest tries without a result, and of the latest progress notes, reads and refused
/// calls of each try. It keeps each call that may have written.
const SHORT_MAX: usize = 10;

#[derive(Clone, Debug)]
pub struct Story {
    /// The entries, oldest first.
    pub entries: Vec<Entry>,
    /// Whether it has all that happened so far. If not, tell the reader.
    pub is_complete: bool,
}

/// How a page or command writes people and times.
#[derive(Clone, Copy)]
pub struct Wording<'a> {
    /// Returns the display name for an identity id, an address or a group.
    pub name: &'a dyn Fn(&str) -> String,
    pub time: AnyFormat<'a>,
}

impl Story {
    /// `changes` are the latest ones of the run. If they do not reach back to its start, the results, decisions and open
    /// escalations before them come from `view`. So a long journal never hides what a decision depends on.
    pub fn new(view: &RunView, changes: &[Change], wording: Wording<'_>) -> Self {
        let mut story = Self::of_part(changes, wording);
        story.is_complete = story.entries.iter().any(|entry| entry.act == Act::Started);
        if !story.is_complete {
            let mut earlier = build::from_view(view, wording);
            for told in &story.entries {
                let is_same = |old: &Entry| told.at == old.at && told.step == old.step && told.act == old.act;
                if let Some(position) = earlier.iter().rposition(is_same) {
                    earlier.remove(position);
                }
            }
            story.entries.splice(0..0, earlier);
        }
        story
    }

    /// Builds an incomplete story from only these changes.
    pub fn of_part(changes: &[Change], wording: Wording<'_>) -> Self {
        Self { entries: build::from_journal(changes, wording), is_complete: false }
    }

    /// Keeps a screen readable after hundreds of tries.
    pub fn shorten(&mut self) {
        self.is_complete &= keep_latest(&mut self.entries, |entry| entry.act.is_unfinished_try() && !entry.has_call());
        for entry in &mut self.entries {
            self.is_complete &= keep_latest(&mut entry.facts, |fact| matches!(fact, Fact::Said { .. }));
            for limited in [
                build::READ,
                build::REFUSED_CALL,
                build::ATTEMPTED,
                build::REPEATED_CALL,
                build::RECEIPT,
                actions::WITHDRAWN,
            ] {
                let is_limited = |fact: &Fact| matches!(fact, Fact::Line { label, .. } | Fact::Warning { label, .. } if *label == limited);
                self.is_complete &= keep_latest(&mut entry.facts, is_limited);
            }
        }
    }
}

/// Returns whether all items were kept.
fn keep_latest<T>(items: &mut Vec<T>, is_limited: impl Fn(&T) -> bool) -> bool {
    let excess = items.iter().filter(|item| is_limited(item)).count().saturating_sub(SHORT_MAX);
    let mut dropped = 0;
    items.retain(|item| {
        let is_dropped = dropped < excess && is_limited(item);
        dropped += usize::from(is_dropped);
        !is_dropped
    });
    excess == 0
}
