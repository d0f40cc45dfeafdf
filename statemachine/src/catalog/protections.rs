//! Compares a restored catalog with its state at the end of the backup, or with that of a relative, and applies their protections again.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Bindings;
use quorate_proto::catalog::{CatalogCommand, KeyChange, SetBindings};
use quorate_proto::pauses::PauseChange;
use quorate_proto::released_texts::APPLY_AGAIN;
use quorate_proto::schedules::{ScheduleCommand, TimeOutcome};
use quorate_proto::{ClientInfo, RunId, codec};
use sha2::{Digest as _, Sha256};

use super::apply::execute;
use super::divergence::Divergence;
use super::keys::{self, Key, Tag};
use super::rows::{AuditAction, AuditRow, HeadRow};
use super::schedules::{ScheduleEntry, ScheduleEvent};
use super::{agent_keys, bindings, read, schedules};
use crate::key_bytes::Reader;
use crate::store::{Fatal, Read, Store};
use crate::undone::{Repeat, UndoneItem, UndoneKind, UndoneList};

/// The actor in the audit log.
const BY: &str = "restore";

/// Combines the restored bindings of a process with later ones, given its latest version. Also returns a line for each change.
pub type StricterBindingsFn = fn(&Bindings, &Bindings, u32) -> (Bindings, Vec<String>);

fn run(store: &mut dyn Store, command: &CatalogCommand) -> Result<(), Fatal> {
    let at = read::clock(store)?;
    let result = execute(store, at, &ClientInfo::default(), command)?;
    result.map(drop).map_err(|refusal| Fatal(refusal.message))
}

pub fn apply_again(
    store: &mut dyn Store,
    later: &dyn Read,
    acts: &Divergence,
    stricter: StricterBindingsFn,
    list: &mut UndoneList,
) -> Result<(), Fatal> {
    let mut add =
        |org: &str, process: &str, text| list.add(UndoneItem::new(UndoneKind::Protection, org, process, text));
    for row in agent_keys::all(store)? {
        let revokes =
            |entry: &AuditRow| matches!(&entry.action, AuditAction::AgentKeyRevoked(key) if key.id == row.key.id);
        if agent_keys::find(later, &row.key.id)?.is_none() && acts.has(&row.org, revokes) {
            add(&row.org, "", format!("revoked the agent key {} ({})", row.key.id, row.key.name));
            run(store, &CatalogCommand::RevokeAgentKey { org: row.org, by: BY.to_owned(), key: row.key.id })?;
        }
    }
    for (org, row) in audit_rows(later)? {
        if let AuditAction::KeyWithdrawn { key } = row.action
            && store.get(&Key::SigningKey(key).encode())?.is_some()
        {
            // The newest key cannot be withdrawn. A relative can have other secrets under the same numbers.
            let newest = read::keys(store)?.into_iter().map(|(number, _)| number).max();
            for (number, secret) in read::keys(later)? {
                if acts.is_later() || (newest == Some(key) && number > key) {
                    store.put(Key::SigningKey(number).encode(), secret.to_vec());
                }
            }
            run(store, &CatalogCommand::ChangeKeys { org, by: BY.to_owned(), change: KeyChange::Withdraw { key } })?;
            add("", "", format!("withdrew the signing key {key}"));
        }
    }
    for (key, at) in later.scan(keys::all(Tag::SessionsEnded), false, usize::MAX)? {
        let own = store.get(&key)?.map(|own| codec::decode::<Timestamp>(&own)).transpose()?;
        let other = Some(codec::decode(&at)?);
        if own < other || (own != other && acts.is_later()) {
            add(&Reader(&key[1..]).text().unwrap_or_default(), "", "ended the sessions of a person".to_owned());
            store.put(key, at);
        }
    }
    for (org, process, row) in bindings::all(later)? {
        let (head, own) = (read::head(store, &org, &process)?, bindings::get(store, &org, &process)?);
        if head.is_none() && own.is_none() && read::draft(store, &org, &process)?.is_none() {
            continue;
        }
        let (own, latest) = (own.unwrap_or_default(), head.unwrap_or_default().latest);
        let (bindings, changes) = stricter(&own.bindings, &row.bindings, latest);
        let binds = |entry: &AuditRow| entry.process == process && matches!(entry.action, AuditAction::Bound { .. });
        let is_changed = if acts.is_later() { row.number > own.number } else { acts.has(&org, binds) };
        if is_changed && bindings != own.bindings {
            let has_lost_version = read::head(later, &org, &process)?.is_some_and(|head| head.latest > latest);
            let advice = if has_lost_version {
                format!("{APPLY_AGAIN}: they may need the steps of a lost version")
            } else {
                String::new()
            };
            add(&org, &process, format!("made the bindings stricter: {}{advice}", changes.join("; ")));
            let mut set = SetBindings { org, process, by: BY.to_owned(), bindings, changes, ..SetBindings::default() };
            if latest == 0 {
                (set.roles, set.escalations) = (own.draft_roles, own.draft_escalations);
            }
            run(store, &CatalogCommand::SetBindings(Box::new(set)))?;
        }
    }
    for row in schedules::all(store)?.into_iter().filter(|row| !row.is_paused) {
        let pause = AuditAction::SchedulePaused { schedule: row.id.name.clone() };
        let pauses = |entry: &AuditRow| entry.process == row.id.process && entry.action == pause;
        if schedules::get(later, &row.id)?.is_some_and(|later| later.is_paused) && acts.has(&row.id.org, pauses) {
            add(&row.id.org, &row.id.process, format!("paused the schedule {}", row.id.name));
            let command = ScheduleCommand::SetPaused { by: BY.to_owned(), is_paused: true };
            run(store, &CatalogCommand::Schedule { id: Box::new(row.id), command })?;
        }
    }
    retire_again(store, later, acts, list)?;
    pause_again(store, later, acts, list)
}

fn pause_again(store: &mut dyn Store, later: &dyn Read, acts: &Divergence, list: &mut UndoneList) -> Result<(), Fatal> {
    for (org, row) in super::pauses::all(later)? {
        let own = super::pauses::get(store, &org)?.pauses;
        for (scope, pause) in row.pauses.into_iter().filter(|(scope, _)| !own.contains_key(scope)) {
            if !acts.has(&org, |entry| entry.at == pause.at) {
                continue;
            }
            let text = format!("paused the writes of {scope}");
            list.add(UndoneItem::new(UndoneKind::Protection, &org, scope.process().unwrap_or_default(), text));
            let reason =
                format!("Repeated after a restore, first done at {} by {}. {}", pause.at, pause.by, pause.reason);
            let change = Box::new(PauseChange::Pause { scope, reason });
            run(store, &CatalogCommand::ChangePauses { org: org.clone(), by: BY.to_owned(), change })?;
        }
    }
    Ok(())
}

/// The latest version can be retired only with its process.
fn retire_again(
    store: &mut dyn Store,
    later: &dyn Read,
    acts: &Divergence,
    list: &mut UndoneList,
) -> Result<(), Fatal> {
    for (key, row) in store.scan(keys::all(Tag::Head), false, usize::MAX)? {
        let mut names = Reader(&key[1..]);
        let Some((org, process)) = names.text().zip(names.text()) else { continue };
        let (own, by): (HeadRow, _) = (codec::decode(&row)?, || BY.to_owned());
        let is_retired = |store: &dyn Read, version| {
            store.get(&Key::RetiredVersion(&org, &process, version).encode()).map(|row| row.is_some())
        };
        let mut add = |text| list.add(UndoneItem::new(UndoneKind::Protection, &org, &process, text));
        let has_done = |action: AuditAction| acts.has(&org, |entry| entry.process == process && entry.action == action);
        let has_retired = |version| {
            is_retired(later, version).map(|is_retired| is_retired && has_done(AuditAction::VersionRetired { version }))
        };
        for version in 1..own.latest {
            if has_retired(version)? && !is_retired(store, version)? {
                let (org, process) = (org.clone(), process.clone());
                run(store, &CatalogCommand::RetireVersion { org, process, version, retired: true, by: by() })?;
                add(format!("retired version {version}"));
            }
        }
        let has_lost_version = has_retired(own.latest)?;
        let is_retired_there = read::head(later, &org, &process)?.is_some_and(|head| head.retired);
        if !own.retired && (has_lost_version || (is_retired_there && has_done(AuditAction::Retired))) {
            run(
                store,
                &CatalogCommand::Retire { org: org.clone(), process: process.clone(), retired: true, by: by() },
            )?;
            let why =
                format!(", since its latest version was retired{APPLY_AGAIN}, and then run quorate process restore");
            add(format!("retired the process{}", if has_lost_version { why.as_str() } else { "" }));
        }
    }
    Ok(())
}

/// Lists the agent keys that were created after the restored time.
pub fn list_lost_keys(
    store: &dyn Read,
    later: &dyn Read,
    acts: &Divergence,
    list: &mut UndoneList,
) -> Result<(), Fatal> {
    for row in agent_keys::all(later)? {
        let creates =
            |entry: &AuditRow| matches!(&entry.action, AuditAction::AgentKeyCreated(key) if key.id == row.key.id);
        if agent_keys::find(store, &row.key.id)?.is_none() && acts.has(&row.org, creates) {
            let (id, name) = (row.key.id, row.key.name);
            let text = format!(
                "created the agent key {id} ({name}), which no longer works. Give its agent a new one: quorate agent-keys create {name}"
            );
            list.add(UndoneItem {
                at: Some(row.created_at),
                ..UndoneItem::new(UndoneKind::Decision, &row.org, "", text)
            });
        }
    }
    Ok(())
}

/// The withdrawals and erasures in the audit logs of all organizations.
fn audit_rows(store: &dyn Read) -> Result<Vec<(String, AuditRow)>, Fatal> {
    let mut rows = Vec::new();
    crate::shard::storage::read::for_each(store, keys::all(Tag::Audit), |key, row| {
        let row: AuditRow = codec::decode(row)?;
        if matches!(row.action, AuditAction::KeyWithdrawn { .. } | AuditAction::ErasureRequested { .. }) {
            rows.push((Reader(&key[1..]).text().unwrap_or_default(), row));
        }
        Ok(())
    })?;
    Ok(rows)
}

/// The runs that operators have asked to erase.
pub fn erasures(store: &dyn Read) -> Result<BTreeSet<RunId>, Fatal> {
    let run = |row: AuditRow| if let AuditAction::ErasureRequested { run, .. } = row.action { Some(run) } else { None };
    Ok(audit_rows(store)?.into_iter().filter_map(|(_, row)| run(row)).collect())
}

/// Adds the erasures that were repeated to the audit log.
pub fn record_erasures(store: &mut dyn Store, later: &dyn Read, erased: &BTreeSet<RunId>) -> Result<(), Fatal> {
    for (org, AuditRow { at, by, process, action, .. }) in audit_rows(later)? {
        if let AuditAction::ErasureRequested { run: id, reason } = action
            && erased.contains(&id)
        {
            let reason = format!("Repeated after a restore, first done at {at} by {by}. {reason}");
            run(store, &CatalogCommand::RecordErasure { org, by: BY.to_owned(), process, run: id, reason })?;
        }
    }
    Ok(())
}

/// Lists the schedules whose latest started time is due again. A schedule starts only its latest due time.
pub fn list_schedules(store: &dyn Read, later: &dyn Read, list: &mut UndoneList) -> Result<(), Fatal> {
    for row in schedules::all(store)?.into_iter().filter(|row| !row.is_paused) {
        let is_due_again = |entry: &ScheduleEntry| {
            matches!(entry.event, ScheduleEvent::Due(TimeOutcome::Started(_)))
                && (entry.at > row.cursor || row.pending == Some(entry.at))
        };
        if let Some(entry) = schedules::history(later, &row.id)?.into_iter().rfind(is_due_again) {
            let text = format!("{}: this time starts a run again, unless a later one is due by then", row.id.name);
            let item = UndoneItem::new(UndoneKind::Schedule, &row.id.org, &row.id.process, text);
            let repeat = Some(Repeat::ScheduledTime { schedule: row.id.name });
            list.add(UndoneItem { at: Some(entry.at), repeat, ..item });
        }
    }
    Ok(())
}

/// Adds a signing key that the old cluster lacks, with a number that the `others` have not used. The older keys still verify. The key has no
/// time, so it signs receipts at once.
pub fn add_own_key(store: &mut dyn Store, others: &[&dyn Read], secret: [u8; 32]) -> Result<(), Fatal> {
    let mut keys = read::keys(store)?;
    for other in others {
        keys.extend(read::keys(*other)?);
    }
    if let Some(last) = keys.into_iter().map(|(number, _)| number).max() {
        store.put(Key::SigningKey(last + 1).encode(), secret.to_vec());
    }
    Ok(())
}

/// Gives a copy signing keys of its own, so that no other cluster accepts what it signs. Revokes all agent keys, so that no
/// agent of the original works here by mistake.
pub fn separate_copy(store: &mut dyn Store, random: [u8; 32]) -> Result<(), Fatal> {
    for (number, _) in read::keys(store)? {
        let secret = Sha256::new().chain_update(random).chain_update(number.to_be_bytes()).finalize();
        store.put(Key::SigningKey(number).encode(), secret.to_vec());
    }
    for row in agent_keys::all(store)? {
        run(store, &CatalogCommand::RevokeAgentKey { org: row.org, by: BY.to_owned(), key: row.key.id })?;
    }
    Ok(())
}
