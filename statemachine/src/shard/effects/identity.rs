//! Says when two calls are the same.
//!
//! Equal arguments prove that two calls are one. Different arguments prove nothing, so [`earlier`](super::earlier) finds the effects
//! that no present call equals.

use std::collections::BTreeMap;

use agentprocess::json::{Value, canonical};
use quorate_proto::tools::{ToolCall, ToolRule};
use quorate_proto::{RunId, codec};
use sha2::{Digest, Sha256};

use crate::shard::run::change::Change;
use crate::shard::run::data::hex;
use crate::shard::run::facts::Facts;
use crate::shard::storage::keys::Key;
use crate::store::Fatal;

const IDENTITY_BYTES: usize = 16;
/// Stands in place of an action's number: the references of another action have resolved to this copy.
const RESERVED: u32 = 0;

/// SHA-256 over the id of the run and the canonical value. With the id, equal values of two runs cannot be linked.
pub fn digest(run: RunId, value: &Value) -> String {
    hex(&Sha256::digest(format!("{run}{}", canonical(value))))
}

pub(crate) fn digests(run: RunId, call: &ToolCall) -> BTreeMap<&str, String> {
    let hashed = call.hashed.iter().map(|(name, hash)| (name.as_str(), hash.clone()));
    call.arguments.iter().map(|(name, value)| (name, digest(run, value))).chain(hashed).collect()
}

/// Leaves out the free arguments beside bound ones: a payment with another note may be the same payment.
pub(crate) fn identity((run, step): (RunId, u32), call: &ToolCall, rule: Option<&ToolRule>) -> String {
    let bound = rule.map(|rule| &rule.approved.values).filter(|values| !values.is_empty());
    let mut parts = vec![Value::from(run.to_string()), u64::from(step).into(), call.tool.as_str().into()];
    for (name, hash) in digests(run, call).into_iter().filter(|(name, _)| bound.is_none_or(|b| b.contains_key(*name))) {
        parts.extend([name.into(), hash.into()]);
    }
    hex(&Sha256::digest(canonical(&parts.into()))[..IDENTITY_BYTES])
}

/// Tells equal calls of one step apart. The first one has the number 1, and each has its own idempotency key.
#[derive(Clone)]
pub(crate) struct CallCopy {
    pub(crate) number: u32,
    /// The action that has been proposed as this copy.
    pub(crate) action: Option<u32>,
    key: Key,
}

impl CallCopy {
    /// The first copy of a call that belongs to no action, or to one that is not taken.
    pub(crate) fn first_free(
        facts: Facts<'_>,
        executed_in: u32,
        call: &ToolCall,
        is_taken: impl Fn(u32) -> bool,
    ) -> Result<Self, Fatal> {
        let text = canonical(&call.arguments.clone().into());
        let mut number = 1;
        loop {
            let digest = Sha256::digest(format!("{executed_in} {number} {}\n{text}", call.tool));
            let key = Key::ActionNumber { run: facts.head.run, digest: std::array::from_fn(|index| digest[index]) };
            let action = facts.row(&key)?;
            if action.is_none_or(|action| action != RESERVED && !is_taken(action)) {
                return Ok(Self { number, action, key });
            }
            number += 1;
        }
    }

    pub(crate) fn give_to(&self, change: &mut Change, action: u32) {
        change.rows.put(&self.key, codec::encode(&action));
    }

    /// Keeps each later proposal from this copy.
    pub(super) fn reserve(&self, change: &mut Change) {
        self.give_to(change, RESERVED);
    }
}
