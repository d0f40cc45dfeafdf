//! The names and addresses of people. Records have only identity ids, which can be opaque.
//!
//! Names stay longer than the people who get notices: a record is read years after its approver has left.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::catalog::{AuditNote, CatalogReply};
use quorate_proto::{Assigned, codec};
use serde::{Deserialize, Serialize};

use super::apply::CommandResult;
use super::command::process::ProcessCommand;
use super::keys::{self, Key, Tag};
use super::read::{self, row};
use super::rows::AuditAction;
use crate::store::{Fatal, Read, Store};

/// Maximum number of names in an organization. Then a new name replaces that of a person who no longer signs in to the pages.
pub const NAMES_MAX: u32 = 40_000;
/// How many names are considered for that, so that a new name costs little.
pub const CANDIDATES_MAX: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameRow {
    pub name: Option<String>,
    pub address: Option<String>,
}

impl NameRow {
    /// Takes what it lacks from an earlier row: not each token of a person has all claims.
    #[must_use]
    pub fn or(self, earlier: Self) -> Self {
        Self { name: self.name.or(earlier.name), address: self.address.or(earlier.address) }
    }
}

pub fn by_id(store: &dyn Read, org: &str, id: &str) -> Result<Option<NameRow>, Fatal> {
    row(store, &Key::Name(org, id))
}

/// The identity id of the person with this address, if the two differ.
pub fn id_of(store: &dyn Read, org: &str, address: &str) -> Result<Option<String>, Fatal> {
    row(store, &Key::Address(org, &address.to_ascii_lowercase()))
}

/// The identity id of a person who is named by address, or the other way round.
pub fn alias(store: &dyn Read, org: &str, person: &Assigned) -> Result<Option<String>, Fatal> {
    match person {
        Assigned::Person(address) => id_of(store, org, address),
        Assigned::Identity(id) => Ok(by_id(store, org, id)?.and_then(|row| row.address)),
        Assigned::Group(_) => Ok(None),
    }
}

/// Returns a name such as “Mira Lee (mira@example.com)” for an identity id or an address. `None` if nobody is known by it.
///
/// Some providers let people choose any name. So a name never stands alone.
pub fn label(store: &dyn Read, org: &str, who: &str) -> Result<Option<String>, Fatal> {
    let mut known = by_id(store, org, who)?;
    if known.is_none()
        && let Some(id) = id_of(store, org, who)?
    {
        known = by_id(store, org, &id)?;
    }
    // Feature level 1 has only the addresses for notices.
    if known.is_none() {
        known = read::person(store, org, who)?.map(|person| NameRow { name: None, address: person.address });
    }
    Ok(known.map(|NameRow { name, address }| {
        let address = address.unwrap_or_else(|| who.to_owned());
        match name {
            Some(name) if name != address => format!("{name} ({address})"),
            Some(_) | None => address,
        }
    }))
}

/// When a person last signed out, or an operator ended her sessions.
pub fn sessions_ended(store: &dyn Read, org: &str, id: &str) -> Result<Option<Timestamp>, Fatal> {
    row(store, &Key::SessionsEnded(org, id))
}

pub(super) fn end_sessions(command: ProcessCommand, id: &str) -> Result<CommandResult, Fatal> {
    let mut at = command.at;
    // A new session starts after the previous end, even if the clock has not moved.
    if let Some(previous) = sessions_ended(command.store, command.org, id)?
        && crate::replay::SIGN_OUTS.applies(command.store)?
    {
        at = at.max(previous.plus(Span(1)));
    }
    command.store.put(Key::SessionsEnded(command.org, id).encode(), codec::encode(&at));
    let note = AuditNote { what: "sessions_ended".to_owned(), run: None, details: vec![format!("person: {id}")] };
    command.add_audit_row(AuditAction::Noted(note))?;
    Ok(Ok(CatalogReply::Done))
}

pub(super) fn remember(store: &mut dyn Store, (org, id): (&str, &str), new: NameRow) -> Result<CommandResult, Fatal> {
    let earlier = by_id(store, org, id)?;
    if earlier.is_none() {
        make_room(store, org, id)?;
    }
    forget(store, org, id)?;
    let name = new.or(earlier.unwrap_or_default());
    if let Some(address) = &name.address {
        store.put(Key::Address(org, &address.to_ascii_lowercase()).encode(), codec::encode(&id));
    }
    store.put(Key::Name(org, id).encode(), codec::encode(&name));
    Ok(Ok(CatalogReply::PersonRemembered))
}

fn forget(store: &mut dyn Store, org: &str, id: &str) -> Result<(), Fatal> {
    if let Some(address) = by_id(store, org, id)?.and_then(|name| name.address) {
        let address = address.to_ascii_lowercase();
        // Another person may have got the address since.
        if row::<String>(store, &Key::Address(org, &address))?.as_deref() == Some(id) {
            store.delete(Key::Address(org, &address).encode());
        }
    }
    store.delete(Key::Name(org, id).encode());
    Ok(())
}

/// Counts the name of a new id. At the limit, it forgets one of the names that follow this id instead.
fn make_room(store: &mut dyn Store, org: &str, new: &str) -> Result<(), Fatal> {
    let count = row::<u32>(store, &Key::NameCount(org))?.unwrap_or(0);
    if count < NAMES_MAX {
        store.put(Key::NameCount(org).encode(), codec::encode(&(count + 1)));
        return Ok(());
    }
    let mut names = store.scan(keys::processes(Tag::Name, org, Some(new)), false, CANDIDATES_MAX)?;
    if names.len() < CANDIDATES_MAX {
        names.extend(store.scan(keys::processes(Tag::Name, org, None), false, CANDIDATES_MAX - names.len())?);
    }
    let ids: Vec<String> = names.iter().filter_map(|(key, _)| keys::process_of(key)).collect();
    for id in &ids {
        if read::person(store, org, id)?.is_none() {
            return forget(store, org, id);
        }
    }
    // All of them sign in to the pages. The next token of this person brings the name back.
    ids.first().map_or(Ok(()), |id| forget(store, org, id))
}
