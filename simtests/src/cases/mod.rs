//! Scripted cases, for situations that seeds reach rarely. Each runs on one node without faults, and the invariants check it.

mod actions;
mod clocks;
mod outcomes;
mod takes;
mod tool_calls;

use crate::invariants::{self, acknowledged, digests, liveness, unreconciled};
use crate::machine::Machine;
use crate::plan::Setup;
use crate::ports::disk::Disk;
use crate::world::world;
use crate::{large, report};

macro_rules! cases {
    ($($module:ident::$name:ident,)*) => {
        pub const NAMES: &[&str] = &[$(stringify!($name)),*];

        async fn play(name: &str) -> Option<()> {
            match name {
                $(stringify!($name) => $module::$name().await,)*
                _ => None,
            }
        }
    };
}

cases![
    actions::actions_of_many_processes,
    actions::actions_without_bindings,
    actions::actions_none_proposed,
    actions::actions_required_and_missing,
    actions::actions_skipped_and_erased,
    actions::actions_with_final_errors,
    actions::actions_withdrawn_by_their_agent,
    actions::level_5_actions_under_two_limits,
    clocks::cluster_of_one_ignores_a_jump,
    outcomes::cut_calls,
    outcomes::second_effects,
    outcomes::level_5_contradicting_answers,
    outcomes::changed_bindings,
    outcomes::unbound_arguments,
    outcomes::late_success,
    outcomes::required_call,
    outcomes::cancelled_in_call,
    outcomes::upgrade_with_open_calls,
    takes::file_of_refused_work,
    takes::take_after_erasure,
    takes::repeated_empty_take,
    tool_calls::blocked_after_call,
    tool_calls::late_outcome,
    tool_calls::rejected_approval,
    tool_calls::value_after_approval,
    tool_calls::receipt_after_claim,
    tool_calls::calls_not_shown,
    tool_calls::too_many_calls,
];

/// A case whose name starts with `upgrade` begins at the feature level of 0.3.0, and one with `level_5` at that of 0.4.0.
/// Only a member of a cluster can have an older level. A name that starts with `cluster` also gets a cluster of one.
pub fn setup(name: &str) -> Setup {
    let is_at_level_5 = name.starts_with("level_5");
    let old_release = is_at_level_5 || name.starts_with("upgrade");
    Setup {
        nodes: 1,
        founders: (old_release || name.starts_with("cluster")).into(),
        replication_factor: 1,
        old_release,
        old_level: if is_at_level_5 { 5 } else { 4 },
        lease_ms: 600_000,
        has_actions: name.starts_with("actions"),
        is_large: false,
        is_scripted: true,
        ..large::setup()
    }
}

pub async fn scenario(name: &str) {
    world().machines.set(vec![Machine::boot(Disk::default())]);
    liveness::wait_until_healthy().await;
    play(name).await.expect("a call of the case has failed");
    invariants::check_history();
    unreconciled::check().await;
    acknowledged::check(&digests::check().await, world().now());
    report::finish(None);
}
