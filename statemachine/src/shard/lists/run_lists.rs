//! Finds the runs that are in several run lists, newest start first.
//!
//! All run lists have the same order, so each can jump to the next run of another (a leapfrog join). The list with the fewest runs
//! decides the cost, whatever the order of the conditions.
//!
//! The runs that a reader may read are one more such condition ([`ReadableRuns`]).
//!
//! For example, one list has the runs 9, 7, 4 and 2, and another has 8 and 4. The first offers 9, and the second answers with 8. The
//! first jumps to 7, the second to 4, and the first confirms 4 as a match.

use std::collections::{BTreeSet, VecDeque};
use std::ops::{Bound, RangeBounds as _};

use agentprocess::time::Timestamp;
use quorate_proto::{Page, RunsKey};

use crate::rights;
use crate::shard::access::{Processes, RunVisibility};
use crate::shard::storage::keys::{Facet, Key};
use crate::shard::storage::ranges::{runs_by_process, runs_range};
use crate::store::{Fatal, Read};

/// How many index rows one page reads at most. Only long lists with few common runs reach it.
const ROWS_PER_PAGE_MAX: usize = 20_000;
/// A scan, or a run that is read and then left out, counts as this many rows.
const ROWS_PER_LOOKUP: usize = 20;
const ROWS_PER_SCAN_MIN: usize = 16;
const ROWS_PER_SCAN_MAX: usize = 1024;
/// See [`ReadableRuns`].
const HIDDEN_IN_A_ROW_MAX: usize = 12;

/// A run list, with the rows that were read ahead.
pub struct RunList {
    /// The list to read on from, or `None` if no rows follow those in `ahead`.
    unread: Option<Facet>,
    ahead: VecDeque<RunsKey>,
    /// How often the last scan was used. A list that mostly jumps reads little ahead.
    uses: usize,
}

/// A run must be in one of these lists.
pub type Condition = Vec<RunList>;

impl RunList {
    pub fn stored(facet: Facet) -> Self {
        Self { unread: Some(facet), ahead: VecDeque::new(), uses: 0 }
    }

    pub(crate) fn of(runs: BTreeSet<RunsKey>) -> Self {
        Self { unread: None, ahead: runs.into_iter().collect(), uses: 0 }
    }
}

/// The runs in the lists of a reader, and in those of the processes that are open to the reader.
///
/// An organization can have hundreds of processes, and most runs are in open ones. So a page begins with the list of all runs, less
/// those of the hidden processes. It opens the list of each other process only when it meets many hidden runs in a row.
struct ReadableRuns<'a> {
    sight: &'a RunVisibility<'a>,
    any_of: Condition,
    /// The list of all runs and the hidden ones, until `any_of` has the other processes.
    difference: Option<(RunList, Condition)>,
}

/// Reads the run lists of an organization for one page.
pub struct RunLists<'a> {
    store: &'a dyn Read,
    org: &'a str,
    rows_read: usize,
    rows_max: usize,
    readable: Option<ReadableRuns<'a>>,
}

impl<'a> RunLists<'a> {
    pub fn new(store: &'a dyn Read, org: &'a str) -> Self {
        Self { store, org, rows_read: 0, rows_max: ROWS_PER_PAGE_MAX, readable: None }
    }

    /// Limits the page to the runs in `sight`. `process` is the one that its conditions ask for.
    pub(crate) fn within(mut self, sight: Option<&'a RunVisibility<'a>>, process: Option<&str>) -> Result<Self, Fatal> {
        let Some(sight) = sight.filter(|sight| process.is_none_or(|process| !sight.shows(process))) else {
            return Ok(self);
        };
        let any_of = self.open(rights::principals(sight.caller).map(Facet::Reader));
        let mut readable = ReadableRuns { sight, any_of, difference: None };
        match (process, &sight.processes) {
            (Some(_), _) => {}
            (None, Processes::Except(hidden)) => {
                let hidden = self.open(hidden.iter().cloned().map(Facet::Process));
                readable.difference = Some((RunList::stored(Facet::All), hidden));
            }
            (None, Processes::Only(_)) => self.add_shown_processes(&mut readable)?,
        }
        self.readable = Some(readable);
        Ok(self)
    }

    /// The first scan of these lists does not count, so that a reader of many processes gets full pages.
    fn open(&mut self, facets: impl Iterator<Item = Facet>) -> Condition {
        let lists: Condition = facets.map(RunList::stored).collect();
        self.rows_max += lists.len() * (ROWS_PER_LOOKUP + ROWS_PER_SCAN_MIN);
        lists
    }

    fn add_shown_processes(&mut self, readable: &mut ReadableRuns) -> Result<(), Fatal> {
        let shown = readable.sight.shown_in(self.store, &runs_by_process(self.org))?;
        readable.any_of.extend(self.open(shown.into_iter().map(Facet::Process)));
        readable.difference = None;
        Ok(())
    }

    fn first_readable(
        &mut self,
        readable: &mut ReadableRuns,
        mut from: Bound<RunsKey>,
    ) -> Result<Option<RunsKey>, Fatal> {
        if let Some((all, hidden)) = &mut readable.difference {
            for _ in 0..HIDDEN_IN_A_ROW_MAX {
                let Some(next) = self.first(all, from)? else { return Ok(None) };
                if self.first_of_any(hidden, from)? != Some(next)
                    || self.first_of_any(&mut readable.any_of, from)? == Some(next)
                {
                    return Ok(Some(next));
                }
                from = Bound::Excluded(next);
            }
            self.add_shown_processes(readable)?;
        }
        self.first_of_any(&mut readable.any_of, from)
    }

    /// Returns at most `limit` runs after `after` that meet all conditions and did not start before `since`. `item` can leave a run out.
    pub fn page<T>(
        mut self,
        mut conditions: Vec<Condition>,
        (after, since): (Option<RunsKey>, Option<Timestamp>),
        limit: usize,
        mut item: impl FnMut(RunsKey) -> Result<Option<T>, Fatal>,
    ) -> Result<Page<RunsKey, T>, Fatal> {
        let mut readable = self.readable.take();
        if conditions.is_empty() && readable.is_none() {
            conditions.push(vec![RunList::stored(Facet::All)]);
        }
        let mut from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut page = Page { rows: Vec::new(), more: None };
        // Each round moves `page.more` forward, so the next page never repeats this one.
        while self.rows_read < self.rows_max || page.more.is_none() {
            let mut meets_all = true;
            let round_start = from;
            for condition in conditions.iter_mut().map(Some).chain([None]) {
                let next = match (condition, &mut readable) {
                    (Some(lists), _) => self.first_of_any(lists, from)?,
                    (None, Some(readable)) => self.first_readable(readable, from)?,
                    (None, None) => break,
                };
                let Some(next) = next.filter(|next| since.is_none_or(|since| next.started >= since)) else {
                    page.more = None;
                    return Ok(page);
                };
                if let Bound::Included(candidate) = from
                    && candidate != next
                {
                    meets_all = false;
                    // A cursor shows the id of its run. Only the result of the last round is known to be readable.
                    if readable.is_none() || from == round_start {
                        page.more = Some(candidate);
                    }
                }
                from = Bound::Included(next);
            }
            if meets_all && let Bound::Included(place) = from {
                if page.rows.len() == limit {
                    break;
                }
                let is_shown = readable.as_ref().map_or(Ok(true), |it| it.sight.shows_run(self.store, place.run))?;
                match if is_shown { item(place)? } else { None } {
                    Some(item) => page.rows.push((place, item)),
                    None => self.rows_read += ROWS_PER_LOOKUP,
                }
                (page.more, from) = (Some(place), Bound::Excluded(place));
            }
        }
        Ok(page)
    }

    fn first_of_any(&mut self, lists: &mut [RunList], from: Bound<RunsKey>) -> Result<Option<RunsKey>, Fatal> {
        let mut first = None;
        for list in lists {
            first = self.first(list, from)?.into_iter().chain(first).min();
        }
        Ok(first)
    }

    /// `from` never moves back between two calls.
    fn first(&mut self, list: &mut RunList, from: Bound<RunsKey>) -> Result<Option<RunsKey>, Fatal> {
        let wanted = (from, Bound::Unbounded);
        while list.ahead.front().is_some_and(|place| !wanted.contains(place)) {
            list.ahead.pop_front();
        }
        if list.ahead.is_empty()
            && let Some(facet) = list.unread.take()
        {
            let range = match from {
                Bound::Unbounded => runs_range(self.org, &facet, None),
                Bound::Excluded(place) => runs_range(self.org, &facet, Some(&place)),
                Bound::Included(place) => {
                    let start = Key::RunList { org: self.org.to_owned(), facet: facet.clone(), place };
                    start.encode()..runs_range(self.org, &facet, None).end
                }
            };
            let limit = (4 * list.uses).clamp(ROWS_PER_SCAN_MIN, ROWS_PER_SCAN_MAX);
            let rows = self.store.scan(range, false, limit)?;
            self.rows_read += ROWS_PER_LOOKUP + rows.len();
            list.ahead = rows.iter().map(|(key, _)| place_of(key)).collect::<Result<_, _>>()?;
            (list.unread, list.uses) = ((rows.len() == limit).then_some(facet), 0);
        }
        list.uses += 1;
        Ok(list.ahead.front().copied())
    }
}

pub(crate) fn place_of(key: &[u8]) -> Result<RunsKey, Fatal> {
    match Key::decode(key) {
        Some(Key::RunList { place, .. }) => Ok(place),
        Some(_) | None => Err(Fatal("a run list row without a run list key".to_owned())),
    }
}
