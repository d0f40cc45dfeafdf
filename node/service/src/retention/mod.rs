//! Deletes runs some time after their end, with their files and request ids. Their records are stored in an archive first
//! (`docs/adr/audit-and-retention.md`).
//!
//! The leader of each shard does this in small steps. All that is left of a run is in the shard's state, so a new leader continues.

mod metrics;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_env::object_storage::RecordArchive;
use quorate_proto::shard::{ReservedRequest, ShardCommand};
use quorate_proto::{Command, FileId, GroupId, Query, QueryAnswer, RunId};
use quorate_raft::groups::{GroupState, Groups, for_each_shard, run_blocking};
use quorate_statemachine::shard::retention as rows;
use quorate_statemachine::shard::rows::DeletedRun;
use quorate_statemachine::store::Fatal;

use crate::api::Api;

pub use metrics::RetentionMetrics;
pub use rules::{OrganizationRules, Rules, validate};

const INTERVAL: Duration = Duration::from_secs(10);
/// How many runs are deleted together.
const RUNS_MAX: usize = 100;
/// How many request ids or files one command contains.
const ITEMS_MAX: usize = 500;

pub struct Retention<G> {
    pub api: Arc<Api<G>>,
    pub rules: Rules,
    /// `None`: runs are deleted without storing their records.
    pub archive: Option<Arc<dyn RecordArchive>>,
    pub metrics: RetentionMetrics,
}

/// What deleted runs have left in other shards.
#[derive(Default)]
struct Traces {
    requests: Vec<ReservedRequest>,
    files: BTreeSet<FileId>,
}

impl<G: Groups> Retention<G> {
    /// Runs until this future is dropped.
    pub async fn run(&self, leads: impl Fn(GroupId) -> bool) {
        for_each_shard(&**self.api.groups(), async |group| {
            let GroupId::Shard(shard) = group else { return };
            loop {
                if leads(group) {
                    match self.clean(shard).await {
                        Ok(true) => continue,
                        Ok(false) => {}
                        Err(error) => tracing::warn!(shard, error, "cannot delete old runs; trying again"),
                    }
                }
                tokio::time::sleep(INTERVAL).await;
            }
        })
        .await;
    }

    /// Deletes some of the runs that are due. Returns whether there may be more.
    pub async fn clean(&self, shard: u16) -> Result<bool, String> {
        self.finish_deletions(shard).await?;
        let state = self.state(shard).await?;
        let processes = rows::processes_with_ended_runs(&state).map_err(text)?;
        let mut more = false;
        for (org, process, first_end) in processes {
            let Some(ended_for) = self.rules.ended_runs(&org, &process) else { continue };
            let until = Timestamp(state.at.0.saturating_sub(i64::try_from(ended_for.0).unwrap_or(i64::MAX)));
            if first_end > until {
                continue;
            }
            let due = rows::ended_runs(&state, (&org, &process), until, RUNS_MAX).map_err(text)?;
            let runs = self.store_records(&org, &process, &due).await;
            // After a failure, the next call waits.
            more |= due.len() == RUNS_MAX && runs.len() == due.len();
            if !runs.is_empty() {
                let count = runs.len() as u64;
                self.propose(shard, ShardCommand::DeleteRuns { runs, ended_for }).await?;
                self.metrics.deleted.inc_by(count);
                self.finish_deletions(shard).await?;
            }
        }
        Ok(more)
    }

    /// Returns the runs whose records are in the archive.
    async fn store_records(&self, org: &str, process: &str, runs: &[RunId]) -> Vec<RunId> {
        let Some(archive) = &self.archive else { return runs.to_vec() };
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
            self.delete_unused_files(traces.files).await?;
            while self.is_left(shard, &runs).await? {
                self.propose(shard, ShardCommand::EraseRuns { runs: runs.clone() }).await?;
            }
        }
    }

    async fn is_left(&self, shard: u16, runs: &[RunId]) -> Result<bool, String> {
        let left = rows::deleted_runs(&self.state(shard).await?, RUNS_MAX).map_err(text)?;
        Ok(left.iter().any(|(run, _)| runs.contains(run)))
    }

    async fn release_requests(&self, requests: Vec<ReservedRequest>) -> Result<(), String> {
        let mut by_home: BTreeMap<u16, Vec<ReservedRequest>> = BTreeMap::new();
        for request in requests {
            by_home.entry(request.attempt.home).or_default().push(request);
        }
        for (home, requests) in by_home {
            for requests in requests.chunks(ITEMS_MAX) {
                self.propose(home, ShardCommand::ReleaseRequests { requests: requests.to_vec() }).await?;
            }
        }
        Ok(())
    }

    /// Deletes those of the files that no run of any shard cites.
    async fn delete_unused_files(&self, files: BTreeSet<FileId>) -> Result<(), String> {
        let files: Vec<FileId> = files.into_iter().collect();
        for files in files.chunks(ITEMS_MAX) {
            let mut unused: BTreeSet<FileId> = files.iter().copied().collect();
            for group in self.api.groups().shards().groups() {
                let query = Query::FilesInUse { files: unused.iter().copied().collect() };
                let answer = self.api.query(group, query).await.map_err(|refusal| refusal.message)?;
                let QueryAnswer::FilesInUse(used) = answer else {
                    return Err("unexpected answer of a shard".to_owned());
                };
                unused.retain(|file| !used.contains(file));
            }
            let mut by_shard: BTreeMap<u16, Vec<FileId>> = BTreeMap::new();
            for file in unused {
                by_shard.entry(file.0.shard).or_default().push(file);
            }
            for (shard, files) in by_shard {
                self.propose(shard, ShardCommand::DeleteFiles { files: files.clone() }).await?;
                self.api.delete_stored(&files).await?;
            }
        }
        Ok(())
    }

    async fn propose(&self, shard: u16, command: ShardCommand) -> Result<(), String> {
        let outcome = self.api.groups().propose(GroupId::Shard(shard), Command::Shard(command)).await;
        outcome.map_err(|unavailable| unavailable.0)?.map_err(|refusal| refusal.message)?;
        Ok(())
    }

    async fn state(&self, shard: u16) -> Result<GroupState, String> {
        self.api.groups().state(GroupId::Shard(shard)).await.map_err(|unavailable| unavailable.0)
    }
}

fn traces(state: &GroupState, deleted: &[(RunId, DeletedRun)]) -> Result<Traces, Fatal> {
    let mut all = Traces::default();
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
