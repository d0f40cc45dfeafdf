//! Does a step that makes actions, without a model (ACTIONS).

use std::collections::{BTreeMap, BTreeSet};

use quorate_views::claim::ClaimedStep;

use crate::answer::{Failure, StepResult};
use crate::child::Children;
use crate::log::shorten;
use crate::task::Task;
use crate::tools::{Caller, Connections, ListedAction};

/// The protocol's limit for the length of a summary.
const SUMMARY_CHARS: usize = 2000;

/// The first tool of the open actions that is no MCP tool of this worker.
pub async fn missing_tool(
    connections: &mut Connections<'_>,
    caller: &Caller<'_>,
    children: &Children,
) -> Result<Option<String>, Failure> {
    for tool in caller.open_actions().into_iter().map(|open| open.tool).collect::<BTreeSet<_>>() {
        if connections.find(&tool, caller, children).await?.is_none() {
            return Ok(Some(tool));
        }
    }
    Ok(None)
}

/// Makes all open actions with MCP tools. If it lacks one, it makes none, and returns that tool.
pub async fn execute_all(caller: &Caller<'_>, children: &Children) -> Result<Option<String>, Failure> {
    let mut connections = Connections::new(caller.toolbox);
    if let Some(tool) = missing_tool(&mut connections, caller, children).await? {
        return Ok(Some(tool));
    }
    for open in caller.open_actions() {
        if !connections.execute(&open, caller, children).await? {
            return Ok(Some(open.tool));
        }
    }
    Ok(None)
}

/// Whether the step's result has more than a summary.
pub fn needs_agent(task: &Task) -> bool {
    let step = task.step();
    let has_output = step[ClaimedStep::OUTPUT].as_object().is_some_and(|fields| !fields.is_empty());
    has_output
        || step[ClaimedStep::EVIDENCE].as_array().is_some_and(|kinds| !kinds.is_empty())
        || step[ClaimedStep::NEXT].is_array()
}

/// `actions` are those of the step, after the last one is finished.
pub fn answer(task: &Task, actions: &[ListedAction]) -> StepResult {
    let mut sentences = Vec::new();
    for (state, verb) in [("done", "Made"), ("skipped", "Skipped")] {
        let mut counts = BTreeMap::<_, u32>::new();
        for action in actions.iter().filter(|action| action.view.state == state) {
            *counts.entry(&action.view.tool).or_default() += 1;
        }
        let tools: Vec<_> = counts.iter().map(|(tool, count)| format!("{tool} ({count}×)")).collect();
        sentences.extend((!tools.is_empty()).then(|| format!("{verb} {}.", tools.join(", "))));
    }
    StepResult::with_summary(match sentences.join(" ") {
        _ if task.is_test() => "This is a test run, so no action was made.".to_owned(),
        summary if summary.is_empty() => "There was no action to make.".to_owned(),
        summary => shorten(&summary, SUMMARY_CHARS),
    })
}
