//! Lets the search find a run by the arguments of its proposals and writing calls.
//!
//! The run joins the same lists as for the words of its inputs. It also keeps its own terms, for the inbox and for its deletion.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use quorate_proto::{RunId, RunsKey, codec};

use super::search_terms::{SearchTerms, first_terms};
use crate::key_bytes::range;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::head::Head;
use crate::shard::storage::keys::{Facet, Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

pub const TERMS_PER_CALL_MAX: usize = 32;
/// Maximum number of search terms of a run, since one log entry deletes them all.
const TERMS_PER_RUN_MAX: u64 = 5000;

pub(crate) fn of_arguments(arguments: &Object) -> BTreeSet<String> {
    first_terms(arguments, TERMS_PER_CALL_MAX)
}

/// The terms that a call must have to be found by a text.
pub fn of_search(text: &str) -> BTreeSet<String> {
    let SearchTerms { terms, prefix, .. } = SearchTerms::new(text);
    terms.into_iter().chain(prefix).collect()
}

pub(crate) fn add(
    store: &dyn Read,
    head: &Head,
    terms: &BTreeSet<String>,
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    let before = count(store, head.run)?;
    let mut count = before;
    for term in terms {
        let key = Key::CallTerm { run: head.run, term: term.clone() };
        if count < TERMS_PER_RUN_MAX && (before == 0 || store.get(&key.encode())?.is_none()) {
            count += 1;
            writes.put(&key, Vec::new());
            writes.put(&list_key(head, term.clone()), Vec::new());
        }
    }
    if count > before {
        writes.put(&Key::CallTermCount { run: head.run }, codec::encode(&count));
    }
    Ok(())
}

/// Whether the calls of a run have all words of a text. The last one can be the start of a word.
pub(crate) fn has_words(store: &dyn Read, run: RunId, text: &str) -> Result<bool, Fatal> {
    let SearchTerms { terms, prefix, .. } = SearchTerms::new(text);
    if (terms.is_empty() && prefix.is_none()) || count(store, run)? == 0 {
        return Ok(false);
    }
    for term in terms {
        if store.get(&Key::CallTerm { run, term }.encode())?.is_none() {
            return Ok(false);
        }
    }
    let Some(prefix) = prefix else { return Ok(true) };
    Ok(terms_from(store, run, &prefix, 1)?.iter().any(|term| term.starts_with(&prefix)))
}

pub(crate) fn has_all<'a>(store: &dyn Read, run: RunId, texts: impl Iterator<Item = &'a str>) -> Result<bool, Fatal> {
    for text in texts {
        if !has_words(store, run, text)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The rows in the run lists.
pub fn list_rows(store: &dyn Read, head: &Head) -> Result<Vec<Key>, Fatal> {
    Ok(terms_from(store, head.run, "", usize::MAX)?.into_iter().map(|term| list_key(head, term)).collect())
}

pub(super) fn delete_rows(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    if count(store, head.run)? == 0 {
        return Ok(());
    }
    for term in terms_from(store, head.run, "", usize::MAX)? {
        store.delete(list_key(head, term.clone()).encode());
        store.delete(Key::CallTerm { run: head.run, term }.encode());
    }
    store.delete(Key::CallTermCount { run: head.run }.encode());
    Ok(())
}

fn count(store: &dyn Read, run: RunId) -> Result<u64, Fatal> {
    read::counter(store, &Key::CallTermCount { run })
}

fn terms_from(store: &dyn Read, run: RunId, first: &str, limit: usize) -> Result<Vec<String>, Fatal> {
    let mut keys = range(Tag::CallTerm.prefix().run(run), None);
    keys.start = Key::CallTerm { run, term: first.to_owned() }.encode();
    let term = |(key, _): (Vec<u8>, _)| match Key::decode(&key) {
        Some(Key::CallTerm { term, .. }) => Ok(term),
        Some(_) | None => Err(Fatal("a term of a call without a key of one".to_owned())),
    };
    store.scan(keys, false, limit)?.into_iter().map(term).collect()
}

fn list_key(head: &Head, term: String) -> Key {
    let place = RunsKey { started: head.started_at, run: head.run };
    Key::RunList { org: head.org.clone(), facet: Facet::Word(term), place }
}
