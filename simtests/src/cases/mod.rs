//! Scripted cases, for situations that seeds reach rarely. Each runs on one node without faults, and the invariants check it.

mod takes;
mod tool_calls;

use crate::invariants::{self, acknowledged, digests, liveness};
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
    takes::file_of_refused_work,
    takes::take_after_erasure,
    takes::repeated_empty_take,
    tool_calls::blocked_after_call,
    tool_calls::late_outcome,
    tool_calls::rejected_approval,
    tool_calls::value_after_approval,
    tool_calls::too_many_calls,
];

pub fn setup() -> Setup {
    Setup { nodes: 1, founders: 0, lease_ms: 600_000, is_large: false, is_scripted: true, ..large::setup() }
}

pub async fn scenario(name: &str) {
    world().machines.set(vec![Machine::boot(Disk::default())]);
    liveness::wait_until_healthy().await;
    play(name).await.expect("a call of the case has failed");
    invariants::check_history();
    acknowledged::check(&digests::check().await, world().now());
    report::finish(None);
}
