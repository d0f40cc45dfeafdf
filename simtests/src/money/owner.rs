//! The owner publishes the policy, and changes its limits while faults interrupt their recount.

use std::time::Duration;

use futures_util::future::join;
use quorate_model::admin::ApplyRequest;
use quorate_proto::GroupId;
use quorate_statemachine::shard::limits::recount;
use serde_json::{Value, json};

use super::PROCESS;
use super::books::{BOOKS, Term};
use super::policy::{LOWER_TIER, Policy, UPPER_TIER};
use crate::clients::bound::bind;
use crate::clients::owner::{operate, remember_source};
use crate::clients::payments::has_outcomes;
use crate::clients::payments::owner::with_people;
use crate::clients::payments::shape::{PARALLEL, Shape};
use crate::dice::dice;
use crate::faults::{Fault, Kind};
use crate::invariants::liveness;
use crate::rare::{self, RareState};
use crate::report;
use crate::rules::PAY;
use crate::world::{elapsed, sleep_ms, within_every, world};

const FAULTS: [Kind; 7] =
    [Kind::Crash, Kind::Crash, Kind::CrashAll, Kind::KillLeaders, Kind::Isolate, Kind::Pause, Kind::AddShards];

pub async fn publish(policy: Policy) {
    while !has_outcomes() {
        sleep_ms(200).await;
    }
    let mut shape = if policy.has_parallel_tiers {
        Shape::new(vec!["assess", PARALLEL, PAY, "end", "unpaid"], vec![UPPER_TIER, LOWER_TIER])
    } else {
        Shape::new(vec!["assess", UPPER_TIER, LOWER_TIER, PAY, "end", "unpaid"], Vec::new())
    };
    // People can skip all actions only of a step with several routes.
    let payment = shape.steps.iter_mut().find(|step| step["id"] == PAY).expect("a step that pays");
    payment["next"] = json!(["end", "unpaid"]);
    let source = shape.source(PROCESS);
    remember_source(&source);
    let request = ApplyRequest { source, bindings: Some(announce(policy).to_string()), dry_run: false };
    let applied = operate(move |operations, operator, id| async move {
        operations.apply_process(&operator.publisher(), id, PROCESS, &request).await
    });
    applied.await.expect("a healthy cluster accepts the policy");
}

/// Tells the bank that the policy may apply from now on. Returns its bindings.
fn announce(policy: Policy) -> Value {
    let bindings = with_people(json!({ "actions": policy.actions() }));
    report::note(format_args!("{PROCESS} gets the policy {}: {}", policy.number, bindings["actions"]));
    BOOKS.with(|books| books.policies.push(Term { policy: Box::leak(Box::new(policy)), until: Duration::MAX }));
    bindings
}

pub async fn change(make_next: fn(&Policy) -> Policy) {
    let bindings = announce(make_next(BOOKS.with(|books| books.latest_policy())));
    liveness::wait_until(async || bind(PROCESS, bindings.clone()).await).await;
    report::note(format_args!("{PROCESS} has its new policy"));
    BOOKS.with(|books| books.policies.iter_mut().nth_back(1).expect("an earlier policy").until = elapsed());
}

pub async fn change_under_fault() {
    BOOKS.with(|books| books.is_calm = false);
    let interrupt = async {
        wait_for_recount().await;
        sleep_ms(dice().between(0, 3 * (world().setup.flush_ms + world().setup.latency_ms))).await;
        if is_recounting() {
            rare::reach(RareState::FaultInRecount);
        }
        Fault { kind: dice().of(&FAULTS), at: elapsed(), lasts: dice().ms(100, 4000), dice: dice() }.happen().await;
    };
    join(change(Policy::changed), interrupt).await;
}

/// Returns as soon as a shard begins to take in earlier calls. Some changes need no recount, so it also returns after a second.
pub async fn wait_for_recount() {
    let has_begun = async || is_recounting().then_some(()).ok_or_else(String::new);
    within_every(Duration::from_secs(1), 3, has_begun).await.ok();
}

pub fn is_recounting() -> bool {
    world().nodes().iter().any(|node| {
        let shards = node.groups.stats().into_iter().filter(|replica| replica.group != GroupId::Catalog);
        let mut states = shards.filter_map(|replica| node.groups.local_state(replica.group).ok());
        states.any(|state| !recount::pending(&state).expect("readable rows").is_empty())
    })
}
