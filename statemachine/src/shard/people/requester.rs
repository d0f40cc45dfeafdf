//! The person who started a run is told how it ended, and can ask the operators to stop it.
//!
//! An open request to stop is a row of the stuck runs. It points at its event in the journal.

use agentprocess::json::Object;
use agentprocess::{Process, StepKind};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{StuckCause, WorkKey};

use super::subject::shorten;
use crate::replay;
use crate::shard::event::Record;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, Pointer};
use crate::shard::run::journal::Journal;
use crate::shard::run::notices::Receivers;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

pub(crate) fn stop_key(head: &Head) -> Key {
    let place = WorkKey { since: head.started_at, run: head.run, position: 0 };
    Key::Stuck { org: head.org.clone(), cause: StuckCause::StopRequested, place }
}

/// `at` and `reason` of the open request to stop a run.
pub(crate) fn stop_request(store: &dyn Read, head: &Head) -> Result<Option<Object>, Fatal> {
    if head.initiator.is_none() || head.ended.is_some() {
        return Ok(None);
    }
    let Some(place) = read::row::<Pointer>(store, &stop_key(head))? else { return Ok(None) };
    let request = Journal::new(store, head.run).find(place, |event, at| {
        let Event::StopRequested { reason } = event else { return None };
        let mut fields = Object::new();
        fields.set("at", at.to_string()).set("reason", reason.as_str());
        Some(fields)
    });
    request.map(Some)
}

/// The start of the note with which a run has ended, or else of its latest decision if that is a rejection.
pub(crate) fn reason(store: &dyn Read, head: &Head, process: &Process) -> Result<Option<String>, Fatal> {
    const CHARS_MAX: usize = 300;
    if let Some(note) = head.ended.as_ref().and_then(|ended| ended.note.as_ref()) {
        return Ok(Some(shorten(note, CHARS_MAX)));
    }
    let approvals =
        process.steps.iter().zip(&head.steps).filter(|(step, _)| matches!(step.kind, StepKind::Approve { .. }));
    let latest = approvals.filter_map(|(_, state)| state.current).max_by_key(|completion| completion.order);
    let Some(latest) = latest.filter(|latest| latest.kept || head.ended.is_some()) else { return Ok(None) };
    Journal::new(store, head.run).find(latest.at, |event, _| {
        let Event::Completed { record: Record::Rejected { note, .. }, .. } = event else { return Some(None) };
        Some(Some(shorten(note, CHARS_MAX)))
    })
}

/// If the change ends the run: closes the request to stop it, and tells the requester, unless `by` is the requester.
pub(crate) fn after_end(store: &dyn Read, change: &mut Change, by: &str, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let (Some(_), Some(requester)) = (&change.head.ended, &change.head.initiator) else { return Ok(()) };
    let (receivers, key) = (Receivers::of(requester), stop_key(&change.head));
    // At any level: a leader can accept a request to stop before it knows that the cluster's level was raised.
    if store.get(&key.encode())?.is_some() {
        writes.delete(&key);
    }
    if by != change.head.started_by && replay::END_NOTICES.applies(store)? {
        change.queue_notice_with("run_ended", 0, receivers, NoticeDetails::default());
    }
    Ok(())
}
