//! The writing calls of all runs, for their list and for the audit log.
//!
//! Each event about such a call gets a row with the public fields of its audit entry ([`entries`]). Each call also gets a row with
//! what has become of it, and is in one index for each of its properties ([`rows`]). The list joins these indexes ([`page`]).
//!
//! For example, a refund begins in revision 7 and ends in revision 8. Both revisions get an entry. Revision 7 stands for the call, and
//! revision 8 moves it from the index of running calls to that of done ones.

pub(crate) mod amendments;
pub(crate) mod arguments;
pub(crate) mod consents;
pub(crate) mod entries;
pub mod erasure;
pub(crate) mod page;
pub mod rows;

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use quorate_proto::RunId;
use quorate_proto::views::RecordedRule;
use quorate_views::Lenient;

use self::consents::Consents;
use self::rows::{ListedCall, Standing};
use super::effects::calls::{CallKind, Calls};
use super::run::change::{Change, WriteBatch};
use super::run::event::{Event, JournalRow, ToolEvent};
use super::run::head::Head;
use super::storage::keys::Key;
use crate::replay;
use crate::store::{Fatal, Read, Store};

/// Follows each change of a run. `writes` must have its calls. Returns whether the change is an agent's, and needs a row in the
/// audit log. Those of people get one anyway.
pub(crate) fn update(
    change: &Change,
    by: &str,
    terms: BTreeSet<String>,
    writes: &mut WriteBatch,
) -> Result<bool, Fatal> {
    let Some((revision, row)) = &change.journal.pending else { return Ok(false) };
    entries::store_answer(change, by, *revision, row, writes);
    let stored = Calls::in_batch(writes)?;
    let event = tool_event(row);
    if (stored.is_empty() && event.is_none()) || !replay::OUTCOMES.applies(change.store)? {
        return Ok(false);
    }
    for calls in &stored {
        update_outcomes(change.store, &change.head, calls, writes)?;
    }
    let Some((step, event)) = event else { return Ok(false) };
    let mut of_step = stored.iter().filter(|calls| calls.position == step);
    let call = entries::call_number(event).and_then(|number| of_step.find_map(|calls| calls.get(number)));
    let is_by_person =
        matches!(event, ToolEvent::Reconciled { .. } | ToolEvent::Freed { .. } | ToolEvent::ExecutedByHand { .. });
    if call.is_some_and(|call| call.details.kind == CallKind::Read) && !is_by_person {
        return Ok(false);
    }
    let consents = if let ToolEvent::Begun { rule, .. } | ToolEvent::ExecutedByHand { rule, .. } = event {
        Consents::of(change, step, rule.as_ref().map(RecordedRule::read_lenient).as_ref())?
    } else {
        Consents::default()
    };
    let answered = entries::answer_of_requester(&change.head, row);
    let new = entries::NewEntry { revision: *revision, at: row.at, by, step, event, call, consents, answered, terms };
    Ok(new.store(change, writes) && !is_by_person)
}

/// The event about a call is the first one of its row.
pub(crate) fn tool_event(row: &JournalRow) -> Option<(u32, &ToolEvent)> {
    if let Some(Event::Tool { step, event }) = row.events.first() { Some((*step, event)) } else { None }
}

/// Moves the calls that have changed to the index of their outcome.
fn update_outcomes(store: &dyn Read, head: &Head, calls: &Calls, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let before = Calls::decode(calls.run, calls.position, store.get(&calls.key().encode())?.as_deref())?;
    for (_, call) in calls.numbered().filter(|(number, call)| before.get(*number) != Some(call)) {
        if let Some(listed) = ListedCall::read(store, head.run, call.begun)? {
            let standing = Standing::of(call, &head.steps[calls.position as StepIndex]);
            listed.update(head, call.begun, standing, writes);
        }
    }
    Ok(())
}

/// Deletes the index rows of an entry of a deleted run. `is_logged` says whether the audit log has it.
pub(crate) fn delete_rows(
    store: &mut dyn Store,
    org: &str,
    run: RunId,
    revision: u64,
    is_logged: bool,
) -> Result<(), Fatal> {
    if let Some(listed) = ListedCall::read(store, run, revision)? {
        for key in listed.index_keys(org, run, revision).chain([Key::ListedCall { run, revision }]) {
            store.delete(key.encode());
        }
    }
    if is_logged && erasure::is_kept(store, run, revision)? {
        return erasure::remove_people(store, run, revision);
    }
    store.delete(Key::CallEntry { run, revision }.encode());
    Ok(())
}
