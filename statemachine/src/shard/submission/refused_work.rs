//! Keeps the issues of refused work for the step's handoff (HANDOFF-ISSUES), and nothing else of it (HANDOFF-UNCHANGED)
//! except the verdict of its check.
//!
//! New issues replace the previous ones in the journal, unless the reply to another call may show these
//! (IDEM-ORIGINAL). So refused calls alone do not make a journal grow.

use agentprocess::time::Timestamp;
use quorate_proto::shard::Write;
use quorate_proto::{RunId, codec};

use crate::shard::catch_up::catch_up;
use crate::shard::command::run_of;
use crate::shard::finish::finish;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, JournalRow};
use crate::shard::run::fold::fold;
use crate::shard::run::head::{Head, Pointer, StepHead, position};
use crate::shard::run::journal::Journal;
use crate::shard::steps::stuck;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Key;
use crate::shard::storage::{read, usage};
use crate::store::{Fatal, Store};

/// Records the issues of work that `by` submitted for a step.
pub(crate) fn record_issues(
    store: &mut dyn Store,
    definitions: &Definitions,
    (run, step): (RunId, u32),
    issues: &[String],
    (by, at): (&str, Timestamp),
) -> Result<(), Fatal> {
    let head = read::any_head(store, run)?.ok_or_else(|| Fatal(format!("run {run} is gone")))?;
    let refused = Event::Refused { step, issues: issues.to_vec() };
    let state = head.steps.get(step as usize).ok_or_else(|| Fatal(format!("run {run} has no step {step}")))?;
    stuck::count_refusal(store, &head, (step, state))?;
    if state.check.running.is_some() {
        return record_events(store, definitions, run, vec![refused], (by, at));
    }
    // Nobody sees the issues of a claim before it ends.
    let of_claim = state.claim.as_ref().and_then(|claim| claim.issues.filter(|_| claim.issues != claim.check));
    if let Some(place) = of_claim {
        let mut row = Journal::new(store, run).row(place.revision)?;
        let bytes_before = codec::encoded_len(&row);
        let event = row.events.get_mut(place.index as usize);
        *event.ok_or_else(|| Fatal(format!("run {run} has no event at {place:?}")))? = refused;
        return usage::replace_journal_row(store, (&head.org, run, place.revision), bytes_before, &row);
    }
    let last = Journal::new(store, run).row(head.revision)?;
    if last.events.iter().all(|event| matches!(event, Event::Refused { .. })) {
        return add_to_last_row(store, head, last, refused, (by, at));
    }
    record_events(store, definitions, run, vec![refused], (by, at))
}

/// Adds an event that a refused call leaves in a run. The lease may have ended during an evaluation, so due timers fire.
pub(crate) fn record_events(
    store: &mut dyn Store,
    definitions: &Definitions,
    run: RunId,
    events: Vec<Event>,
    (by, at): (&str, Timestamp),
) -> Result<(), Fatal> {
    let head = read::any_head(store, run)?.ok_or_else(|| Fatal(format!("run {run} is gone")))?;
    let mut change = Change::open(store, definitions, head, at)?;
    for event in events {
        change.emit(event)?;
    }
    catch_up(&mut change)?;
    finish(change, by)?.apply(store);
    Ok(())
}

/// Frees the step that waited for the evaluation of a write that is refused now.
pub(crate) fn end_evaluation(
    store: &mut dyn Store,
    definitions: &Definitions,
    write: &Write,
    at: Timestamp,
) -> Result<(), Fatal> {
    let Some(run) = run_of(&write.action).filter(|_| write.evaluation.is_some()) else { return Ok(()) };
    let Some(head) = read::any_head(store, run)? else { return Ok(()) };
    let waits = |step: &StepHead| step.check.running.is_some_and(|running| running.call == write.fingerprint);
    let Some(step) = head.steps.iter().position(waits) else { return Ok(()) };
    let ended = Event::EvaluationEnded { step: position(step)?, failed: false };
    record_events(store, definitions, run, vec![ended], (&write.caller.id, at))
}

/// Adds a refusal to a row that has only refusals, or replaces that of the same step. No reply names such a revision.
fn add_to_last_row(
    store: &mut dyn Store,
    mut head: Head,
    mut row: JournalRow,
    refused: Event,
    (by, at): (&str, Timestamp),
) -> Result<(), Fatal> {
    let (run, revision, bytes_before) = (head.run, head.revision, codec::encoded_len(&row));
    let step_of = |event: &Event| if let Event::Refused { step, .. } = event { Some(*step) } else { None };
    let place = row.events.iter().position(|event| step_of(event) == step_of(&refused)).unwrap_or(row.events.len());
    let index = u32::try_from(place).map_err(|_| Fatal("too many events in one journal row".to_owned()))?;
    fold(&mut head, Pointer { revision, index }, at, &refused)?;
    match row.events.get_mut(place) {
        Some(event) => *event = refused,
        None => row.events.push(refused),
    }
    (row.at, row.by) = (at, by.to_owned());
    usage::replace_journal_row(store, (&head.org, run, revision), bytes_before, &row)?;
    store.put(Key::Head { run }.encode(), codec::encode(&head));
    Ok(())
}
