//! Starts the due time of one schedule. Any node can repeat each step.
//!
//! An old and a new leader can try the same time, and see different runs, bindings or versions. So no try records its own view:
//! `Begin` decides whether the time is skipped, and the shards decide whether it has started a run.

use agentprocess::time::Timestamp;
use futures_util::future::join_all;
use quorate_model::schedule::{COUNTED_MAX, check, inputs_at};
use quorate_proto::bindings::Schedule;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::schedules::{ScheduleCommand, ScheduleId, TimeOutcome};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Code, Command, GroupId, Refusal, Reply};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::schedules::{self, ScheduleRow};
use quorate_statemachine::catalog::{bindings, read};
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
    let begun = if row.pending.is_some() { row.pending } else { begin(api, metrics, &row, &schedule, shard).await? };
    let Some(time) = begun else { return Ok(()) };
    let outcome =
        match api.start_scheduled_run(id, inputs_at(&schedule, time), id.request_id(time), Some(shard), None).await {
            Ok(run) => TimeOutcome::Started(run),
            Err(refusal) if refusal.code == Code::Retry => return Err(refusal),
            Err(refusal) => fence(api, id, time, shorten(refusal)).await?,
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

pub(crate) fn shard_of(api: &Api, row: &ScheduleRow) -> u16 {
    let ScheduleId { org, process, name } = &row.id;
    let by_name = || api.home_of(org, &format!("{process}/{name}"));
    row.shard.unwrap_or_else(by_name)
}

/// Returns the time that has begun, unless it is skipped.
async fn begin(
    api: &Api,
    metrics: &ScheduleMetrics,
    row: &ScheduleRow,
    schedule: &Schedule,
    shard: u16,
) -> Result<Option<Timestamp>, Refusal> {
    if row.is_paused {
        return Ok(None);
    }
    let times = check(&row.cron, &row.zone).map_err(|why| retry(&format!("the cron or the zone {why}")))?;
    // A time that has begun must be finished, however late. So none begins during a stall.
    api.check_can_start(&row.id.org, shard).await?;
    let Some((time, missed)) = times.latest_due(row.cursor, api.clock().now()) else { return Ok(None) };
    let skipped = reason_to_skip(api, row, schedule).await?;
    let command = ScheduleCommand::Begin { revision: row.revision, time, missed, shard, skipped: skipped.clone() };
    if !propose(api, &row.id, command).await? {
        return Ok(None);
    }
    if let Some(missed) = missed {
        metrics.count("missed", missed.count.map_or(COUNTED_MAX as u64, u64::from));
    }
    let Some(outcome) = skipped else { return Ok(Some(time)) };
    metrics.count(outcome.name(), 1);
    Ok(None)
}

async fn reason_to_skip(api: &Api, row: &ScheduleRow, schedule: &Schedule) -> Result<Option<TimeOutcome>, Refusal> {
    let ScheduleId { org, process, .. } = &row.id;
    if let Some(run) = row.last_run
        && !schedule.overlap
        && api.is_run_open(org, run).await?
    {
        return Ok(Some(TimeOutcome::StillOpen(run)));
    }
    // `start_run` would refuse, too, but each refusal costs an entry in all shards.
    let catalog = api.groups().state_with_own_writes(GroupId::Catalog).await?;
    let head = read::head(&catalog, org, process).map_err(|e| storage_error(&e))?;
    Ok(head.is_none_or(|head| head.retired).then_some(TimeOutcome::Retired))
}

/// Makes a refusal final, or finds the run of another try. A business key can lead that try to any shard.
async fn fence(api: &Api, id: &ScheduleId, time: Timestamp, refusal: Refusal) -> Result<TimeOutcome, Refusal> {
    let command = Command::Shard(ShardCommand::FenceTime { id: Box::new(id.clone()), time, refusal: refusal.clone() });
    let shards = api.all_shards().await?;
    let proposals: Vec<_> = shards.into_iter().map(|shard| api.groups().propose(shard, command.clone())).collect();
    for outcome in join_all(proposals).await {
        match outcome? {
            Ok(Reply::Run(start)) => return Ok(TimeOutcome::Started(start.run)),
            Ok(_) => return Err(retry("unexpected reply of the shard")),
            Err(answer) if answer.code == Code::Retry => return Err(answer),
            Err(answer) if answer.issues == [STARTED_BEFORE] => return Ok(TimeOutcome::StartedBefore),
            Err(_) => {}
        }
    }
    Ok(if refusal.code == Code::NotFound { TimeOutcome::Retired } else { TimeOutcome::Refused(refusal.message) })
}

/// Keeps only the code, and the reason for the history.
fn shorten(refusal: Refusal) -> Refusal {
    let has_details = refusal.code == Code::Invalid && !refusal.issues.is_empty();
    let reason = if has_details { refusal.issues.join("; ") } else { refusal.message };
    Refusal::new(refusal.code, reason.chars().take(REASON_CHARS_MAX).collect::<String>())
}

/// Returns `false` if another node or a person has changed the schedule meanwhile.
async fn propose(api: &Api, id: &ScheduleId, command: ScheduleCommand) -> Result<bool, Refusal> {
    let command = CatalogCommand::Schedule { id: Box::new(id.clone()), command };
    Ok(api.groups().propose(GroupId::Catalog, Command::Catalog(command)).await?.is_ok())
}
