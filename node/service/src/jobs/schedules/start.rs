//! Starts the due time of one schedule. Any node can repeat each step.

use agentprocess::time::Timestamp;
use quorate_model::schedule::{COUNTED_MAX, check};
use quorate_proto::bindings::Schedule;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::schedules::{ScheduleCommand, ScheduleId, TimeOutcome};
use quorate_proto::{Code, Command, GroupId, Refusal};
use quorate_raft::groups::{GroupState, new_run_shard};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::schedules::{self, ScheduleRow};
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::shard::request_ids::scheduled::STARTED_BEFORE;

use super::ScheduleMetrics;
use crate::api::Api;
use crate::api::envelope::{retry, storage_error};

const REASON_CHARS_MAX: usize = 300;

/// Finishes the time that has begun, or else begins and finishes the latest due time. After an error, the outcome is unknown.
pub(crate) async fn start_due(api: &Api, metrics: &ScheduleMetrics, id: &ScheduleId) -> Result<(), Refusal> {
    let catalog = api.groups().state(GroupId::Catalog).await?;
    let Some(row) = schedules::get(&catalog, id).map_err(|e| storage_error(&e))? else { return Ok(()) };
    let schedule = bound_schedule(&catalog, id)?;
    drop(catalog);
    let shard = shard_of(api, &row);
    let begun = if row.pending.is_some() { row.pending } else { begin(api, metrics, &row, shard).await? };
    let Some(time) = begun else { return Ok(()) };
    let outcome = match row.last_run {
        Some(run) if !schedule.overlap && api.is_run_open(&id.org, run).await? => TimeOutcome::StillOpen(run),
        Some(_) | None => {
            let started = api.start_scheduled_run(id, schedule.inputs, id.request_id(time), Some(shard), None);
            started.await.map(TimeOutcome::Started).or_else(outcome_of)?
        }
    };
    let name = outcome.name();
    if matches!(outcome, TimeOutcome::Refused(_)) {
        // The reason can quote inputs.
        tracing::warn!(org = id.org, process = id.process, schedule = id.name, "the start of a schedule was refused");
    }
    if propose(api, id, ScheduleCommand::Finish { time, outcome }).await? {
        metrics.count(name, 1);
    }
    Ok(())
}

pub(crate) fn bound_schedule(catalog: &GroupState, id: &ScheduleId) -> Result<Schedule, Refusal> {
    let row = bindings::get(catalog, &id.org, &id.process).map_err(|e| storage_error(&e))?;
    row.and_then(|mut row| row.bindings.schedules.remove(&id.name)).ok_or_else(schedules::not_found)
}

pub(super) fn shard_of(api: &Api, row: &ScheduleRow) -> u16 {
    let ScheduleId { org, process, name } = &row.id;
    let by_name = || new_run_shard(org, &format!("{process}/{name}"), api.groups().shards());
    row.shard.unwrap_or_else(by_name)
}

/// Returns the time that has begun.
async fn begin(
    api: &Api,
    metrics: &ScheduleMetrics,
    row: &ScheduleRow,
    shard: u16,
) -> Result<Option<Timestamp>, Refusal> {
    if row.is_paused {
        return Ok(None);
    }
    let times = check(&row.cron, &row.zone).map_err(|why| retry(&format!("the cron or the zone {why}")))?;
    // A time that has begun must be finished, however late. So none begins during a stall.
    api.check_can_start(&row.id.org, shard).await?;
    let Some((time, missed)) = times.latest_due(row.cursor, api.clock().now()) else { return Ok(None) };
    if !propose(api, &row.id, ScheduleCommand::Begin { revision: row.revision, time, missed, shard }).await? {
        return Ok(None);
    }
    if let Some(missed) = missed {
        metrics.count("missed", missed.count.map_or(COUNTED_MAX as u64, u64::from));
    }
    Ok(Some(time))
}

fn outcome_of(refusal: Refusal) -> Result<TimeOutcome, Refusal> {
    if refusal.code == Code::Retry {
        return Err(refusal);
    }
    // The latter is the replay for a run that is being deleted.
    if refusal.issues == [STARTED_BEFORE] || refusal == run_not_found() {
        return Ok(TimeOutcome::StartedBefore);
    }
    if refusal.code == Code::NotFound {
        return Ok(TimeOutcome::Retired);
    }
    let has_details = refusal.code == Code::Invalid && !refusal.issues.is_empty();
    let reason = if has_details { refusal.issues.join("; ") } else { refusal.message };
    Ok(TimeOutcome::Refused(reason.chars().take(REASON_CHARS_MAX).collect()))
}

/// Returns `false` if another node or a person has changed the schedule meanwhile.
async fn propose(api: &Api, id: &ScheduleId, command: ScheduleCommand) -> Result<bool, Refusal> {
    let command = CatalogCommand::Schedule { id: Box::new(id.clone()), command };
    Ok(api.groups().propose(GroupId::Catalog, Command::Catalog(command)).await?.is_ok())
}
