//! All replicas of a group apply the same entries, and then have the same rows.

use std::collections::BTreeMap;

use quorate_statemachine::digest::digest;

use super::{States, liveness};
use crate::report;
use crate::world::world;

/// Returns the state of each group.
pub async fn check() -> States {
    eventually!(async || {
        liveness::is_healthy().await?;
        let (mut states, mut digests) = (States::new(), BTreeMap::new());
        for node in world().nodes() {
            for replica in node.groups.stats() {
                let state = node.groups.local_state(replica.group).map_err(|error| error.0)?;
                let own = (replica.last, digest(&state).map_err(|error| error.0)?);
                if replica.applied != replica.last || *digests.entry(replica.group).or_insert(own) != own {
                    return Err(format!("m{} differs from the others: {replica:?}", node.machine.number));
                }
                states.insert(replica.group, state);
            }
        }
        report::note(format_args!("the digests are {digests:?}"));
        Ok(states)
    })
}
