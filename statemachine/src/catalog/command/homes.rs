//! `MoveHomes`: records how far the homes of request ids have moved.

use quorate_proto::catalog::CatalogReply;
use quorate_proto::homes::HomeMove;
use quorate_proto::{Code, Refusal, codec};

use crate::catalog::apply::CommandResult;
use crate::catalog::keys::Key;
use crate::catalog::read;
use crate::store::{Fatal, Store};

pub(in crate::catalog) fn apply(
    store: &mut dyn Store,
    before: HomeMove,
    after: HomeMove,
) -> Result<CommandResult, Fatal> {
    // A leader can propose the same command twice.
    if ![before, after].contains(&read::home_move(store)?) {
        return Ok(Err(Refusal::new(Code::Conflict, "Another node has continued to move the request ids.")));
    }
    store.put(Key::HomeMove.encode(), codec::encode(&after));
    Ok(Ok(CatalogReply::Done))
}
