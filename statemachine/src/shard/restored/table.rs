//! Lists the runs that wait for an owner after a restore.

use agentprocess::time::Timestamp;
use quorate_proto::question::Answer;
use quorate_proto::views::{DoubtedStep, WaitingRun};
use quorate_proto::{Caller, Page, RestoredFilter, RunId, WorkKey, WorkListItem, codec};
use quorate_views::View;

use super::{Doubts, confirmed_steps, is_reconciled, lost};
use crate::digest::key_after;
use crate::shard::access::RunVisibility;
use crate::shard::lists::search;
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::data;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::tools::unreconciled;
use crate::store::{Fatal, Read};

const ROWS_PER_SCAN: usize = 256;
/// A count passes over at most this many runs that no longer wait.
const PASSED_ROWS_MAX: usize = 2000;

/// Lists waiting runs by id. It passes over any number of other runs, so that the cursor names none of them. Only a restore
/// leaves many of these rows.
pub(crate) fn page(
    store: &dyn Read,
    definitions: &Definitions,
    (org, sight): (&str, Option<&RunVisibility>),
    filter: &RestoredFilter,
    reader: Option<&Caller>,
    (after, limit): (Option<&WorkKey>, usize),
    at: Timestamp,
) -> Result<Page<WorkKey, WorkListItem>, Fatal> {
    let key_of = |run: RunId| Key::Doubts { run }.encode();
    let mut keys = filter.run.map_or_else(|| Tag::Doubts.all(), |run| key_of(run)..key_after(&key_of(run)));
    if let Some(after) = after {
        keys.start = key_after(&key_of(after.run));
    }
    let is_listed = |head: &Head| {
        filter.process.as_ref().is_none_or(|process| *process == head.process)
            && sight.is_none_or(|sight| sight.shows(&head.process))
    };
    let mut rows: Vec<(WorkKey, WorkListItem)> = Vec::new();
    loop {
        let found = store.scan(keys.clone(), false, ROWS_PER_SCAN)?;
        let Some((last, _)) = found.last() else { return Ok(Page { rows, more: None }) };
        keys.start = key_after(last);
        for (key, row) in &found {
            let Some(Key::Doubts { run }) = Key::decode(key) else {
                return Err(Fatal("doubts without a key of them".to_owned()));
            };
            let Some(head) = read::head(store, org, run)?.filter(is_listed) else { continue };
            let change = Change::open(store, definitions, head, at)?;
            let doubts = without_reconciled_steps(&change, codec::decode(row)?)?;
            if doubts.steps.is_empty() {
                continue;
            }
            if rows.len() == limit {
                return Ok(Page { more: rows.last().map(|(place, _)| *place), rows });
            }
            rows.push((
                WorkKey { since: Timestamp(0), run, position: 0 },
                item(&change, definitions, &doubts, reader)?,
            ));
        }
    }
}

/// The runs that the tables of all organizations list, up to `limit`.
pub fn count_waiting(store: &dyn Read, limit: usize, at: Timestamp) -> Result<usize, Fatal> {
    let definitions = Definitions::default();
    let mut count = 0;
    for (key, row) in store.scan(Tag::Doubts.all(), false, limit + PASSED_ROWS_MAX)? {
        let Some(Key::Doubts { run }) = Key::decode(&key) else { continue };
        let Some(head) = read::any_head(store, run)? else { continue };
        let change = Change::open(store, &definitions, head, at)?;
        count += usize::from(!without_reconciled_steps(&change, codec::decode(&row)?)?.steps.is_empty());
        if count == limit {
            break;
        }
    }
    Ok(count)
}

fn without_reconciled_steps(change: &Change, mut doubts: Doubts) -> Result<Doubts, Fatal> {
    for (index, step) in change.process().steps.iter().enumerate() {
        if doubts.steps.contains_key(&step.id)
            && change.head.steps[index].item.is_none()
            && is_reconciled(change, index)?
        {
            doubts.steps.remove(&step.id);
        }
    }
    Ok(doubts)
}

fn item(
    change: &Change,
    definitions: &Definitions,
    doubts: &Doubts,
    reader: Option<&Caller>,
) -> Result<WorkListItem, Fatal> {
    let Change { store, ref head, at, .. } = *change;
    let steps = doubts.steps.iter().map(|(id, doubt)| DoubtedStep { id: id.clone(), needs_check: doubt.needs_check() });
    let run = WaitingRun {
        run: search::item(store, definitions, head, at)?.item,
        key: lost::business_key(store, head, &Journal::new(store, head.run))?,
        steps: steps.collect(),
        unknown_calls: unreconciled::keys(store, head)?.len().try_into().unwrap_or(u32::MAX),
        backup: doubts.facts(),
        refused: reader.map(|reader| refusal(change, doubts, reader)).transpose()?.into(),
    };
    let item = run.into_json();
    Ok(WorkListItem { bytes: data::value_bytes(&item), item })
}

/// Why the reader may not confirm the run.
fn refusal(change: &Change, doubts: &Doubts, reader: &Caller) -> Result<Option<String>, Fatal> {
    let rules = rules::get(change.store, &change.head.org, &change.head.process)?;
    for step in confirmed_steps(change, doubts) {
        let pending = PendingQuestion::of_restored_step(step);
        if let Err(refusal) = Respondent::new(change, &rules, &pending, reader)?.permit(Answer::Confirm) {
            return Ok(Some(refusal.message));
        }
    }
    Ok(None)
}
