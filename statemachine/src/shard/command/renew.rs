//! `renew` (§3.3).

use quorate_proto::Reply;
use quorate_proto::shard::Token;

use super::{CommandResult, WriteCall, claim};
use crate::shard::run::event::Event;
use crate::shard::run::head::position;

/// Starts a new lease with a new token. The old token is stale from now on. A blank note does not replace an earlier
/// one (RENEW-RACE).
pub(super) fn execute(call: &WriteCall, token: &Token, progress: Option<&str>, key: u32) -> CommandResult {
    let (mut change, step) = call.open_token(token)?;
    let expires = call.at.plus(call.context().lease);
    let progress = progress.filter(|note| !note.trim().is_empty()).map(str::to_owned);
    change.emit(Event::Renewed { step: position(step)?, expires, progress })?;
    let reply = Reply::Renewed { claim: claim::claim_of(&change, step, key)? };
    call.finish(change, reply)
}
