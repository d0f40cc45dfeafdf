//! Reads the groups and people that requests name.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{FieldType, is_valid_person, same_person};
use jiff::tz::TimeZone;
use quorate_model::admin::AssignedTo;
use quorate_model::input::{self, FieldSpec};
use quorate_proto::{Assigned, Caller};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::names::{by_id, id_of};
use quorate_statemachine::catalog::read::{self, PersonRow};
use quorate_statemachine::catalog::roles::is_group;
use quorate_statemachine::store::Fatal;

use super::{Human, OperationError, Operations};

const NAME_BYTES_MAX: usize = 320;

pub(super) fn invalid(issue: String) -> OperationError {
    OperationError::invalid("The request is invalid.", vec![issue])
}

/// How the work of this person alone is assigned.
pub(super) fn own(caller: &Caller) -> Assigned {
    caller.person.clone().map_or_else(|| Assigned::Identity(caller.id.clone()), Assigned::Person)
}

/// The field `people` of an answer. `find` returns the name of a known person.
pub(super) fn people<'a>(
    all: impl Iterator<Item = &'a str>,
    find: impl Fn(&str) -> Option<String>,
) -> BTreeMap<String, String> {
    let all: BTreeSet<_> = all.collect();
    all.into_iter().filter_map(|who| Some((who.to_owned(), find(who)?))).collect()
}

/// Returns the people who have signed in to the web UI with this address or identity id.
pub(super) fn known(catalog: &GroupState, org: &str, name: &str) -> Result<Vec<(String, PersonRow)>, Fatal> {
    let mut people = read::people(catalog, org)?;
    people.retain(|(id, row)| id == name || row.address.as_ref().is_some_and(|address| same_person(address, name)));
    Ok(people)
}

/// Whether somebody has had this verified address in a token. `people` are those who have signed in to the web UI.
pub(super) fn has_owner(
    catalog: &GroupState,
    caller: &Caller,
    people: &[(String, PersonRow)],
    address: &str,
) -> Result<bool, Fatal> {
    let mut addresses = people.iter().filter_map(|(_, row)| row.address.as_ref()).chain(&caller.person);
    if addresses.any(|known| same_person(known, address)) || id_of(catalog, &caller.org, address)?.is_some() {
        return Ok(true);
    }
    // People who only use commands have just a name. It omits an address that equals the id.
    let is_named = by_id(catalog, &caller.org, address)?.is_some_and(|name| name.address.is_none());
    Ok(is_named && !people.iter().any(|(id, _)| id == address))
}

/// A person by address, or by the identity id of somebody who has signed in. So a typing error cannot give work to an id that does not
/// exist, or to an agent. An id can look like an address. It counts only if nobody has that address.
///
/// Also returns a warning if the work may not reach the person who is meant.
pub(super) fn person(
    catalog: &GroupState,
    caller: &Caller,
    field: &str,
    typed: &str,
) -> Result<(Assigned, Option<String>), OperationError> {
    let of_row = |id: &str, row: &PersonRow| {
        row.address.clone().map_or_else(|| Assigned::Identity(id.to_owned()), Assigned::Person)
    };
    let read = input::read(&FieldSpec::of(FieldType::Person), typed, &TimeZone::UTC).ok();
    let Some(address) = read.as_ref().and_then(|read| read.as_str()).filter(|it| it.len() <= NAME_BYTES_MAX) else {
        let issue =
            || invalid(format!("{field}: must be an e-mail address, or the identity id of a person who has signed in"));
        let row = read::person(catalog, &caller.org, typed.trim())?.ok_or_else(issue)?;
        return Ok((of_row(typed.trim(), &row), None));
    };
    let people = read::people(catalog, &caller.org)?;
    if has_owner(catalog, caller, &people, address)? {
        return Ok((Assigned::Person(address.to_owned()), None));
    }
    let with_id = people.iter().filter(|(id, _)| same_person(id, address));
    if let Some((id, row)) = with_id.min_by_key(|(id, _)| id != address) {
        let warning = format!("{id} is not a verified address. The work goes to the account with this id.");
        return Ok((of_row(id, row), Some(warning)));
    }
    // The caller's identity provider verifies no addresses, so a colleague would not get work by address either.
    if caller.person.is_none() && is_valid_person(&caller.id) {
        return Err(invalid(format!("{field}: nobody has signed in as {address}; ask this person to sign in once")));
    }
    let warning = format!("Nobody has signed in to the web UI as {address} yet. Is the address correct?");
    Ok((Assigned::Person(address.to_owned()), Some(warning)))
}

impl Operations {
    /// The refusal or the warning that giving work to this person or group would cause.
    pub async fn check_assignee(&self, caller: &Human, to: &AssignedTo) -> Result<Option<String>, OperationError> {
        Ok(self.assignee(&self.catalog().await?, caller, "to", to)?.1)
    }

    /// Who is to get work, with a warning if that may be nobody.
    pub(super) fn assignee(
        &self,
        catalog: &GroupState,
        caller: &Caller,
        field: &str,
        given: &AssignedTo,
    ) -> Result<(Assigned, Option<String>), OperationError> {
        let org = caller.org.as_str();
        match (given.group.as_deref().map(str::trim), &given.person) {
            (Some(group), None) => self.group(catalog, org, field, group),
            (None, Some(name)) => person(catalog, caller, &format!("{field}.person"), name),
            (Some(_), Some(_)) | (None, None) => Err(invalid(format!("{field}: must have either group or person"))),
        }
    }

    fn group(
        &self,
        catalog: &GroupState,
        org: &str,
        field: &str,
        group: &str,
    ) -> Result<(Assigned, Option<String>), OperationError> {
        if !is_group(group) {
            return Err(invalid(format!("{field}.group: not a group id; write one without spaces")));
        }
        let organizations = self.organizations.get();
        let is_known = match organizations.get(org).and_then(|settings| settings.groups.as_ref()) {
            Some(declared) if declared.contains(group) => true,
            Some(_) => {
                let issue =
                    format!("{field}.group: the settings of {org} have no group {group}; use one of its groups");
                return Err(invalid(issue));
            }
            None => {
                (self.has_seen_group)(org, group)
                    || read::people(catalog, org)?.iter().any(|(_, person)| person.groups.contains(group))
            }
        };
        let warning = format!("No member of the group {group} has signed in yet. Is its name correct?");
        Ok((Assigned::Group(group.to_owned()), (!is_known).then_some(warning)))
    }
}
