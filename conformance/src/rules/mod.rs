//! All rules of the protocol, by group.
#![expect(clippy::too_many_lines, reason = "functions that list rules are tables")]

/// The frontmatter of a process, without `name` and `description`. Each step is a flow mapping of YAML.
macro_rules! process {
    (inputs: $inputs:literal; $($step:literal),+ $(,)?) => {
        concat!("inputs: { ", $inputs, " }\n", process![$($step),+])
    };
    ($($step:literal),+ $(,)?) => {
        concat!("steps:", $("\n  - { ", $step, " }"),+)
    };
}

mod check;
mod claims;
mod decisions;
mod ending;
mod escalations;
mod files;
mod handoff;
mod list;
mod organizations;
mod parallel;
mod processes;
mod requests;
mod rework;
mod runs;
mod steps;
mod submissions;
mod waits;
mod work;

pub use list::document;

use crate::rule::Rule;

pub fn all() -> Vec<Rule> {
    let groups = [
        processes::rules,
        runs::rules,
        work::rules,
        claims::rules,
        handoff::rules,
        submissions::rules,
        files::rules,
        decisions::rules,
        escalations::rules,
        rework::rules,
        waits::rules,
        ending::rules,
        requests::rules,
        organizations::rules,
        parallel::rules,
        check::rules,
    ];
    groups.into_iter().flat_map(|rules| rules()).collect()
}

const AGENT_STEP: &str = process!["id: work, agent: Do the work., next: done", "id: done, finish: finished"];

/// Two agent steps, so that the run goes on after the first.
const TWO_AGENT_STEPS: &str = process![
    "id: work, agent: Do the work., next: more",
    "id: more, agent: Do more., next: done",
    "id: done, finish: finished"
];

/// An agent step with each kind of requirement.
const ROUTES: &str = process![
    "id: work, agent: Do the work., output: { ok: boolean, note: { type: string, optional: true } }, evidence: [link], \
     next: [more, { to: done, when: Nothing is left. }]",
    "id: more, agent: Do more., next: done",
    "id: done, finish: finished"
];

/// One approval by the group of the people.
const APPROVAL: &str =
    process!["id: approve, approve: Approve the work., person: reviewer, next: done", "id: done, finish: finished"];

/// One task for the group of the people.
const TASK: &str = process![
    "id: count, task: Count the boxes., person: reviewer, output: { boxes: number }, next: done",
    "id: done, finish: finished"
];
