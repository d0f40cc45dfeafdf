//! Flags the runs in which a call or a proposal was refused, and tells their owners.
//!
//! The flag is the run's row in the list [`Facet::RefusedCall`]. Its value is the revision of the first refusal.

use quorate_proto::views::NoticeDetails;
use quorate_proto::{RunsKey, codec};

use crate::replay;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::head::Head;
use crate::shard::run::notices::Receivers;
use crate::shard::storage::keys::{Facet, Key};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// The kind of the notice.
pub const REFUSED_CALL: &str = "refused_call";

pub fn key(head: &Head) -> Key {
    let place = RunsKey { started: head.started_at, run: head.run };
    Key::RunList { org: head.org.clone(), facet: Facet::RefusedCall, place }
}

/// The revision that has flagged the run.
pub fn flagged_in(store: &dyn Read, head: &Head) -> Result<Option<u64>, Fatal> {
    read::row(store, &key(head))
}

/// The step of the event, if it is such a refusal.
pub fn step_of(event: &Event) -> Option<u32> {
    let Event::Tool { step, event } = event else { return None };
    matches!(**event, ToolEvent::Refused { .. }).then_some(*step)
}

/// Returns whether this change flags the run.
pub(crate) fn update(change: &mut Change, writes: &mut WriteBatch) -> Result<bool, Fatal> {
    let Some((revision, row)) = &change.journal.pending else { return Ok(false) };
    let Some(step) = row.events.iter().find_map(step_of) else { return Ok(false) };
    if !replay::REFUSED_CALL_FLAGS.applies(change.store)? || flagged_in(change.store, &change.head)?.is_some() {
        return Ok(false);
    }
    writes.put(&key(&change.head), codec::encode(revision));
    // Without owners, the operators get it.
    let owners = change.with_owners(Receivers::default())?;
    change.queue_notice_with(REFUSED_CALL, step as usize, owners, NoticeDetails::default());
    Ok(true)
}

/// Deletes the row about the refused calls of a run that is deleted.
pub(crate) fn delete_row(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    if flagged_in(store, head)?.is_some() {
        store.delete(key(head).encode());
    }
    Ok(())
}
