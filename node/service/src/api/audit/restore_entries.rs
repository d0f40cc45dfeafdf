//! Completes the record of a restored run. Its journal names the restore, but only the catalog has the skipped items and the release.

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_model::admin::RecordItem;
use quorate_proto::views::{Change, EventKind};
use quorate_proto::{AuditKey, GroupId, Refusal, RunId};
use quorate_statemachine::catalog::read::audit_rows_after;
use quorate_statemachine::catalog::restore_log::{RELEASED, SKIPPED};
use quorate_statemachine::catalog::rows::AuditAction;
use quorate_statemachine::store::{Fatal, Read};
use quorate_views::Lenient;

use crate::api::Api;

/// The release is looked for among this many entries after a restore.
const ENTRIES_MAX: usize = 10_000;
const ENTRIES_PER_READ: usize = 500;

/// The time of a change that a restore has made. The first change is the start of a run that repeats a lost one.
pub(super) fn restored_at(change: &Object) -> Option<Timestamp> {
    let change = Change::read_lenient(change);
    let is_restore = matches!(change.kinds().next()?, EventKind::Restored { .. });
    Timestamp::parse(&change.at).filter(|_| is_restore)
}

impl Api {
    /// The entries of the audit log about the run's skipped items and the release, for a restore at each of these times.
    pub(super) async fn restore_entries(
        &self,
        org: &str,
        run: RunId,
        restores: &[Timestamp],
    ) -> Result<Vec<Object>, Refusal> {
        let mut entries = Vec::new();
        for since in restores {
            for entry in self.read(GroupId::Catalog, |catalog| until_release(catalog, org, run, *since)).await? {
                // A held cluster can be restored again.
                if !entries.contains(&entry) {
                    entries.push(entry);
                }
            }
        }
        Ok(entries)
    }
}

fn until_release(catalog: &dyn Read, org: &str, run: RunId, since: Timestamp) -> Result<Vec<Object>, Fatal> {
    let (mut entries, mut after, mut has_begun) = (Vec::new(), AuditKey { at: since, number: 0 }, false);
    for _ in 0..ENTRIES_MAX / ENTRIES_PER_READ {
        let rows = audit_rows_after(catalog, org, after, ENTRIES_PER_READ)?;
        let Some((last, _)) = rows.last() else { break };
        after = *last;
        for (_, row) in rows {
            let AuditAction::Noted(note) = row.action else { continue };
            // The shard's clock can be behind, so the release of an earlier restore can come first.
            has_begun |= row.by == "restore";
            if !has_begun || !(note.what == RELEASED || (note.what == SKIPPED && note.run == Some(run))) {
                continue;
            }
            let item = RecordItem {
                at: row.at.to_string(),
                by: row.by,
                what: note.what.clone(),
                changes: Some(note.details),
                ..RecordItem::default()
            };
            entries.push(item.to_entry());
            if note.what == RELEASED {
                return Ok(entries);
            }
        }
    }
    Ok(entries)
}
