//! Reads the bindings of processes (BINDINGS).

use std::collections::BTreeMap;
use std::ops::Range;

use agentprocess::hex;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::bindings::{Access, Bindings, InstallRules};
use quorate_proto::catalog::{DraftBindings, SetBindings};
use quorate_proto::codec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::keys::{self, Key, Tag};
use super::read;
use crate::key_bytes::Reader;
use crate::store::{Fatal, Read};

/// The row stays when its bindings become empty, so that its number never falls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindingsRow {
    /// Counts the changes of this row, from 1.
    pub number: u64,
    pub bindings: Bindings,
    pub changed_at: Timestamp,
    /// The groups for the first version. From then on, each version has its own.
    pub draft_roles: BTreeMap<String, String>,
    pub draft_escalations: Option<String>,
}

/// A change of a protected process that waits for a second person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The proposed change. Its draft is already imported.
    pub set: SetBindings,
    pub is_owner: bool,
    pub at: Timestamp,
}

impl Proposal {
    pub const LIFE: Span = Span(7 * 24 * 3_600_000);

    /// Derives a proposal's id, which is equal for two requests with the same result.
    pub fn id_of(set: &SetBindings) -> String {
        let result = (&set.seen_number, &set.seen_version, &set.publish, &set.roles, &set.escalations, &set.bindings);
        hex(&Sha256::digest(codec::encode(&result))[..12])
    }

    /// Whether this owner or operator counts as the second person.
    pub fn is_second(&self, id: &str, is_owner: bool) -> bool {
        self.set.by != id && (self.is_owner || is_owner)
    }

    fn waits_at(&self, now: Timestamp) -> bool {
        now < self.at.plus(Self::LIFE)
    }
}

/// Returns the pending proposal of a process, unless it has expired. Each change of the process deletes it.
pub fn proposal(store: &dyn Read, org: &str, process: &str, now: Timestamp) -> Result<Option<Proposal>, Fatal> {
    let found: Option<Proposal> = read::row(store, &Key::Proposal(org, process))?;
    Ok(found.filter(|proposal| proposal.waits_at(now)))
}

/// The proposals that wait in an organization, sorted by process.
pub fn proposals(store: &dyn Read, org: &str, now: Timestamp) -> Result<Vec<Proposal>, Fatal> {
    let rows = scan::<Proposal>(store, keys::processes(Tag::Proposal, org, None))?;
    Ok(rows.into_iter().map(|(_, _, proposal)| proposal).filter(|proposal| proposal.waits_at(now)).collect())
}

/// Returns a process's bindings, or `None` if it never had any.
pub fn get(store: &dyn Read, org: &str, process: &str) -> Result<Option<BindingsRow>, Fatal> {
    read::row(store, &Key::Bindings(org, process))
}

/// Returns a draft's bindings, or `None` if it keeps the current ones.
pub fn of_draft(store: &dyn Read, org: &str, process: &str) -> Result<Option<DraftBindings>, Fatal> {
    read::row(store, &Key::DraftBindings(org, process))
}

/// The rules that each shard must have. Cheaper than [`get`], since it decodes only the beginning of the row.
pub fn rules(store: &dyn Read, org: &str, process: &str) -> Result<Option<InstallRules>, Fatal> {
    let Some(row) = store.get(&Key::Bindings(org, process).encode())? else { return Ok(None) };
    let (number, rules) = codec::decode_first(&row)?;
    Ok(Some(InstallRules { org: org.to_owned(), process: process.to_owned(), number, rules }))
}

/// The bindings of all processes, each with its organization and process.
pub fn all(store: &dyn Read) -> Result<Vec<(String, String, BindingsRow)>, Fatal> {
    scan(store, keys::all(Tag::Bindings))
}

/// The bindings of an organization, sorted by process.
pub fn of_org(store: &dyn Read, org: &str) -> Result<Vec<(String, BindingsRow)>, Fatal> {
    let rows = scan(store, keys::processes(Tag::Bindings, org, None))?;
    Ok(rows.into_iter().map(|(_, process, row)| (process, row)).collect())
}

/// The agent steps of the latest version that no agent may work on, since the runs are restricted and the steps have no entry.
/// No file is accepted like that, but an upgrade restricts stored bindings.
pub fn steps_without_agents(store: &dyn Read, org: &str, process: &str, access: &Access) -> Result<Vec<String>, Fatal> {
    if access.readers.is_none() || access.agents.contains_key("*") {
        return Ok(Vec::new());
    }
    let steps = read::versions(store, org, process, None, 1)?.pop().map_or_default(|latest| latest.process.steps);
    Ok(access.steps_without_agents(&steps).into_iter().map(str::to_owned).collect())
}

/// Rises whenever any bindings change. An idle job reads only this.
pub fn changes(store: &dyn Read) -> Result<u64, Fatal> {
    Ok(read::row(store, &Key::BindingsChanges)?.unwrap_or_default())
}

fn scan<T: DeserializeOwned>(store: &dyn Read, range: Range<Vec<u8>>) -> Result<Vec<(String, String, T)>, Fatal> {
    let rows = store.scan(range, false, usize::MAX)?.into_iter().map(|(key, row)| {
        let mut reader = Reader(&key[1..]);
        let (org, process) = reader
            .text()
            .zip(reader.text())
            .ok_or_else(|| Fatal(format!("the catalog has the invalid key {key:?}")))?;
        Ok((org, process, codec::decode(&row)?))
    });
    rows.collect()
}
