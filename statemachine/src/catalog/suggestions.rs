//! Drafts from people who may not publish. Each has rows of its own, so it replaces neither the draft nor another person's text.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::catalog::SuggestedBindings;
use quorate_proto::{Code, Refusal, codec};
use serde::{Deserialize, Serialize};

use super::keys::{self, Key, Tag};
use crate::store::{Fatal, Read, Store};

const PER_PERSON_MAX: usize = 5;
const PER_ORGANIZATION_MAX: usize = 100;
const KEPT_FOR: Span = Span(30 * 24 * 3_600_000);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suggestion {
    pub process: String,
    /// The author's identity id.
    pub by: String,
    pub at: Timestamp,
}

fn stored(store: &dyn Read, org: &str) -> Result<Vec<Suggestion>, Fatal> {
    let rows = store.scan(keys::processes(Tag::Suggestion, org, None), false, PER_ORGANIZATION_MAX)?;
    rows.iter().map(|(_, row)| Ok(codec::decode(row)?)).collect()
}

/// Returns an organization's suggested drafts that have not expired.
pub fn all(store: &dyn Read, org: &str, now: Timestamp) -> Result<Vec<Suggestion>, Fatal> {
    Ok(stored(store, org)?.into_iter().filter(|found| now < found.at.plus(KEPT_FOR)).collect())
}

pub fn source(store: &dyn Read, org: &str, process: &str, by: &str) -> Result<Option<String>, Fatal> {
    store.get(&Key::SuggestedSource(org, process, by).encode())?.map(|row| Ok(codec::decode(&row)?)).transpose()
}

pub fn bindings(store: &dyn Read, org: &str, process: &str, by: &str) -> Result<Option<SuggestedBindings>, Fatal> {
    super::read::row(store, &Key::SuggestedBindings(org, process, by))
}

/// Sets an author's suggestion for a process, and removes the expired ones.
pub(super) fn set(
    store: &mut dyn Store,
    org: &str,
    new: &Suggestion,
    source: Option<&String>,
) -> Result<Result<(), Refusal>, Fatal> {
    let is_replaced =
        |old: &Suggestion| (old.process == new.process && old.by == new.by) || old.at.plus(KEPT_FOR) <= new.at;
    let (gone, kept): (Vec<_>, Vec<_>) = stored(store, org)?.into_iter().partition(is_replaced);
    let own = kept.iter().filter(|old| old.by == new.by).count();
    if source.is_some() && (own >= PER_PERSON_MAX || kept.len() >= PER_ORGANIZATION_MAX) {
        let message = format!(
            "At most {PER_PERSON_MAX} drafts of one person can wait, and {PER_ORGANIZATION_MAX} in all. Ask an owner or an operator to look at them."
        );
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    for old in gone {
        store.delete(Key::Suggestion(org, &old.process, &old.by).encode());
        store.delete(Key::SuggestedSource(org, &old.process, &old.by).encode());
        if bindings(store, org, &old.process, &old.by)?.is_some() {
            store.delete(Key::SuggestedBindings(org, &old.process, &old.by).encode());
        }
    }
    if let Some(source) = source {
        store.put(Key::Suggestion(org, &new.process, &new.by).encode(), codec::encode(new));
        store.put(Key::SuggestedSource(org, &new.process, &new.by).encode(), codec::encode(source));
    }
    Ok(Ok(()))
}
