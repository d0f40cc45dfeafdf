//! Events that no step of a run's process awaits, such as `payment-received` for `payment_received`.
//!
//! Such an event lists a step as stuck: the one that it was probably meant for, or else the first open step. The row points at the
//! event in the journal. It is deleted when the step gets its event or ends.

use agentprocess::json::{Object, Value};
use agentprocess::{Process, Step, StepKind, most_similar};
use quorate_proto::{StuckCause, WorkKey, codec};

use crate::replay;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, Pointer, StepState};
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::{all_held, held_range};
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// A run shows this many of its held events.
const SHOWN_MAX: usize = 20;
/// Maximum size of event data that is shown. Larger data is only in the run's record.
const SHOWN_BYTES_MAX: u64 = 4096;

fn row_key(head: &Head, position: u32) -> Key {
    let place = WorkKey { since: head.started_at, run: head.run, position };
    Key::Stuck { org: head.org.clone(), cause: StuckCause::UnawaitedEvent, place }
}

fn event_of(step: &Step) -> Option<&str> {
    if let StepKind::WaitFor { event, .. } = &step.kind { Some(event) } else { None }
}

fn is_awaited(process: &Process, name: &str) -> bool {
    process.steps.iter().any(|step| event_of(step) == Some(name))
}

/// The position of the step that still needs an event with a similar name, and that name.
fn likely<'a>(
    store: &dyn Read,
    process: &'a Process,
    head: &Head,
    name: &str,
) -> Result<Option<(u32, &'a str)>, Fatal> {
    let Some(meant) = most_similar(name, process.steps.iter().filter_map(event_of)) else { return Ok(None) };
    if !store.scan(held_range(head.run, meant), false, 1)?.is_empty() {
        return Ok(None);
    }
    let waits = (0..).zip(process.steps.iter().zip(&head.steps));
    let waits =
        waits.filter(|(_, (step, state))| event_of(step) == Some(meant) && state.state != Some(StepState::Done));
    Ok(waits.min_by_key(|(_, (_, state))| !state.is_open()).map(|(position, _)| (position, meant)))
}

/// Adds and deletes rows for the new events of a run.
pub(crate) fn update(
    store: &dyn Read,
    process: &Process,
    (before, after): (&Head, &Head),
    events: &[Event],
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    let held = if let Some(Event::EventHeld { name, .. }) = events.first() { Some(name.as_str()) } else { None };
    // An unawaited event is held until its run ends.
    if before.held_bytes > 0 {
        for (position, (step, (old, new))) in (0..).zip(process.steps.iter().zip(before.steps.iter().zip(&after.steps)))
        {
            let has_event = held.is_some() && event_of(step) == held;
            let has_ended = old.state != new.state && !new.is_open();
            if has_event || has_ended || after.ended.is_some() {
                let key = row_key(after, position);
                if store.get(&key.encode())?.is_some() {
                    writes.delete(&key);
                }
            }
        }
    }
    if let Some(name) = held.filter(|name| after.ended.is_none() && !is_awaited(process, name))
        && replay::UNAWAITED_EVENTS.applies(store)?
    {
        let meant = likely(store, process, after, name)?.map(|(position, _)| position);
        let open = (0..).zip(&after.steps).find(|(_, state)| state.is_open()).map(|(position, _)| position);
        if let Some(key) = meant.or(open).map(|position| row_key(after, position))
            // An unrelated event must not hide a misspelt one.
            && (meant.is_some() || store.get(&key.encode())?.is_none())
        {
            writes.put(&key, codec::encode(&Pointer { revision: after.revision, index: 0 }));
        }
    }
    Ok(())
}

/// A held event as lists show it.
pub(crate) fn view(store: &dyn Read, process: &Process, head: &Head, place: Pointer) -> Result<Object, Fatal> {
    let mut fields = Object::new();
    let name = Journal::new(store, head.run).find(place, |event, at| {
        let Event::EventHeld { name, by, data, bytes } = event else { return None };
        fields.set("name", name.as_str()).set("by", by.as_str()).set("at", at.to_string());
        fields.set("data", (*bytes <= SHOWN_BYTES_MAX).then(|| data.to_string()));
        Some(name.clone())
    })?;
    fields.set("awaited", is_awaited(process, &name));
    // Only while the event is listed. After its repair, a later step with the same name must not get it again.
    if let Some((position, meant)) = likely(store, process, head, &name)?
        && read::row::<Pointer>(store, &row_key(head, position))? == Some(place)
    {
        fields.set("likely", meant);
    }
    Ok(fields)
}

/// Adds the events that an open run holds to its `item`, by name and then oldest first.
pub(crate) fn add_held(store: &dyn Read, process: &Process, head: &Head, item: &mut Object) -> Result<(), Fatal> {
    if head.held_bytes == 0 {
        return Ok(());
    }
    let rows = store.scan(all_held(head.run), false, SHOWN_MAX + 1)?;
    let events = rows.iter().take(SHOWN_MAX).map(|(key, _)| match Key::decode(key) {
        Some(Key::Held { place, .. }) => view(store, process, head, place).map(Value::from),
        Some(_) | None => Err(Fatal(format!("run {}: a held event without a key of one", head.run))),
    });
    item.set("heldEvents", events.collect::<Result<Vec<_>, _>>()?).set("moreHeldEvents", rows.len() > SHOWN_MAX);
    Ok(())
}
