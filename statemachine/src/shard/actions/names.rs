//! Finds the name of an id in a tool's recorded answers, or in run data. An id with two different names gets none.

use std::collections::BTreeMap;

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::places;
use quorate_proto::condition::at;
use quorate_proto::showing::NameSource;
use quorate_proto::tools::{CallOutcome, ToolCall};
use quorate_views::actions::Name;

use crate::shard::run::data;
use crate::shard::run::event::{Event, Record, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

const DEPTH_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 200;

/// The names of each id, and when each name was recorded.
type Directory = BTreeMap<String, BTreeMap<String, Timestamp>>;

/// Looks up readable names for argument values, and reads each source once.
pub(super) struct Names {
    /// Later answers do not change what a work item shows.
    until: u64,
    known: BTreeMap<NameSource, Directory>,
}

impl Names {
    pub(super) fn until(revision: u64) -> Self {
        Self { until: revision, known: BTreeMap::new() }
    }

    /// Returns the readable names of a call's arguments, by pointer.
    pub(super) fn of_call(
        &mut self,
        facts: Facts<'_>,
        rule: &ActionRule,
        arguments: &Value,
    ) -> Result<BTreeMap<String, Name>, Fatal> {
        let mut found = BTreeMap::new();
        for (pattern, source) in rule.show.iter().filter_map(|(pattern, show)| Some((pattern, show.name.as_ref()?))) {
            if !self.known.contains_key(source) {
                self.known.insert(source.clone(), directory(facts, source, self.until)?);
            }
            for place in places(arguments, pattern) {
                let names = at(arguments, &place).and_then(id_text).and_then(|id| self.known[source].get(id));
                if let Some((text, at)) = names.filter(|names| names.len() == 1).and_then(BTreeMap::first_key_value) {
                    found.insert(place, Name { text: text.clone(), from: source.from.clone(), at: at.to_string() });
                }
            }
        }
        Ok(found)
    }
}

fn directory(facts: Facts<'_>, source: &NameSource, until: u64) -> Result<Directory, Fatal> {
    let mut directory = Directory::new();
    if source.from == "inputs" {
        add(&mut directory, source, &data::inputs(facts.journal)?.into(), facts.head.started_at);
        return Ok(directory);
    }
    for revision in 1..=until {
        facts.journal.with_row(revision, |row| {
            for value in row.events.iter().filter_map(|event| content(facts, &source.from, event)) {
                add(&mut directory, source, &value, row.at);
            }
        })?;
    }
    Ok(directory)
}

fn content(facts: Facts<'_>, from: &str, event: &Event) -> Option<Value> {
    if let Event::Completed { step, record: Record::Work(work), .. } = event {
        let is_source = from.strip_prefix("steps.") == Some(&facts.process.steps[*step as usize].id);
        return is_source.then(|| work.output.clone().into());
    }
    let Event::Tool { event, .. } = event else { return None };
    let (ToolEvent::Read { call: ToolCall { tool, .. }, result } | ToolEvent::Ended { tool, result, .. }) = &**event
    else {
        return None;
    };
    let is_answer = tool == from && result.outcome == CallOutcome::Done;
    is_answer.then(|| json::parse(result.text.as_bytes(), DEPTH_MAX).ok()).flatten()
}

fn add(directory: &mut Directory, source: &NameSource, value: &Value, at: Timestamp) {
    let fields = value.as_object();
    if let Some(id) = fields.and_then(|fields| id_text(fields.get(&source.id)?))
        && let Some(name) = fields.and_then(|fields| fields.get(&source.text)?.as_str())
        && (1..=NAME_BYTES_MAX).contains(&name.len())
    {
        directory.entry(id.to_owned()).or_default().insert(name.to_owned(), at);
    }
    let values = fields.into_iter().flat_map(Object::iter).map(|(_, value)| value);
    for inner in values.chain(value.as_array().unwrap_or_default()) {
        add(directory, source, inner, at);
    }
}

fn id_text(value: &Value) -> Option<&str> {
    value.as_str().or_else(|| Some(value.as_number()?.as_str()))
}
