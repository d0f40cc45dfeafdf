//! The places in a run's journal that a view of its actions needs, so that it reads no other rows.

use std::collections::BTreeMap;

use agentprocess::StepIndex;
use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_proto::RunId;
use quorate_proto::codec::{self, Named};
use quorate_proto::tools::ToolCall;
use serde::{Deserialize, Serialize};

use crate::replay;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Amendment, Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::Pointer;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

const DEFINITIONS_MAX: usize = 100;
/// Maximum number of refusals that are kept here. The timeline has the later ones.
const REFUSALS_MAX: usize = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Context {
    /// The journal position of each tool's definition, by tool.
    definitions: BTreeMap<String, Pointer>,
    /// Each is the place of a [`ToolEvent::Explained`].
    refusals: Vec<Pointer>,
    /// Each with the position of its approval.
    pub(crate) amendments: Vec<(u32, Pointer)>,
    /// The corrected actions that are in a draft in place of the agent's proposal, each with the number of that proposal.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) stand_ins: BTreeMap<u32, u32>,
}

pub(crate) struct RecordedAmendment {
    pub(crate) approval: StepIndex,
    pub(crate) revision: u64,
    pub(crate) by: String,
    pub(crate) at: Timestamp,
    pub(crate) amendment: Amendment,
}

impl Context {
    pub(crate) fn of(facts: Facts<'_>) -> Result<Self, Fatal> {
        Ok(facts.row(&Key::ActionContext { run: facts.head.run })?.map_or_default(|Named(context)| context))
    }

    pub(crate) fn stored(store: &dyn Read, run: RunId) -> Result<Self, Fatal> {
        Ok(read::row(store, &Key::ActionContext { run })?.map_or_default(|Named(context)| context))
    }

    pub(crate) fn store(&self, change: &mut Change) {
        change.rows.put(&Key::ActionContext { run: change.head.run }, codec::encode(&Named(self)));
    }

    /// The first definition stays. Otherwise a proposer could show people one, and the maker another.
    pub(crate) fn takes_definition(store: &dyn Read, run: RunId, tool: &str) -> Result<bool, Fatal> {
        let known = Self::stored(store, run)?.definitions;
        let has_room = known.len() < DEFINITIONS_MAX && !known.contains_key(tool);
        Ok(has_room && replay::TOOL_DEFINITIONS.applies(store)?)
    }

    pub(crate) fn has_definition(&self, tool: &str) -> bool {
        self.definitions.contains_key(tool)
    }

    pub(crate) fn definition(&self, journal: &Journal, tool: &str) -> Result<Option<Object>, Fatal> {
        let Some(place) = self.definitions.get(tool) else { return Ok(None) };
        let ToolEvent::Described { definition, .. } = event_at(journal, *place)? else { return Err(lost()) };
        Ok(Some(definition))
    }

    /// Returns the definition of each tool, as of the head's revision.
    pub(crate) fn definitions(&self, facts: Facts<'_>) -> Result<Object, Fatal> {
        let mut all = Object::new();
        for (tool, _) in self.definitions.iter().filter(|(_, place)| place.revision <= facts.head.revision) {
            all.set(tool.as_str(), self.definition(facts.journal, tool)?);
        }
        Ok(all)
    }

    /// The first refused calls, each with its objection.
    pub(crate) fn refusals(&self, journal: &Journal) -> Result<Vec<(ToolCall, Object)>, Fatal> {
        let read = |place: &Pointer| {
            let refused = event_at(journal, Pointer { index: 0, ..*place })?;
            let ToolEvent::Refused { call, .. } = refused else { return Err(lost()) };
            let ToolEvent::Explained { objection } = event_at(journal, *place)? else { return Err(lost()) };
            Ok((call, objection))
        };
        self.refusals.iter().map(read).collect()
    }

    /// Returns the run's amendments, as of the head's revision.
    pub(crate) fn recorded_amendments(&self, facts: Facts<'_>) -> Result<Vec<RecordedAmendment>, Fatal> {
        let read = |(approval, place): &(u32, Pointer)| {
            let ToolEvent::Amended(amendment) = event_at(facts.journal, *place)? else { return Err(lost()) };
            facts.journal.with_row(place.revision, |row| RecordedAmendment {
                approval: *approval as StepIndex,
                revision: place.revision,
                by: row.by.clone(),
                at: row.at,
                amendment,
            })
        };
        self.amendments.iter().filter(|(_, place)| place.revision <= facts.head.revision).map(read).collect()
    }

    pub(crate) fn is_amended_in(&self, approval: StepIndex) -> bool {
        self.amendments.iter().any(|(step, _)| *step as StepIndex == approval)
    }
}

/// Adds the definitions and refusals of a change.
pub(crate) fn update(change: &mut Change) -> Result<(), Fatal> {
    let Some((revision, row)) = &change.journal.pending else { return Ok(()) };
    let mut added = Context::default();
    for (index, event) in (0..).zip(&row.events) {
        let Event::Tool { event, .. } = event else { continue };
        let place = Pointer { revision: *revision, index };
        if let ToolEvent::Described { tool, .. } = &**event {
            added.definitions.insert(tool.clone(), place);
        } else if let ToolEvent::Explained { .. } = **event {
            added.refusals.push(place);
        }
    }
    if added != Context::default() {
        let mut context = Context::of(Facts::of(change))?;
        context.definitions.extend(added.definitions);
        context.refusals.extend(added.refusals);
        context.refusals.truncate(REFUSALS_MAX);
        context.store(change);
    }
    Ok(())
}

fn event_at(journal: &Journal, place: Pointer) -> Result<ToolEvent, Fatal> {
    journal.find(place, |event, _| if let Event::Tool { event, .. } = event { Some((**event).clone()) } else { None })
}

fn lost() -> Fatal {
    Fatal("the context of a run's actions points at another event".to_owned())
}
