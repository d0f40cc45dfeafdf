//! The index of the calls that wait for a person, also in runs that have ended.
//!
//! Such a run has no row [`Key::Ended`], like one with a legal hold. So retention does not find it.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use quorate_proto::call_state::CallState;
use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Refusal, WorkKey};

use crate::shard::effects::calls::{CallKind, CallRow, Calls};
use crate::shard::refuse;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::head::{Head, StepHead, StepState};
use crate::shard::run::notices::Receivers;
use crate::shard::storage::index;
use crate::shard::storage::keys::Key;
use crate::store::{Fatal, Read};

/// The kind of the notice to owners and operators.
pub const UNRECONCILED_CALL: &str = "unsettled_call";

/// The numbers of the step's calls that wait for a person.
pub(crate) fn numbers(calls: &Calls, step: &StepHead) -> BTreeSet<u32> {
    let done: BTreeSet<_> =
        calls.rows.iter().filter(|row| row.outcome() == CallOutcome::Done).map(CallRow::key_parts).collect();
    let is_with_agents = matches!(step.state, Some(StepState::Ready | StepState::Claimed));
    let waits = |row: &CallRow| {
        match row.state() {
            _ if row.details.kind == CallKind::Read => return false,
            CallState::Happened | CallState::Denied | CallState::WrittenOff | CallState::ExecutedByHand => {
                return false;
            }
            CallState::Done | CallState::Failed | CallState::NotExecuted => {
                let stops_actions = row.details.action.is_some() && row.counts() && !done.contains(&row.key_parts());
                // If it was unreconciled, the outcome came late. The step is still with people, and one answer moves it on.
                return (row.details.is_unreconciled || stops_actions) && step.item.is_some();
            }
            CallState::Unknown => {}
        }
        if row.details.was_decided {
            // With a rule it still counts, and so brings its step back to people.
            let is_in_the_way = row.details.kind == CallKind::WithRule && !done.contains(&row.key_parts());
            return row.details.is_unreconciled || (is_in_the_way && step.item.is_some());
        }
        let is_left_to_a_repeat = row.is_repeatable && (is_with_agents || done.contains(&row.key_parts()));
        !row.is_running(step) && !is_left_to_a_repeat
    };
    calls.numbered().filter(|(_, row)| waits(row)).map(|(number, _)| number).collect()
}

/// Makes the index agree with the calls, which the caller then stores. Tells the owners and the operators of new ones.
pub(crate) fn update(change: &mut Change, calls: &mut Calls) -> Result<(), Fatal> {
    let step = calls.position as StepIndex;
    let waiting = numbers(calls, &change.head.steps[step]);
    let mut has_new = false;
    for (number, row) in (calls.offset + 1..).zip(&mut calls.rows) {
        let is_unreconciled = waiting.contains(&number);
        if is_unreconciled == row.details.is_unreconciled {
            continue;
        }
        row.details.is_unreconciled = is_unreconciled;
        let key = key(&change.head, calls.position, number, row);
        if is_unreconciled {
            change.rows.put(&key, Vec::new());
            has_new = true;
        } else {
            change.rows.delete(&key);
        }
    }
    if has_new {
        let receivers = change.with_owners(Receivers::default().and_group(change.version()?.operators))?;
        change.queue_notice_with(UNRECONCILED_CALL, step, receivers, NoticeDetails::default());
    }
    Ok(())
}

fn key(head: &Head, position: u32, number: u32, row: &CallRow) -> Key {
    let place = WorkKey { since: row.details.at, run: head.run, position };
    Key::UnreconciledCall { org: head.org.clone(), process: head.process.clone(), place, number }
}

/// Hides an ended run from retention while it has an unreconciled call. `writes` must have its calls and its other index rows.
pub(crate) fn update_retention(store: &dyn Read, head: &Head, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let mut has_details = false;
    let mut is_kept = false;
    for mut calls in calls_of_run(store, head)? {
        if let Some(bytes) = writes.get(&calls.key()) {
            calls = Calls::decode(head.run, calls.position, Some(bytes))?;
        }
        has_details |= calls.has_details;
        is_kept |= calls.rows.iter().any(|row| row.details.is_unreconciled);
    }
    if has_details && let Some(ended) = index::ended_key(head) {
        if is_kept {
            writes.delete(&ended);
        } else {
            writes.put(&ended, Vec::new());
        }
    }
    Ok(())
}

pub(crate) fn calls_of_run(store: &dyn Read, head: &Head) -> Result<Vec<Calls>, Fatal> {
    let mut found = Vec::new();
    for position in (0..).take(head.steps.len()) {
        found.extend(Some(Calls::of_step(store, head.run, position)?).filter(|calls| !calls.rows.is_empty()));
    }
    Ok(found)
}

/// The rows of a run in this index.
pub(crate) fn keys(store: &dyn Read, head: &Head) -> Result<Vec<Key>, Fatal> {
    let mut keys = Vec::new();
    for calls in calls_of_run(store, head)? {
        let rows = calls.numbered().filter(|(_, row)| row.details.is_unreconciled);
        keys.extend(rows.map(|(number, row)| key(head, calls.position, number, row)));
    }
    Ok(keys)
}

/// [`index::rows`] as the unreconciled calls of the run change them.
pub fn index_rows(store: &dyn Read, head: &Head) -> Result<BTreeSet<Vec<u8>>, Fatal> {
    let mut rows = index::rows(head);
    let own = keys(store, head)?;
    if let Some(ended) = index::ended_key(head).filter(|_| !own.is_empty()) {
        rows.remove(&ended.encode());
    }
    rows.extend(own.iter().map(Key::encode));
    Ok(rows)
}

/// The outcome can have arrived, or another owner can have answered, while her page was open.
pub(crate) fn check_answer(head: &Head, row: &CallRow, answer: CallAnswer) -> Result<(), Refusal> {
    let is_done = row.state().is_done();
    let is_reconciled = match answer {
        CallAnswer::Happened => {
            matches!(row.state(), CallState::Happened | CallState::ExecutedByHand | CallState::WrittenOff)
        }
        CallAnswer::NotHappened | CallAnswer::Again | CallAnswer::Skip => row.is_freed(),
    };
    match answer {
        _ if is_reconciled => Err(refuse::conflict("already_settled", "This call is settled already. See its run.")),
        CallAnswer::Again if row.details.action.is_some() => Err(no_second_effect()),
        CallAnswer::Skip if row.details.action.is_none() || !row.counts() => Err(refuse::conflict(
            "no_action",
            "Only an action that has failed, or whose outcome is unknown, can be skipped.",
        )),
        CallAnswer::NotHappened | CallAnswer::Skip if is_done => Err(refuse::conflict(
            "call_done",
            "The tool or a person has reported that this call happened. See its run.",
        )),
        CallAnswer::Again if !is_done => {
            Err(refuse::conflict("call_not_done", "This call is not known to be done. Say first whether it happened."))
        }
        CallAnswer::Again | CallAnswer::Skip if head.ended.is_some() => Err(refuse::run_ended()),
        CallAnswer::Happened | CallAnswer::NotHappened | CallAnswer::Again | CallAnswer::Skip => Ok(()),
    }
}

pub(crate) fn no_second_effect() -> Refusal {
    refuse::conflict("action_done", "An approval allows an action once. For a second effect, start another run.")
}
