//! Deletes runs some time after their end, with their files and request ids. Their records are stored in an archive first
//! (`docs/contributors/adr/audit-and-retention.md`).
//!
//! The leader of each shard does this in small steps. All that is left of a run is in the shard's state, so a new leader continues.

mod agreement;
mod files;
mod metrics;
mod pause;
mod rules;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_env::object_storage::RecordArchive;
use quorate_proto::homes::HomesCommand;
use quorate_proto::shard::{ReservedRequest, ShardCommand};
use quorate_proto::{Command, FileId, GroupId, RunId};
use quorate_raft::groups::{GroupState, run_blocking};
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::layout::Layout;
use quorate_statemachine::replay::backfill;
use quorate_statemachine::shard::homes::freed_requests;
use quorate_statemachine::shard::retention as rows;
use quorate_statemachine::shard::rows::DeletedRun;
use quorate_statemachine::store::Fatal;

use super::settings::ARCHIVE;
use crate::api::Api;
use crate::runner::{Job, JobScope, NextRound};
use crate::standing::ServiceState;

pub use agreement::RetentionAgreement;
pub use files::FileCursors;
pub use metrics::RetentionMetrics;
pub use pause::{explain, may_delete, problems, public_problems};
pub use quorate_proto::retention::{OrganizationRules, Rules};
pub use rules::{rules_of, validate};
pub use watch::RetentionWatch;

/// How many runs are deleted together.
const RUNS_MAX: usize = 100;
/// How many request ids or files one command contains.
const ITEMS_MAX: usize = 500;

/// Whether this node has the same store in a setting as the other nodes.
pub type SharesStore = Arc<dyn Fn(&str) -> bool + Send + Sync>;

pub struct Retention {
    pub api: Arc<Api>,
    /// The number of this node, and the rules in its settings.
    pub node: u64,
    pub rules: Rules,
    /// The archive of run records. With `None`, runs are deleted without storing their records.
    pub archive: Option<Arc<dyn RecordArchive>>,
    pub shares_store: SharesStore,
    pub metrics: RetentionMetrics,
}

/// What deleted runs have left in other shards.
#[derive(Default)]
struct DeletedRunLeftovers {
    requests: Vec<ReservedRequest>,
    files: BTreeSet<FileId>,
}

/// The deletion in one shard.
pub struct Deletion<'a> {
    pub retention: &'a Retention,
    pub shard: u16,
    pub cursors: FileCursors,
}

impl Job for Deletion<'_> {
    const NAME: &'static str = "retention";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(10);

    fn round_limit(&self) -> Duration {
        crate::runner::LONG_ROUND_LIMIT
    }

    async fn round(&mut self) -> Result<NextRound, String> {
        let shard = self.shard;
        let runs = self.retention.clean(shard).await;
        let files = self.retention.clean_files(shard, &mut self.cursors).await;
        // A store of uploads that is down must not slow the deletion of runs.
        if runs? { Ok(NextRound::Now) } else { files.map(|()| NextRound::Later) }
    }
}

impl Retention {
    /// Deletes some of the runs that are due. Returns whether there may be more.
    pub async fn clean(&self, shard: u16) -> Result<bool, String> {
        // Also during a pause: these runs are gone for clients already, and an operator may have erased them.
        self.finish_deletions(shard).await?;
        let state = self.state(shard).await?;
        // Until then, the shard does not know which old runs have unreconciled calls.
        if backfill::is_running(&state).map_err(text)? {
            return Ok(false);
        }
        let Some(rules) = self.rules_at(state.at).await? else { return Ok(false) };
        if !(self.shares_store)(ARCHIVE) {
            return Ok(false);
        }
        let processes = rows::processes_with_ended_runs(&state).map_err(text)?;
        let mut more = false;
        for (org, process, first_end) in processes {
            let Some(ended_for) = rules.ended_runs(&org, &process) else { continue };
            let until = rows::before(state.at, ended_for);
            if first_end > until {
                continue;
            }
            let due = rows::ended_runs(&state, (&org, &process), until, RUNS_MAX).map_err(text)?;
            let counted = crate::api::runs::counting::count_before_deletion(
                &**self.api.groups(),
                GroupId::Shard(shard),
                &org,
                &due,
            );
            counted.await.map_err(|unavailable| unavailable.0)?;
            let runs = self.store_records(&org, &process, &due).await;
            // After a failure, the next call waits.
            more |= due.len() == RUNS_MAX && runs.len() == due.len();
            if !runs.is_empty() {
                // The archive may have taken a long time.
                if self.rules_at(state.at).await?.as_ref() != Some(&rules) {
                    return Ok(false);
                }
                let count = runs.len() as u64;
                self.propose(shard, ShardCommand::DeleteRuns { runs, ended_for }).await?;
                self.metrics.deleted.inc_by(count);
                self.finish_deletions(shard).await?;
            }
        }
        Ok(more)
    }

    /// The rules of the cluster. `None` if nothing may be deleted because it is old at the time `at`.
    async fn rules_at(&self, at: Timestamp) -> Result<Option<Rules>, String> {
        let state = self.api.groups().state(GroupId::Catalog).await.map_err(|unavailable| unavailable.0)?;
        // After a restart with other settings, the catalog still has the previous ones for a moment.
        let is_reported = catalog::retention_rules(&state, self.node).map_err(text)? == self.rules;
        if !is_reported || !pause::allows(&catalog::deletion(&state).map_err(text)?, self.api.clock(), at) {
            return Ok(None);
        }
        Ok(Some(RetentionAgreement::read(&state).map_err(text)?.rules))
    }

    /// Returns the runs whose records are in the archive.
    async fn store_records(&self, org: &str, process: &str, runs: &[RunId]) -> Vec<RunId> {
        let Ok(standing) = ServiceState::read(&**self.api.groups()) else { return Vec::new() };
        // The archive of a copy is that of its original.
        let Some(archive) = self.archive.as_ref().filter(|_| standing.copy.is_none()) else { return runs.to_vec() };
        let (mut stored, mut last_error) = (Vec::new(), None);
        for run in runs {
            let result = match self.api.run_record(org, *run).await {
                Ok(lines) => archive.store(org, process, *run, lines).await,
                Err(refusal) => Err(refusal.message),
            };
            match result {
                Ok(()) => stored.push(*run),
                Err(error) => {
                    self.metrics.failed_exports.inc();
                    last_error = Some((*run, error));
                }
            }
        }
        if let Some((run, error)) = last_error {
            let failed = runs.len() - stored.len();
            tracing::warn!(%run, error, failed, "cannot store records in the archive; the runs are kept");
        }
        stored
    }

    /// Deletes what is left of hidden runs, in this and in other shards.
    async fn finish_deletions(&self, shard: u16) -> Result<(), String> {
        loop {
            let state = self.state(shard).await?;
            let freed = freed_requests(&state, ITEMS_MAX).map_err(text)?;
            if !freed.is_empty() {
                self.release_requests(freed.clone()).await?;
                self.propose(shard, ShardCommand::Homes(HomesCommand::ForgetFreed(freed))).await?;
                continue;
            }
            let deleted = rows::deleted_runs(&state, RUNS_MAX).map_err(text)?;
            if deleted.is_empty() {
                return Ok(());
            }
            let runs: Vec<RunId> = deleted.iter().map(|(run, _)| *run).collect();
            if !deleted.iter().all(|(_, rest)| rest.is_free()) {
                self.propose(shard, ShardCommand::DeleteRuns { runs, ended_for: Span(0) }).await?;
                continue;
            }
            let traces =
                run_blocking(move || traces(&state, &deleted)).await.map_err(|error| error.0)?.map_err(text)?;
            self.release_requests(traces.requests).await?;
            self.delete_unused_files(traces.files.into_iter().collect()).await?;
            while self.is_left(shard, &runs).await? {
                self.propose(shard, ShardCommand::EraseRuns { runs: runs.clone() }).await?;
            }
        }
    }

    async fn is_left(&self, shard: u16, runs: &[RunId]) -> Result<bool, String> {
        let left = rows::deleted_runs(&self.state(shard).await?, RUNS_MAX).map_err(text)?;
        Ok(left.iter().any(|(run, _)| runs.contains(run)))
    }

    /// Fails while one of the ids is moving: a copy on its way would bring it back.
    async fn release_requests(&self, requests: Vec<ReservedRequest>) -> Result<(), String> {
        let groups = self.api.groups();
        let state = groups.state(GroupId::Catalog).await.map_err(|unavailable| unavailable.0)?;
        let layout =
            Layout { initial: groups.shards().initial, shards: catalog::home_move(&state).map_err(text)?.from };
        let mut by_home: BTreeMap<u16, Vec<ReservedRequest>> = BTreeMap::new();
        for request in requests {
            by_home.entry(layout.home(&request.org, &request.request)).or_default().push(request);
        }
        for (home, requests) in by_home {
            for requests in requests.chunks(ITEMS_MAX) {
                self.propose(home, ShardCommand::ReleaseRequests { requests: requests.to_vec() }).await?;
            }
        }
        Ok(())
    }

    async fn propose(&self, shard: u16, command: ShardCommand) -> Result<(), String> {
        self.api.groups().change(GroupId::Shard(shard), Command::Shard(command)).await.map(drop)
    }

    async fn state(&self, shard: u16) -> Result<GroupState, String> {
        self.api.groups().state(GroupId::Shard(shard)).await.map_err(|unavailable| unavailable.0)
    }
}

fn traces(state: &GroupState, deleted: &[(RunId, DeletedRun)]) -> Result<DeletedRunLeftovers, Fatal> {
    let mut all = DeletedRunLeftovers::default();
    for (run, rest) in deleted {
        for revision in 1..=rest.rows {
            let (request, files) = rows::traces(state, *run, &rest.org, revision)?;
            all.requests.extend(request);
            all.files.extend(files);
        }
    }
    Ok(all)
}

fn text(fatal: Fatal) -> String {
    fatal.0
}
