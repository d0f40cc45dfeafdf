//! Asks the shards what a caller may read (ACCESS). They decide by their own rules.

use std::collections::BTreeSet;

use quorate_proto::ask;
use quorate_proto::{Caller, CallerKind, Code, FileId, Grant, GroupId, Refusal, RunId};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::rights::{Allowed, Right, read_all, read_run};
use quorate_statemachine::shard::access::may_hide_runs;
use quorate_statemachine::shard::change::SERVER;

use super::Api;
use super::calls::route::group_of;
use super::envelope::{retry, storage_error};
use super::lists::query::QUERY_LIMIT;

/// The profile that tells clients that a process can limit who starts it and who reads its runs.
pub(crate) const ACCESS_PROFILE: &str = "quorate-access-1";

/// Reads all runs and all ready steps: for the server's own work, and for operations of operators and auditors.
pub(crate) fn server_reader(org: &str) -> Caller {
    let mut reader = Caller::new(org, CallerKind::Agent, SERVER);
    reader.grant(Grant::Auditor);
    reader
}

impl Api {
    /// Whether a process is restricted, and its bindings do not name the caller.
    pub(crate) async fn is_hidden_from(&self, caller: &Caller, process: &str) -> Result<bool, Refusal> {
        let found = self.read(GroupId::Catalog, |catalog| bindings::rules(catalog, &caller.org, process)).await?;
        Ok(found.is_some_and(|found| read_all(caller, process, &found.rules.access).is_err()))
    }

    /// Whether the caller may read the run. `false` if there is no such run.
    pub async fn may_read(&self, reader: &Caller, run: RunId) -> Result<bool, Refusal> {
        match self.run_revision(reader, run).await {
            Err(refusal) if refusal.code == Code::NotFound => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Why somebody may read a run, or why not. `None` if there is no such run. A denial reveals that the run exists.
    pub async fn read_right(&self, reader: &Caller, run: RunId) -> Result<Option<Right>, Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Ok(self.may_read(reader, run).await?.then_some(Ok(Allowed::Everybody)));
        }
        let found = self.run_access(&reader.org, run).await?;
        Ok(found.map(|run| read_run(reader, &run.process, &run.access, &run.participants)))
    }

    pub(crate) async fn run_access(&self, org: &str, run: RunId) -> Result<Option<quorate_proto::RunAccess>, Refusal> {
        let query = ask::RunAccess { org: org.to_owned(), run };
        let found = self.query(group_of(run), query).await?;
        Ok(found.map(|found| *found))
    }

    /// The files of others that are cited only by runs which the caller may not read. Treat them as missing.
    pub async fn hidden_files(&self, reader: &Caller, files: &[FileId]) -> Result<BTreeSet<FileId>, Refusal> {
        let mut hidden = BTreeSet::new();
        if files.is_empty() {
            return Ok(hidden);
        }
        let mut unknown = BTreeSet::new();
        for file in files {
            unknown.extend(self.shard_exists(file.0.shard).await?.then_some(*file));
        }
        // Most callers cite their own uploads. That needs no other shard than the file's.
        let homes: BTreeSet<_> = unknown.iter().map(|file| GroupId::Shard(file.0.shard)).collect();
        let others = self.groups.shards().groups().filter(|shard| !homes.contains(shard)).collect();
        for shards in [homes, others] {
            let query = ask::FileRights { reader: reader.clone(), files: unknown.iter().copied().collect() };
            let response = self.query_groups(shards, query, QUERY_LIMIT).await;
            for rights in response.answers {
                for (file, is_allowed) in rights {
                    if is_allowed {
                        unknown.remove(&file);
                    } else {
                        hidden.insert(file);
                    }
                }
            }
            if unknown.is_empty() {
                break;
            }
            if !response.unanswered.is_empty() {
                return Err(retry("some shards do not answer"));
            }
        }
        Ok(&hidden & &unknown)
    }

    /// Leaves out the hidden files of a write to a shard that this node leads. Sends no message unless runs may be hidden.
    pub(crate) async fn without_hidden_files(
        &self,
        caller: &Caller,
        shard: u16,
        files: BTreeSet<FileId>,
    ) -> Result<BTreeSet<FileId>, Refusal> {
        if files.is_empty() {
            return Ok(files);
        }
        let state = self.groups.state_with_own_writes(GroupId::Shard(shard)).await?;
        if !may_hide_runs(&state, caller).map_err(|e| storage_error(&e))? {
            return Ok(files);
        }
        drop(state);
        let cited: Vec<_> = files.iter().copied().collect();
        Ok(&files - &self.hidden_files(caller, &cited).await?)
    }
}
