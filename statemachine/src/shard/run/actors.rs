//! Who has completed a step, and under which names the run knows her.

use super::event::{Event, Record};
use super::head::{Head, Pointer};
use super::journal::Journal;
use crate::shard::storage::keys::KeyRef;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Who has approved or done a step. Nobody has after a rejection.
pub(crate) fn actor(journal: &Journal, completion: Pointer) -> Result<Option<String>, Fatal> {
    journal.find(completion, |event, _| {
        let Event::Completed { by, record, .. } = event else { return None };
        Some(matches!(record, Record::Approved { .. } | Record::Work(_)).then(|| by.clone()))
    })
}

pub(crate) fn names_of(store: &dyn Read, head: &Head, id: &str) -> Result<Vec<String>, Fatal> {
    let aliases: Option<Vec<String>> = read::row(store, &KeyRef::Aliases { run: head.run, id })?;
    Ok([id.to_owned()].into_iter().chain(aliases.unwrap_or_default()).collect())
}
