//! Each time of a schedule starts at most one run, and none is skipped without an entry in the history.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::{Span, Timestamp};
use quorate_proto::schedules::{TimeOutcome, scheduled_time};
use quorate_proto::{GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::schedules::{self, HISTORY_MAX, ScheduleEntry, ScheduleEvent, ScheduleRow};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::keys::Tag;
use quorate_statemachine::store::Read as _;

use super::States;
use crate::clients::schedules::{CONTESTED, set_paused};
use crate::dice::dice;
use crate::record::decode;
use crate::report;
use crate::world::world;

const MINUTE_MS: i64 = 60_000;

/// Waits until each schedule has caught up, and waits for no time of a wrong clock. Then pauses them, so that the states stand still.
pub async fn settle() {
    let since = world().now();
    let rows = eventually!(async || {
        let rows = idle_rows().await?;
        let latest = world().now().plus(Span(MINUTE_MS.unsigned_abs()));
        let is_off = |row: &&ScheduleRow| !row.is_paused && (next(row, row.cursor) <= since || row.cursor > latest);
        match rows.iter().find(is_off) {
            Some(row) => Err(format!("at {since}, a schedule stands at {}: {row:?}", row.cursor)),
            None => Ok(rows),
        }
    });
    for ScheduleRow { id, .. } in rows {
        eventually!(async || set_paused(id.process.clone(), id.name.clone(), true).await);
    }
    eventually!(idle_rows);
}

async fn idle_rows() -> Result<Vec<ScheduleRow>, String> {
    let node = dice().any(&world().nodes()).ok_or("no node runs")?;
    let catalog = node.ask(|node| async move { node.groups.state(GroupId::Catalog).await }).await?;
    let rows = schedules::all(&catalog.map_err(|error| error.0)?).expect("readable schedules");
    match rows.iter().find(|row| row.pending.is_some()) {
        Some(row) => Err(format!("a time has no outcome: {row:?}")),
        None => Ok(rows),
    }
}

pub fn check(states: &States) {
    let catalog = &states[&GroupId::Catalog];
    let runs = runs_by_request(states);
    for row in schedules::all(catalog).expect("readable schedules") {
        let history = schedules::history(catalog, &row.id).expect("a readable history");
        // Starts and other entries each have their own limit.
        let starts =
            history.iter().filter(|it| matches!(it.event, ScheduleEvent::Due(TimeOutcome::Started(_)))).count();
        require!(starts < HISTORY_MAX, "the history of {:?} is too long to check: {history:?}", row.id);
        if history.len() - starts < HISTORY_MAX {
            let bound =
                bindings::get(catalog, &row.id.org, &row.id.process).expect("readable bindings").expect("bindings");
            check_has_no_gap(&row, next(&row, bound.changed_at), &history);
        } else {
            let (position, first) = first_time_without_start(&history).expect("a time in a full history");
            check_has_no_gap(&row, first, &history[position..]);
        }
        // A disaster loses the last writes of each group, so a run may lack its entry, or an entry its run.
        if !world().record.with(|record| record.is_closed) {
            check_is_true(&row, &history, &runs);
        }
    }
}

fn runs_by_request(states: &States) -> BTreeMap<String, RunId> {
    let mut runs = BTreeMap::new();
    for (_, state) in states.iter().filter(|(group, _)| **group != GroupId::Catalog) {
        for (key, row) in state.scan(Tag::Journal.all(), false, usize::MAX).expect("readable journals") {
            if let Some(Key::Journal { run, revision: 1 }) = Key::decode(&key)
                && let Some(write) = decode(&row).write.filter(|write| scheduled_time(&write.request).is_some())
                && let Some(other) = runs.insert(write.request.clone(), run)
            {
                violated!("{other} and {run} are both runs of {}", write.request);
            }
        }
    }
    runs
}

/// The next time, computed without the cron library.
fn next(row: &ScheduleRow, after: Timestamp) -> Timestamp {
    let second: i64 = row.cron.split(' ').next().and_then(|field| field.parse().ok()).expect("a second");
    Timestamp(after.0 + MINUTE_MS - (after.0 - second * 1000).rem_euclid(MINUTE_MS))
}

/// Many jumps of the clock fill a history, which then drops its oldest entries but keeps the starts. It is whole from this position on.
fn first_time_without_start(history: &[ScheduleEntry]) -> Option<(usize, Timestamp)> {
    history.iter().enumerate().find_map(|(position, ScheduleEntry { at, event })| {
        if let ScheduleEvent::Missed(missed) = event {
            return Some((position, missed.first));
        }
        matches!(event, ScheduleEvent::Due(TimeOutcome::StillOpen(_))).then_some((position, *at))
    })
}

/// `expected` is the first time that the history must have.
fn check_has_no_gap(row: &ScheduleRow, mut expected: Timestamp, history: &[ScheduleEntry]) {
    // These times may have begun before the schedule was resumed or rewound.
    let mut begun = BTreeSet::new();
    for ScheduleEntry { at, event } in history {
        let until = match event {
            ScheduleEvent::Due(_) if *at == expected => *at,
            ScheduleEvent::Due(_) if begun.remove(at) => continue,
            // An operator has skipped these times after a restore.
            ScheduleEvent::Due(TimeOutcome::StartedBefore) => *at,
            ScheduleEvent::Missed(missed) if missed.first == expected => {
                report::count("event", "MissedTime");
                missed.last
            }
            ScheduleEvent::Resumed { .. } | ScheduleEvent::ClockSetBack => {
                begun.insert(expected);
                *at
            }
            ScheduleEvent::ManualRun { .. } | ScheduleEvent::Paused { .. } => continue,
            ScheduleEvent::Due(_) | ScheduleEvent::Missed(_) | ScheduleEvent::Changed => {
                violated!("{:?} has {event:?} at {at} instead of the time {expected}: {history:?}", row.id)
            }
        };
        expected = next(row, until);
    }
    require!(expected == next(row, row.cursor), "{expected} has no entry: {row:?}, {history:?}");
}

fn check_is_true(row: &ScheduleRow, history: &[ScheduleEntry], runs: &BTreeMap<String, RunId>) {
    let mut recorded = BTreeSet::new();
    for ScheduleEntry { at, event } in history {
        match event {
            ScheduleEvent::Due(TimeOutcome::Started(run)) => {
                report::count("event", "ScheduledRun");
                recorded.insert((*at, *run));
            }
            ScheduleEvent::Due(TimeOutcome::Refused(_)) if row.id.process == CONTESTED => {}
            ScheduleEvent::Due(TimeOutcome::Retired | TimeOutcome::Refused(_) | TimeOutcome::StartedBefore) => {
                violated!("{:?} has {event:?} at {at} without a cause", row.id)
            }
            ScheduleEvent::Due(TimeOutcome::StillOpen(_))
            | ScheduleEvent::Missed(_)
            | ScheduleEvent::ManualRun { .. }
            | ScheduleEvent::Paused { .. }
            | ScheduleEvent::Resumed { .. }
            | ScheduleEvent::Changed
            | ScheduleEvent::ClockSetBack => {}
        }
    }
    let own = runs.iter().filter_map(|(request, run)| {
        scheduled_time(request).filter(|time| row.id.request_id(*time) == *request).map(|time| (time, *run))
    });
    let started: BTreeSet<_> = own.collect();
    require!(started == recorded, "{:?} has started {started:?}, but its history is {history:?}", row.id);
}
