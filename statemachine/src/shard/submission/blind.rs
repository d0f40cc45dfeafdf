//! Blind samples: some runs hide an advisory verdict from people until an approval has decided (`docs/contributors/adr/figures.md`).
//!
//! The verdict is run data as usual, and no row says that it is hidden: that follows from the head and the event after the work.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use agentprocess::{Process, StepIndex, StepKind};
use quorate_proto::RunId;
use quorate_views::record;
use quorate_views::run::{Data, RunAnswer};
use sha2::{Digest, Sha256};

use crate::shard::finish::finish;
use crate::shard::rules;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::{Event, JournalRow, Record};
use crate::shard::run::head::{Head, Pointer, StepHead, position};
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// A verdict that people must not see yet.
pub struct HiddenVerdict {
    step: StepIndex,
    id: String,
    /// The place of its work.
    place: Pointer,
}

/// Whether a decision at `approval` is about earlier work of `step`. It is not if they are in two branches of one parallel step.
pub(crate) fn judges(process: &Process, approval: StepIndex, step: StepIndex) -> bool {
    let branch = |step: StepIndex| process.steps.get(step).and_then(|step| step.branch);
    !branch(step).zip(branch(approval)).is_some_and(|(a, b)| a.parallel == b.parallel && a.entry != b.entry)
}

fn is_advisory(process: &Process, step: StepIndex) -> bool {
    process.steps[step].work().and_then(|work| work.check.as_ref()).is_some_and(|check| check.advisory)
}

/// Decides whether just completed work is a blind sample. Only the run's id chooses, so the choice says nothing about the verdict.
pub(super) fn draw(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    if !is_advisory(change.process(), step) {
        return Ok(());
    }
    let shares = &rules::get(change.store, &change.head.org, &change.head.process)?.controls.blind;
    let hash = Sha256::digest(change.head.run.to_string());
    let lot = u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]) % 100;
    if shares.get(&change.process().steps[step].id).is_some_and(|percent| lot < u32::from(*percent)) {
        change.emit(Event::VerdictHidden { step: position(step)? })?;
    }
    Ok(())
}

pub(crate) fn hidden(head: &Head, process: &Process, journal: &Journal) -> Result<Vec<HiddenVerdict>, Fatal> {
    let mut found = Vec::new();
    for (step, state) in
        head.steps.iter().enumerate().filter(|(step, _)| head.ended.is_none() && is_advisory(process, *step))
    {
        let Some(work) = state.current else { continue };
        let has_decided = |(approval, state): (StepIndex, &StepHead)| {
            matches!(process.steps[approval].kind, StepKind::Approve { .. })
                && judges(process, approval, step)
                && state.current.iter().chain(&state.history).any(|decision| decision.order > work.order)
        };
        let is_drawn =
            |row: &JournalRow| matches!(row.events.get(work.at.index as usize + 1), Some(Event::VerdictHidden { .. }));
        if !head.steps.iter().enumerate().any(has_decided) && journal.with_row(work.at.revision, is_drawn)? {
            found.push(HiddenVerdict { step, id: process.steps[step].id.clone(), place: work.at });
        }
    }
    Ok(found)
}

/// Whether people may see that a present result has not passed its advisory check.
pub(crate) fn shows_failure(head: &Head, process: &Process, journal: &Journal) -> Result<bool, Fatal> {
    let hidden = hidden(head, process, journal)?;
    let is_shown = |step: StepIndex| is_advisory(process, step) && hidden.iter().all(|it| it.step != step);
    for (_, state) in head.steps.iter().enumerate().filter(|(step, _)| is_shown(*step)) {
        let Some(work) = state.current else { continue };
        let has_failed = journal.find(work.at, |event, _| {
            let Event::Completed { record: Record::Work(work), .. } = event else { return Some(false) };
            let verdict = work.check.as_ref().and_then(|check| check.get(record::Verdict::VERDICT)?.as_str());
            Some(verdict.is_some_and(|verdict| verdict != "pass"))
        })?;
        if has_failed {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The verdicts that a run hides now.
pub fn of_run(store: &dyn Read, definitions: &Definitions, run: RunId) -> Result<Vec<HiddenVerdict>, Fatal> {
    let Some(head) = read::any_head(store, run)? else { return Ok(Vec::new()) };
    hidden(&head, &definitions.of(store, &head)?.process, &Journal::new(store, run))
}

/// Removes the hidden verdicts from a run view, or from the result of `claim`.
pub fn hide_in_view(hidden: &[HiddenVerdict], view: &mut Value) {
    fn field<'a>(value: &'a mut Value, name: &str) -> Option<&'a mut Value> {
        if let Value::Object(fields) = value { fields.get_mut(name) } else { None }
    }
    for HiddenVerdict { id, .. } in hidden {
        if let Some(Value::Object(record)) = [RunAnswer::DATA, Data::STEPS, id].into_iter().try_fold(&mut *view, field)
        {
            record.remove(record::Record::CHECK);
        }
    }
}

pub(crate) fn hide_in_row(hidden: &[HiddenVerdict], revision: u64, row: &mut JournalRow) {
    for HiddenVerdict { place, .. } in hidden.iter().filter(|it| it.place.revision == revision) {
        if let Some(Event::Completed { record: Record::Work(work), .. }) = row.events.get_mut(place.index as usize) {
            work.check = None;
        }
    }
}

/// The positions of the steps whose hidden verdict no person has got so far.
pub fn samples(store: &dyn Read, definitions: &Definitions, run: RunId) -> Result<Vec<u32>, Fatal> {
    let Some(head) = read::any_head(store, run)? else { return Ok(Vec::new()) };
    let (journal, mut steps) = (Journal::new(store, run), Vec::new());
    'verdicts: for HiddenVerdict { step, place, .. } in hidden(&head, &definitions.of(store, &head)?.process, &journal)?
    {
        let step = position(step)?;
        for revision in place.revision + 1..=head.revision {
            if journal.row(revision)?.events.contains(&Event::SampleEnded { step }) {
                continue 'verdicts;
            }
        }
        steps.push(step);
    }
    Ok(steps)
}

pub(crate) fn end_samples(
    store: &mut dyn Store,
    definitions: &Definitions,
    run: RunId,
    at: Timestamp,
) -> Result<(), Fatal> {
    let steps = samples(store, definitions, run)?;
    let Some(head) = read::any_head(store, run)?.filter(|_| !steps.is_empty()) else { return Ok(()) };
    let mut change = Change::open(store, definitions, head, at)?;
    for step in steps {
        change.emit(Event::SampleEnded { step })?;
    }
    finish(change, SERVER)?.apply(store);
    Ok(())
}
