//! Changes the assignee of work items (ITEM-REASSIGN). An item keeps its id, its due time and the schedule of its reminders.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::released_texts::RELEASED_REASON;
use quorate_proto::{Assigned, WorkKey, share_name};

use super::four_eyes::{ExcludedPeople, approval_of, requester};
use super::marks::{self, Marks};
use super::{choosers, review};
use crate::digest::key_after;
use crate::replay;
use crate::shard::finish::finish;
use crate::shard::run::change::{Change, SERVER, WriteBatch};
use crate::shard::run::event::Event;
use crate::shard::run::head::position;
use crate::shard::run::notices::Receivers;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::index::index_form;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::item_range;
use crate::shard::storage::read;
use crate::shard::{access, audit};
use crate::store::{Fatal, Read, Store};

/// One entry gives at most this many items to a deputy, so that it does not block the shard.
const ITEMS_PER_ENTRY_MAX: usize = 200;
/// If this many approvals must stay with an absent person, later items stay, too.
const KEPT_MAX: usize = 2000;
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

/// Whether a whole group would read a restricted run. Only owners may decide that (ACCESS).
pub(crate) fn widens_readers(change: &Change, to: &Assigned) -> Result<bool, Fatal> {
    Ok(matches!(to, Assigned::Group(_))
        && replay::GROUPS_WIDEN_READERS.applies(change.store)?
        && access::is_restricted(change.store, &change.head.org, &change.head.process)?)
}

/// Returns a taken item to its group.
pub(crate) fn release(change: &mut Change, step: StepIndex, from: &Assigned, group: String) -> Result<(), Fatal> {
    let group = Assigned::Group(group);
    emit(change, step, (from, &group), RELEASED_REASON)?;
    change.queue_notice("work_opened", step, Receivers::of(&group));
    Ok(())
}

pub(crate) fn finish_as_server(change: Change) -> Result<WriteBatch, Fatal> {
    let (store, org, at) = (change.store, change.head.org.clone(), change.at);
    let row = (change.head.run, change.head.revision);
    let mut writes = finish(change, SERVER)?;
    audit::add_to_log(store, &org, at, row, &mut writes)?;
    Ok(writes)
}

/// The oldest items of a person, except those that are kept from this deputy.
fn items(
    store: &dyn Read,
    org: &str,
    (person, deputy): (&Assigned, &Assigned),
    limit: usize,
) -> Result<Vec<WorkKey>, Fatal> {
    let mut unread = item_range(org, &index_form(person), None, None);
    let mut places = Vec::new();
    for _ in 0..KEPT_MAX / ITEMS_PER_ENTRY_MAX {
        let rows = store.scan(unread.clone(), false, ITEMS_PER_ENTRY_MAX)?;
        for (key, _) in &rows {
            let Some(Key::Item { place, .. }) = Key::decode(key) else {
                return Err(Fatal("a work row without a work key".to_owned()));
            };
            if marks::at(store, org, place)?.kept_from.as_ref() != Some(deputy) {
                places.push(place);
            }
            if places.len() == limit {
                return Ok(places);
            }
        }
        let Some((last, _)) = rows.get(ITEMS_PER_ENTRY_MAX - 1) else { break };
        unread.start = key_after(last);
    }
    Ok(places)
}

/// Whether a person has open work items that the deputy may get.
pub fn has_items(store: &dyn Read, org: &str, person: &Assigned, deputy: &Assigned) -> Result<bool, Fatal> {
    Ok(!items(store, org, (person, deputy), 1)?.is_empty())
}

/// Gives the oldest items of an absent person to the deputy. Repeat it while [`has_items`]. `alias` is another name of the deputy.
pub(crate) fn hand_over(
    store: &mut dyn Store,
    definitions: &Definitions,
    at: Timestamp,
    org: &str,
    (person, deputy): (&Assigned, &Assigned),
    alias: Option<&str>,
    named_by: &[String],
) -> Result<(), Fatal> {
    if person.is_same(deputy) {
        return Ok(());
    }
    for place in items(store, org, (person, deputy), ITEMS_PER_ENTRY_MAX)? {
        let head = read::any_head(store, place.run)?;
        let head = head.ok_or_else(|| Fatal(format!("run {}: a work row without its work", place.run)))?;
        let change = Change::open(store, definitions, head, at)?;
        hand_over_item(change, place.position as usize, (person, deputy), alias, named_by)?.apply(store);
    }
    Ok(())
}

/// A taken item goes back to its group instead. An item stays if the absent person or the deputy is excluded (FOUR-EYES), or if a
/// group must not read its run.
fn hand_over_item(
    mut change: Change,
    step: StepIndex,
    (person, deputy): (&Assigned, &Assigned),
    alias: Option<&str>,
    named_by: &[String],
) -> Result<WriteBatch, Fatal> {
    let (store, head) = (change.store, change.head.clone());
    let marks = marks::get(store, &head, step)?;
    if let Some(group) = marks.taken_from.clone() {
        release(&mut change, step, person, group)?;
        return finish_as_server(change);
    }
    let is_guarded =
        approval_of(store, &head, change.process(), step)?.is_some() && replay::FOUR_EYES.applies(store)?;
    let excluded = |is_deputy| ExcludedPeople::with(store, &head, change.process(), step, is_deputy);
    let has_controls = replay::WIDE_FOUR_EYES.applies(store)?;
    // Otherwise an excluded person could choose who decides.
    let is_absent_excluded = has_controls && excluded(false)?.reason([person.name()]).is_some();
    let is_deputy_excluded = (is_guarded || has_controls)
        && !matches!(deputy, Assigned::Group(_))
        && excluded(true)?.reason(alias.into_iter().chain([deputy.name()])).is_some();
    if is_absent_excluded || is_deputy_excluded || widens_readers(&change, deputy)? {
        let mut writes = review::tell(store, &head, change.process(), step, (review::DEPUTY_EXCLUDED, change.at))?;
        marks::set(&mut writes, &head, step, &Marks { kept_from: Some(deputy.clone()), ..marks })?;
        return Ok(writes);
    }
    choosers::add(&mut change, step, named_by)?;
    emit(&mut change, step, (person, deputy), DEPUTY_REASON)?;
    change.queue_notice("work_opened", step, Receivers::of(deputy));
    let mut writes = finish_as_server(change)?;
    // The requester can be a member of the deputy group, or have a name that only the next token shows.
    if is_guarded && (marks.is_with_deputy || !share_name(&requester(store, &head)?, [person.name()])) {
        marks::set(&mut writes, &head, step, &Marks { is_with_deputy: true, ..Marks::default() })?;
    }
    Ok(writes)
}
