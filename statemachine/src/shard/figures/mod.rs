//! The figures of processes (`docs/contributors/adr/figures.md`).
//!
//! Each organization has a cursor in its list of runs. The leader computes what the runs after the cursor add to the counters
//! ([`batch`]), and [`apply`] stores that. A run before the cursor gets a mark when it changes, and the next batch counts the change.

pub mod batch;
pub mod open_work;
pub mod query;
mod tally;

use std::collections::BTreeSet;
use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::figures::{Days, FigureBatch, Tally, add_counts};
use quorate_proto::{Code, Outcome, Refusal, Reply, RunId, RunsKey, codec};
use serde::{Deserialize, Serialize};

pub(super) use self::tally::changes_counters;
use super::run::change::WriteBatch;
use super::run::head::Head;
use super::storage::keys::{Facet, Key};
use super::storage::ranges::runs_range;
use super::storage::read;
use crate::store::{Fatal, Read, Row, Store};

/// How far the runs of an organization are counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureCursor {
    pub batches: u64,
    /// This run and all older ones are counted, or have a mark.
    pub through: Option<RunsKey>,
}

fn cursor(store: &dyn Read, org: &str) -> Result<FigureCursor, Fatal> {
    Ok(read::row(store, &Key::FigureCursor { org: org.to_owned() })?.unwrap_or_default())
}

pub fn days(store: &dyn Read, org: &str) -> Result<Days, Fatal> {
    Ok(read::row(store, &Key::Days { org: org.to_owned() })?.unwrap_or_default())
}

/// What [`set_days`] would store. After the clock was set back, counted runs can be newer than `at`.
pub fn days_with(store: &dyn Read, org: &str, later: &Days, at: Timestamp) -> Result<Days, Fatal> {
    let last = cursor(store, org)?.through.map_or(at, |place| place.started.max(at));
    Ok(days(store, org)?.followed_by(later, Timestamp(last.0.saturating_add(1))))
}

pub(super) fn set_days(store: &mut dyn Store, org: &str, later: &Days, at: Timestamp) -> Result<(), Fatal> {
    let days = days_with(store, org, later, at)?;
    store.put(Key::Days { org: org.to_owned() }.encode(), codec::encode(&days));
    Ok(())
}

fn mark_key(org: &str, run: RunId) -> Key {
    Key::Uncounted { org: org.to_owned(), run }
}

fn exception_key(head: &Head) -> Key {
    Key::Exception { org: head.org.clone(), process: head.process.clone(), place: place_of(head) }
}

fn place_of(head: &Head) -> RunsKey {
    RunsKey { started: head.started_at, run: head.run }
}

fn list_key(org: &str, place: RunsKey) -> Vec<u8> {
    Key::RunList { org: org.to_owned(), facet: Facet::All, place }.encode()
}

fn newer_runs(org: &str, cursor: FigureCursor) -> Range<Vec<u8>> {
    let all = runs_range(org, &Facet::All, None);
    all.start..cursor.through.map_or(all.end, |place| list_key(org, place))
}

fn listed_run((key, _): &Row) -> Result<RunsKey, Fatal> {
    match Key::decode(key) {
        Some(Key::RunList { place, .. } | Key::Exception { place, .. }) => Ok(place),
        Some(_) | None => Err(Fatal("a row of a run list without a key of one".to_owned())),
    }
}

/// Marks a run before the cursor whose newest journal row changes the figures.
pub(super) fn mark(store: &dyn Read, head: &Head, writes: &mut WriteBatch) -> Result<(), Fatal> {
    if head.test {
        return Ok(());
    }
    let is_passed = cursor(store, &head.org)?.through.is_some_and(|through| place_of(head) >= through);
    if is_passed && !is_marked(store, head)? {
        writes.put(&mark_key(&head.org, head.run), codec::encode(&head.revision.saturating_sub(1)));
    }
    Ok(())
}

/// Whether the run is marked for counting. It cannot be deleted yet: the figures would show it as open forever.
pub(super) fn is_marked(store: &dyn Read, head: &Head) -> Result<bool, Fatal> {
    Ok(store.get(&mark_key(&head.org, head.run).encode())?.is_some())
}

/// The counters keep what a deleted run has added.
pub(super) fn delete_rows(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    let key = exception_key(head).encode();
    if store.get(&key)?.is_some() {
        store.delete(key);
    }
    Ok(())
}

/// Adds a batch to the counters. The leader has computed it from an earlier state, so runs that have started or changed since get a
/// mark. Refuses the batch if another one came first, or if it needs a run that was deleted since.
pub(super) fn apply(store: &mut dyn Store, batch: &FigureBatch) -> Result<Outcome, Fatal> {
    let outdated = || Refusal::new(Code::Conflict, "The batch of figures is outdated.");
    let (org, before) = (batch.org.as_str(), cursor(store, &batch.org)?);
    if batch.number != before.batches + 1 {
        return Ok(Err(outdated()));
    }
    let mut writes = WriteBatch::default();
    for run in &batch.changed {
        writes.delete(&mark_key(org, run.place.run));
    }
    for run in batch.changed.iter().chain(&batch.new).filter(|run| run.open_at.is_some() || run.is_exception) {
        let Some(head) = read::any_head(store, run.place.run)? else { return Ok(Err(outdated())) };
        if let Some(counted) = run.open_at.filter(|counted| *counted < head.revision) {
            writes.put(&mark_key(org, head.run), codec::encode(&counted));
        }
        if run.is_exception {
            writes.put(&exception_key(&head), Vec::new());
        }
    }
    let newest = batch.new.last().map(|run| run.place);
    if let Some(newest) = newest {
        // A run can start in the same millisecond as the newest one, or after the clock was set back.
        let counted: BTreeSet<RunsKey> = batch.new.iter().map(|run| run.place).collect();
        for row in store.scan(list_key(org, newest)..newer_runs(org, before).end, false, usize::MAX)? {
            let place = listed_run(&row)?;
            if !counted.contains(&place) {
                writes.put(&mark_key(org, place.run), codec::encode(&0u64));
            }
        }
    }
    for (of, counts) in &batch.tallies {
        let key = Key::Tally { org: org.to_owned(), process: of.process.clone(), version: of.version, day: of.day };
        let mut tally: Tally = read::row(store, &key)?.unwrap_or_default();
        add_counts(&mut tally, counts.clone());
        if tally.is_empty() {
            writes.delete(&key);
        } else {
            writes.put(&key, codec::encode(&tally));
        }
    }
    let after = FigureCursor { batches: batch.number, through: newest.or(before.through) };
    writes.put(&Key::FigureCursor { org: org.to_owned() }, codec::encode(&after));
    writes.apply(store);
    Ok(Ok(Reply::Done))
}
