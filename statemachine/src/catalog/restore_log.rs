//! The entries of the audit log about a restore or a recovery, its skipped items, its release and the stores. They concern all organizations.

use quorate_proto::ClientInfo;
use quorate_proto::catalog::AuditNote;
use quorate_proto::views::AuditAct;

use super::command::process::ProcessCommand;
use super::held::RestoreRow;
use super::keys::{self, Tag};
use super::read;
use super::rows::AuditAction;
use crate::key_bytes::Reader;
use crate::replay;
use crate::shard::change::SERVER;
use crate::store::{Fatal, Read, Store};
use crate::undone::{UndoneItem, UndoneKind};

pub const RELEASED: &str = "cluster_released";
pub const SKIPPED: &str = "repeat_skipped";
/// Maximum number of items in the log entry of one organization.
const ITEMS_MAX: usize = 1000;

/// Returns the organizations with an entry in the audit log, which each import of a process adds.
pub fn organizations(store: &dyn Read) -> Result<Vec<String>, Fatal> {
    let (mut found, mut rest) = (Vec::new(), keys::all(Tag::Audit));
    while let Some((key, _)) = store.scan(rest.clone(), false, 1)?.pop() {
        let org = Reader(&key[1..]).text().ok_or_else(|| Fatal("an audit row without an organization".to_owned()))?;
        rest.start = keys::audit_rows(&org, None).end;
        found.push(org);
    }
    Ok(found)
}

fn line(item: &UndoneItem) -> String {
    let (run, at) = (item.run.map(|run| run.to_string()), item.at.map(|at| at.to_string()));
    let process = Some(item.process.clone()).filter(|process| !process.is_empty());
    let subject: Vec<_> = [Some(item.kind.name().to_owned()), process, run, at].into_iter().flatten().collect();
    format!("{}: {}", subject.join(" "), item.text_without_key())
}

/// Each organization learns what it has lost.
pub fn add_restore(store: &mut dyn Store, row: &RestoreRow, items: &[UndoneItem]) -> Result<(), Fatal> {
    // A program that follows the log has read up to the failure, and gets only later entries.
    let at = read::clock(store)?.max(row.at);
    let what = if row.restored_to.is_some() { AuditAct::ClusterRestored } else { AuditAct::ClusterRecovered }.as_str();
    let mut all = organizations(store)?;
    all.extend(items.iter().map(|item| item.org.clone()).filter(|org| !org.is_empty()));
    all.sort();
    all.dedup();
    for org in &all {
        let own: Vec<_> = items.iter().filter(|item| item.org == *org && item.kind != UndoneKind::Step).collect();
        let mut details = vec![row.summary()];
        details.extend(own.iter().take(ITEMS_MAX).map(|item| line(item)));
        details.extend((own.len() > ITEMS_MAX).then(|| format!("and at least {} more", own.len() - ITEMS_MAX)));
        let entry = ProcessCommand { store, at, org, process: "", by: "restore", client: &ClientInfo::default() };
        entry.add_audit_row(AuditAction::Noted(AuditNote { what: what.to_owned(), run: None, details }))?;
    }
    Ok(())
}

pub(super) fn add_release(operator: &mut ProcessCommand, row: &RestoreRow) -> Result<(), Fatal> {
    for org in organizations(operator.store)? {
        add(operator, &org, "", AuditNote { what: RELEASED.to_owned(), run: None, details: vec![row.summary()] })?;
    }
    Ok(())
}

/// Logs a change of stores in all organizations. Only the operator's gets the first detail, which names the store.
pub(super) fn add_store_change(operator: &mut ProcessCommand, note: &AuditNote) -> Result<(), Fatal> {
    let own = operator.org;
    let for_others = AuditNote { details: note.details[1..].to_vec(), ..note.clone() };
    for org in organizations(operator.store)?.iter().filter(|org| *org != own) {
        add(operator, org, "", for_others.clone())?;
    }
    if own.is_empty() { Ok(()) } else { add(operator, own, "", note.clone()) }
}

pub(super) fn add_skip(operator: &mut ProcessCommand, item: &UndoneItem) -> Result<(), Fatal> {
    let note = AuditNote { what: SKIPPED.to_owned(), run: item.run, details: vec![line(item)] };
    add(operator, &item.org, &item.process, note)
}

/// Other organizations do not learn who operates the server.
fn add(operator: &mut ProcessCommand, org: &str, process: &str, note: AuditNote) -> Result<(), Fatal> {
    if !replay::RESTORE_AUDIT.applies(operator.store)? {
        return Ok(());
    }
    let unknown = ClientInfo::default();
    let (by, client) = if org == operator.org { (operator.by, operator.client) } else { (SERVER, &unknown) };
    let entry = ProcessCommand { store: &mut *operator.store, at: operator.at, org, process, by, client };
    entry.add_audit_row(AuditAction::Noted(note))
}
