//! Lets a new or changed limit take in the calls that the cluster still has.
//!
//! For example, an owner adds `once_for: /invoice` to a running process. Each shard notes that when it installs the rules. A node then
//! reads the shard's [earlier calls](super::earlier) page by page, and sends them to their counters. The actions with that limit wait
//! until every shard has sent its last page, since any of them can have paid the invoice.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::{Span, Timestamp};
use quorate_proto::codec::{self, Named};
use quorate_proto::limits::Limit;
use quorate_proto::recount::{RecountCommand, RecountPage, RecountQuery, RecountStep, Stage, Wanted};
use quorate_proto::tools::ToolRules;
use quorate_proto::{Code, Outcome, Refusal, Reply};
use serde::{Deserialize, Serialize};

use super::counters;
use super::earlier::EarlierCalls;
use crate::replay;
use crate::shard::effects::demand::BoundLimit;
use crate::shard::rules;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// Maximum number of processes that one round works on.
const PENDING_MAX: usize = 64;
const FOR_EVER: Span = Span(Timestamp::MAX.0.unsigned_abs());

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecountRow {
    limits: BTreeSet<String>,
    /// The recounted limits whose actions wait.
    blocking: BTreeSet<String>,
    stage: Stage,
}

fn key(org: &str, process: &str) -> Key {
    Key::Recount { org: org.to_owned(), process: process.to_owned() }
}

fn get(store: &dyn Read, org: &str, process: &str) -> Result<RecountRow, Fatal> {
    Ok(read::row::<Named<RecountRow>>(store, &key(org, process))?.unwrap_or_default().0)
}

fn put(store: &mut dyn Store, org: &str, process: &str, row: RecountRow) {
    if row.stage == Stage::Done || row.limits.is_empty() {
        store.delete(key(org, process).encode());
    } else {
        store.put(key(org, process).encode(), codec::encode(&Named(row)));
    }
}

/// The names of the limits whose counters may lack calls under the new rules.
pub fn changed_limits(old: &ToolRules, new: &ToolRules) -> BTreeSet<String> {
    let mut changed = BTreeSet::new();
    for bound in new.actions() {
        let before = old.rule(bound.executed_in, bound.tool).and_then(|rule| rule.action());
        let is_known =
            |new: &BoundLimit<'_>| before.into_iter().flat_map(BoundLimit::all).any(|old| new.counts_like(old));
        changed.extend(BoundLimit::all(bound.action).filter(|new| !is_known(new)).map(|new| new.name.to_owned()));
    }
    changed
}

/// `has_missed_rules`: the shard has never had some bindings between the two. Others may have counted by those, so all limits count as changed.
pub(crate) fn rules_changed(
    store: &mut dyn Store,
    org: &str,
    process: &str,
    old: &ToolRules,
    new: &ToolRules,
    has_missed_rules: bool,
) -> Result<(), Fatal> {
    if !replay::RECOUNTS.applies(store)? {
        return Ok(());
    }
    keep_former_periods(store, org, process, old, new)?;
    let changed = if has_missed_rules { changed_limits(&ToolRules::default(), new) } else { changed_limits(old, new) };
    if changed.is_empty() {
        return Ok(());
    }
    let mut row = get(store, org, process)?;
    row.limits.extend(changed.iter().cloned());
    row.blocking.extend(changed);
    put(store, org, process, RecountRow { stage: Stage::Sending { after: None }, ..row });
    Ok(())
}

/// A counter must let go of the calls that a shorter period no longer has, also if its limit was removed in between.
fn keep_former_periods(
    store: &mut dyn Store,
    org: &str,
    process: &str,
    old: &ToolRules,
    new: &ToolRules,
) -> Result<(), Fatal> {
    let replaced = changed_limits(new, old);
    if replaced.is_empty() {
        return Ok(());
    }
    let key = periods_key(org, process);
    let mut periods: BTreeMap<String, Span> = read::row(store, &key)?.unwrap_or_default();
    for (name, limit, _) in old.limits().filter(|(name, ..)| replaced.contains(*name)) {
        let longest = periods.entry(name.clone()).or_default();
        *longest = limit.per.unwrap_or(FOR_EVER).max(*longest);
    }
    store.put(key.encode(), codec::encode(&periods));
    Ok(())
}

fn periods_key(org: &str, process: &str) -> Key {
    Key::FormerPeriods { org: org.to_owned(), process: process.to_owned() }
}

/// When the shard gets recounts, earlier values get [their second form](quorate_proto::spelling::grouped). No action waits for that.
pub(crate) fn after_upgrade(store: &mut dyn Store) -> Result<(), Fatal> {
    let is_once_for = |limit: &Limit| limit.per.is_none();
    for own in rules::all(store)? {
        let limits = own.rules.controls.tools.limits().filter(|(_, limit, _)| is_once_for(limit));
        let limits: BTreeSet<_> = limits.map(|(name, ..)| name.clone()).collect();
        if !limits.is_empty() {
            let row = RecountRow { limits, stage: Stage::Sending { after: None }, ..RecountRow::default() };
            put(store, &own.org, &own.process, row);
        }
    }
    Ok(())
}

/// The names of the limits whose actions must wait.
pub(crate) fn blocking(store: &dyn Read, org: &str, process: &str) -> Result<BTreeSet<String>, Fatal> {
    Ok(get(store, org, process)?.blocking)
}

/// The first processes whose recount is not done, each after its organization.
pub fn pending(store: &dyn Read) -> Result<Vec<(String, String)>, Fatal> {
    let decode = |(key, _): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::Recount { org, process }) => Ok((org, process)),
        Some(_) | None => Err(Fatal("a recount without a key of one".to_owned())),
    };
    store.scan(Tag::Recount.all(), false, PENDING_MAX)?.into_iter().map(decode).collect()
}

pub(super) fn answer(
    store: &dyn Read,
    definitions: &Definitions,
    now: Timestamp,
    RecountQuery { org, process, wanted }: &RecountQuery,
) -> Result<RecountPage, Fatal> {
    let (own, row) = (rules::row(store, org, process)?, get(store, org, process)?);
    let rules = &own.rules.controls.tools;
    let former_periods = &read::row(store, &periods_key(org, process))?.unwrap_or_default();
    let calls = EarlierCalls { store, definitions, now, rules, limits: &row.limits, former_periods };
    let page = match (wanted, row.stage) {
        (Wanted::Uses {}, Stage::Sending { after }) => calls.page(org, process, after)?,
        (Wanted::Preview { rules: new, after }, _) => {
            let calls = EarlierCalls { rules: new, limits: &changed_limits(rules, new), ..calls };
            RecountPage { uses: Vec::new(), ..calls.page(org, process, *after)? }
        }
        (Wanted::Uses {} | Wanted::Stage {}, _) => RecountPage::default(),
    };
    Ok(RecountPage { number: own.number, stage: row.stage, ..page })
}

pub(super) fn apply(store: &mut dyn Store, now: Timestamp, command: &RecountCommand) -> Result<Outcome, Fatal> {
    let RecountCommand { org, process, number, step } = command;
    if rules::row(store, org, process)?.number != *number {
        return Ok(Err(Refusal::new(Code::Retry, "The shards have different bindings.")));
    }
    match step {
        RecountStep::Count(uses) => counters::take_in(store, now, uses),
        RecountStep::Advance(stage) => {
            let row = get(store, org, process)?;
            if row.stage < *stage {
                put(store, org, process, RecountRow { stage: *stage, ..row });
            }
            Ok(Ok(Reply::Done))
        }
    }
}
