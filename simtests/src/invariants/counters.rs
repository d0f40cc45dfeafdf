//! Each call that may have happened is in the counters of its limits (LIMITS).
//!
//! The [replay of the calls](super::tool_calls) says which ones may have happened.
//! For example, a person says that a call did not happen, and its run is cancelled. Then the agent reports that it is done. If the
//! counter of its `once_for` does not get it back, the seed fails.

use std::collections::BTreeMap;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_proto::amount::Amount;
use quorate_proto::{GroupId, RunId, codec};
use quorate_statemachine::shard::event::{Event, ToolEvent};
use quorate_statemachine::shard::keys::{Key, Tag};
use quorate_statemachine::store::Read as _;
use serde::Deserialize;

use super::limits::{self, ActionId};
use super::tool_calls::{self, action_of};
use crate::clients::payments::shown::to_json;
use crate::record::Run;
use crate::report;
use crate::world::{within, world};

/// Shorter than the shortest period. Otherwise the check could wait until a missing call need no longer count.
const LEARNING_LIMIT: Duration = Duration::from_secs(30);

/// What the actions of each run add to the limit with each name.
type Sums = BTreeMap<(RunId, String), u64>;

/// The row of one call in one counter.
#[derive(Deserialize)]
struct Use {
    amount: Amount,
    run: RunId,
    _at: Timestamp,
    _until: Option<Timestamp>,
}

fn may_have_happened(run: &'static str, action: u32) -> bool {
    tool_calls::calls_of(run).iter().any(|call| call.action == Some(action) && call.counts())
}

/// After the last fault.
pub async fn check() {
    let are_counted = within(LEARNING_LIMIT, async || {
        let stored = stored()?;
        for (key, expected) in expected() {
            let counted = stored.get(&key).copied().unwrap_or(0);
            if counted < expected {
                let (run, limit) = key;
                return Err(format!("the calls of {run} add {expected} to the limit {limit}, but it counts {counted}"));
            }
            report::count("event", "CountedCall");
        }
        Ok(())
    });
    are_counted.await.unwrap_or_else(|why| violated!("{why}"));
}

fn expected() -> Sums {
    let mut sums = Sums::new();
    for id in limits::asked_actions().into_iter().filter(|(run, action)| may_have_happened(run, *action)) {
        let run = id.0.parse().ok().and_then(Run::get).expect("a run with a claim");
        for (limit, amount) in shares(&run, id) {
            *sums.entry((run.id, limit.to_owned())).or_default() += amount;
        }
    }
    sums
}

/// What an action must add to each limit.
fn shares(run: &Run, id: ActionId) -> Vec<(&'static str, u64)> {
    let mut proposed = None;
    // The virtual time at which its last call began.
    let mut begun = Duration::ZERO;
    for (revision, row) in (1..).zip(&run.rows) {
        for event in &row.events {
            let Event::Tool { event, .. } = event else { continue };
            if let ToolEvent::Proposed { action, call, .. } = &**event {
                proposed = proposed.or((*action == id.1).then_some(call));
            } else if matches!(&**event, ToolEvent::Begun { rule, .. } if action_of(rule.as_ref()) == Some(id.1)) {
                begun = run.applied_at(revision).expect("a revision of the record");
            }
        }
    }
    let call = proposed.expect("each action is proposed");
    limits::certain_shares(id, &run.started.process, &call.tool, &to_json(call.arguments.clone()), begun)
}

/// Reads the most advanced replica of each shard.
fn stored() -> Result<Sums, String> {
    let mut replicas = Vec::new();
    for node in world().nodes() {
        replicas.extend(node.groups.stats().into_iter().map(|replica| (replica.applied, replica.group, node.clone())));
    }
    replicas.sort_by_key(|(applied, ..)| *applied);
    let nodes: BTreeMap<_, _> = replicas.into_iter().map(|(_, group, node)| (group, node)).collect();
    let mut sums = Sums::new();
    for (group, node) in nodes.range(GroupId::Shard(0)..) {
        let state = node.groups.local_state(*group).map_err(|error| error.0)?;
        for (key, row) in state.scan(Tag::CounterUse.all(), false, usize::MAX).expect("readable rows") {
            let Some(Key::CounterUse { id }) = Key::decode(&key) else { panic!("a use without a key of one") };
            let Use { amount, run, .. } = codec::decode(&row).expect("a use");
            let amount: u64 = amount.to_number().as_str().parse().expect("a whole amount");
            *sums.entry((run, id.counter.limit)).or_default() += amount;
        }
    }
    Ok(sums)
}
