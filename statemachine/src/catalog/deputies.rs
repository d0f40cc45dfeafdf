//! Deputies of absent people. The leader of each shard reads them, and hands the work over (ITEM-REASSIGN).

use agentprocess::time::Timestamp;
use quorate_proto::catalog::CatalogReply;
use quorate_proto::{Absence, Assigned, Code, Refusal, codec, share_name};

use super::apply::CommandResult;
use super::command::process::ProcessCommand;
use super::keys::{self, Key, Tag};
use super::names;
use super::read::all_rows;
use super::rows::{AbsenceRow, AuditAction};
use crate::replay;
use crate::shard::storage::index::index_form;
use crate::store::{Fatal, Read, Store};

/// The maximum number of people with a deputy in an organization.
pub const ABSENCES_MAX: usize = 1000;

fn key(org: &str, person: &Assigned) -> Vec<u8> {
    Key::Absence(org, matches!(person, Assigned::Person(_)), index_form(person).name()).encode()
}

fn author_key(org: &str, person: &Assigned) -> Vec<u8> {
    Key::AbsenceAuthor(org, matches!(person, Assigned::Person(_)), index_form(person).name()).encode()
}

/// The people of an organization who have a deputy. Some absences may be over.
pub fn absences(store: &dyn Read, org: &str) -> Result<Vec<AbsenceRow>, Fatal> {
    all_rows(store, keys::absences(org))
}

/// The people of all organizations who are absent at this time.
pub fn absent_at(store: &dyn Read, at: Timestamp) -> Result<Vec<AbsenceRow>, Fatal> {
    Ok(all_rows::<AbsenceRow>(store, keys::all(Tag::Absence))?
        .into_iter()
        .filter(|row| row.absence.covers(at))
        .collect())
}

/// Who gets the work of a person at this time: the first deputy who is not absent, too. `None` if the person is not absent, or if all
/// are: then the work stays where it is.
pub fn deputy_at(store: &dyn Read, org: &str, person: &Assigned, at: Timestamp) -> Result<Option<Assigned>, Fatal> {
    Ok(chain(store, org, person, at)?.into_iter().skip(1).next_back())
}

/// The ids and addresses of those who have named a deputy for somebody else, on the way to [`deputy_at`].
pub fn named_by(store: &dyn Read, org: &str, person: &Assigned, at: Timestamp) -> Result<Vec<String>, Fatal> {
    let mut all = Vec::new();
    for absent in chain(store, org, person, at)?.iter().rev().skip(1) {
        let Some(id) = store.get(&author_key(org, absent))? else { continue };
        let id: String = codec::decode(&id)?;
        let address = names::by_id(store, org, &id)?.and_then(|row| row.address);
        let author: Vec<_> = address.into_iter().chain([id]).collect();
        if !share_name(&author, [absent.name()]) {
            all.extend(author);
        }
    }
    Ok(all)
}

/// The person, and then the deputy of each absent one. Empty if all are absent.
fn chain(store: &dyn Read, org: &str, person: &Assigned, at: Timestamp) -> Result<Vec<Assigned>, Fatal> {
    let mut chain = vec![person.clone()];
    while let Some(last) = chain.last().filter(|last| !matches!(last, Assigned::Group(_))) {
        let Some(bytes) = store.get(&key(org, last))? else { break };
        let AbsenceRow { absence, .. } = codec::decode(&bytes)?;
        if !absence.covers(at) {
            break;
        }
        if chain.iter().any(|earlier| earlier.is_same(&absence.deputy)) {
            return Ok(Vec::new());
        }
        chain.push(absence.deputy);
    }
    Ok(chain)
}

/// Names the deputy of a person, or removes the deputy. Also forgets absences that are over.
pub(super) fn set(
    command: ProcessCommand,
    person: &Assigned,
    absence: Option<&Absence>,
) -> Result<CommandResult, Fatal> {
    let (org, at) = (command.org, command.at);
    let (own, person) = (key(org, person), person.clone());
    let Some(absence) = absence.cloned() else {
        if command.store.get(&own)?.is_some() {
            forget(command.store, org, &person)?;
            command.add_audit_row(AuditAction::DeputyRemoved { person })?;
        }
        return Ok(Ok(CatalogReply::Done));
    };
    if matches!(person, Assigned::Group(_)) || person.is_same(&absence.deputy) {
        return Ok(Err(Refusal::new(Code::Invalid, "deputy: must be another person, or a group")));
    }
    let others = absences(command.store, org)?.into_iter().filter(|row| !row.person.is_same(&person));
    let (over, kept): (Vec<_>, Vec<_>) = others.partition(|row| row.absence.is_over(at));
    if kept.len() >= ABSENCES_MAX {
        let message =
            format!("{ABSENCES_MAX} people of {org} have a deputy. Remove those of people who left long ago.");
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    for row in over {
        forget(command.store, org, &row.person)?;
    }
    let row = AbsenceRow { org: org.to_owned(), person: person.clone(), absence: absence.clone() };
    command.store.put(own, codec::encode(&row));
    if replay::DEPUTY_AUTHORS.applies(command.store)? {
        command.store.put(author_key(org, &person), codec::encode(&command.by));
    }
    command.add_audit_row(AuditAction::DeputySet { person, absence })?;
    Ok(Ok(CatalogReply::Done))
}

fn forget(store: &mut dyn Store, org: &str, person: &Assigned) -> Result<(), Fatal> {
    store.delete(key(org, person));
    if replay::DEPUTY_AUTHORS.applies(store)? {
        store.delete(author_key(org, person));
    }
    Ok(())
}
