//! Events that a run holds until a step waits for them (§3.6).
//!
//! Each has a row of its own, so that many of them do not slow the run's writes: each write stores the run's head. When
//! the run ends, the remaining rows stay, as its journal does.

use quorate_proto::{RunId, codec};

use super::event::{Delivery, Event, HeldEvent, Record};
use super::head::Pointer;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::held_range;
use crate::store::{Fatal, Overlay, Read as _, Store as _};

/// The held events of one run, with the changes of the current log entry.
pub struct HeldEvents<'a> {
    pub run: RunId,
    pub rows: Overlay<'a>,
}

impl HeldEvents<'_> {
    pub fn first(&self, name: &str) -> Result<Option<HeldEvent>, Fatal> {
        let Some((key, bytes)) = self.rows.scan(held_range(self.run, name), false, 1)?.pop() else { return Ok(None) };
        match Key::decode(&key) {
            Some(Key::Held { name, place, .. }) => Ok(Some(HeldEvent { name, place, bytes: codec::decode(&bytes)? })),
            Some(_) | None => Err(Fatal(format!("run {}: a held event without a key of one", self.run))),
        }
    }

    /// Adds or removes the row of an event that the run now holds or delivers.
    pub fn update(&mut self, place: Pointer, event: &Event) {
        if let Event::EventHeld { name, bytes, .. } = event {
            self.rows.put(self.key(name, place), codec::encode(bytes));
        } else if let Event::Completed { record: Record::Delivered(Delivery::Held(held)), .. } = event {
            self.rows.delete(self.key(&held.name, held.place));
        }
    }

    fn key(&self, name: &str, place: Pointer) -> Vec<u8> {
        Key::Held { run: self.run, name: name.to_owned(), place }.encode()
    }
}
