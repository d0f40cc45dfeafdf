//! Starts the runs of schedules (`docs/contributors/adr/bindings.md`).
//!
//! The leader of the catalog keeps the next time of each schedule in memory. While nothing is due, it reads one row a second.

mod metrics;
mod start;
mod timetable;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_env::task::AbortOnDropHandle;
use quorate_proto::GroupId;
use quorate_proto::schedules::ScheduleId;
use quorate_raft::groups::Unavailable;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

pub use metrics::ScheduleMetrics;
pub(crate) use start::{bound_schedule, shard_of, start_due};
pub(crate) use timetable::PlannedSchedule;

use crate::api::Api;
use crate::runner::{Job, JobScope, NextRound};
use timetable::Timetable;

const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Concurrent starts of one organization in one shard. So neither a lost shard nor a busy organization holds up the others.
const STARTS_MAX: usize = 32;
const SETTLE_LIMIT: Duration = Duration::from_secs(5);
const SETTLE_INTERVAL: Duration = Duration::from_millis(20);

pub struct Schedules<'a> {
    api: &'a Arc<Api>,
    metrics: &'a ScheduleMetrics,
    timetable: Timetable,
    tasks: BTreeMap<ScheduleId, AbortOnDropHandle<()>>,
    permits: BTreeMap<(String, u16), Arc<Semaphore>>,
}

impl<'a> Schedules<'a> {
    pub fn new(api: &'a Arc<Api>, metrics: &'a ScheduleMetrics) -> Self {
        Self { api, metrics, timetable: Timetable::default(), tasks: BTreeMap::new(), permits: BTreeMap::new() }
    }
}

impl Job for Schedules<'_> {
    const NAME: &'static str = "schedules";
    const SCOPE: JobScope = JobScope::LedCatalog;
    const WAITS_FOR_RELEASE: bool = true;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        let Self { api, metrics, timetable, tasks, permits } = self;
        timetable.refresh(&api.groups().local_state(GroupId::Catalog).map_err(|e| e.0)?).map_err(|e| e.0)?;
        let now = api.clock().now();
        metrics.set_states(timetable.all().map(|planned| planned.state(now)));
        tasks.retain(|_, task| !task.is_finished());
        for PlannedSchedule { row, .. } in timetable.all().filter(|planned| planned.is_due(now)) {
            tasks.entry(row.id.clone()).or_insert_with(|| {
                let queue = permits.entry((row.id.org.clone(), shard_of(api, row)));
                let queue = Arc::clone(queue.or_insert_with(|| Arc::new(Semaphore::new(STARTS_MAX))));
                let task = start_in_turn(Arc::clone(api), metrics.clone(), row.id.clone(), queue);
                AbortOnDropHandle::new(tokio::spawn(task))
            });
        }
        Ok(NextRound::Later)
    }

    async fn wait(&mut self, retry_in: Option<Duration>) {
        let _ = tokio::time::timeout(retry_in.unwrap_or(Self::INTERVAL), self.api.clock().changed()).await;
    }
}

impl Drop for Schedules<'_> {
    fn drop(&mut self) {
        self.metrics.set_states(std::iter::empty());
    }
}

async fn start_in_turn(api: Arc<Api>, metrics: ScheduleMetrics, id: ScheduleId, queue: Arc<Semaphore>) {
    let permit = queue.acquire().await;
    // In a box, so that a waiting task is small.
    let started = Box::pin(start_due(&api, &metrics, &id)).await;
    drop(permit);
    if let Err(refusal) = started {
        let ScheduleId { org, process, name } = id;
        tracing::warn!(org, process, schedule = name, reason = refusal.message, "a schedule has to wait; trying again");
        sleep(RETRY_DELAY).await;
    }
}

/// After a test clock was advanced: waits until no schedule is due. A schedule that has to wait delays this by [`SETTLE_LIMIT`].
pub(crate) async fn settle(api: &Api) -> Result<(), Unavailable> {
    let deadline = Instant::now() + SETTLE_LIMIT;
    let mut timetable = Timetable::default();
    loop {
        timetable.refresh(&api.groups().state(GroupId::Catalog).await?).map_err(|fatal| Unavailable(fatal.0))?;
        let now = api.clock().now();
        if !timetable.all().any(|planned| planned.is_due(now)) || Instant::now() >= deadline {
            return Ok(());
        }
        sleep(SETTLE_INTERVAL).await;
    }
}
