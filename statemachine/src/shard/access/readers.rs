//! Indexes the participants of restricted runs: the requester, and all who have or had work in the run, or were asked.
//!
//! A run has one row with its participants, and is in the run list of each. It gets these rows when it starts, or from a backfill if
//! its process is restricted later. Until then, its journal says who may read it. The rows stay current even if the restriction
//! ends, so a later backfill can trust them.

use std::collections::BTreeSet;
use std::ops::Range;

use quorate_proto::bindings::{Access, Principal};
use quorate_proto::{Assigned, RunId, RunsKey, codec};

use crate::replay;
use crate::shard::lists::list::listed_head;
use crate::shard::lists::run_lists::place_of;
use crate::shard::run::change::WriteBatch;
use crate::shard::run::event::Event;
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Facet, Key, Tag};
use crate::shard::storage::ranges::runs_range;
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// A tick stops after this many runs, or this many bytes of journals, so that it does not block the shard.
pub const RUNS_PER_TICK: usize = 100;
const BYTES_PER_TICK: usize = 1 << 20;

type Participants = BTreeSet<Principal>;

/// Call it whenever the rules of a process are stored.
pub fn rules_changed(store: &mut dyn Store, org: &str, process: &str, old: &Access, new: &Access) -> Result<(), Fatal> {
    if old == new {
        return Ok(());
    }
    let limited = Key::Limited { org: org.to_owned(), process: process.to_owned() }.encode();
    if new.readers.is_some() || !new.agents.is_empty() {
        store.put(limited, codec::encode(new));
    } else {
        store.delete(limited);
    }
    let backfill = Key::ReaderBackfill { org: org.to_owned(), process: process.to_owned() }.encode();
    let runs = runs_range(org, &Facet::Process(process.to_owned()), None);
    if new.readers.is_none() {
        store.delete(backfill);
    } else if old.readers.is_none() && !store.scan(runs, false, 1)?.is_empty() {
        store.put(backfill, codec::encode(&None::<RunsKey>));
    }
    Ok(())
}

/// Returns a run's participants. Empty if the organization has no such run.
pub fn of_run(store: &dyn Read, org: &str, run: RunId) -> Result<Participants, Fatal> {
    read::head(store, org, run)?.map_or(Ok(Participants::new()), |head| of(store, &head))
}

/// Returns a run's participants with the requester's id, but without her address, which may pass to a new employee.
pub(crate) fn present(store: &dyn Read, head: &Head) -> Result<Participants, Fatal> {
    let mut participants = of(store, head)?;
    if let Some(address @ Assigned::Person(_)) = &head.initiator
        && replay::REQUESTER_BY_ID.applies(store)?
    {
        participants.remove(&principal(address));
    }
    Ok(participants)
}

fn of(store: &dyn Read, head: &Head) -> Result<Participants, Fatal> {
    stored(store, head)?.map_or_else(|| from_journal(store, head, &mut 0), Ok)
}

/// Adds the participants that new events name.
pub(crate) fn update(store: &dyn Read, head: &Head, events: &[Event], writes: &mut WriteBatch) -> Result<(), Fatal> {
    if let Some(Event::ReaderRemoved { reader, .. }) = events.first()
        && let Some(mut known) = stored(store, head)?
    {
        known.remove(reader);
        writes.delete(&list_row(head, reader));
        write(head, &known, &Participants::new(), writes);
    }
    let mut named = Participants::new();
    add_named(events, &mut named);
    let known = if named.is_empty() {
        None
    } else if matches!(events.first(), Some(Event::Started(_))) {
        super::is_restricted(store, &head.org, &head.process)?.then(Participants::new)
    } else {
        stored(store, head)?
    };
    if let Some(known) = known.filter(|known| !named.is_subset(known)) {
        write(head, &known, &named, writes);
    }
    Ok(())
}

pub(crate) fn delete_rows(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    let Some(participants) = stored(store, head)? else { return Ok(()) };
    for participant in &participants {
        store.delete(list_row(head, participant).encode());
    }
    store.delete(Key::Readers { run: head.run }.encode());
    Ok(())
}

/// Whether the rows of a run match its journal.
pub(crate) fn is_intact(store: &dyn Read, head: &Head) -> Result<bool, Fatal> {
    let Some(participants) = stored(store, head)? else {
        return Ok(!super::is_restricted(store, &head.org, &head.process)? || has_backfill(store)?);
    };
    for participant in &participants {
        if store.get(&list_row(head, participant).encode())?.is_none() {
            return Ok(false);
        }
    }
    Ok(participants == from_journal(store, head, &mut 0)?)
}

fn backfills() -> Range<Vec<u8>> {
    Tag::ReaderBackfill.all()
}

/// Whether the shard needs ticks to index runs.
pub fn has_backfill(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(!store.scan(backfills(), false, 1)?.is_empty())
}

/// Indexes the next runs of one process, the newest first. Returns whether more may follow.
pub(crate) fn backfill(store: &mut dyn Store) -> Result<bool, Fatal> {
    let Some((key, value)) = store.scan(backfills(), false, 1)?.pop() else { return Ok(false) };
    let Some(Key::ReaderBackfill { org, process }) = Key::decode(&key) else {
        return Err(Fatal("a backfill without a key of one".to_owned()));
    };
    let mut after: Option<RunsKey> = codec::decode(&value)?;
    let runs = store.scan(runs_range(&org, &Facet::Process(process), after.as_ref()), false, RUNS_PER_TICK + 1)?;
    let mut bytes = 0;
    for (done, (row, _)) in runs.into_iter().enumerate() {
        if done == RUNS_PER_TICK || bytes > BYTES_PER_TICK {
            store.put(key, codec::encode(&after));
            return Ok(true);
        }
        let place = place_of(&row)?;
        let head = listed_head(store, place.run)?;
        if stored(store, &head)?.is_none() {
            let mut writes = WriteBatch::default();
            write(&head, &Participants::new(), &from_journal(store, &head, &mut bytes)?, &mut writes);
            writes.apply(store);
        }
        after = Some(place);
    }
    store.delete(key);
    has_backfill(store)
}

pub(crate) fn principal(assigned: &Assigned) -> Principal {
    match assigned {
        Assigned::Group(group) => Principal::Group(group.clone()),
        Assigned::Person(address) => Principal::Person(address.to_ascii_lowercase()),
        Assigned::Identity(id) => Principal::Identity(id.clone()),
    }
}

fn stored(store: &dyn Read, head: &Head) -> Result<Option<Participants>, Fatal> {
    read::row(store, &Key::Readers { run: head.run })
}

/// Adds the size of the journal to `bytes`.
fn from_journal(store: &dyn Read, head: &Head, bytes: &mut usize) -> Result<Participants, Fatal> {
    let journal = Journal::new(store, head.run);
    let mut named = Participants::new();
    for revision in 1..=head.revision {
        let row = journal.row(revision)?;
        *bytes += codec::encoded_len(&row);
        add_named(&row.events, &mut named);
    }
    Ok(named)
}

fn add_named(events: &[Event], named: &mut Participants) {
    for event in events {
        if let Event::Started(started) = event {
            let by = started.by.clone();
            named.insert(if started.initiator.is_some() { Principal::Identity(by) } else { Principal::Agent(by) });
            named.extend(started.initiator.as_ref().map(principal));
        } else if let Event::ItemOpened { assigned, .. }
        | Event::Reassigned { to: assigned, .. }
        | Event::Asked { to: assigned, .. } = event
        {
            named.insert(principal(assigned));
        } else if let Event::Claimed { holder, .. } = event {
            named.insert(Principal::Agent(holder.clone()));
        } else if let Event::Escalated { group, .. } = event {
            named.insert(Principal::Group(group.clone()));
        } else if let Event::CheckEscalated(escalation) = event {
            named.insert(Principal::Group(escalation.group.clone()));
        } else if let Event::Commented(comment) = event {
            named.extend(comment.question.as_ref().map(|question| principal(&question.to)));
        } else if let Event::ReaderRemoved { reader, .. } = event {
            named.remove(reader);
        }
    }
}

fn write(head: &Head, known: &Participants, named: &Participants, writes: &mut WriteBatch) {
    for participant in named.difference(known) {
        writes.put(&list_row(head, participant), Vec::new());
    }
    writes.put(&Key::Readers { run: head.run }, codec::encode(&(known | named)));
}

fn list_row(head: &Head, participant: &Principal) -> Key {
    let place = RunsKey { started: head.started_at, run: head.run };
    Key::RunList { org: head.org.clone(), facet: Facet::Reader(participant.clone()), place }
}
