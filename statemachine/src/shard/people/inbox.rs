//! The inbox of a person. Its cost depends on the items that it returns, not on the number of runs: an index has the open items
//! of each assignee in the order of their due times.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use agentprocess::{Process, Step};
use quorate_proto::{CallerKind, Inbox, InboxEscalation, InboxItem, InboxQuery, WorkItemId, WorkKey};

use super::decidable;
use super::subject::{shorten, subject};
use crate::shard::lists::scalar_inputs::scalar_inputs;
use crate::shard::lists::search_terms::{fold, folded_inputs};
use crate::shard::lists::{call_terms, list};
use crate::shard::questions::note;
use crate::shard::run::event::Event;
use crate::shard::run::head::{Assigned, Head, Pointer};
use crate::shard::run::journal::Journal;
use crate::shard::steps::work;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::inbox_range;
use crate::shard::storage::read;
use crate::shard::tools::masking::Secrets;
use crate::store::{Fatal, Read, Row};

/// How many items of one assignee are counted and searched at most.
const ITEMS_MAX: usize = 1000;
/// Maximum number of bytes read, including large inputs and notes. The answer then has the items found so far.
const BYTES_MAX: u64 = 16 << 20;
/// Length of a note, in characters.
const NOTE_LENGTH_MAX: usize = 200;

/// The most urgent work items that the caller may decide.
pub fn inbox(store: &dyn Read, definitions: &Definitions, query: &InboxQuery) -> Result<Inbox, Fatal> {
    let mut inbox = Inbox::default();
    let places = places(store, definitions, query)?;
    for (_, place) in &places {
        inbox.open += 1;
        inbox.new += u64::from(place.since > query.seen);
        inbox.latest = inbox.latest.max(place.since);
    }
    let (words, metered) = (fold(&query.search), MeteredRead { store, bytes: Cell::new(0) });
    let words: Vec<_> = words.split_whitespace().collect();
    for (_, place) in places {
        if inbox.items.len() == query.limit || metered.bytes.get() > BYTES_MAX {
            break;
        }
        inbox.items.extend(item(&metered, definitions, place, &words)?);
    }
    Ok(inbox)
}

fn places(
    store: &dyn Read,
    definitions: &Definitions,
    query: &InboxQuery,
) -> Result<BTreeSet<(Timestamp, WorkKey)>, Fatal> {
    let mut places = BTreeSet::new();
    if query.caller.kind != CallerKind::Human {
        return Ok(places);
    }
    for assigned in work::assigned_to(&query.caller) {
        let list = inbox_range(&query.caller.org, &assigned);
        for (key, _) in decidable::scan(store, definitions, &query.caller, list, ITEMS_MAX)?.rows {
            let Some(Key::Inbox { due, place, .. }) = Key::decode(&key) else {
                return Err(Fatal("an inbox row without an inbox key".to_owned()));
            };
            places.insert((due, place));
        }
    }
    Ok(places)
}

/// Reads an inbox item, or returns `None` if it lacks a searched word.
fn item(
    store: &MeteredRead,
    definitions: &Definitions,
    place: WorkKey,
    words: &[&str],
) -> Result<Option<InboxItem>, Fatal> {
    let no_item = || Fatal(format!("run {}: an inbox row without its work item", place.run));
    let head = read::any_head(store, place.run)?.ok_or_else(no_item)?;
    // The definition of a version is read once for many items.
    let definition = definitions.of(store.store, &head)?;
    let (process, position) = (&definition.process, place.position as usize);
    let (step, state) = process.steps.get(position).zip(head.steps.get(position)).ok_or_else(no_item)?;
    let open = state.item.as_ref().ok_or_else(no_item)?;
    let journal = Journal::new(store, place.run);
    let inputs =
        if words.is_empty() { scalar_inputs(store, process, place.run)? } else { list::run_inputs(store, place.run)? };
    if !words.is_empty() {
        let text = searched_text(&head, process, step, &inputs);
        if !call_terms::has_all(store, head.run, words.iter().copied().filter(|word| !text.contains(word)))? {
            return Ok(None);
        }
    }
    Ok(Some(InboxItem {
        id: WorkItemId { run: head.run, number: open.number },
        process: head.process.clone(),
        version: head.version,
        step: step.id.clone(),
        subject: subject(process, &inputs),
        since: open.opened,
        due: state.due,
        group: if let Assigned::Group(group) = &open.assigned { Some(group.clone()) } else { None },
        escalation: open
            .escalation
            .map(|place| escalation(&journal, place, &Secrets::of_run(store, head.run)?))
            .transpose()?,
        is_again: state.current.is_some() || !state.history.is_empty(),
        is_test: head.test,
    }))
}

/// Returns the case-folded text in which a search looks for an item.
fn searched_text(head: &Head, process: &Process, step: &Step, inputs: &Object) -> String {
    // A name such as “Invoice 17” begins with that of its field.
    let field = subject(process, inputs).map_or_default(|(field, _)| field);
    let requester = if let Some(Assigned::Person(address)) = &head.initiator { address.as_str() } else { "" };
    fold(&format!("{}\n{}\n{field}\n{requester}\n", process.name, step.id)) + &folded_inputs(inputs)
}

fn escalation(journal: &Journal, place: Pointer, secrets: &Secrets) -> Result<InboxEscalation, Fatal> {
    let (note, by_check) = journal.find(place, |event, _| {
        if let Event::Escalated { note, .. } = event {
            return Some((note.clone(), false));
        }
        if let Event::Asked { question, .. } = event {
            return Some((note::of(&question.0), false));
        }
        if let Event::CheckEscalated(check) = event { Some((check.issues.join("; "), true)) } else { None }
    })?;
    let note = secrets.without_echoes(&note).split_whitespace().collect::<Vec<_>>().join(" ");
    Ok(InboxEscalation { note: shorten(&note, NOTE_LENGTH_MAX), by_check })
}

/// Counts the bytes that are read.
struct MeteredRead<'a> {
    store: &'a dyn Read,
    bytes: Cell<u64>,
}

impl Read for MeteredRead<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        let value = self.store.get(key)?;
        self.bytes.set(self.bytes.get() + value.as_ref().map_or(0, |value| value.len() as u64));
        Ok(value)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        let rows = self.store.scan(range, reverse, limit)?;
        self.bytes.set(self.bytes.get() + rows.iter().map(|(_, value)| value.len() as u64).sum::<u64>());
        Ok(rows)
    }
}
