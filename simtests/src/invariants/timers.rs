//! No timer fires early, and none is lost.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::{Span, Timestamp};
use quorate_proto::RunId;
use quorate_statemachine::shard::event::{Event, Record};

use crate::record::Run;
use crate::world::world;

/// The stop button parks a step for this long. It goes on as soon as the writes are resumed.
const PARKED_FOR: Span = Span(7 * 24 * 3_600_000);

/// Whether the pause of a step is that of the stop button.
pub fn is_parking(at: Timestamp, until: Timestamp) -> bool {
    until >= at.plus(PARKED_FOR)
}

/// Returns the timers that are still set, by step and kind.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events do not change a timer")]
pub fn check_none_is_early(run: &Run) -> BTreeMap<(u32, &'static str), Timestamp> {
    let (mut timers, mut parked) = (BTreeMap::new(), BTreeSet::new());
    for (row, event) in run.events() {
        let mut fire = |step: &u32, kind| {
            require!(
                timers.remove(&(*step, kind)).is_some_and(|at| at <= row.at),
                "the {kind} of step {step} of {} ended early",
                run.id
            );
        };
        match event {
            Event::LeaseEnded { step } => fire(step, "lease"),
            Event::Overdue { step } => fire(step, "due time"),
            Event::PauseEnded { step } if parked.remove(step) => drop(timers.remove(&(*step, "pause"))),
            Event::PauseEnded { step } => fire(step, "pause"),
            Event::Completed { step, record: Record::Waited, .. } => fire(step, "wait"),
            Event::Reached { step, due, fires, .. } => {
                timers.extend(due.filter(|_| !run.started.test).map(|at| ((*step, "due time"), at)));
                timers.extend(fires.map(|at| ((*step, "wait"), at)));
            }
            Event::Claimed { step, expires, .. } | Event::Renewed { step, expires, .. } => {
                timers.remove(&(*step, "pause"));
                timers.insert((*step, "lease"), *expires);
            }
            Event::Paused { step, until } => {
                timers.insert((*step, "pause"), *until);
                parked.remove(step);
                parked.extend(is_parking(row.at, *until).then_some(*step));
            }
            Event::Escalated { step, .. }
            | Event::Asked { step, .. }
            | Event::GivenBack { step, .. }
            | Event::ClaimEnded { step, .. } => {
                timers.retain(|(other, kind), _| other != step || *kind == "due time");
            }
            Event::CheckEscalated(escalation) => drop(timers.remove(&(escalation.step, "lease"))),
            Event::Completed { step, .. } | Event::Blocked { step, .. } => {
                timers.retain(|(other, _), _| other != step);
            }
            Event::ApprovalsVoided { steps, .. } => timers.retain(|(step, _), _| !steps.contains(step)),
            Event::Ended { .. } => timers.clear(),
            _ => {}
        }
    }
    timers
}

/// Timers follow the agreed time. So it must not be ahead of the true time.
pub fn check_time(run: RunId, at: Timestamp) {
    let now = world().now();
    require!(at <= now.plus(world().skew_max.get()) || world().are_clocks_ahead(), "{run} has the time {at} at {now}");
}

/// After all clocks were ahead, all nodes and groups return to the true time.
pub async fn check_clocks_are_reset() {
    eventually!(async || {
        super::liveness::is_healthy().await?;
        let (nodes, latest) = (world().nodes(), world().now().plus(world().skew_max.get()));
        for node in nodes {
            let of_node = node.ask(|node| async move { node.api.clock().now() }).await?;
            let of_groups =
                node.groups.stats().into_iter().filter_map(|replica| node.groups.local_state(replica.group).ok());
            if let Some(at) =
                of_groups.map(|state| state.at).chain([of_node]).find(|at| *at > latest.plus(Span(60_000)))
            {
                return Err(format!("m{} has the time {at} at {latest}", node.machine.number));
            }
        }
        Ok(())
    });
}

/// The steps with a lease that began after a boot with clocks that were ahead. It keeps its time when they are set back.
pub fn leases_of_wrong_clocks(run: &Run) -> Vec<u32> {
    const LONGER_THAN_ANY_LEASE: Span = Span(30 * 24 * 3_600_000);
    let latest = world().now().plus(LONGER_THAN_ANY_LEASE);
    let timers = check_none_is_early(run).into_iter();
    timers.filter(|((_, kind), at)| *kind == "lease" && *at > latest).map(|((step, _), _)| step).collect()
}

/// After a jump of the clocks, unless machines have ever booted with wrong ones.
pub fn check_no_lease_is_too_long() {
    for run in Run::all().into_iter().filter(|_| world().clocks_ahead_until.get().is_zero()) {
        require!(leases_of_wrong_clocks(&run).is_empty(), "a lease of {} has the time of a wrong clock", run.id);
    }
}

/// Without any call.
pub async fn check_none_is_lost() {
    let soon = world().now().plus(Span(1000));
    eventually!(async || {
        // Stops at the first late run. Decoding all runs in each attempt can exceed the CPU limit of a seed.
        let ids: Vec<_> = world().record.with(|record| record.journals.keys().copied().collect());
        ids.into_iter().filter_map(Run::get).try_for_each(|run| {
            let late = check_none_is_early(&run).into_iter().find(|(_, at)| *at < soon);
            late.map_or(Ok(()), |((step, kind), at)| {
                Err(format!("the {kind} of step {step} of {} did not end at {at}", run.id))
            })
        })
    });
}
