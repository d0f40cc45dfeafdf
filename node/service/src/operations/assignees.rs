//! Reads the groups and people that requests name.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{is_valid_person, same_person};
use quorate_model::admin::AssignedTo;
use quorate_proto::{Assigned, Caller};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::read::{self, PersonRow};
use quorate_statemachine::catalog::roles::is_group;
use quorate_statemachine::store::Fatal;

use super::{OperationError, Operations};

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

/// Those who have signed in to the pages with this address or identity id.
pub(super) fn known(catalog: &GroupState, org: &str, name: &str) -> Result<Vec<(String, PersonRow)>, Fatal> {
    let mut people = read::people(catalog, org)?;
    people.retain(|(id, row)| id == name || row.address.as_ref().is_some_and(|address| same_person(address, name)));
    Ok(people)
}

/// A person by address, or by the identity id of somebody who has signed in. So a typing error cannot give work to an id that does not
/// exist, or to an agent.
pub(super) fn person(catalog: &GroupState, org: &str, field: &str, name: &str) -> Result<Assigned, OperationError> {
    let name = name.trim();
    if is_valid_person(name) && name.len() <= NAME_BYTES_MAX {
        return Ok(Assigned::Person(name.to_owned()));
    }
    let issue =
        || invalid(format!("{field}: must be an e-mail address, or the identity id of a person who has signed in"));
    let row = read::person(catalog, org, name)?.ok_or_else(issue)?;
    Ok(row.address.map_or_else(|| Assigned::Identity(name.to_owned()), Assigned::Person))
}

impl Operations {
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
            (None, Some(name)) => {
                let person = person(catalog, org, &format!("{field}.person"), name)?;
                let warning =
                    format!("Nobody has signed in to the pages as {} yet. Is the address correct?", person.name());
                // People who only use commands have a name, but no row for notices.
                let is_known = person.is_same(&own(caller))
                    || label(catalog, org, person.name())?.is_some()
                    || !known(catalog, org, person.name())?.is_empty();
                Ok((person, (!is_known).then_some(warning)))
            }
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
