//! Computes what the uncounted runs and changes of an organization add to its figures. Only reads.

use quorate_proto::figures::{CountedRun, Counter, FigureBatch, StepCounter, Tally, TallyKey, add_counts};
use quorate_proto::{RunId, RunsKey, codec};

use super::tally::tally;
use super::{cursor, days, listed_run, mark_key, newer_runs, place_of};
use crate::key_bytes::range;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// A batch has at most this many changed runs, and as many new ones.
pub const RUNS_MAX: usize = 256;
/// The number of journal rows at which each of the two kinds of batch ends, after the run that reaches it.
const ROWS_MAX: u64 = 5000;

/// The next batch of an organization.
pub struct PendingBatch {
    pub batch: FigureBatch,
    /// Whether another batch follows.
    pub has_more: bool,
}

impl PendingBatch {
    pub fn is_empty(&self) -> bool {
        self.batch.changed.is_empty() && self.batch.new.is_empty()
    }
}

pub fn next(store: &dyn Read, definitions: &Definitions, org: &str) -> Result<PendingBatch, Fatal> {
    let mut marks = Vec::new();
    for (key, counted) in store.scan(range(Tag::Uncounted.prefix().text(org), None), false, RUNS_MAX + 1)? {
        let Some(Key::Uncounted { run, .. }) = Key::decode(&key) else {
            return Err(Fatal("an uncounted run without a key of one".to_owned()));
        };
        marks.push((run, codec::decode(&counted)?));
    }
    let newer = store.scan(newer_runs(org, cursor(store, org)?), true, RUNS_MAX + 1)?;
    let newer = newer.iter().map(listed_run).collect::<Result<Vec<RunsKey>, _>>()?;
    compute(store, definitions, org, &marks, &newer)
}

/// The changes of these runs that must be counted before the runs can be deleted.
pub fn before_deletion(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    runs: &[RunId],
) -> Result<PendingBatch, Fatal> {
    let mut marks = Vec::new();
    for run in runs {
        marks.extend(read::row::<u64>(store, &mark_key(org, *run))?.map(|counted| (*run, counted)));
    }
    compute(store, definitions, org, &marks, &[])
}

/// `marks` has the counted revision of each run.
fn compute(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    marks: &[(RunId, u64)],
    newer: &[RunsKey],
) -> Result<PendingBatch, Fatal> {
    let number = cursor(store, org)?.batches + 1;
    let mut batch = FigureBatch { org: org.to_owned(), number, ..FigureBatch::default() };
    let changed = count(store, definitions, marks.iter().copied(), &mut batch)?;
    let new = count(store, definitions, newer.iter().map(|place| (place.run, 0)), &mut batch)?;
    let has_more = changed.len() < marks.len() || new.len() < newer.len();
    Ok(PendingBatch { batch: FigureBatch { changed, new, ..batch }, has_more })
}

/// Adds the first runs to the tallies of the batch, and returns them.
fn count(
    store: &dyn Read,
    definitions: &Definitions,
    runs: impl Iterator<Item = (RunId, u64)>,
    batch: &mut FigureBatch,
) -> Result<Vec<CountedRun>, Fatal> {
    let (mut done, mut rows, days) = (Vec::new(), 0, days(store, &batch.org)?);
    for (run, counted) in runs.take(RUNS_MAX) {
        if rows >= ROWS_MAX {
            break;
        }
        let head = read::any_head(store, run)?.ok_or_else(|| Fatal(format!("run {run} is uncounted but gone")))?;
        rows += head.revision;
        let counts = tally(store, definitions, &head, counted)?;
        let open_at = (head.ended.is_none() && !head.test).then_some(head.revision);
        done.push(CountedRun {
            place: place_of(&head),
            open_at,
            is_exception: counts.keys().any(Counter::is_exception),
        });
        let (open, others): (Tally, Tally) =
            counts.into_iter().partition(|(counter, _)| matches!(counter, Counter::Step(_, StepCounter::Open)));
        for (day, counts) in [(TallyKey::NOW, open), (days.day_of(head.started_at), others)] {
            if !counts.is_empty() {
                let key = TallyKey { process: head.process.clone(), version: head.version, day };
                add_counts(batch.tallies.entry(key).or_default(), counts);
            }
        }
    }
    Ok(done)
}
