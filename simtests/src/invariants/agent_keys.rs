//! No node calls a created agent key unknown, or accepts a revoked one after the promised time.

use std::time::Duration;

use quorate_service::api::{KEY_TRUSTED_FOR, KeyError};

use crate::world::world;

pub fn check_created(outcome: Result<(), KeyError>) {
    require!(outcome != Err(KeyError::Unknown) || may_have_lost_writes(), "a node does not know a created key");
}

/// `since`: from the answer to the revocation until the call began.
pub fn check_revoked(since: Duration, outcome: Result<(), KeyError>) {
    require!(
        outcome.is_err() || since < KEY_TRUSTED_FOR || may_have_lost_writes(),
        "a node accepts a key {since:?} after its revocation"
    );
}

fn may_have_lost_writes() -> bool {
    world().record.with(|record| record.is_closed)
}
