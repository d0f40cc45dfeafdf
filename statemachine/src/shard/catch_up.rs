//! Makes a run take all steps that need no call: due timers fire, and waiting steps take held events (§3.6).

use agentprocess::json::Object;
use agentprocess::{StepIndex, StepKind};

use super::blocking;
use super::run::advance::{awaited_events, complete, follow, waiting_for};
use super::run::change::{Change, SERVER};
use super::run::event::{Delivery, Event, HeldEvent, Record};
use super::run::head::position;
use super::run::notices::Receivers;
use super::run::timer::{TimerKind, first_due};
use super::steps::repeated_leases;
use crate::store::Fatal;

/// Applies gates, delivers held events and fires due timers until none is possible. Returns how many timers fired.
///
/// A held event comes before a timeout (TIMEOUT-RACE). Timers fire in the order of their times, and what they cause
/// happens at the current time (TIMER-LATE).
pub fn catch_up(change: &mut Change) -> Result<usize, Fatal> {
    let mut fired = 0;
    while change.head.ended.is_none() {
        if blocking::enforce(change)? || deliver_held_event(change)? {
            continue;
        }
        let Some(timer) = first_due(&change.head, change.at) else { break };
        fire(change, timer.position as usize, timer.kind)?;
        fired += 1;
    }
    Ok(fired)
}

/// Delivers the oldest held event that a step waits for. Returns whether there was one.
fn deliver_held_event(change: &mut Change) -> Result<bool, Fatal> {
    if change.head.held_bytes == 0 {
        return Ok(false);
    }
    let mut oldest: Option<HeldEvent> = None;
    for name in awaited_events(change) {
        let first = change.held_events.first(name)?;
        oldest = oldest.into_iter().chain(first).min_by_key(|held| held.place);
    }
    let taken = oldest.and_then(|held| Some((waiting_for(change, &held.name)?, held)));
    let Some(((step, target), held)) = taken else { return Ok(false) };
    let sender = |event: &Event, _| if let Event::EventHeld { by, .. } = event { Some(by.clone()) } else { None };
    let by = change.journal.find(held.place, sender)?;
    complete(change, step, &by, Record::Delivered(Delivery::Held(held)))?;
    follow(change, step, target)?;
    Ok(true)
}

fn fire(change: &mut Change, step: StepIndex, kind: TimerKind) -> Result<(), Fatal> {
    match kind {
        TimerKind::Lease => repeated_leases::end_lease(change, step),
        TimerKind::Pause => change.emit(Event::PauseEnded { step: position(step)? }),
        TimerKind::Wait => {
            let (StepKind::Wait { next: target, .. }
            | StepKind::WaitUntil { next: target, .. }
            | StepKind::WaitFor { on_timeout: target, .. }) = change.process().steps[step].kind
            else {
                return Err(Fatal(format!("run {}: step {step} does not wait", change.head.run)));
            };
            complete(change, step, SERVER, Record::Waited)?;
            follow(change, step, target)
        }
        TimerKind::Due => {
            notify_overdue(change, step)?;
            change.emit(Event::Overdue { step: position(step)? })
        }
    }
}

/// Notifies the assignee, the operators and the owners (DUE-NOTIFY).
fn notify_overdue(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    let state = &change.head.steps[step];
    let receivers = state.item.as_ref().map_or_default(|item| Receivers::of(&item.assigned));
    let receivers = receivers.and_group(change.version()?.operators);
    let mut details = Object::new();
    details.set("due", state.due.map(|due| due.to_string()));
    change.notify("step_overdue", step, receivers.clone(), details);
    let receivers = change.with_owners(receivers)?;
    change.queue_notice("step_overdue", step, receivers);
    Ok(())
}
