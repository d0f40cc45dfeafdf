//! Replaces secret and large arguments by their hashes. The proposer does this, so that they get into no log and no backup. The shard
//! compares hashes, so it can still check them.

use quorate_proto::RunId;
use quorate_proto::shard::Token;
use quorate_proto::tools::{CallEntry, ToolCall};

use super::size;
use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::context::Context;
use crate::shard::effects::identity::digest;
use crate::shard::effects::results::{RESULT_BYTES_MAX, cut};
use crate::shard::run::data::value_bytes;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Maximum size of the argument values that one call keeps.
const ARGUMENTS_BYTES_MAX: u64 = 8 * 1024;
pub(crate) const ACTION_BYTES_MAX: u64 = 64 * 1024;
/// Maximum size of a result that a repeated call can get.
const REPEATED_BYTES_MAX: usize = 64 * 1024;

/// The entry as the journal keeps it.
pub fn entry(store: &dyn Read, org: &str, token: &Token, mut entry: CallEntry) -> Result<CallEntry, Fatal> {
    let head = read::head(store, org, token.run)?;
    let rules = head.map(|head| super::rules(store, org, &head.process)).transpose()?.unwrap_or_default();
    if let CallEntry::BeginWithDefinition(call, in_try, schema, _) = &entry
        && !Context::takes_definition(store, token.run, &call.tool)?
    {
        entry = CallEntry::BeginWithSchema(call.clone(), *in_try, schema.clone());
    }
    match &mut entry {
        CallEntry::Begin(call)
        | CallEntry::BeginInTry(call, _)
        | CallEntry::BeginWithSchema(call, ..)
        | CallEntry::BeginWithDefinition(call, ..) => {
            // A person must see all arguments of an action.
            let may_be_action = rules.actions().any(|bound| bound.tool == call.tool);
            let bytes_max = if may_be_action { ACTION_BYTES_MAX } else { ARGUMENTS_BYTES_MAX };
            hash_arguments(token.run, (!rules.is_secret(&call.tool)).then_some(bytes_max), call);
        }
        CallEntry::End { number, result } | CallEntry::EndWithStatus { number, result, .. } => {
            let bytes_max = match Calls::of_call(store, token.run, token.step, *number)?.get(*number) {
                // An answer often repeats the arguments.
                None | Some(CallRow { is_secret: true, .. }) => 0,
                Some(row) if row.details.has_try && !size::is_full(store, token.run)? => REPEATED_BYTES_MAX,
                Some(_) => RESULT_BYTES_MAX,
            };
            cut(result, bytes_max);
        }
        CallEntry::Receipt | CallEntry::Withdraw { .. } | CallEntry::BeginAction { .. } | CallEntry::Cleared(..) => {}
        CallEntry::Reads(reads) => {
            for (call, result) in reads {
                let is_secret = rules.is_secret(&call.tool);
                hash_arguments(token.run, (!is_secret).then_some(ARGUMENTS_BYTES_MAX), call);
                cut(result, if is_secret { 0 } else { RESULT_BYTES_MAX });
            }
        }
    }
    Ok(entry)
}

/// Keeps the smallest values that fit. Without `bytes_max`, all are secret.
fn hash_arguments(run: RunId, bytes_max: Option<u64>, call: &mut ToolCall) {
    let mut sizes: Vec<_> = call.arguments.iter().map(|(name, value)| (value_bytes(value), name.to_owned())).collect();
    sizes.sort();
    let mut total = 0;
    for (bytes, name) in sizes {
        total += bytes;
        if bytes_max.is_none_or(|max| total > max)
            && let Some(value) = call.arguments.remove(&name)
        {
            call.hashed.insert(name, digest(run, &value));
        }
    }
}
