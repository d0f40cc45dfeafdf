//! Runs and supervises the background [`Job`]s of a node.
//!
//! For example, the job `outbox` has the scope [`JobScope::LedShards`]. When this node starts to lead shard 2, the runner creates the job
//! for that shard, and calls `round` again and again. After an error it waits longer. After a panic, or a round that hangs, it
//! creates the job anew. When the node stops leading, the runner drops the job with all that it remembers.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use quorate_env::backoff::Backoff;
use quorate_env::clock::system_time;
use quorate_env::metrics::encode_gauges;
use quorate_env::repeated_messages::RepeatedMessages;
use quorate_proto::GroupId;
use quorate_raft::groups::Groups;
use tokio::time::{Instant, sleep, timeout};

use crate::standing::ServiceState;

const ADDED_SHARDS_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(10);
const RESTART: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(4));
/// This many panics without a successful round in between end the node. That takes about half a minute.
const PANICS_MAX: u32 = 10;
/// A job's failure is logged after this time. Shorter ones are normal, for example during an election.
const LOG_AFTER: Duration = Duration::from_secs(3);
const PROBLEM_AFTER: Duration = Duration::from_mins(5);
/// The default of [`Job::round_limit`].
pub const ROUND_LIMIT: Duration = Duration::from_mins(10);
/// The time limit of a round that may copy much data.
pub const LONG_ROUND_LIMIT: Duration = Duration::from_hours(1);
/// How long the status names a panic.
const PANIC_SHOWN_FOR: Duration = Duration::from_mins(15);

/// Where a job runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum JobScope {
    /// The job runs once on each node.
    Node,
    /// The job runs on the node that leads the catalog.
    LedCatalog,
    /// The job runs on each node, once for each shard.
    AllShards,
    /// The job runs once for each shard that this node leads.
    LedShards,
}

/// When the next round starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextRound {
    Now,
    /// The next round starts after [`Job::wait`].
    Later,
}

impl NextRound {
    pub fn now_if(has_more: bool) -> Self {
        if has_more { Self::Now } else { Self::Later }
    }
}

pub trait Job: Send {
    /// The job's name. Metrics use it, so it never changes.
    const NAME: &'static str;
    const SCOPE: JobScope;
    /// A job that acts on other systems waits while a blocker stops such effects.
    const WAITS_FOR_RELEASE: bool = false;
    const INTERVAL: Duration;

    /// Runs one round of the job. The future can be dropped at any `await`.
    fn round(&mut self) -> impl Future<Output = Result<NextRound, String>> + Send;

    /// A round that takes longer hangs. It is dropped, and the job counts as failing since the round began.
    fn round_limit(&self) -> Duration {
        ROUND_LIMIT
    }

    /// Waits for the next round. `retry_in` is the back-off after a failed one. A job that events wake replaces this.
    fn wait(&mut self, retry_in: Option<Duration>) -> impl Future<Output = ()> + Send {
        sleep(retry_in.unwrap_or(Self::INTERVAL))
    }
}

/// Returns the shard's number, for a job whose scope is shards.
pub fn shard_number(shard: GroupId) -> u16 {
    let GroupId::Shard(number) = shard else { unreachable!("the catalog is no shard") };
    number
}

/// Clones share the status of the jobs.
#[derive(Clone)]
pub struct Runner {
    groups: Arc<dyn Groups>,
    statuses: Arc<Mutex<BTreeMap<&'static str, Status>>>,
}

#[derive(Default)]
struct Status {
    /// The time of the last successful round, in seconds since 1970.
    last_success: Option<i64>,
    /// For each group whose last round has failed: since when its rounds fail.
    failing: BTreeMap<GroupId, Instant>,
    logged: RepeatedMessages,
    last_panic: Option<Instant>,
    is_broken: bool,
}

impl Status {
    fn failing_for(&self) -> Duration {
        self.failing.values().map(Instant::elapsed).max().unwrap_or_default()
    }

    fn has_panicked(&self) -> bool {
        self.last_panic.is_some_and(|at| at.elapsed() < PANIC_SHOWN_FOR)
    }
}

impl Runner {
    pub fn new(groups: Arc<dyn Groups>) -> Self {
        Self { groups, statuses: Arc::default() }
    }

    /// Runs a job until this future is dropped. `new` gets the job's shard, or else the catalog.
    pub async fn run<J: Job>(&self, new: impl Fn(GroupId) -> J + Send + Sync) {
        self.statuses().entry(J::NAME).or_default();
        if matches!(J::SCOPE, JobScope::Node | JobScope::LedCatalog) {
            return self.supervise(GroupId::Catalog, &new).await;
        }
        // A shard that is unavailable holds up no other.
        let mut running = FuturesUnordered::new();
        loop {
            for shard in self.groups.shards().groups().skip(running.len()) {
                running.push(self.supervise(shard, &new));
            }
            let _ = timeout(ADDED_SHARDS_INTERVAL, running.next()).await;
        }
    }

    /// Describes the failing jobs for operators. Errors can contain the data of runs, so only the log has them.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (name, status) in self.statuses().iter() {
            if status.has_panicked() {
                problems.push(format!("its background job {name} has panicked, and was restarted; see its log"));
            } else if status.failing_for() >= PROBLEM_AFTER {
                let minutes = status.failing_for().as_secs() / 60;
                problems.push(format!("its background job {name} has failed for {minutes} minutes; see its log"));
            }
        }
        problems
    }

    /// A job that keeps panicking. The node must be restarted then.
    pub fn broken_job(&self) -> Option<&'static str> {
        self.statuses().iter().find(|(_, status)| status.is_broken).map(|(name, _)| *name)
    }

    async fn supervise<J: Job>(&self, group: GroupId, new: &(impl Fn(GroupId) -> J + Sync)) {
        let mut restart = RESTART;
        let mut panics = 0;
        loop {
            if !self.should_run::<J>(group) {
                self.statuses().entry(J::NAME).or_default().failing.remove(&group);
                sleep(J::INTERVAL).await;
                continue;
            }
            let rounds = async {
                let mut job = new(group);
                let mut retry = Backoff::new(J::INTERVAL, (J::INTERVAL * 4).min(RETRY_MAX));
                while self.should_run::<J>(group) {
                    let (began, limit) = (Instant::now(), job.round_limit());
                    let Ok(result) = timeout(limit, job.round()).await else {
                        let error = format!("a round has not ended within {} minutes", limit.as_secs() / 60);
                        self.record(J::NAME, group, Some(&error), began);
                        break;
                    };
                    self.record(J::NAME, group, result.as_ref().err(), Instant::now());
                    let Ok(next) = result else {
                        job.wait(Some(retry.next_delay())).await;
                        continue;
                    };
                    retry.reset();
                    if next == NextRound::Later {
                        job.wait(None).await;
                    }
                    restart.reset();
                    panics = 0;
                }
            };
            #[cfg(test)]
            let rounds = panics::panic_on_demand(J::NAME, rounds);
            if AssertUnwindSafe(Box::pin(rounds)).catch_unwind().await.is_err() {
                panics += 1;
                tracing::error!(job = J::NAME, ?group, panics, "a background job has panicked; restarting it");
                let (last_panic, is_broken) = (Some(Instant::now()), panics >= PANICS_MAX);
                self.statuses().entry(J::NAME).and_modify(|status| {
                    status.last_panic = last_panic;
                    status.is_broken |= is_broken;
                });
                sleep(restart.next_delay()).await;
            }
        }
    }

    fn should_run<J: Job>(&self, group: GroupId) -> bool {
        (matches!(J::SCOPE, JobScope::Node | JobScope::AllShards)
            || (self.groups.leads(group) && self.groups.is_served(group)))
            && (!J::WAITS_FOR_RELEASE
                || ServiceState::read(&*self.groups).is_ok_and(|standing| standing.stops_effects().is_none()))
    }

    fn record(&self, job: &'static str, group: GroupId, error: Option<&String>, at: Instant) {
        let mut statuses = self.statuses();
        let status = statuses.entry(job).or_default();
        let Some(error) = error else {
            status.last_success = Some(system_time().0 / 1000);
            status.failing.remove(&group);
            return;
        };
        let since = status.failing.entry(group).or_insert(at);
        if since.elapsed() >= LOG_AFTER && status.logged.is_new_error(error) {
            tracing::warn!(job, ?group, error, "a background job fails; trying again");
        } else {
            tracing::debug!(job, ?group, error, "a round of a background job has failed");
        }
    }

    fn statuses(&self) -> MutexGuard<'_, BTreeMap<&'static str, Status>> {
        self.statuses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Runner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Runner")
    }
}

impl Collector for Runner {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let statuses = self.statuses();
        let mut gauge = |metric, help, value: fn(&Status) -> Option<i64>| {
            let values = statuses.iter().filter_map(|(name, status)| Some(((*name).to_owned(), value(status)?)));
            encode_gauges(&mut encoder, metric, help, "name", values)
        };
        let help = "When a round of the background job last succeeded on this node";
        gauge("job_last_success_timestamp_seconds", help, |status| status.last_success)?;
        let help = "For how long all rounds of the background job have failed, for one group at least";
        gauge("job_failing_seconds", help, |status| status.failing_for().as_secs().try_into().ok())?;
        let help = "Whether the background job has panicked in the last 15 minutes";
        gauge("job_panicked", help, |status| Some(status.has_panicked().into()))
    }
}

#[cfg(test)]
pub(crate) mod panics {
    use std::cell::RefCell;

    use tokio::sync::Notify;

    use super::{Arc, BTreeMap};

    thread_local! {
        /// For each job of the test on this thread: how often it was started, and what makes it panic.
        pub(crate) static JOBS: RefCell<BTreeMap<&'static str, (u32, Arc<Notify>)>> = RefCell::default();
    }

    /// The runner wraps each job in this.
    pub(super) async fn panic_on_demand(name: &'static str, job: impl Future<Output = ()>) {
        let demand = JOBS.with_borrow_mut(|jobs| {
            let (starts, demand) = jobs.entry(name).or_default();
            *starts += 1;
            Arc::clone(demand)
        });
        tokio::select! {
            biased;
            () = job => {}
            () = demand.notified() => std::panic::resume_unwind(Box::new("on demand")),
        }
    }
}
