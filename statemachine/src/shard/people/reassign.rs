//! Changes the assignee of work items (ITEM-REASSIGN). An item keeps its id, its due time and the schedule of its reminders.

use std::ops::Range;

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::Assigned;

use super::reminders::Receivers;
use crate::shard::run::advance::position;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::Event;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::index::index_form;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::item_range;
use crate::shard::{audit, read};
use crate::store::{Fatal, Read, Store};

/// One entry gives at most this many items to a deputy, so that it does not block the shard.
const ITEMS_PER_ENTRY_MAX: usize = 200;
const DEPUTY_REASON: &str = "Deputy for a time of absence.";

pub(crate) fn emit(
    change: &mut Change,
    step: StepIndex,
    (from, to): (&Assigned, &Assigned),
    reason: &str,
) -> Result<(), Fatal> {
    let (from, to, reason) = (from.clone(), to.clone(), reason.to_owned());
    change.emit(Event::Reassigned { step: position(step)?, from, to, reason })
}

fn items(org: &str, assigned: &Assigned) -> Range<Vec<u8>> {
    item_range(org, &index_form(assigned), None, None)
}

/// Whether a person or a group has open work items.
pub fn has_items(store: &dyn Read, org: &str, assigned: &Assigned) -> Result<bool, Fatal> {
    Ok(!store.scan(items(org, assigned), false, 1)?.is_empty())
}

/// Gives the oldest items of an absent person to the deputy. Repeat it while [`has_items`].
pub(crate) fn hand_over(
    store: &mut dyn Store,
    definitions: &Definitions,
    at: Timestamp,
    org: &str,
    (person, deputy): (&Assigned, &Assigned),
) -> Result<(), Fatal> {
    if person.is_same(deputy) {
        return Ok(());
    }
    for (key, _) in store.scan(items(org, person), false, ITEMS_PER_ENTRY_MAX)? {
        let Some(Key::Item { place, .. }) = Key::decode(&key) else {
            return Err(Fatal("a work row without a work key".to_owned()));
        };
        let head = read::any_head(store, place.run)?;
        let head = head.ok_or_else(|| Fatal(format!("run {}: a work row without its work", place.run)))?;
        let (mut change, step) = (Change::open(store, definitions, head, at)?, place.position as usize);
        emit(&mut change, step, (person, deputy), DEPUTY_REASON)?;
        change.tell("work_opened", step, Receivers::of(deputy));
        let row = (place.run, change.head.revision);
        let mut writes = change.finish(SERVER)?;
        audit::add_to_log(store, org, at, row, &mut writes)?;
        writes.apply(store);
    }
    Ok(())
}
