//! The progress and the history of schedules.
//!
//! A cursor moves through the times of each schedule, and each move leaves an entry in its history. The proposer computes the times,
//! because the rules of time zones differ between releases. For example, after a stall from 9:30 to 12:10, an hourly schedule gets
//! `Begin` for 12:00 with the missed times 10:00 and 11:00. Then a node starts the run, and `Finish` records it.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Schedule;
use quorate_proto::catalog::CatalogReply;
use quorate_proto::schedules::{MissedTimes, ScheduleCommand, ScheduleId, TimeOutcome};
use quorate_proto::{ClientInfo, Code, Refusal, RunId, codec};
use serde::{Deserialize, Serialize};

use super::apply::CommandResult;
use super::command::process::ProcessCommand;
use super::keys::{self, Key, Tag};
use super::read;
use super::rows::AuditAction;
use crate::key_bytes::{Writer, range};
use crate::store::{Fatal, Read, Store};

/// A history keeps this many started times, and as many other entries. So frequent starts do not push out a missed time.
pub const HISTORY_MAX: usize = 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRow {
    pub id: ScheduleId,
    /// The [`revision`] of its last change.
    pub revision: u64,
    /// Copies from the bindings, so that the next time needs only this row.
    pub cron: String,
    pub zone: String,
    /// The time after which the schedule can start runs. It is never after the catalog's clock.
    pub cursor: Timestamp,
    /// The shard of its runs. It never changes, because it remembers the times that have started.
    pub shard: Option<u16>,
    /// The time that has begun, and has no outcome yet.
    pub pending: Option<Timestamp>,
    pub last_run: Option<RunId>,
    pub is_paused: bool,
    /// Whether the last start was refused.
    pub was_refused: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleEntry {
    /// The scheduled time, or the time of a change.
    pub at: Timestamp,
    pub event: ScheduleEvent,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleEvent {
    Due(TimeOutcome),
    Missed(MissedTimes),
    ManualRun {
        by: String,
        run: RunId,
    },
    Paused {
        by: String,
    },
    Resumed {
        by: String,
    },
    /// The expression or the zone has changed.
    Changed,
    ClockSetBack,
}

fn row_key(id: &ScheduleId) -> Key<'_> {
    Key::Schedule(&id.org, &id.process, &id.name)
}

fn history_key(id: &ScheduleId) -> Key<'_> {
    Key::ScheduleHistory(&id.org, &id.process, &id.name)
}

/// Rises with each change of any schedule.
pub fn revision(store: &dyn Read) -> Result<u64, Fatal> {
    Ok(read::row(store, &Key::ScheduleRevision)?.unwrap_or(0))
}

pub fn get(store: &dyn Read, id: &ScheduleId) -> Result<Option<ScheduleRow>, Fatal> {
    read::row(store, &row_key(id))
}

pub fn all(store: &dyn Read) -> Result<Vec<ScheduleRow>, Fatal> {
    read::all_rows(store, keys::all(Tag::Schedule))
}

/// Returns the schedules of a process, sorted by name.
pub fn of_process(store: &dyn Read, org: &str, process: &str) -> Result<Vec<ScheduleRow>, Fatal> {
    read::all_rows(store, range(Writer::new(Tag::Schedule as u8).text(org).text(process), None))
}

/// Returns a schedule's history, in the order in which the entries were added.
pub fn history(store: &dyn Read, id: &ScheduleId) -> Result<Vec<ScheduleEntry>, Fatal> {
    Ok(read::row(store, &history_key(id))?.unwrap_or_default())
}

pub fn not_found() -> Refusal {
    Refusal::new(
        Code::NotFound,
        "The process has no such schedule. List its schedules with: quorate schedules list PROCESS",
    )
}

/// Follows new bindings. A new or changed schedule has no times before now.
pub(super) fn rebind(
    store: &mut dyn Store,
    at: Timestamp,
    org: &str,
    process: &str,
    schedules: &BTreeMap<String, Schedule>,
) -> Result<(), Fatal> {
    for removed in of_process(store, org, process)?.iter().filter(|row| !schedules.contains_key(&row.id.name)) {
        store.delete(row_key(&removed.id).encode());
        store.delete(history_key(&removed.id).encode());
        next_revision(store)?;
    }
    for (name, schedule) in schedules {
        let id = ScheduleId { org: org.to_owned(), process: process.to_owned(), name: name.clone() };
        let cron = schedule.cron.clone();
        let zone = schedule.zone.clone();
        let row = match get(store, &id)? {
            Some(row) if row.cron == cron && row.zone == zone => continue,
            Some(row) => {
                record(store, &id, at, ScheduleEvent::Changed)?;
                ScheduleRow { cron, zone, cursor: at, ..row }
            }
            None => ScheduleRow {
                id,
                revision: 0,
                cron,
                zone,
                cursor: at,
                shard: None,
                pending: None,
                last_run: None,
                is_paused: false,
                was_refused: false,
            },
        };
        put(store, row)?;
    }
    Ok(())
}

/// Rewinds schedules after the clock was set back to `now`. Otherwise they would wait until the wrong time has really come.
pub(super) fn rewind(store: &mut dyn Store, now: Timestamp) -> Result<(), Fatal> {
    for row in all(store)?.into_iter().filter(|row| row.cursor > now) {
        record(store, &row.id, now, ScheduleEvent::ClockSetBack)?;
        put(store, ScheduleRow { cursor: now, ..row })?;
    }
    Ok(())
}

/// Skips a schedule's times up to this one after a restore, since they have started runs before.
pub(super) fn skip(store: &mut dyn Store, id: &ScheduleId, time: Timestamp) -> Result<(), Fatal> {
    let Some(mut row) = get(store, id)?.filter(|row| row.cursor < time || row.pending.is_some()) else { return Ok(()) };
    row.cursor = row.cursor.max(time);
    finish(store, &mut row, time, &TimeOutcome::StartedBefore)?;
    put(store, row)
}

pub(super) fn apply(
    store: &mut dyn Store,
    at: Timestamp,
    client: &ClientInfo,
    id: &ScheduleId,
    command: &ScheduleCommand,
) -> Result<CommandResult, Fatal> {
    let Some(mut row) = get(store, id)? else { return Ok(Err(not_found())) };
    let outdated = || Refusal::new(Code::Conflict, "The schedule has changed meanwhile.");
    let audit = |store: &mut dyn Store, by: &str, action: AuditAction| {
        ProcessCommand { store, at, org: &id.org, process: &id.process, by, client }.add_audit_row(action)
    };
    match command {
        ScheduleCommand::Begin { revision, time, missed, shard, skipped } => {
            if *revision != row.revision || *time > at {
                return Ok(Err(outdated()));
            }
            if let Some(missed) = missed {
                record(store, id, missed.first, ScheduleEvent::Missed(*missed))?;
            }
            row = ScheduleRow { cursor: *time, pending: Some(*time), shard: Some(*shard), ..row };
            if let Some(outcome) = skipped {
                finish(store, &mut row, *time, outcome)?;
            }
        }
        ScheduleCommand::Finish { time, outcome } => {
            if row.pending != Some(*time) {
                return Ok(Err(outdated()));
            }
            finish(store, &mut row, *time, outcome)?;
        }
        ScheduleCommand::SetPaused { is_paused, .. } if *is_paused == row.is_paused => {
            return Ok(Ok(CatalogReply::Done));
        }
        ScheduleCommand::SetPaused { by, is_paused: true } => {
            row.is_paused = true;
            record(store, id, at, ScheduleEvent::Paused { by: by.clone() })?;
            audit(store, by, AuditAction::SchedulePaused { schedule: id.name.clone() })?;
        }
        ScheduleCommand::SetPaused { by, is_paused: false } => {
            row = ScheduleRow { cursor: at, is_paused: false, was_refused: false, ..row };
            record(store, id, at, ScheduleEvent::Resumed { by: by.clone() })?;
            audit(store, by, AuditAction::ScheduleResumed { schedule: id.name.clone() })?;
        }
        ScheduleCommand::RecordManualRun { by, run } => {
            row.was_refused = false;
            row.last_run = Some(*run);
            record(store, id, at, ScheduleEvent::ManualRun { by: by.clone(), run: *run })?;
            audit(store, by, AuditAction::ScheduleRun { schedule: id.name.clone(), run: *run })?;
        }
    }
    put(store, row)?;
    Ok(Ok(CatalogReply::Done))
}

fn finish(store: &mut dyn Store, row: &mut ScheduleRow, time: Timestamp, outcome: &TimeOutcome) -> Result<(), Fatal> {
    row.pending = None;
    if let TimeOutcome::Started(run) = outcome {
        row.last_run = Some(*run);
    }
    row.was_refused = matches!(outcome, TimeOutcome::Refused(_));
    record(store, &row.id, time, ScheduleEvent::Due(outcome.clone()))
}

fn next_revision(store: &mut dyn Store) -> Result<u64, Fatal> {
    let next = revision(store)? + 1;
    store.put(Key::ScheduleRevision.encode(), codec::encode(&next));
    Ok(next)
}

fn put(store: &mut dyn Store, mut row: ScheduleRow) -> Result<(), Fatal> {
    row.revision = next_revision(store)?;
    store.put(row_key(&row.id).encode(), codec::encode(&row));
    Ok(())
}

fn record(store: &mut dyn Store, id: &ScheduleId, at: Timestamp, event: ScheduleEvent) -> Result<(), Fatal> {
    let is_start = |event: &ScheduleEvent| matches!(event, ScheduleEvent::Due(TimeOutcome::Started(_)));
    let is_alike = |entry: &ScheduleEntry| is_start(&entry.event) == is_start(&event);
    let mut entries = history(store, id)?;
    if entries.iter().filter(|entry| is_alike(entry)).count() >= HISTORY_MAX
        && let Some(oldest) = entries.iter().position(is_alike)
    {
        entries.remove(oldest);
    }
    entries.push(ScheduleEntry { at, event });
    store.put(history_key(id).encode(), codec::encode(&entries));
    Ok(())
}
