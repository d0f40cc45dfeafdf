//! Counts the ready and the stuck steps of each process, from their index rows. The counts have limits, so their cost does not grow
//! with the number of runs.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::{StuckCause, codec};

use super::give_backs;
use super::stuck::Failures;
use crate::key_bytes::after_prefix;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::ranges::{ready_range, stuck_range, unreconciled_range};
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// How many rows are counted in each list, and in all lists together. After that, each list is counted up to `min`.
struct Limits {
    min: usize,
    max: usize,
    total: usize,
}

const READY: Limits = Limits { min: 100, max: 10_000, total: 50_000 };
/// The limits for stuck steps. They are lower, since only the head of a run names the process of a stuck step.
const STUCK: Limits = Limits { min: 20, max: 500, total: 1000 };

impl Limits {
    fn after(&self, rows_read: usize) -> usize {
        self.total.saturating_sub(rows_read).clamp(self.min, self.max)
    }
}

/// The waiting steps of a process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    pub ready: u64,
    /// The time at which the oldest ready step became ready.
    pub oldest: Option<Timestamp>,
    /// The number of stuck steps for each cause, in the order of [`StuckCause::ALL`].
    pub stuck: [u64; StuckCause::ALL.len()],
    pub unreconciled_calls: u64,
}

impl Backlog {
    pub fn add(&mut self, other: &Self) {
        self.ready += other.ready;
        self.unreconciled_calls += other.unreconciled_calls;
        self.oldest = self.oldest.into_iter().chain(other.oldest).min();
        for (sum, count) in self.stuck.iter_mut().zip(other.stuck) {
            *sum += count;
        }
    }
}

/// The backlogs of several shards, added up.
#[derive(Debug, Default)]
pub struct Backlogs {
    /// The backlogs by organization and process, for each process that was ever started in one of the shards.
    pub by_process: BTreeMap<(String, String), Backlog>,
    ready_rows_read: usize,
    stuck_rows_read: usize,
    call_rows_read: usize,
}

impl Backlogs {
    pub fn add_shard(&mut self, store: &dyn Read) -> Result<(), Fatal> {
        let mut last: Option<(String, String)> = None;
        while let Some((org, process)) = next_process(store, last.as_ref())? {
            if last.as_ref().is_none_or(|(last_org, _)| *last_org != org) {
                self.add_stuck(store, &org)?;
            }
            self.add_ready(store, &org, &process)?;
            self.add_unreconciled_calls(store, &org, &process)?;
            last = Some((org, process));
        }
        Ok(())
    }

    fn add_ready(&mut self, store: &dyn Read, org: &str, process: &str) -> Result<(), Fatal> {
        let rows = store.scan(ready_range(org, Some(process), None), false, READY.after(self.ready_rows_read))?;
        self.ready_rows_read += rows.len();
        let oldest = match rows.first().map(|(key, _)| Key::decode(key)) {
            None => None,
            Some(Some(Key::Ready { place, .. })) => Some(place.since),
            Some(_) => return Err(Fatal("a work row without a work key".to_owned())),
        };
        let found = Backlog { ready: rows.len() as u64, oldest, ..Backlog::default() };
        self.by_process.entry((org.to_owned(), process.to_owned())).or_default().add(&found);
        Ok(())
    }

    fn add_unreconciled_calls(&mut self, store: &dyn Read, org: &str, process: &str) -> Result<(), Fatal> {
        let count = store.scan(unreconciled_range(org, process, None), false, READY.after(self.call_rows_read))?.len();
        self.call_rows_read += count;
        self.by_process.entry((org.to_owned(), process.to_owned())).or_default().unreconciled_calls += count as u64;
        Ok(())
    }

    fn add_stuck(&mut self, store: &dyn Read, org: &str) -> Result<(), Fatal> {
        for (index, cause) in StuckCause::ALL.into_iter().enumerate() {
            for (key, value) in store.scan(stuck_range(org, cause, None), false, STUCK.after(self.stuck_rows_read))? {
                self.stuck_rows_read += 1;
                let Some(Key::Stuck { place, .. }) = Key::decode(&key) else {
                    return Err(Fatal("a stuck step without a key of one".to_owned()));
                };
                let is_stuck = match cause {
                    StuckCause::Failing => codec::decode::<Failures>(&value)?.is_stuck(),
                    StuckCause::GivenBack => give_backs::decode(&value)?.is_stuck(),
                    StuckCause::Overdue
                    | StuckCause::Escalated
                    | StuckCause::StopRequested
                    | StuckCause::UnawaitedEvent
                    | StuckCause::NoApprover
                    | StuckCause::Blocked => true,
                };
                if is_stuck && let Some(head) = read::any_head(store, place.run)? {
                    self.by_process.entry((head.org, head.process)).or_default().stuck[index] += 1;
                }
            }
        }
        Ok(())
    }
}

/// The next organization and process with an installed version.
fn next_process(store: &dyn Read, after: Option<&(String, String)>) -> Result<Option<(String, String)>, Fatal> {
    let versions = Tag::Version.prefix();
    let start = match after {
        Some((org, process)) => after_prefix(versions.clone().text(org).text(process)),
        None => versions.clone().done(),
    };
    let Some((key, _)) = store.scan(start..after_prefix(versions), false, 1)?.pop() else { return Ok(None) };
    match Key::decode(&key) {
        Some(Key::Version { org, process, .. }) => Ok(Some((org, process))),
        Some(_) | None => Err(Fatal("a version without a key of one".to_owned())),
    }
}
