//! Tells which open runs are failed calls. Those wait for an owner, and must neither use up their agent's room nor slow it down.
//!
//! The list of runs does not show a failure, and it takes two requests to find one. So the answer is cached until the run changes.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::future::try_join_all;

use super::Gateway;
use super::cluster::Agent;
use super::held_call::State;
use super::history::Listed;
use crate::server::CallError;

/// The number of one agent's failed calls that do not count for `--max-held`. Further ones do, since each new call lists all open ones.
const UNCOUNTED_MAX: usize = 500;
/// Maximum size of the cache. A full cache is emptied.
const CACHED_MAX: usize = 50_000;
const CONCURRENT_READS: usize = 8;

struct Entry {
    updated_at: String,
    has_failed: bool,
}

/// What is known about failed held calls, by run id.
#[derive(Default)]
pub struct FailureCache(Mutex<HashMap<String, Entry>>);

impl FailureCache {
    fn entries(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn get(&self, call: &Listed) -> Option<bool> {
        self.entries()
            .get(&call.run.id)
            .filter(|entry| entry.updated_at == call.run.updated_at)
            .map(|entry| entry.has_failed)
    }

    fn insert(&self, call: &Listed, has_failed: bool) {
        let mut entries = self.entries();
        if entries.len() >= CACHED_MAX {
            entries.clear();
        }
        entries.insert(call.run.id.clone(), Entry { updated_at: call.run.updated_at.clone(), has_failed });
    }
}

impl Gateway {
    pub(super) async fn has_failed(&self, reader: &Agent, call: &Listed) -> Result<bool, CallError> {
        if let Some(has_failed) = self.failures.get(call) {
            return Ok(has_failed);
        }
        let has_failed = self.held_call(reader, &call.run.id).await?.state() == State::Failed;
        self.failures.insert(call, has_failed);
        Ok(has_failed)
    }

    /// How many of the agent's open calls count for `--max-held`. Below that limit, it is an upper bound.
    pub(super) async fn count_held(&self, agent: &Agent, open: Vec<Listed>) -> Result<usize, CallError> {
        if open.len() < self.args.max_held.into() {
            return Ok(open.len());
        }
        let mut failed = 0;
        for calls in open.chunks(CONCURRENT_READS) {
            let answers = try_join_all(calls.iter().map(|call| self.has_failed(agent, call))).await?;
            failed += answers.into_iter().filter(|has_failed| *has_failed).count();
        }
        Ok(open.len() - failed.min(UNCOUNTED_MAX))
    }
}
