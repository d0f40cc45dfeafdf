//! The ready steps of an agent that may not work on all steps.

use std::collections::BTreeSet;

use quorate_proto::bindings::Access;
use quorate_proto::{Caller, CallerKind, Grant, WorkKey};

use crate::key_bytes::range;
use crate::rights::{self, Steps};
use crate::shard::lists::list::listed_head;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::ranges::{ready_by_process, ready_range};
use crate::shard::{pauses, tools};
use crate::store::{Fatal, Read};

/// One page passes over at most this many ready steps of other agents in a process where the caller works, too.
const SKIPPED_MAX: usize = 10_000;
const ROWS_PER_SCAN: usize = 256;
/// Reading the head of a run counts as this many rows.
const ROWS_PER_LOOKUP: usize = 20;

#[derive(Default)]
pub(crate) struct ReadySteps {
    pub(crate) places: BTreeSet<WorkKey>,
    /// The search stopped here, and more steps can follow.
    pub(crate) end: Option<WorkKey>,
}

/// The first `limit` steps after `after` of each process. `None` if the caller has no other limit than its processes.
pub(crate) fn ready_steps(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    (process, steps): (Option<&str>, &BTreeSet<String>),
    (after, limit): (Option<&WorkKey>, usize),
) -> Result<Option<ReadySteps>, Fatal> {
    if caller.kind != CallerKind::Agent || (rights::reads_everything(caller) && steps.is_empty()) {
        return Ok(None);
    }
    let paused = pauses::get(store, &caller.org)?;
    if paused.of_caller(caller).is_some() {
        return Ok(Some(ReadySteps::default()));
    }
    let mut waiting = paused.stopped_steps(store, &caller.org)?;
    if caller.has(Grant::Held) {
        waiting.extend(tools::writing_steps(store, &caller.org)?);
    }
    let mut limited = super::limited(store, &caller.org)?;
    for (process, step) in waiting {
        limited.entry(process).or_default().agents.insert(step, BTreeSet::new());
    }
    let has_all = |(process, access): (&String, &Access)| rights::steps(caller, process, access) == Steps::All;
    let mut barred = BTreeSet::new();
    for process in limited.keys().filter(|_| !caller.has(Grant::Journal) || !caller.has(Grant::Actions)) {
        let rules = tools::rules(store, &caller.org, process)?;
        if tools::lack_of_agent(caller, &rules).is_some() {
            barred.insert(process);
        }
    }
    if steps.is_empty()
        && limited.iter().all(has_all)
        && barred.is_empty()
        && caller.grants().all(|grant| matches!(grant, Grant::Journal | Grant::Actions | Grant::Through(_)))
    {
        return Ok(None);
    }
    let processes = match (process, &caller.processes) {
        (Some(one), _) => vec![one.to_owned()],
        (None, Some(allowed)) => allowed.iter().cloned().collect(),
        (None, None) => super::processes_in(store, &ready_by_process(&caller.org))?,
    };
    let unlimited = Access::default();
    let mut found = ReadySteps::default();
    for process in processes.iter().filter(|process| !barred.contains(process)) {
        let queue =
            Queue { store, definitions, caller, process, steps, access: limited.get(process).unwrap_or(&unlimited) };
        match rights::steps(caller, process, queue.access) {
            Steps::None => {}
            Steps::All if steps.is_empty() => found.places.extend(queue.read(after, limit)?),
            Steps::Some | Steps::All => queue.add_own_steps(after, limit, &mut found)?,
        }
    }
    if let Some(end) = found.end {
        found.places.retain(|place| *place <= end);
    }
    Ok(Some(found))
}

/// The ready steps of one process.
struct Queue<'a> {
    store: &'a dyn Read,
    definitions: &'a Definitions,
    caller: &'a Caller,
    process: &'a str,
    /// The ids that the caller wants. Empty for all.
    steps: &'a BTreeSet<String>,
    access: &'a Access,
}

impl Queue<'_> {
    fn read(&self, after: Option<&WorkKey>, limit: usize) -> Result<Vec<WorkKey>, Fatal> {
        let rows = self.store.scan(ready_range(&self.caller.org, Some(self.process), after), false, limit)?;
        let place = |(key, _): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
            Some(Key::Ready { place, .. }) => Ok(place),
            Some(_) | None => Err(Fatal("a work row without a work key".to_owned())),
        };
        rows.into_iter().map(place).collect()
    }

    /// A key has the position of its step. So the head of a run is read only if some version has a step of the caller there.
    fn add_own_steps(&self, after: Option<&WorkKey>, mut limit: usize, found: &mut ReadySteps) -> Result<(), Fatal> {
        let mut rows = self.read(after, limit)?;
        let own = if rows.is_empty() { BTreeSet::new() } else { self.own_positions()? };
        let mut skipped = 0;
        while let Some(last) = rows.last().copied().filter(|_| !own.is_empty()) {
            for place in rows {
                if own.range((place.position, 0)..=(place.position, u32::MAX)).next().is_none() {
                    skipped += 1;
                } else if own.contains(&(place.position, listed_head(self.store, place.run)?.version)) {
                    found.places.insert(place);
                    limit -= 1;
                } else {
                    skipped += ROWS_PER_LOOKUP;
                }
                if limit == 0 {
                    return Ok(());
                }
            }
            if skipped >= SKIPPED_MAX {
                found.end = Some(found.end.map_or(last, |end| end.min(last)));
                break;
            }
            rows = self.read(Some(&last), ROWS_PER_SCAN)?;
        }
        Ok(())
    }

    /// Position and version of each step that the caller may claim.
    fn own_positions(&self) -> Result<BTreeSet<(u32, u32)>, Fatal> {
        let Self { store, definitions, caller, process, steps, access } = *self;
        let mut own = BTreeSet::new();
        for (key, _) in
            store.scan(range(Tag::Version.prefix().text(&caller.org).text(process), None), false, usize::MAX)?
        {
            let Some(Key::Version { version, .. }) = Key::decode(&key) else {
                return Err(Fatal("a version without a key of one".to_owned()));
            };
            let definition = definitions.get(store, &caller.org, process, version)?;
            for (position, step) in (0..).zip(&definition.process.steps) {
                if (steps.is_empty() || steps.contains(&step.id))
                    && rights::work(caller, process, &step.id, access).is_ok()
                {
                    own.insert((position, version));
                }
            }
        }
        Ok(own)
    }
}
