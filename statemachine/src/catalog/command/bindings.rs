//! Changes the bindings of a process. The proposer has validated them against the version that it has seen.

use agentprocess::time::Timestamp;
use quorate_proto::bindings::InstallRules;
use quorate_proto::catalog::{CatalogReply, SetBindings};
use quorate_proto::released_texts::ONLY_PROPOSES;
use quorate_proto::{ClientInfo, Code, Refusal, codec};

use super::process::ProcessCommand;
use crate::catalog::apply::CommandResult;
use crate::catalog::bindings::{self, BindingsRow, Proposal};
use crate::catalog::keys::Key;
use crate::catalog::rows::{AuditAction, VersionRow};
use crate::catalog::{read, roles, schedules};
use crate::store::{Fatal, Read, Store};

pub(in crate::catalog) fn set(
    store: &mut dyn Store,
    at: Timestamp,
    client: &ClientInfo,
    set: &SetBindings,
) -> Result<CommandResult, Fatal> {
    let SetBindings { org, process, by, .. } = set;
    let before = bindings::get(store, org, process)?.unwrap_or_default();
    let latest = latest(store, org, process)?;
    let numbers = latest.as_ref().map_or((0, 0), |version| (version.number, version.mapping));
    if set.seen_number.is_some_and(|seen| seen != before.number) || set.seen_version.is_some_and(|seen| seen != numbers)
    {
        let message = format!("Somebody changed {process} at the same time. Look at its bindings, and try again.");
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    if let Some(draft) = &set.import {
        // The publication must not fail after the import.
        if !roles::issues(&draft.process, &set.roles).is_empty()
            || !set.escalations.as_deref().is_none_or(roles::is_group)
        {
            return Ok(Err(Refusal::new(Code::Invalid, "The process was not published. Bind each role to a group.")));
        }
        let command = ProcessCommand { store, at, org, process, by, client };
        if let Err(refusal) = command.import_draft(draft)? {
            return Ok(Err(refusal));
        }
    }
    let mut row = BindingsRow { bindings: set.bindings.clone(), ..before.clone() };
    let mut reply = CatalogReply::Published { version: numbers.0, created: false };
    if let Some(hash) = &set.publish {
        let command = ProcessCommand { store, at, org, process, by, client };
        match command.publish(&set.roles, set.escalations.as_deref(), Some(hash))? {
            Ok(published) => reply = published,
            Err(refusal) => return Ok(Err(refusal)),
        }
    } else if let Some(version) = &latest {
        map_groups(store, version, set);
    } else {
        row.draft_roles.clone_from(&set.roles);
        row.draft_escalations.clone_from(&set.escalations);
    }
    if row != before {
        schedules::rebind(store, at, org, process, &row.bindings.schedules)?;
        put(store, org, process, &BindingsRow { number: before.number + 1, changed_at: at, ..row })?;
    }
    if store.get(&Key::Proposal(org, process).encode())?.is_some() {
        store.delete(Key::Proposal(org, process).encode());
    }
    if bindings::of_draft(store, org, process)?.is_some() && is_draft_published(store, org, process)? {
        store.delete(Key::DraftBindings(org, process).encode());
    }
    if !set.changes.is_empty() {
        let command = ProcessCommand { store, at, org, process, by, client };
        command.add_audit_row(AuditAction::Bound { changes: set.changes.clone() })?;
    }
    Ok(Ok(reply))
}

/// Stores a change of a protected process, or makes it for the second person who asks for it.
pub(in crate::catalog) fn propose(
    store: &mut dyn Store,
    at: Timestamp,
    client: &ClientInfo,
    wanted: &SetBindings,
    is_owner: bool,
) -> Result<CommandResult, Fatal> {
    let SetBindings { org, process, by, .. } = wanted;
    let id = Proposal::id_of(wanted);
    if let Some(first) = bindings::proposal(store, org, process, at)?.filter(|first| Proposal::id_of(&first.set) == id)
    {
        if !first.is_second(by, is_owner) {
            return Ok(Ok(CatalogReply::Done));
        }
        let mut confirmed = wanted.clone();
        confirmed.changes.push(format!("confirms the proposal {id} of {}", first.set.by));
        return set(store, at, client, &confirmed);
    }
    if let Some(draft) = &wanted.import
        && let Err(refusal) = (ProcessCommand { store, at, org, process, by, client }).import_draft(draft)?
    {
        return Ok(Err(refusal));
    }
    let proposal = Proposal { set: SetBindings { import: None, ..wanted.clone() }, is_owner, at };
    store.put(Key::Proposal(org, process).encode(), codec::encode(&proposal));
    let changes = [format!("{ONLY_PROPOSES} {id}")].into_iter().chain(wanted.changes.clone()).collect();
    ProcessCommand { store, at, org, process, by, client }.add_audit_row(AuditAction::Bound { changes })?;
    Ok(Ok(CatalogReply::Done))
}

/// Takes over the rules of a shard, if they are newer. The shard may have runs that rely on them. Schedules and inbound webhooks
/// stay as they are, since shards do not have them.
pub(in crate::catalog) fn adopt(
    store: &mut dyn Store,
    at: Timestamp,
    install: &InstallRules,
) -> Result<CatalogReply, Fatal> {
    let InstallRules { org, process, number, rules } = install;
    let mut row = bindings::get(store, org, process)?.unwrap_or_default();
    if *number > row.number {
        row.bindings.rules.clone_from(rules);
        put(store, org, process, &BindingsRow { number: *number, changed_at: at, ..row })?;
        let changes =
            vec!["key, files, outbound, access, four_eyes: taken from a shard that had newer ones".to_owned()];
        let command = ProcessCommand { store, at, org, process, by: "restore", client: &ClientInfo::default() };
        command.add_audit_row(AuditAction::Bound { changes })?;
    }
    Ok(CatalogReply::Done)
}

fn put(store: &mut dyn Store, org: &str, process: &str, row: &BindingsRow) -> Result<(), Fatal> {
    let changes = bindings::changes(store)? + 1;
    store.put(Key::BindingsChanges.encode(), codec::encode(&changes));
    store.put(Key::Bindings(org, process).encode(), codec::encode(row));
    Ok(())
}

/// Returns the latest version, even of a retired process.
fn latest(store: &dyn Read, org: &str, process: &str) -> Result<Option<VersionRow>, Fatal> {
    read::version(store, org, process, read::head(store, org, process)?.unwrap_or_default().latest)
}

fn is_draft_published(store: &dyn Read, org: &str, process: &str) -> Result<bool, Fatal> {
    let draft = read::draft(store, org, process)?.map(|row| row.draft.hash);
    Ok(draft == latest(store, org, process)?.map(|version| version.hash))
}

fn map_groups(store: &mut dyn Store, before: &VersionRow, set: &SetBindings) {
    let mut version = before.clone();
    version.roles.extend(set.roles.clone());
    version.escalations = set.escalations.clone().or(version.escalations);
    if version != *before {
        version.mapping += 1;
        store.put(Key::Version(&set.org, &set.process, version.number).encode(), codec::encode(&version));
    }
}
