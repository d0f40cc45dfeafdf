//! The stores and the relatives that the cluster remembers (`docs/contributors/adr/right-to-act.md`).

use quorate_proto::catalog::{AuditNote, CatalogReply};
use quorate_proto::codec::{self, Named};
pub use quorate_proto::stores::History;
use quorate_proto::stores::{StoreChange, WAIVER_RISK};

use super::command::process::ProcessCommand;
use super::keys::Key;
use super::{held, read, restore_log};
use crate::store::{Fatal, Read, Store};

/// A cluster that an earlier release has restored knows only its ancestors.
pub fn history(store: &dyn Read) -> Result<History, Fatal> {
    let Named(mut history): Named<History> = read::row(store, &Key::Stores)?.unwrap_or_default();
    history.replaced.extend(held::restore_row(store)?.into_iter().flat_map(|row| row.ancestors));
    Ok(history)
}

pub fn put(store: &mut dyn Store, history: &History) {
    store.put(Key::Stores.encode(), codec::encode(&Named(history)));
}

/// The entry of the audit log, for a change that concerns the guarantee. Its first detail names the store or the cluster.
pub fn audit_note(before: &History, change: &StoreChange) -> Option<AuditNote> {
    let (what, details) = match change.clone() {
        StoreChange::Waive { url } => ("store_waived", vec![url, WAIVER_RISK.to_owned()]),
        StoreChange::Use { url, .. } if before.is_waived(&url) => ("store_resumed", vec![url]),
        StoreChange::Move { url } => ("store_moved", vec![url]),
        StoreChange::UndoTakeover { cluster } => ("takeover_undone", vec![cluster]),
        StoreChange::Use { .. } | StoreChange::Replace { .. } | StoreChange::RefuseRelease(_) => return None,
    };
    Some(AuditNote { what: what.to_owned(), run: None, details })
}

pub(super) fn change(mut operator: ProcessCommand, change: &StoreChange) -> Result<CatalogReply, Fatal> {
    let before = history(operator.store)?;
    let mut after = before.clone();
    after.apply(change);
    if after != before {
        put(operator.store, &after);
        if let Some(note) = audit_note(&before, change) {
            restore_log::add_store_change(&mut operator, &note)?;
        }
    }
    Ok(CatalogReply::Done)
}
