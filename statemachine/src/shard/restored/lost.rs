//! Recognizes a run that a restore has lost when it starts again, and gives it the doubts of the lost one.
//!
//! A program starts it with the same request id. A person uses a new one, so a start is also compared by its
//! business key. Without a key, it is compared by its inputs and by its requester. All shards have these rows.

use quorate_proto::codec;
use sha2::{Digest as _, Sha256};

use super::Doubts;
use crate::replay;
use crate::shard::request_ids::run_keys::key_of;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::data;
use crate::shard::run::event::Event;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

const SUMMARY: &str = "This run may repeat one that a restore has lost.";

fn row_key(org: &str, name: &[u8]) -> Key {
    let digest = Sha256::digest(name);
    Key::LostRun { org: org.to_owned(), request: std::array::from_fn(|index| digest[index]) }
}

pub(super) fn by_request(org: &str, request: &str) -> Key {
    row_key(org, request.as_bytes())
}

/// No request id starts with this byte, which is not UTF-8.
fn by_trait(head: &Head, kind: &str, value: &[u8]) -> Key {
    row_key(&head.org, &[&[0xff], codec::encode(&(&head.process, head.test, kind, value)).as_slice()].concat())
}

/// The row says that the process has lost runs. The starts of other processes read no further row.
pub(super) fn by_process(head: &Head) -> Key {
    by_trait(head, "process", &[])
}

pub(super) fn business_key(store: &dyn Read, head: &Head, journal: &Journal) -> Result<Option<String>, Fatal> {
    let rules = rules::get(store, &head.org, &head.process)?;
    let Some(input) = &rules.key else { return Ok(None) };
    Ok(key_of(input, &data::inputs(journal)?).ok().flatten())
}

/// The rows that similar runs share. The same requester is only a weak sign, so the caller says whether that counts.
pub(super) fn by_content(head: &Head, key: Option<&str>, by_requester: bool) -> Vec<Key> {
    if let Some(key) = key {
        return vec![by_trait(head, "key", key.as_bytes())];
    }
    let mut keys = Vec::new();
    // All times of a schedule have the same inputs, and a trigger repeats its request id.
    if !head.started_by.starts_with("trigger:") {
        let mut inputs = head.input_digests.clone();
        inputs.sort_unstable();
        keys.push(by_trait(head, "inputs", inputs.as_flattened()));
    }
    if by_requester && head.initiator.is_some() {
        keys.push(by_trait(head, "requester", head.started_by.as_bytes()));
    }
    keys
}

fn similar(change: &Change) -> Result<Vec<Key>, Fatal> {
    if change.store.get(&by_process(&change.head).encode())?.is_none()
        || !replay::CONFIRMATIONS.applies(change.store)?
    {
        return Ok(Vec::new());
    }
    let key = business_key(change.store, &change.head, &change.journal)?;
    Ok(by_content(&change.head, key.as_deref(), true))
}

/// The doubts of a new run. Its first journal row gets the facts, for its approvers.
pub(super) fn take(change: &mut Change) -> Result<Option<Doubts>, Fatal> {
    let Some(start) = &change.write else { return Ok(None) };
    let key = by_request(&change.head.org, &start.request);
    let mut found = read::row::<Doubts>(change.store, &key)?;
    if found.is_some() {
        change.rows.delete(&key);
    }
    for key in similar(change)? {
        if let Some(doubts) = read::row::<Doubts>(change.store, &key)? {
            found.get_or_insert_default().add_all(&doubts);
        }
    }
    if let Some(doubts) = found.as_ref().filter(|_| change.head.ended.is_none())
        && replay::CONFIRMATIONS.applies(change.store)?
    {
        change.emit(Event::Restored { summary: SUMMARY.to_owned(), undone: doubts.facts() })?;
    }
    Ok(found)
}

/// People have answered all doubts of this run. Until then the rows stay, since it could end and be started a third time.
pub(super) fn forget(change: &mut Change) -> Result<(), Fatal> {
    let is_repeat = |events: &[Event]| events.iter().any(|event| matches!(event, Event::Restored { .. }));
    if change.journal.with_row(1, |row| is_repeat(&row.events))? {
        for key in similar(change)? {
            change.rows.delete(&key);
        }
    }
    Ok(())
}
