//! Guarantee 1: work exists only along the declared steps.

use std::collections::BTreeSet;

use agentprocess::{Next, Process, StepKind, Target};
use quorate_statemachine::shard::event::{Event, Record, ToolEvent};

use crate::record::Run;

pub fn check(run: &Run) {
    let (id, process) = (run.id, &run.document.process);
    let (mut allowed, mut open, mut has_ended) = (BTreeSet::from([0]), BTreeSet::new(), false);
    let mut blocked = BTreeSet::new();
    let mut approved = BTreeSet::new();
    for (row, event) in run.events() {
        require!(
            !has_ended
                || matches!(
                    event,
                    Event::HoldSet { .. }
                        | Event::HoldReleased { .. }
                        | Event::ReaderRemoved { .. }
                        | Event::Restored { .. }
                        | Event::Answered { .. }
                )
                || matches!(event, Event::Tool { event, .. } if matches!(**event, ToolEvent::Ended { .. } | ToolEvent::Reconciled { .. })),
            "{id} has ended before {event:?}"
        );
        has_ended |= matches!(event, Event::Ended { .. });
        if let Event::Reached { step, .. } = event {
            let step = *step as usize;
            // An amendment sends the run back to approvals that were given.
            let is_voided = approved.remove(&step) && row.events.iter().any(|event| event.amendment().is_some());
            require!(
                (allowed.remove(&step) || blocked.remove(&step) || is_voided) && open.insert(step),
                "nothing leads to step {step} of {id}"
            );
            if let StepKind::Parallel { branches, .. } = &process.steps[step].kind {
                allowed.extend(branches);
            }
        } else if let Event::Blocked { step, .. } = event {
            let step = *step as usize;
            require!(!(open.contains(&step) && process.steps[step].is_parallel()), "a gate stops the branches of {id}");
            require!(allowed.remove(&step) || open.remove(&step), "nothing leads to the blocked step {step} of {id}");
            blocked.insert(step);
        } else if let Event::Completed { step, record, .. } = event {
            require!(open.remove(&(*step as usize)), "step {step} of {id} was completed, but was not open");
            if let Some(Target::Step(next)) = target(process, *step as usize, record) {
                allowed.insert(next);
            }
            if let Record::Approved { .. } = record {
                approved.insert(*step as usize);
            }
        } else if let Event::ApprovalsVoided { steps, branches } = event {
            for step in steps.iter().map(|step| *step as usize) {
                require!(
                    open.remove(&step) || blocked.remove(&step),
                    "step {step} of {id} was closed, but was not open"
                );
            }
            open.extend(branches.iter().map(|(parallel, _)| *parallel as usize));
        } else if let Event::Passed { step } = event {
            let step = *step as usize;
            let is_reached = open.remove(&step) || allowed.remove(&step) || blocked.remove(&step);
            require!(is_reached && open.is_empty() && allowed.is_empty(), "{id} passed step {step} too early");
            if let StepKind::Parallel { next, .. } = &process.steps[step].kind {
                allowed.insert(*next);
            }
        }
    }
    require!(has_ended || (allowed.is_empty() && open.len() + blocked.len() > 0), "{id} never reached {allowed:?}");
}

fn target(process: &Process, step: usize, record: &Record) -> Option<Target> {
    match (&process.steps[step].kind, record) {
        (StepKind::Agent(work) | StepKind::Task { work, .. }, Record::Work(done)) => match &work.next {
            Next::One(next) => Some(*next),
            routes @ Next::Choice(_) => process.find_route(routes, done.next.as_ref()?),
        },
        (StepKind::Approve { on_reject, .. }, Record::Rejected { .. }) => on_reject.map(Target::Step),
        (StepKind::Approve { next, .. }, Record::Approved { .. })
        | (
            StepKind::Wait { next, .. } | StepKind::WaitUntil { next, .. } | StepKind::WaitFor { on_timeout: next, .. },
            Record::Waited,
        )
        | (StepKind::WaitFor { next, .. }, Record::Delivered(_)) => Some(*next),
        _ => None,
    }
}
