//! After a restore or a recovery, the cluster is *held*: it acts on no other system until an operator releases it
//! (`docs/contributors/adr/backup-and-recovery.md`).
//!
//! The hold is the pause of deletion with the reason [`Pause::Restore`], so the command that has always ended that pause releases it.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{AuditNote, CatalogReply};
use quorate_proto::schedules::ScheduleId;
use quorate_proto::{Code, Refusal, codec};
use serde::{Deserialize, Serialize};

use super::apply::CommandResult;
use super::command::process::ProcessCommand;
use super::keys::{self, Key, Tag};
use super::rows::{AuditAction, DeletionRow, Pause};
use super::{read, schedules};
use crate::store::{Fatal, Read, Store};
use crate::undone::{Repeat, UndoneItem, UndoneKind};

/// The record of the cluster's restore or recovery. It stays after the release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreRow {
    /// When the restore command ran.
    pub at: Timestamp,
    /// The ids of the clusters that this one descends from, the oldest first.
    pub ancestors: Vec<String>,
    /// The time that was restored, or `None` after a recovery.
    pub restored_to: Option<Timestamp>,
    /// The end of the backup. Nothing is known about later writes. `None` if a recovery had no backup.
    pub backup_end: Option<Timestamp>,
    /// Where the cluster may send, if it is a copy.
    pub copy: Option<BTreeSet<String>>,
    pub keeps_protections: bool,
    /// A pause by an operator. It goes on after the release.
    pub pause: Option<Pause>,
    pub counts: BTreeMap<UndoneKind, u64>,
    /// Why the list may be incomplete.
    pub problems: Vec<String>,
}

/// The backup that a restore or a recovery has read. The release compares with it again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceRow {
    pub url: String,
    pub cluster: String,
    /// Each group's last log entry and the time up to which it was complete, by the group's folder.
    pub stored: BTreeMap<String, (u64, Timestamp)>,
}

impl SourceRow {
    /// Reads the source of this restore. Also returns `None` if the row is left from an earlier one.
    pub fn read(store: &dyn Read, restore: &RestoreRow) -> Result<Option<Self>, Fatal> {
        let row: Option<Self> = read::row(store, &Key::RestoreSource)?;
        Ok(row.filter(|row| restore.ancestors.last() == Some(&row.cluster)))
    }

    pub fn encode(&self) -> (Vec<u8>, Vec<u8>) {
        (Key::RestoreSource.encode(), codec::encode(self))
    }
}

impl RestoreRow {
    /// One sentence for the audit log and for the records of runs.
    pub fn summary(&self) -> String {
        let (at, source) = (self.at, self.ancestors.last().map_or_default(String::as_str));
        let protections = if self.keeps_protections { "" } else { ", without later protections" };
        match self.restored_to {
            Some(to) => format!("Restored at {at} from cluster {source}, as of {to}{protections}."),
            None => format!("Recovered at {at} from the nodes of cluster {source}{protections}."),
        }
    }
}

pub fn restore_row(store: &dyn Read) -> Result<Option<RestoreRow>, Fatal> {
    read::row(store, &Key::Restore)
}

/// A cluster that an earlier release has restored has no [`RestoreRow`], and only its deletion waits.
pub fn is_held(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(read::deletion(store)?.pause == Some(Pause::Restore) && store.get(&Key::Restore.encode())?.is_some())
}

/// The items count from 1.
pub fn items(store: &dyn Read) -> Result<Vec<(u32, UndoneItem)>, Fatal> {
    let rows = store.scan(keys::all(Tag::Undone), false, usize::MAX)?;
    (1..).zip(rows).map(|(number, (_, row))| Ok((number, codec::decode(&row)?))).collect()
}

/// Replaces what an earlier restore has left.
pub fn hold(store: &mut dyn Store, row: &RestoreRow, items: &[UndoneItem]) -> Result<(), Fatal> {
    for (key, _) in store.scan(keys::all(Tag::Undone), false, usize::MAX)? {
        store.delete(key);
    }
    for (number, item) in (1..).zip(items) {
        store.put(Key::Undone(number).encode(), codec::encode(item));
    }
    store.put(Key::Restore.encode(), codec::encode(row));
    let paused = DeletionRow { pause: Some(Pause::Restore), ..read::deletion(store)? };
    store.put(Key::Deletion.encode(), codec::encode(&paused));
    Ok(())
}

/// The pause of deletion by an operator, also while the hold hides it.
pub fn operators_pause(store: &dyn Read) -> Result<Option<Pause>, Fatal> {
    if is_held(store)? {
        return Ok(restore_row(store)?.and_then(|row| row.pause));
    }
    Ok(read::deletion(store)?.pause.filter(|pause| matches!(pause, Pause::Operator { .. })))
}

/// The proposer has removed the messages of these items from their shards.
pub(super) fn skip(mut operator: ProcessCommand, numbers: &BTreeSet<u32>) -> Result<CommandResult, Fatal> {
    if !is_held(operator.store)? {
        return Ok(Err(not_held()));
    }
    let mut details = Vec::new();
    for number in numbers {
        let Some(item) = read::row::<UndoneItem>(operator.store, &Key::Undone(*number))? else { continue };
        if let (Some(Repeat::ScheduledTime { schedule }), Some(time)) = (&item.repeat, item.at) {
            let id = ScheduleId { org: item.org.clone(), process: item.process.clone(), name: schedule.clone() };
            schedules::skip(operator.store, &id, time.min(operator.at))?;
        }
        if !item.is_skipped {
            super::restore_log::add_skip(&mut operator, &item)?;
        }
        operator.store.put(Key::Undone(*number).encode(), codec::encode(&UndoneItem { is_skipped: true, ..item }));
        details.push(number.to_string());
    }
    let details = vec![format!("items: {}", details.join(", "))];
    operator.add_audit_row(AuditAction::Noted(AuditNote { what: "repeats_skipped".to_owned(), run: None, details }))?;
    Ok(Ok(CatalogReply::Done))
}

pub fn not_held() -> Refusal {
    Refusal::new(Code::Conflict, "The cluster is not held, so it has sent and started these items already.")
}
