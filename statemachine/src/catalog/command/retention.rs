//! The retention rules of the nodes, the pause of deletion, and the clock (`docs/contributors/adr/audit-and-retention.md`).

use agentprocess::time::Timestamp;
use quorate_proto::catalog::CatalogReply;
use quorate_proto::retention::Rules;
use quorate_proto::{RunId, codec};

use super::process::ProcessCommand;
use crate::catalog::keys::{self, Key, Tag};
use crate::catalog::rows::{AuditAction, AuditRow, DeletionRow, Pause};
use crate::catalog::{held, read, restore_log};
use crate::replay;
use crate::store::{Fatal, Store};

type Done = Result<CatalogReply, Fatal>;

pub(in crate::catalog) fn report(store: &mut dyn Store, node: u64, rules: &Rules) -> CatalogReply {
    store.put(Key::RetentionRules(node).encode(), codec::encode(rules));
    CatalogReply::Done
}

pub(in crate::catalog) fn check_clock(
    store: &mut dyn Store,
    previous: Option<Timestamp>,
    now: Timestamp,
    jumped_from: Option<Timestamp>,
) -> Done {
    if read::deletion(store)? == (DeletionRow { confirmed: previous, pause: None }) {
        let row = match jumped_from {
            None => DeletionRow { confirmed: Some(now), pause: None },
            Some(from) => DeletionRow { confirmed: Some(from), pause: Some(Pause::ClockJump { from, to: now }) },
        };
        store.put(Key::Deletion.encode(), codec::encode(&row));
    }
    Ok(CatalogReply::Done)
}

pub(in crate::catalog) fn pause(operator: ProcessCommand, reason: &str) -> Done {
    let mut row = read::deletion(operator.store)?;
    row.pause.get_or_insert(Pause::Operator { at: operator.at, by: operator.by.to_owned(), reason: reason.to_owned() });
    operator.store.put(Key::Deletion.encode(), codec::encode(&row));
    operator.add_audit_row(AuditAction::DeletionPaused { reason: reason.to_owned() })?;
    Ok(CatalogReply::Done)
}

pub(in crate::catalog) fn resume(mut operator: ProcessCommand, now: Timestamp) -> Done {
    if held::is_held(operator.store)?
        && let Some(restore) = held::restore_row(operator.store)?
    {
        restore_log::add_release(&mut operator, &restore)?;
    }
    // Earlier releases end each pause, and all replicas must agree.
    let keeps_pause = held::is_held(operator.store)? && replay::PAUSE_AFTER_RELEASE.applies(operator.store)?;
    let pause = held::operators_pause(operator.store)?.filter(|_| keeps_pause);
    operator.store.put(Key::Deletion.encode(), codec::encode(&DeletionRow { confirmed: Some(now), pause }));
    operator.add_audit_row(AuditAction::DeletionResumed)?;
    Ok(CatalogReply::Done)
}

pub(in crate::catalog) fn record_erasure(operator: ProcessCommand, run: RunId, reason: &str) -> Done {
    operator.add_audit_row(AuditAction::ErasureRequested { run, reason: reason.to_owned() })?;
    Ok(CatalogReply::Done)
}

/// After the clock was set back to `now`: gives this time to the audit rows with a later one. An export ends at the first row that
/// is later than its range, so such a row would hide all rows after it.
pub(in crate::catalog) fn correct_audit_times(store: &mut dyn Store, now: Timestamp) -> Done {
    let mut rest = keys::all(Tag::Audit);
    while let Some((mut key, row)) = store.scan(rest.clone(), true, 1)?.pop() {
        let row: AuditRow = codec::decode(&row)?;
        if row.at > now {
            store.put(key.clone(), codec::encode(&AuditRow { at: now, ..row }));
        } else {
            // Without its sequence number, the key is below all rows of this organization.
            key.truncate(key.len().saturating_sub(size_of::<u64>()));
        }
        rest.end = key;
    }
    Ok(CatalogReply::Done)
}
