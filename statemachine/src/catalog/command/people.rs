//! Remembers the people who sign in to the pages, so that they can be told of their work.
//!
//! A new person makes the catalog forget people who have not signed in for a year. A counter and an index by the time of the last
//! sign-in keep the cost of that constant. An organization gets both with its first sign-in at feature level 3.

use std::collections::BTreeSet;

use agentprocess::time::{Span, Timestamp};
use quorate_proto::catalog::{CatalogReply, NoticeChoices};
use quorate_proto::{Code, Refusal, codec};

use crate::catalog::apply::CommandResult;
use crate::catalog::keys::{self, Key};
use crate::catalog::read;
use crate::catalog::rows::PersonRow;
use crate::replay;
use crate::store::{Fatal, Store};

/// The maximum number of people in an organization.
pub const PEOPLE_MAX: u32 = 20_000;
pub const FORGOTTEN_AFTER: Span = Span(365 * 24 * 3_600_000);
/// How many people one command forgets.
pub const FORGOTTEN_MAX: usize = 32;

/// Stores a person. Keeps the choices if there are no new ones.
pub(in crate::catalog) fn remember(
    store: &mut dyn Store,
    at: Timestamp,
    (org, id): (&str, &str),
    (address, groups): (Option<&String>, &BTreeSet<String>),
    choices: Option<&NoticeChoices>,
) -> Result<CommandResult, Fatal> {
    let known = read::person(store, org, id)?;
    let has_room = if replay::PEOPLE_INDEX.applies(store)? {
        index_sign_in(store, at, (org, id), known.as_ref())?
    } else {
        known.is_some() || forget_all_old(store, at, org)? < PEOPLE_MAX as usize
    };
    if !has_room {
        let message = format!("{org} has {PEOPLE_MAX} known people. List addresses of groups in the settings instead.");
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    let choices = choices.cloned().or(known.map(|person| person.choices)).unwrap_or_default();
    let row = PersonRow { address: address.cloned(), groups: groups.clone(), choices, seen_at: at };
    store.put(Key::Person(org, id).encode(), codec::encode(&row));
    Ok(Ok(CatalogReply::PersonRemembered))
}

/// Returns `false` for a new person if the organization is full.
fn index_sign_in(
    store: &mut dyn Store,
    at: Timestamp,
    (org, id): (&str, &str),
    known: Option<&PersonRow>,
) -> Result<bool, Fatal> {
    let count = match read::row(store, &Key::PersonCount(org))? {
        Some(count) => count,
        None => build_index(store, org)?,
    };
    if let Some(known) = known {
        store.delete(Key::SignIn(org, known.seen_at, id).encode());
    } else {
        let others = count.saturating_sub(forget_oldest(store, at, org)?);
        if others >= PEOPLE_MAX {
            return Ok(false);
        }
        store.put(Key::PersonCount(org).encode(), codec::encode(&(others + 1)));
    }
    store.put(Key::SignIn(org, at, id).encode(), codec::encode(&id));
    Ok(true)
}

/// Builds the index of an organization's people, and returns their number.
fn build_index(store: &mut dyn Store, org: &str) -> Result<u32, Fatal> {
    let mut count = 0_u32;
    for (id, person) in read::people(store, org)? {
        store.put(Key::SignIn(org, person.seen_at, &id).encode(), codec::encode(&id));
        count += 1;
    }
    store.put(Key::PersonCount(org).encode(), codec::encode(&count));
    Ok(count)
}

/// Returns how many people it has forgotten.
fn forget_oldest(store: &mut dyn Store, at: Timestamp, org: &str) -> Result<u32, Fatal> {
    let mut forgotten = 0;
    for (key, id) in store.scan(keys::sign_ins(org), false, FORGOTTEN_MAX)? {
        let id: String = codec::decode(&id)?;
        if read::person(store, org, &id)?.is_some_and(|person| !is_old(&person, at)) {
            break;
        }
        store.delete(key);
        store.delete(Key::Person(org, &id).encode());
        forgotten += 1;
    }
    Ok(forgotten)
}

/// The rule below feature level 3. Returns the number of the others.
fn forget_all_old(store: &mut dyn Store, at: Timestamp, org: &str) -> Result<usize, Fatal> {
    let (old, known): (Vec<_>, Vec<_>) =
        read::people(store, org)?.into_iter().partition(|(_, person)| is_old(person, at));
    for (id, _) in old {
        store.delete(Key::Person(org, &id).encode());
    }
    Ok(known.len())
}

fn is_old(person: &PersonRow, at: Timestamp) -> bool {
    person.seen_at.plus(FORGOTTEN_AFTER) <= at
}
