//! `Once`: executes a command once, however often it is proposed.

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogCommand, ChangeId};
use quorate_proto::{ClientInfo, Code, Refusal, codec};

use crate::catalog::apply::{CommandResult, execute};
use crate::catalog::keys::{self, Key, Tag};
use crate::catalog::read;
use crate::catalog::rows::ExecutedRow;
use crate::store::{Fatal, Read, Store};

/// How many results are kept. Copies of a command arrive within seconds of each other.
pub const EXECUTED_MAX: u64 = 1024;

/// The result of a change, if it was executed before. A refusal counts, too: the operator has been told that nothing
/// happened.
pub fn executed(store: &dyn Read, id: ChangeId) -> Result<Option<CommandResult>, Fatal> {
    for (_, row) in store.scan(keys::all(Tag::Executed), false, usize::MAX)? {
        let row: ExecutedRow = codec::decode(&row)?;
        if row.id == id {
            return Ok(Some(row.result));
        }
        if row.id.request == id.request {
            let message = "The Idempotency-Key was used for a request with another body. Choose a new key.";
            return Ok(Some(Err(Refusal::new(Code::Invalid, message))));
        }
    }
    Ok(None)
}

/// Executes the command, or returns its result if it was executed before.
pub(in crate::catalog) fn apply(
    store: &mut dyn Store,
    at: Timestamp,
    id: ChangeId,
    client: &ClientInfo,
    command: &CatalogCommand,
) -> Result<CommandResult, Fatal> {
    if let Some(result) = executed(store, id)? {
        return Ok(result);
    }
    let result = execute(store, at, client, command)?;
    let last = store.scan(keys::all(Tag::Executed), true, 1)?.pop();
    let number = last.map_or(Ok(0), |(key, _)| read::suffix(&key).map(u64::from_be_bytes))? + 1;
    let row = ExecutedRow { id, result: result.clone() };
    store.put(Key::Executed(number).encode(), codec::encode(&row));
    if let Some(oldest) = number.checked_sub(EXECUTED_MAX) {
        store.delete(Key::Executed(oldest).encode());
    }
    Ok(result)
}
