//! The ids of notifications, by which receivers detect duplicates.
//!
//! A restore or a recovery gives out sequence numbers again, so an id also has a digest of the run and the time. Earlier releases
//! sent ids without one. A notification that they may have sent keeps that id.

use quorate_proto::shard::Notification;
use sha2::{Digest as _, Sha256};

use super::run::data::hex;
use super::storage::keys::Key;
use super::storage::read;
use crate::replay;
use crate::store::{Fatal, Read};

/// Returns a notification's id, which is equal for each attempt to send it.
pub fn id(store: &dyn Read, sequence: u64, notification: &Notification) -> Result<String, Fatal> {
    let has_digest = match read::row::<u64>(store, &Key::OutboxDigestsFrom)? {
        Some(first) => sequence >= first,
        None => replay::NOTIFICATION_DIGESTS.applies(store)?,
    };
    let Notification { run, at, .. } = notification;
    let id = format!("n_{}_{sequence}", run.0.shard);
    Ok(if has_digest { format!("{id}_{}", hex(&Sha256::digest(format!("{run} {}", at.0))[..8])) } else { id })
}
