//! The state of a run for its map.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::map::{MarkState, RunMarks, StepMark};
use agentprocess::{Process, StepKind};
use quorate_model::view::{Change, EventKind, RunView, StepDecision};

/// `view` is the answer of `get_run`, and `changes` are those of the run's journal.
pub(crate) fn marks(process: &Process, view: &RunView, changes: &[Change]) -> RunMarks {
    let mut steps = BTreeMap::new();
    for step in &view.steps {
        let data = view.data.step(&step.id);
        let times_before = data.map_or(0, |data| u32::try_from(data.history.len()).unwrap_or(u32::MAX));
        let record = data.and_then(|data| data.record.as_ref());
        let is_rejected = record.is_some_and(|record| matches!(record.decision.get(), Some(StepDecision::Rejected)));
        let state = match step.state.as_deref().unwrap_or_default() {
            "done" if is_rejected => MarkState::Failed,
            "done" => MarkState::Done,
            "failed" => MarkState::Failed,
            "ready" | "claimed" | "waiting" if step.is_overdue() => MarkState::Overdue,
            "ready" | "claimed" => MarkState::Active,
            "waiting" => MarkState::Waiting,
            _ if times_before > 0 => MarkState::Reset,
            _ => continue,
        };
        steps.insert(step.id.clone(), StepMark { state, times_before });
    }
    RunMarks { steps, taken: taken(process, changes) }
}

/// The edges that the run has followed. In a change, the step that was left comes before the one that was reached.
fn taken(process: &Process, changes: &[Change]) -> BTreeSet<(String, String)> {
    let kind = |id: &str| process.step_index(id).and_then(|step| process.steps.get(step)).map(|step| &step.kind);
    let mut taken = BTreeSet::new();
    for change in changes {
        let mut from: Option<&str> = None;
        for event in &change.events {
            let Some(step) = event.step.as_deref() else { continue };
            let edge = |to: &str| from.map(|from| (from.to_owned(), to.to_owned()));
            let is_parallel = matches!(kind(step), Some(StepKind::Parallel { .. }));
            match (&event.kind, is_parallel) {
                (EventKind::Completed(_), _) | (EventKind::Passed, true) => from = Some(step),
                (EventKind::Joined, _) => taken.extend(edge("join")),
                (EventKind::Passed | EventKind::Reached { .. }, false) | (EventKind::Blocked { .. }, _) => {
                    taken.extend(edge(step));
                }
                (EventKind::Reached { .. }, true) => {
                    taken.extend(edge(step));
                    from = Some(step);
                }
                _ => {}
            }
        }
    }
    taken
}
