//! The person who started a run is told how it ended, and can ask the operators to stop it.
//!
//! An open request to stop is a row of the stuck runs. It points at its event in the journal.

use agentprocess::json::Object;
use quorate_proto::{FeatureLevels, StuckCause, WorkKey};

use super::reminders::Receivers;
use crate::shard::read;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, Pointer};
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Key;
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

/// If the change ends the run: closes the request to stop it, and tells the requester, unless `by` is the requester.
pub(crate) fn after_end(store: &dyn Read, change: &mut Change, by: &str, writes: &mut WriteBatch) -> Result<(), Fatal> {
    let (Some(_), Some(requester)) = (&change.head.ended, &change.head.initiator) else { return Ok(()) };
    let (receivers, key) = (Receivers::of(requester), stop_key(&change.head));
    // At any level: a leader can accept a request to stop before it knows that the cluster's level was raised.
    if store.get(&key.encode())?.is_some() {
        writes.delete(&key);
    }
    if by != change.head.started_by && read::feature_level(store)? >= FeatureLevels::REPAIRS {
        change.tell_with("run_ended", 0, receivers, Object::new());
    }
    Ok(())
}
