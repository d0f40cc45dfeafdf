//! The index rows of each shard equal a recomputation from its journals: none is missing, and none is left over. The rows about a
//! run's calls and actions go with the run.

use std::collections::BTreeSet;

use quorate_proto::{GroupId, codec};
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::people::refused_calls;
use quorate_statemachine::shard::tools::unreconciled::index_rows;
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::store::Read as _;

use super::States;

pub fn check(states: &States) {
    for (group, state) in states.iter().filter(|(group, _)| **group != GroupId::Catalog) {
        // Compares each head with its journal, and looks for its index rows.
        if let Err(error) = verify(state) {
            violated!("{group:?}: {error}");
        }
        let (mut expected, mut found) = (BTreeSet::new(), Vec::new());
        for (bytes, value) in state.scan(vec![0]..vec![u8::MAX], false, usize::MAX).expect("readable rows") {
            match Key::decode(&bytes) {
                Some(Key::Head { .. }) => {
                    let head = codec::decode(&value).expect("a head");
                    expected.extend(index_rows(state, &head).expect("readable calls"));
                    // Only a run with a refused call has this row.
                    expected.insert(refused_calls::key(&head).encode());
                }
                Some(
                    key @ (Key::ToolCalls { run, .. }
                    | Key::PastCalls { run, .. }
                    | Key::Plan { run }
                    | Key::Action { run, .. }
                    | Key::ActionNumber { run, .. }),
                ) => require!(
                    matches!(state.get(&Key::Head { run }.encode()), Ok(Some(_))),
                    "{group:?} still has {key:?}"
                ),
                Some(key) if is_from_head(&key) => found.push(key),
                Some(_) => {}
                None => violated!("{group:?} has the unknown key {bytes:?}"),
            }
        }
        for key in found {
            require!(expected.contains(&key.encode()), "{group:?} still has {key:?}");
        }
    }
}

fn is_from_head(key: &Key) -> bool {
    matches!(key, Key::RunList { facet, .. } if !matches!(facet, Facet::Person(_) | Facet::Word(_) | Facet::Reader(_)))
        || matches!(
            key,
            Key::Ready { .. }
                | Key::Item { .. }
                | Key::Inbox { .. }
                | Key::Timer { .. }
                | Key::Ended { .. }
                | Key::LegalHold { .. }
                | Key::UnreconciledCall { .. }
        )
}
