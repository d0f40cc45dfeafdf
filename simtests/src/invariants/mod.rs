//! What must hold, one file for each invariant. A violation ends the seed, and has the name of its file.

/// Ends the seed with a violation of the invariant of this file.
macro_rules! violated {
    ($($why:tt)*) => {
        crate::report::finish(Some((module_path!().rsplit("::").next().unwrap_or_default(), format!($($why)*))))
    };
}

macro_rules! require {
    ($holds:expr, $($why:tt)*) => {
        if !$holds {
            violated!($($why)*)
        }
    };
}

/// Repeats an async check until it returns `Ok`, for at most [`HEALING_LIMIT`].
macro_rules! eventually {
    ($check:expr) => {
        crate::world::within(super::HEALING_LIMIT, $check).await.unwrap_or_else(|why| violated!("{why}"))
    };
}

mod acceptance;
pub mod access;
pub mod acknowledged;
pub mod actions;
pub mod advice;
pub mod agent_keys;
pub mod audit;
pub mod availability;
pub mod backtests;
pub mod backup;
pub mod bank;
mod bindings;
pub mod books;
pub mod budgets;
mod clock;
pub mod consents;
pub mod counters;
pub mod digests;
pub mod effects;
pub mod figures;
mod four_eyes;
pub mod gates;
pub mod histories;
pub mod homes;
pub mod immutability;
pub mod indexes;
pub mod leaders;
pub mod ledger;
pub mod limits;
mod linearizable;
pub mod liveness;
pub mod lost_calls;
pub mod maximums;
mod notices;
pub mod one_actor;
pub mod one_cluster;
mod order;
pub mod pages;
pub mod pauses;
pub mod payouts;
pub mod pending_calls;
pub mod people_decide;
mod placement;
pub mod progress;
pub mod queues;
pub mod raft;
pub mod reasons;
mod request_ids;
mod reservations;
pub mod restored;
pub mod retention;
pub mod run_keys;
pub mod schedules;
pub mod status;
mod subscriptions;
pub mod timers;
pub mod tool_calls;
pub mod unreconciled;
pub mod versions;
pub mod webhooks;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::GroupId;
use quorate_raft::groups::GroupState;

use crate::clients::call::by_request;
use crate::rare;
use crate::record::Run;
use crate::world::world;

/// Virtual time for background work after the last fault, such as moving all replicas of a replaced node.
const HEALING_LIMIT: Duration = Duration::from_mins(2);

pub type States = BTreeMap<GroupId, GroupState>;

/// After the last fault.
pub async fn check_all() {
    // First, because a broken safety rule explains more than the stall that may follow it.
    check_history();
    liveness::check().await;
    schedules::settle().await;
    bindings::check().await;
    homes::wait_until_settled().await;
    placement::check().await;
    subscriptions::check().await;
    timers::check_none_is_lost().await;
    gates::check_settled().await;
    unreconciled::check().await;
    payouts::check_routine_runs_end().await;
    limits::check_none_stays_reserved().await;
    counters::check().await;
    notices::check().await;
    queues::check_drained().await;
    if world().setup.has_backup {
        backup::check().await;
    }
    let states = digests::check().await;
    acknowledged::check(&states, world().now());
    indexes::check(&states);
    homes::check(&states);
    retention::check(&states);
    figures::check(&states);
    webhooks::check(&states).await;
    schedules::check(&states);
    check_history();
}

pub fn check_history() {
    let (runs, attempts) = (Run::all(), world().history.with(|history| history.attempts.clone()));
    for run in &runs {
        order::check(run);
        one_actor::check(run);
        acceptance::check(run);
        access::check(run);
        people_decide::check(run);
        four_eyes::check(run, &attempts);
        actions::check(run);
        gates::check(run);
        tool_calls::check(run);
        timers::check_none_is_early(run);
        rare::observe_run(run);
    }
    immutability::check(&runs, &attempts);
    let requests = by_request(&attempts);
    request_ids::check(&runs, &requests);
    linearizable::check(&runs, &attempts, &requests);
}
