//! The pauses of each organization's writes (WRITE-PAUSE). Each shard has a copy of their scopes ([`crate::shard::pauses`]).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::{Span, Timestamp};
use quorate_proto::bindings::RunRules;
use quorate_proto::catalog::{AuditNote, CatalogReply};
use quorate_proto::pauses::{InstallPauses, PauseChange, PauseScope};
use quorate_proto::{ClientInfo, codec};
use serde::{Deserialize, Serialize};

use super::command::process::ProcessCommand;
use super::keys::{self, Key, Tag};
use super::rows::AuditAction;
use super::{bindings, read};
use crate::key_bytes::Reader;
use crate::shard;
use crate::store::{Fatal, Read, Store};

/// The actor in the audit log, for pauses that were lost.
pub const RESTORE: &str = "restore";
/// The second person must resume a protected process within this time.
const REQUEST_LIFE: Span = Span(24 * 3_600_000);

/// The paused writes of an organization. The row stays after the last resume, so that `number` never goes back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WritePauses {
    pub number: u64,
    pub pauses: BTreeMap<PauseScope, WritePause>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WritePause {
    /// The identity id of the person who paused the writes.
    pub by: String,
    pub at: Timestamp,
    pub reason: String,
    request: Option<ResumeRequest>,
}

/// The first of the two people who resume a protected process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeRequest {
    pub by: String,
    pub at: Timestamp,
    pub is_owner: bool,
}

impl WritePause {
    pub fn resume_request(&self, now: Timestamp) -> Option<&ResumeRequest> {
        self.request.as_ref().filter(|request| now < request.at.plus(REQUEST_LIFE))
    }
}

impl WritePauses {
    pub fn for_shards(&self, org: &str) -> InstallPauses {
        InstallPauses { org: org.to_owned(), number: self.number, scopes: self.pauses.keys().cloned().collect() }
    }

    /// Whether a shard has a copy that this catalog has not made.
    pub fn is_behind(&self, number: u64, scopes: &BTreeSet<PauseScope>) -> bool {
        self.number < number || (self.number == number && !self.pauses.keys().eq(scopes))
    }
}

pub fn get(store: &dyn Read, org: &str) -> Result<WritePauses, Fatal> {
    Ok(read::row(store, &Key::WritePauses(org))?.unwrap_or_default())
}

/// The pauses that concern a process, or a run of it that `starter` has started.
pub fn concerning(store: &dyn Read, org: &str, process: &str, starter: Option<&str>) -> Result<Vec<PauseScope>, Fatal> {
    let mut scopes: Vec<_> = get(store, org)?.pauses.into_keys().collect();
    if !scopes.is_empty() {
        let rules = bindings::get(store, org, process)?.unwrap_or_default().bindings.rules;
        let is_of_starter = |scope: &PauseScope| starter.is_some_and(|id| scope.is_of_agent(id));
        scopes.retain(|scope| scope.covers_process(process) || names_tool(&rules, scope) || is_of_starter(scope));
    }
    Ok(scopes)
}

pub fn names_tool(rules: &RunRules, scope: &PauseScope) -> bool {
    let listed = rules.controls.tools.steps.values().flat_map(|tools| tools.keys());
    listed.chain(rules.receipt_tools.values().flatten()).any(|tool| scope.is_of_tool(tool))
}

/// Each organization that has ever paused, with its row.
pub fn all(store: &dyn Read) -> Result<Vec<(String, WritePauses)>, Fatal> {
    let decode = |(key, row): (Vec<u8>, Vec<u8>)| {
        let org = Reader(&key[1..]).text().ok_or_else(|| Fatal("pauses without an organization".to_owned()))?;
        Ok((org, codec::decode(&row)?))
    };
    store.scan(keys::all(Tag::WritePauses), false, usize::MAX)?.into_iter().map(decode).collect()
}

/// The copies that a shard lacks, or has not applied to all its steps yet.
pub fn missing(store: &dyn Read, shard: &dyn Read) -> Result<Vec<InstallPauses>, Fatal> {
    let mut missing = Vec::new();
    for (org, row) in all(store)? {
        let own = shard::pauses::get(shard, &org)?;
        if own.number < row.number || (own.has_steps_to_wake() && !row.is_behind(own.number, &own.scopes)) {
            missing.push(row.for_shards(&org));
        }
    }
    Ok(missing)
}

/// Returns, for each organization, the change that adds the pauses which a shard has and the catalog has lost.
pub fn lost(store: &dyn Read, shard: &dyn Read) -> Result<Vec<(String, PauseChange)>, Fatal> {
    let mut lost = Vec::new();
    for (org, own) in shard::pauses::all(shard)? {
        if get(store, &org)?.is_behind(own.number, &own.scopes) {
            lost.push((org, PauseChange::Adopt { number: own.number, scopes: own.scopes }));
        }
    }
    Ok(lost)
}

pub(super) fn adopt(store: &mut dyn Store, at: Timestamp, shard: &dyn Read) -> Result<(), Fatal> {
    for (org, lost) in lost(store, shard)? {
        change(
            ProcessCommand { store, at, org: &org, process: "", by: RESTORE, client: &ClientInfo::default() },
            &lost,
        )?;
    }
    Ok(())
}

pub(super) fn change(mut command: ProcessCommand, change: &PauseChange) -> Result<CatalogReply, Fatal> {
    let before = get(command.store, command.org)?;
    let mut row = before.clone();
    match change {
        PauseChange::Pause { scope, reason } => pause(&mut command, &mut row, scope, reason)?,
        PauseChange::Resume { scope, reason, is_owner } => resume(&mut command, &mut row, scope, reason, *is_owner)?,
        PauseChange::Adopt { number, scopes } if before.is_behind(*number, scopes) => {
            for scope in scopes.iter().filter(|scope| !before.pauses.contains_key(scope)) {
                pause(&mut command, &mut row, scope, "A shard had this pause, and the catalog had lost it.")?;
            }
            row.number = number + 1;
        }
        PauseChange::Adopt { .. } => {}
    }
    if row.pauses.len() != before.pauses.len() {
        row.number = row.number.max(before.number + 1);
    }
    if row != before {
        command.store.put(Key::WritePauses(command.org).encode(), codec::encode(&row));
    }
    Ok(CatalogReply::Done)
}

/// A second pause of a scope keeps the first, and objects to a request to resume it.
fn pause(command: &mut ProcessCommand, row: &mut WritePauses, scope: &PauseScope, reason: &str) -> Result<(), Fatal> {
    let new = WritePause { by: command.by.to_owned(), at: command.at, reason: reason.to_owned(), request: None };
    row.pauses.entry(scope.clone()).or_insert(new).request = None;
    record(command, "writes_paused", scope, reason, None)
}

fn resume(
    command: &mut ProcessCommand,
    row: &mut WritePauses,
    scope: &PauseScope,
    reason: &str,
    is_owner: bool,
) -> Result<(), Fatal> {
    let Some(pause) = row.pauses.get_mut(scope) else { return Ok(()) };
    let bindings = scope.process().map(|process| bindings::get(command.store, command.org, process)).transpose()?;
    let is_protected = bindings.flatten().is_some_and(|row| row.bindings.rules.controls.protected);
    let first = pause.resume_request(command.at).filter(|first| first.by != command.by && (first.is_owner || is_owner));
    let first = first.map(|first| first.by.clone());
    if is_protected && first.is_none() {
        pause.request = Some(ResumeRequest { by: command.by.to_owned(), at: command.at, is_owner });
        return record(command, "resume_requested", scope, reason, None);
    }
    row.pauses.remove(scope);
    record(command, "writes_resumed", scope, reason, first)
}

fn record(
    command: &mut ProcessCommand,
    what: &str,
    scope: &PauseScope,
    reason: &str,
    requested_by: Option<String>,
) -> Result<(), Fatal> {
    let mut details = vec![format!("scope: {scope}"), format!("reason: {reason}")];
    details.extend(requested_by.map(|first| format!("requested by: {first}")));
    let ProcessCommand { at, org, by, client, .. } = *command;
    ProcessCommand { store: command.store, at, org, process: scope.process().unwrap_or_default(), by, client }
        .add_audit_row(AuditAction::Noted(AuditNote { what: what.to_owned(), run: None, details }))
}
