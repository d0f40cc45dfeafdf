//! Shows, pauses and runs the schedules of a process.

use agentprocess::time::Timestamp;
use quorate_model::admin::{ScheduleHistoryItem, ScheduleList, ScheduleStatus, ScheduleTime, ScheduledRun};
use quorate_model::schedule::{COUNTED_MAX, CronSchedule, check, inputs_at};
use quorate_proto::Code;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::schedules::{ScheduleCommand, ScheduleId, TimeOutcome};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::read;
use quorate_statemachine::catalog::schedules::{self, ScheduleEntry, ScheduleEvent, ScheduleRow};
use quorate_statemachine::shard::data::hex;

use super::{Inspector, OperationError, Operations, Owner};
use crate::jobs::schedules::{PlannedSchedule, bound_schedule, shard_of};

pub(super) const NEXT_TIMES: usize = 3;
const STARTED: &str = "This time has started a run. For a second one, run the schedule without a time.";

impl Operations {
    pub async fn list_schedules(&self, caller: &Inspector, process: &str) -> Result<ScheduleList, OperationError> {
        caller.check(process)?;
        let catalog = self.catalog().await?;
        let rows = schedules::of_process(&catalog, &caller.org, process)?;
        if rows.is_empty() && read::head(&catalog, &caller.org, process)?.is_none() {
            return Err(OperationError::new(Code::NotFound, "No such process. List them with: quorate process list"));
        }
        let items = rows.into_iter().map(|row| self.schedule_status(&catalog, row));
        Ok(ScheduleList { items: items.collect::<Result<_, _>>()? })
    }

    /// Pauses or resumes a schedule. The times in between start nothing, also not afterwards.
    pub async fn pause_schedule(
        &self,
        caller: &Owner,
        change: ChangeId,
        process: &str,
        name: &str,
        is_paused: bool,
    ) -> Result<ScheduleStatus, OperationError> {
        let id = owned_schedule(caller, process, name)?;
        let command = ScheduleCommand::SetPaused { by: caller.id.clone(), is_paused };
        self.change_catalog(caller, change, CatalogCommand::Schedule { id: Box::new(id.clone()), command }).await?;
        let catalog = self.catalog().await?;
        self.schedule_status(&catalog, schedules::get(&catalog, &id)?.ok_or_else(schedules::not_found)?)
    }

    /// Starts a run with the inputs of a schedule, even if it is paused or its last run is open.
    ///
    /// With `at`, it is the run of that past time, which starts only once. Without, inputs get the latest scheduled time.
    pub async fn run_schedule(
        &self,
        caller: &Owner,
        change: ChangeId,
        process: &str,
        name: &str,
        at: Option<&str>,
    ) -> Result<ScheduledRun, OperationError> {
        let id = owned_schedule(caller, process, name)?;
        let catalog = self.catalog().await?;
        let schedule = bound_schedule(&catalog, &id)?;
        let times = check(&schedule.cron, &schedule.zone).ok();
        let now = self.api.clock().now();
        let mut time = times.as_ref().and_then(|times| times.last_until(now)).unwrap_or(now);
        let mut request = format!("run now {}", hex(&change.request));
        let history = schedules::history(&catalog, &id)?;
        let mut shard = None;
        if let Some(text) = at {
            time = times.and_then(|times| times.find(text, now)).ok_or_else(|| {
                let issue =
                    "at: no past time of this schedule; write a missed one, such as 2027-03-31 or 2027-03-31 06:00";
                OperationError::invalid("The time is not valid.".to_owned(), vec![issue.to_owned()])
            })?;
            let outcome = history
                .iter()
                .filter(|entry| entry.at == time)
                .find_map(|entry| if let ScheduleEvent::Due(outcome) = &entry.event { Some(outcome) } else { None });
            if matches!(outcome, Some(TimeOutcome::Started(_) | TimeOutcome::StartedBefore)) {
                return Err(OperationError::new(Code::Conflict, STARTED));
            }
            let was_missed = |entry: &ScheduleEntry| matches!(&entry.event, ScheduleEvent::Missed(missed) if (missed.first..=missed.last).contains(&time));
            if outcome.is_none() && !history.iter().any(was_missed) {
                let message = "The history has no such missed, skipped or refused time, so it may have started a run.";
                return Err(OperationError::new(Code::Conflict, message));
            }
            // The shards keep refusing the request id of a refused time.
            request = if matches!(outcome, Some(TimeOutcome::Refused(_))) {
                format!("again {}", id.request_id(time))
            } else {
                id.request_id(time)
            };
            shard = schedules::get(&catalog, &id)?.map(|row| shard_of(&self.api, &row));
        }
        drop(catalog);
        let run = self.api.start_scheduled_run(&id, inputs_at(&schedule, time), request, shard, Some(caller)).await?;
        let is_this =
            |entry: &ScheduleEntry| matches!(entry.event, ScheduleEvent::ManualRun { run: known, .. } if known == run);
        if at.is_none() || !history.iter().any(is_this) {
            let command = ScheduleCommand::RecordManualRun { by: caller.id.clone(), run };
            self.change_catalog(caller, change, CatalogCommand::Schedule { id: Box::new(id), command }).await?;
        }
        Ok(ScheduledRun { run: run.to_string() })
    }

    fn schedule_status(&self, catalog: &GroupState, row: ScheduleRow) -> Result<ScheduleStatus, OperationError> {
        let now = self.api.clock().now();
        // Another release may know a zone that this one lacks.
        let times = check(&row.cron, &row.zone).ok();
        let time = |at: Timestamp| {
            let local = times.as_ref().map_or_else(|| at.to_string(), |times| times.show(at));
            ScheduleTime { at: at.to_string(), local }
        };
        let person = |id: &str| label(catalog, &row.id.org, id).ok().flatten().unwrap_or_else(|| id.to_owned());
        let history = schedules::history(catalog, &row.id)?;
        let history = history.iter().rev().map(|entry| history_item(entry, &time, &person)).collect();
        let next = times.iter().filter(|_| !row.is_paused).flat_map(|times| times.all_after(now.max(row.cursor)));
        let next = next.take(NEXT_TIMES).map(time).collect();
        Ok(ScheduleStatus {
            name: row.id.name.clone(),
            cron: row.cron.clone(),
            zone: row.zone.clone(),
            description: times.as_ref().map_or_default(CronSchedule::describe),
            state: PlannedSchedule::new(row).state(now).name().to_owned(),
            next,
            history,
        })
    }
}

fn owned_schedule(caller: &Owner, process: &str, name: &str) -> Result<ScheduleId, OperationError> {
    caller.check(process)?;
    Ok(ScheduleId { org: caller.org.clone(), process: process.to_owned(), name: name.to_owned() })
}

fn history_item(
    ScheduleEntry { at, event }: &ScheduleEntry,
    time: &dyn Fn(Timestamp) -> ScheduleTime,
    person: &dyn Fn(&str) -> String,
) -> ScheduleHistoryItem {
    let item = |what: &str, reason: &str| ScheduleHistoryItem {
        time: time(*at),
        what: what.to_owned(),
        reason: reason.to_owned(),
        run: None,
        until: None,
    };
    match event {
        ScheduleEvent::Due(outcome) => {
            let (run, reason) = match outcome {
                TimeOutcome::Started(run) => (Some(run), ""),
                TimeOutcome::StartedBefore => {
                    (None, "An earlier attempt, or the cluster before a restore, has started the run.")
                }
                TimeOutcome::StillOpen(run) => (Some(run), "The previous run was still open."),
                TimeOutcome::Retired => (None, "The process was retired or not published."),
                TimeOutcome::Refused(reason) => (None, reason.as_str()),
            };
            ScheduleHistoryItem { run: run.map(ToString::to_string), ..item(outcome.name(), reason) }
        }
        ScheduleEvent::Missed(missed) => {
            let until = time(missed.last);
            let times = match missed.count {
                Some(1) => "This time".to_owned(),
                Some(count) => format!("{count} times until {}", until.local),
                None => format!("Over {COUNTED_MAX} times until {}", until.local),
            };
            let reason = format!("{times} passed while no run could start.");
            ScheduleHistoryItem { until: Some(until), ..item("missed", &reason) }
        }
        ScheduleEvent::ManualRun { by, run } => {
            ScheduleHistoryItem { run: Some(run.to_string()), ..item("started", &format!("By {}.", person(by))) }
        }
        ScheduleEvent::Paused { by } => item("paused", &format!("By {}.", person(by))),
        ScheduleEvent::Resumed { by } => item("resumed", &format!("By {}.", person(by))),
        ScheduleEvent::Changed => item("changed", "The bindings have other times."),
        ScheduleEvent::ClockSetBack => item("rewound", "The clock was in the future, and was set back."),
    }
}
