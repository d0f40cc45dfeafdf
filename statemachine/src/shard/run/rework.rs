//! Rework: a rejection sends the run back to an earlier step (§3.1, profile-parallel §3).

use std::collections::BTreeSet;

use agentprocess::{Process, Step, StepIndex, StepKind};

use super::advance::reach;
use super::change::Change;
use super::event::Event;
use super::head::{StepState, position};
use crate::store::Fatal;

/// Moves the records of `target` and of everything after it to history, and starts `target` again. `approval` has
/// already recorded its rejection.
pub fn send_back(change: &mut Change, approval: StepIndex, target: StepIndex) -> Result<(), Fatal> {
    let steps = steps_to_rewind(change, approval, target)?;
    if !steps.is_empty() {
        change.emit(Event::Rewound { steps })?;
    }
    reach(change, target)
}

/// The target (REWORK-TARGET) and all steps that completed later (REWORK-AFTER), in the order of the file.
///
/// - A rejection that is still current stays (REWORK-KEPT). If it is the target's, the steps that lead to the target
///   stay, too (REWORK-REJECTED).
/// - A rejection inside a branch rewinds only steps of that branch (PAR-BRANCH-REJECT).
/// - Going back to a parallel step, or to a step before it, rewinds all of its branches (PAR-AFTER).
pub(crate) fn steps_to_rewind(change: &Change, approval: StepIndex, target: StepIndex) -> Result<Vec<u32>, Fatal> {
    let Some(first) = completion_order(change, target) else { return Ok(Vec::new()) };
    let is_kept = |step: StepIndex| change.head.steps[step].current.is_some_and(|c| c.kept);
    let needed = if is_kept(target) { steps_leading_to(change.process(), target) } else { BTreeSet::new() };
    let branch = change.process().steps[approval].branch;
    let steps = change.process().steps.iter().enumerate();
    let in_scope = steps.filter(|(step, s)| *step != approval && (branch.is_none() || s.branch == branch));
    let movable = in_scope.filter(|(step, _)| !is_kept(*step) && !needed.contains(step));
    let later = movable.filter(|(step, _)| completion_order(change, *step).is_some_and(|order| order >= first));
    later.map(|(step, _)| position(step)).collect()
}

/// The position of a step's current completion in the order of time. `None` if it has none.
fn completion_order(change: &Change, step: StepIndex) -> Option<u64> {
    let state = &change.head.steps[step];
    // A fork happened between two completions: completions have even numbers here, and forks odd ones.
    if change.process().steps[step].is_parallel() {
        (state.state == Some(StepState::Done)).then_some(2 * state.forked_after + 1)
    } else {
        state.current.map(|c| 2 * c.order)
    }
}

/// The target, and all steps from which a run can go forward to it.
fn steps_leading_to(process: &Process, target: StepIndex) -> BTreeSet<StepIndex> {
    let mut previous = vec![Vec::new(); process.steps.len()];
    for (index, step) in process.steps.iter().enumerate() {
        for next in following_steps(step) {
            previous[next].push(index);
        }
    }
    let (mut found, mut pending) = (BTreeSet::new(), vec![target]);
    while let Some(step) = pending.pop() {
        if found.insert(step) {
            pending.extend(&previous[step]);
        }
    }
    found
}

/// The steps to which `next` and `on_timeout` lead. A branch that joins leads to its parallel step.
fn following_steps(step: &Step) -> impl Iterator<Item = StepIndex> {
    let on_timeout = if let StepKind::WaitFor { on_timeout, .. } = step.kind { Some(on_timeout) } else { None };
    let parallel = step.branch.map(|branch| branch.parallel);
    step.next_targets().into_iter().chain(on_timeout).filter_map(move |target| target.step().or(parallel))
}
