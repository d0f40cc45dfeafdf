//! Applies [`crate::rights`] to the rows of a shard (ACCESS). For a caller who may not read it, a restricted run does not exist.

pub(crate) mod agents;
pub mod query;
pub mod readers;

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::bindings::Access;
use quorate_proto::{Caller, Grant, RunAccess, RunId, codec};

use super::rules;
use super::run::head::Head;
use super::storage::keys::{Key, Tag};
use super::storage::read;
use crate::key_bytes::{Reader, Writer, range};
use crate::rights::{self, Right};
use crate::store::{Fatal, Read};

/// What a list shows to a caller.
pub(crate) struct RunVisibility<'a> {
    pub(crate) caller: &'a Caller,
    pub(crate) processes: Processes,
}

/// The processes of which a list shows all runs.
pub(crate) enum Processes {
    Except(BTreeSet<String>),
    Only(BTreeSet<String>),
}

impl<'a> RunVisibility<'a> {
    /// Returns what limits this caller's view of runs, or `None` if the caller reads all runs.
    fn of_reader(store: &dyn Read, caller: &'a Caller) -> Result<Option<Self>, Fatal> {
        let mut hidden = limited(store, &caller.org)?;
        hidden.retain(|process, access| rights::read_all(caller, process, access).is_err());
        if let Some(own) = caller.processes.as_ref().filter(|_| caller.has(Grant::Key)) {
            let shown = own.iter().filter(|process| !hidden.contains_key(*process)).cloned().collect();
            return Ok(Some(Self { caller, processes: Processes::Only(shown) }));
        }
        Ok((!hidden.is_empty()).then(|| Self { caller, processes: Processes::Except(hidden.into_keys().collect()) }))
    }

    fn of_owner(store: &dyn Read, caller: &'a Caller) -> Result<Self, Fatal> {
        let all = rules::of_org(store, &caller.org)?.into_iter();
        let owned = all.filter(|(_, rules)| rights::manage(caller, &rules.access).is_ok());
        Ok(Self { caller, processes: Processes::Only(owned.map(|(process, _)| process).collect()) })
    }

    pub(crate) fn shows(&self, process: &str) -> bool {
        match &self.processes {
            Processes::Except(hidden) => !hidden.contains(process),
            Processes::Only(shown) => shown.contains(process),
        }
    }

    /// Whether the caller may see a run that is listed under an address or a key's name, which may have passed to somebody else.
    pub(crate) fn shows_run(&self, store: &dyn Read, run: RunId) -> Result<bool, Fatal> {
        let head = super::lists::list::listed_head(store, run)?;
        Ok(self.shows(&head.process) || right(store, self.caller, &head, &of_run(store, &head)?)?.is_ok())
    }

    /// Returns the processes of [`processes_in`] that the list shows.
    pub(crate) fn shown_in(&self, store: &dyn Read, index: &Writer) -> Result<Vec<String>, Fatal> {
        Ok(processes_in(store, index)?.into_iter().filter(|process| self.shows(process)).collect())
    }
}

/// Whether the caller may read the run. `false` if there is no such run.
pub fn may_read(store: &dyn Read, caller: &Caller, run: RunId) -> Result<bool, Fatal> {
    Ok(readable_head(store, caller, run)?.is_some())
}

pub(crate) fn run_access(store: &dyn Read, org: &str, run: RunId) -> Result<Option<RunAccess>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    Ok(Some(RunAccess {
        access: of_run(store, &head)?,
        participants: readers::present(store, &head)?,
        process: head.process,
    }))
}

pub(crate) fn readable_head(store: &dyn Read, caller: &Caller, run: RunId) -> Result<Option<Head>, Fatal> {
    let Some(head) = read::head(store, &caller.org, run)? else { return Ok(None) };
    Ok(right(store, caller, &head, &of_run(store, &head)?)?.is_ok().then_some(head))
}

pub(crate) fn right(store: &dyn Read, caller: &Caller, head: &Head, access: &Access) -> Result<Right, Fatal> {
    Ok(match rights::read_all(caller, &head.process, access) {
        Ok(allowed) => Ok(allowed),
        Err(_) => rights::read_run(caller, &head.process, access, &readers::present(store, head)?),
    })
}

pub(crate) fn of_run(store: &dyn Read, head: &Head) -> Result<Access, Fatal> {
    Ok(rules::get(store, &head.org, &head.process)?.access.clone())
}

pub fn is_restricted(store: &dyn Read, org: &str, process: &str) -> Result<bool, Fatal> {
    Ok(rules::get(store, org, process)?.access.readers.is_some())
}

/// Whether some process of the organization is restricted.
pub fn has_restricted(store: &dyn Read, org: &str) -> Result<bool, Fatal> {
    Ok(limited(store, org)?.values().any(|access| access.readers.is_some()))
}

/// Whether some runs of the organization may be hidden from the caller.
pub fn may_hide_runs(store: &dyn Read, caller: &Caller) -> Result<bool, Fatal> {
    Ok((caller.has(Grant::Key) && caller.processes.is_some()) || has_restricted(store, &caller.org)?)
}

/// The processes that name readers, agents or tools. They have rows of their own, so that a list reads no other rules.
fn limited(store: &dyn Read, org: &str) -> Result<BTreeMap<String, Access>, Fatal> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::Limited { process, .. }) => Ok((process, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("access rules without a key of them".to_owned())),
    };
    store.scan(range(Tag::Limited.prefix().text(org), None), false, usize::MAX)?.into_iter().map(decode).collect()
}

/// The processes with rows in an index whose keys continue with the name of a process. Reads one row of each.
pub(crate) fn processes_in(store: &dyn Read, index: &Writer) -> Result<Vec<String>, Fatal> {
    let length = index.as_bytes().len();
    let mut found: Vec<String> = Vec::new();
    loop {
        let after = found.last().map(|last| index.clone().text(last));
        let Some((key, _)) = store.scan(range(index.clone(), after), false, 1)?.pop() else { return Ok(found) };
        found.push(Reader(&key[length..]).text().ok_or_else(|| Fatal("an index row without a process".to_owned()))?);
    }
}
