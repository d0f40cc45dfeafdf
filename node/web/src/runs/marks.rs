//! The state of a run for its map.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::map::{MarkState, RunMarks, StepMark};
use agentprocess::{Process, StepKind};

use super::values::{list, text};

/// `view` is the answer of `get_run`, and `changes` are those of the run's journal.
pub(super) fn marks(process: &Process, view: &Object, changes: &[Object]) -> RunMarks {
    let records = view.get("data").and_then(|data| data.as_object()?.get("steps")?.as_object());
    let mut steps = BTreeMap::new();
    for step in list(view, "steps") {
        let id = text(step, "id");
        let history = records.and_then(|records| records.get(id)?.as_object()?.get("history")?.as_array());
        let times_before = history.map_or(0, |history| u32::try_from(history.len()).unwrap_or(u32::MAX));
        let is_overdue = step.get("overdue").and_then(Value::as_bool) == Some(true);
        let state = match text(step, "state") {
            "done" => MarkState::Done,
            "failed" => MarkState::Failed,
            "ready" | "claimed" | "waiting" if is_overdue => MarkState::Overdue,
            "ready" | "claimed" => MarkState::Active,
            "waiting" => MarkState::Waiting,
            _ if times_before > 0 => MarkState::Reset,
            _ => continue,
        };
        steps.insert(id.to_owned(), StepMark { state, times_before });
    }
    RunMarks { steps, taken: taken(process, changes) }
}

/// The edges that the run has followed. In a change, the step that was left comes before the one that was reached.
fn taken(process: &Process, changes: &[Object]) -> BTreeSet<(String, String)> {
    let kind = |id: &str| process.step_index(id).and_then(|step| process.steps.get(step)).map(|step| &step.kind);
    let mut taken = BTreeSet::new();
    for change in changes {
        let mut from: Option<&str> = None;
        for event in list(change, "events") {
            let step = text(event, "step");
            let edge = |to: &str| from.map(|from| (from.to_owned(), to.to_owned()));
            match text(event, "what") {
                "completed" => from = Some(step),
                "joined" => taken.extend(edge("join")),
                "passed" if matches!(kind(step), Some(StepKind::Parallel { .. })) => from = Some(step),
                "passed" => taken.extend(edge(step)),
                "reached" => {
                    taken.extend(edge(step));
                    if matches!(kind(step), Some(StepKind::Parallel { .. })) {
                        from = Some(step);
                    }
                }
                _ => {}
            }
        }
    }
    taken
}
