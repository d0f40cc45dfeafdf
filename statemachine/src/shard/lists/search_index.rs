//! Index rows for the search of runs: the words of a run's inputs, and the people who acted on the run.
//!
//! All are run lists ([`Facet`]), so a search can combine them with the other lists. The words are written when the run starts, and
//! a person when they first act on it. Both are deleted with the run.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use quorate_proto::{RunId, RunsKey};
use quorate_views::pending_call::PendingCallInputs;

use super::call_terms;
use super::search_terms::input_terms;
use crate::replay;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::data;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Facet, Key};
use crate::shard::storage::ranges::participants;
use crate::shard::tools::masking::pending_call;
use crate::store::{Fatal, Read, Store};

/// Maximum number of indexed words per value, so that a long text does not hide the inputs after it.
pub const WORDS_PER_VALUE_MAX: usize = 8;
pub const WORDS_PER_RUN_MAX: usize = 32;
/// Maximum length of an indexed word. Longer ones are cut.
const WORD_BYTES_MAX: usize = 32;
pub const PEOPLE_PER_RUN_MAX: usize = 32;

/// The words of a text, in lower case. The search uses them until all runs of a shard have [terms](super::search_terms).
///
/// All replicas must find the same words, whatever their release. So this uses no Unicode table that changes.
pub fn words(text: &str) -> impl Iterator<Item = String> {
    text.split(is_separator).filter(|word| !word.is_empty()).map(|word| cut_word(word.chars().map(lower_case)))
}

pub(crate) fn cut_word(letters: impl Iterator<Item = char>) -> String {
    let mut word = String::new();
    for letter in letters {
        if word.len() + letter.len_utf8() > WORD_BYTES_MAX {
            break;
        }
        word.push(letter);
    }
    word
}

pub(crate) fn is_separator(letter: char) -> bool {
    match letter {
        '\0'..='\x7f' => !letter.is_ascii_alphanumeric(),
        // Punctuation of Latin, general and Chinese texts.
        '\u{80}'..='\u{bf}' | '\u{2000}'..='\u{206f}' | '\u{3000}'..='\u{303f}' => true,
        _ => false,
    }
}

/// Lower-cases only Latin, Greek and Cyrillic letters, since Unicode never changes these pairs.
pub(crate) fn lower_case(letter: char) -> char {
    if letter < '\u{530}' { letter.to_lowercase().next().unwrap_or(letter) } else { letter }
}

/// The words by which a run with these inputs is found.
pub fn input_words(inputs: &Object) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    inputs.iter().for_each(|(_, value)| add_words(value, &mut found));
    found
}

fn add_words(value: &Value, found: &mut BTreeSet<String>) {
    if found.len() >= WORDS_PER_RUN_MAX {
        return;
    }
    let text = match value {
        Value::Array(values) => return values.iter().for_each(|value| add_words(value, found)),
        Value::Object(fields) => return fields.iter().for_each(|(_, value)| add_words(value, found)),
        Value::String(text) => text.as_str(),
        Value::Number(number) => number.as_str(),
        Value::Null | Value::Bool(_) => return,
    };
    for word in words(text).take(WORDS_PER_VALUE_MAX) {
        if found.len() < WORDS_PER_RUN_MAX {
            found.insert(word);
        }
    }
}

/// The rows for the inputs of a run. `has_terms`: whether [`replay::SEARCH_TERMS`] applies.
pub fn input_rows(org: &str, place: RunsKey, inputs: &Object, has_terms: bool) -> impl Iterator<Item = Key> {
    let mut words = input_words(inputs);
    if has_terms {
        words.extend(input_terms(inputs));
    }
    rows(org, place, words)
}

/// The arguments of a pending call can have secrets. The others are indexed with its proposal.
pub(crate) fn without_arguments(inputs: &Object) -> Object {
    let mut rest = inputs.clone();
    rest.remove(PendingCallInputs::ARGUMENTS);
    rest
}

/// The rows that a run of feature level 1 lacks.
pub(crate) fn term_rows(org: &str, place: RunsKey, inputs: &Object) -> impl Iterator<Item = Key> {
    rows(org, place, &input_terms(inputs) - &input_words(inputs))
}

fn rows(org: &str, place: RunsKey, words: BTreeSet<String>) -> impl Iterator<Item = Key> {
    words.into_iter().map(move |word| Key::RunList { org: org.to_owned(), facet: Facet::Word(word), place })
}

/// Adds the rows for a person who acts on a run. `person` is the e-mail address, or the identity id if the address is not known.
/// Only the first people are found.
pub fn add_person(
    store: &dyn Read,
    (org, person): (&str, &str),
    place: RunsKey,
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    let (run, person) = (place.run, person.to_ascii_lowercase());
    let key = Key::Participant { run, person: person.clone() };
    if store.get(&key.encode())?.is_none()
        && store.scan(participants(run), false, PEOPLE_PER_RUN_MAX)?.len() < PEOPLE_PER_RUN_MAX
    {
        writes.put(&key, Vec::new());
        writes.put(&Key::RunList { org: org.to_owned(), facet: Facet::Person(person), place }, Vec::new());
    }
    Ok(())
}

/// Deletes all rows of a run that this module has written.
pub(crate) fn delete_rows(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    let (run, org) = (head.run, head.org.as_str());
    let place = RunsKey { started: head.started_at, run };
    let inputs = data::inputs(&Journal::new(store, run))?;
    let has_terms = replay::SEARCH_TERMS.applies(store)?;
    for key in input_rows(org, place, &inputs, has_terms) {
        store.delete(key.encode());
    }
    if replay::CALL_TERMS.applies(store)? && pending_call(&inputs).is_some() {
        for key in input_rows(org, place, &without_arguments(&inputs), has_terms) {
            store.delete(key.encode());
        }
    }
    call_terms::delete_rows(store, head)?;
    for person in people(store, run)? {
        store.delete(Key::Participant { run, person: person.clone() }.encode());
        store.delete(Key::RunList { org: org.to_owned(), facet: Facet::Person(person), place }.encode());
    }
    Ok(())
}

fn people(store: &dyn Read, run: RunId) -> Result<Vec<String>, Fatal> {
    let rows = store.scan(participants(run), false, usize::MAX)?;
    let person = |(key, _): (Vec<u8>, _)| match Key::decode(&key) {
        Some(Key::Participant { person, .. }) => Ok(person),
        Some(_) | None => Err(Fatal("a participant without a key of one".to_owned())),
    };
    rows.into_iter().map(person).collect()
}
