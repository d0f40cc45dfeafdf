//! Reads the figures, and finds the runs behind one.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use quorate_proto::figures::{
    Counter, DAY_MS, FigureCounts, FigureFilter, FigureScope, ProcessCounts, StepCounter, TallyKey, add_counts,
};
use quorate_proto::{Page, RunId, RunListItem, RunState, RunsKey, ShardedId, codec};

use super::tally::tally;
use super::{batch, days, listed_run, open_work};
use crate::key_bytes::range;
use crate::shard::lists::search;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Facet, Key, Tag};
use crate::shard::storage::ranges::run_list;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// One page looks at this many runs of each list at most.
const RUNS_MAX: usize = 500;
/// The number of journal rows at which reading ends, after the run that reaches it.
const ROWS_MAX: u64 = 5000;
/// A run id that sorts after all runs that started at the same time.
const LAST_RUN: RunId = RunId(ShardedId { shard: u16::MAX, random: [u8::MAX; 10] });

/// Returns the counts of the versions from `oldest` to that of the scope, with their open work. They include the next batch, so they are
/// current unless more than one batch is uncounted.
pub fn process_counts(
    store: &dyn Read,
    definitions: &Definitions,
    scope: &FigureScope,
    oldest: u32,
    at: Timestamp,
) -> Result<ProcessCounts, Fatal> {
    let pending = batch::next(store, definitions, &scope.org)?;
    let mut versions = BTreeMap::new();
    for version in oldest..=scope.version {
        versions.insert(version, version_counts(store, scope, version, &pending)?);
    }
    Ok(ProcessCounts { versions, open: open_work::read(store, definitions, scope, oldest, at, open_work::RUNS_MAX)? })
}

fn version_counts(
    store: &dyn Read,
    scope: &FigureScope,
    version: u32,
    pending: &batch::PendingBatch,
) -> Result<FigureCounts, Fatal> {
    let key = |day| Key::Tally { org: scope.org.clone(), process: scope.process.clone(), version, day };
    let mut counts = FigureCounts { is_behind: pending.has_more, ..FigureCounts::default() };
    for (key, value) in store.scan(key(scope.since).encode()..key(scope.before).encode(), false, usize::MAX)? {
        let Some(Key::Tally { day, .. }) = Key::decode(&key) else {
            return Err(Fatal("a tally without a key of one".to_owned()));
        };
        // A list has the same bytes as a map, and is faster to decode.
        add_day(&mut counts, day, codec::decode(&value)?);
    }
    add_day(&mut counts, TallyKey::NOW, read::row(store, &key(TallyKey::NOW))?.unwrap_or_default());
    for (of, tally) in &pending.batch.tallies {
        let is_in_period = of.day == TallyKey::NOW || (scope.since..scope.before).contains(&of.day);
        if of.process == scope.process && of.version == version && is_in_period {
            add_day(&mut counts, of.day, tally.clone().into_iter().collect());
        }
    }
    Ok(counts)
}

fn add_day(counts: &mut FigureCounts, day: Timestamp, tally: Vec<(Counter, i64)>) {
    if day != TallyKey::NOW {
        let of_runs = |entry: &&(Counter, i64)| !matches!(entry.0, Counter::Step(..));
        add_counts(counts.days.entry(day).or_default(), tally.iter().filter(of_runs).cloned());
    }
    add_counts(&mut counts.total, tally);
}

/// Returns at most `limit` runs after `after`, newest first, that match the filter.
pub fn runs_page(
    store: &dyn Read,
    definitions: &Definitions,
    (scope, filter): (&FigureScope, &FigureFilter),
    (after, limit): (Option<RunsKey>, usize),
    at: Timestamp,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    let days = days(store, &scope.org)?;
    // No time zone is a whole day from UTC.
    let margin = if days.0.is_empty() { 0 } else { DAY_MS };
    let newest = RunsKey { started: Timestamp(scope.before.0.saturating_add(margin)), run: LAST_RUN };
    let after = after.map_or(newest, |after| after.max(newest));
    // The counters of two versions differ only in the position of the step, so they have the same candidates.
    let any_counters = filter.counters.values().next().map_or_default(Vec::as_slice);
    let (places, more) = candidates(store, definitions, (scope, any_counters), after)?;
    let (mut page, mut rows) = (Page { rows: Vec::new(), more: None }, 0);
    for place in places {
        if place.started.0 < scope.since.0.saturating_sub(margin) {
            page.more = None;
            return Ok(page);
        }
        if page.rows.len() == limit || rows >= ROWS_MAX {
            return Ok(page);
        }
        page.more = Some(place);
        if !(scope.since..scope.before).contains(&days.day_of(place.started)) {
            continue;
        }
        let head = read::any_head(store, place.run)?;
        let Some(head) = head.filter(|head| head.process == scope.process) else { continue };
        let Some(counters) = filter.counters.get(&head.version) else { continue };
        let counts = if filter.is_overdue {
            open_work::overdue_tally(&head, at)
        } else {
            rows += head.revision;
            tally(store, definitions, &head, 0)?
        };
        if counts.keys().any(|counter| counters.iter().any(|(first, last)| (first..=last).contains(&counter))) {
            page.rows.push((place, search::item(store, definitions, &head, at)?));
        }
    }
    page.more = more;
    Ok(page)
}

/// The next runs of the shortest lists that have all matching runs, and the run after which more can follow.
fn candidates(
    store: &dyn Read,
    definitions: &Definitions,
    (scope, counters): (&FigureScope, &[(Counter, Counter)]),
    after: RunsKey,
) -> Result<(BTreeSet<RunsKey>, Option<RunsKey>), Fatal> {
    let list = |facet: Facet| run_list(&scope.org, &facet);
    let in_state = |state: RunState| list(Facet::ProcessState(scope.process.clone(), state));
    let mut places = BTreeSet::new();
    let lists = match counters {
        [(Counter::Open | Counter::Step(_, StepCounter::Open), _)] => {
            vec![in_state(RunState::Active), in_state(RunState::Waiting)]
        }
        [(Counter::Ended(Some(outcome)), _)] => vec![list(Facet::Outcome(outcome.clone()))],
        [(Counter::RefusedCall, _)] => vec![list(Facet::RefusedCall)],
        [(Counter::Ended(None), _)] => vec![in_state(RunState::Cancelled)],
        _ if counters.iter().all(|(first, _)| first.is_exception()) => {
            let batch = batch::next(store, definitions, &scope.org)?.batch;
            let uncounted = batch.changed.iter().chain(&batch.new).filter(|run| run.is_exception && run.place > after);
            places.extend(uncounted.map(|run| run.place));
            vec![Tag::Exception.prefix().text(&scope.org).text(&scope.process)]
        }
        _ => vec![list(Facet::Process(scope.process.clone()))],
    };
    let mut more: Option<RunsKey> = None;
    for prefix in lists {
        let start = prefix.clone().instant_reversed(after.started).run(after.run);
        let rows = store.scan(range(prefix, Some(start)), false, RUNS_MAX)?;
        let found = rows.iter().map(listed_run).collect::<Result<Vec<_>, _>>()?;
        more = more.into_iter().chain(found.last().copied().filter(|_| found.len() == RUNS_MAX)).min();
        places.extend(found);
    }
    // A list that was cut may have more runs before the remaining runs of another.
    places.retain(|place| more.is_none_or(|end| *place <= end));
    Ok((places, more))
}
