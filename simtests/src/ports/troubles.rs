//! What can be wrong with the object stores of backups, for one machine or for all.

use std::sync::Arc;
use std::time::Duration;

use object_store::memory::InMemory;

use crate::shared::Shared;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    Unreachable,
    /// Each request takes this many milliseconds.
    Slow(u64),
    /// It refuses one request in four, and loses as many answers.
    Throttled,
    ReadOnly,
    /// A policy refuses only the writes below `calls/`.
    DeniesCalls,
    /// A create-only write replaces an object.
    Overwrites,
    /// The URL leads to an empty bucket, as with a missing mount.
    OtherBucket,
    /// A lifecycle rule has deleted all but the backups.
    Emptied,
}

#[derive(Clone)]
pub struct Trouble {
    pub symptom: Symptom,
    /// `None`: all stores.
    pub url: Option<&'static str>,
    /// `None`: all machines.
    pub machine: Option<u16>,
    pub since: Duration,
    /// For [`Symptom::OtherBucket`].
    pub other_bucket: Arc<InMemory>,
}

pub static TROUBLE: Shared<Option<Trouble>> = Shared::new(None);

impl Trouble {
    pub fn of(machine: u16, url: &str) -> Option<Self> {
        let of_store = TROUBLE.get().filter(|trouble| trouble.url.is_none_or(|own| own == url));
        of_store.filter(|trouble| trouble.machine.is_none_or(|own| own == machine))
    }
}
