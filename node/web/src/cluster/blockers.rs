//! The page shows each blocker once. The status also has their sentences among its problems.

use quorate_model::admin::{BlockerStatus, ClusterStatus};

/// The separator between the reasons of a node.
const SEPARATOR: &str = "; ";

pub(super) fn remove_repeats(status: &mut ClusterStatus) {
    let ClusterStatus { nodes, blockers, problems, .. } = status;
    for node in nodes {
        let Some(all) = node.reason.take() else { continue };
        let rest = blockers.iter().fold(all.clone(), without);
        for problem in problems.iter_mut().filter(|_| !rest.is_empty()) {
            *problem = problem.replace(&all, &rest);
        }
        node.reason = Some(rest).filter(|rest| !rest.is_empty());
    }
    let is_repeat = |problem: &String| blockers.iter().any(|blocker| without(problem.clone(), blocker) != *problem);
    problems.retain(|problem| !is_repeat(problem));
}

fn without(text: String, blocker: &BlockerStatus) -> String {
    let Some((before, after)) = split(&text, blocker) else { return text };
    let parts = [before.trim_end_matches(SEPARATOR), after.trim_start_matches(SEPARATOR)];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(SEPARATOR)
}

/// The text before and after the blocker's sentences. Each node has its own error in their middle.
fn split<'a>(text: &'a str, blocker: &BlockerStatus) -> Option<(&'a str, &'a str)> {
    if let (None, Some(problem)) = (&blocker.store, &blocker.error) {
        return text.split_once(problem);
    }
    let (before, rest) = text.split_once(&blocker.cause)?;
    Some((before, rest.split_once(&blocker.command)?.1))
}
