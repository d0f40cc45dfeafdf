//! The order of the steps of a workflow, a body or a branch.

use std::collections::{BTreeMap, BTreeSet};

use super::kinds::Kind;
use super::place::Place;
use crate::issues::{Issues, child_path};

pub(super) struct Graph<'a> {
    steps: &'a [(&'a str, Place<'a>)],
    indexes: BTreeMap<&'a str, usize>,
    /// For each step, the steps that depend on it.
    dependents: Vec<Vec<usize>>,
}

/// A step that sets a variable.
struct Write<'a> {
    step: usize,
    variable: &'a str,
    overwrites: bool,
    /// The step and all that come after it.
    later: Vec<bool>,
    /// The switches that lead to it.
    switches: BTreeSet<usize>,
}

impl<'a> Graph<'a> {
    /// Reports unknown ids and cycles.
    pub fn checked(steps: &'a [(&'a str, Place<'a>)], issues: &mut Issues) -> Self {
        let indexes = steps.iter().enumerate().map(|(index, (id, _))| (*id, index)).collect();
        let mut graph = Self { steps, indexes, dependents: vec![Vec::new(); steps.len()] };
        for (index, (_, step)) in steps.iter().enumerate() {
            for (id, path) in dependencies(step) {
                if let Some(earlier) = graph.find(id, &path, issues) {
                    graph.dependents[earlier].push(index);
                }
            }
            if let Some(id) = step.text("on_error").and_then(|text| text.strip_prefix("goto:")) {
                graph.find(id.trim(), &child_path(&step.path, "on_error"), issues);
            }
        }
        graph.check_cycles(issues);
        graph
    }

    fn find(&self, id: &str, path: &str, issues: &mut Issues) -> Option<usize> {
        let found = self.indexes.get(id).copied();
        if found.is_none() {
            issues.add_unknown(
                path,
                format!("no step at this level has the id {id}"),
                id,
                self.indexes.keys().copied(),
            );
        }
        found
    }

    /// A depth-first search without recursion, since a body may have thousands of steps.
    fn check_cycles(&self, issues: &mut Issues) {
        let mut edges: Vec<_> = self.dependents.iter().map(|dependents| dependents.iter()).collect();
        let mut is_open = vec![false; self.steps.len()];
        for first in 0..self.steps.len() {
            let mut stack = vec![first];
            while let Some(&step) = stack.last() {
                is_open[step] = true;
                match edges[step].next() {
                    Some(&next) if is_open[next] => {
                        let message = format!("{} makes a cycle; to repeat steps, use iterate", self.steps[step].0);
                        issues.add(child_path(&self.steps[next].1.path, "depends_on"), message);
                    }
                    Some(&next) => stack.push(next),
                    None => {
                        is_open[step] = false;
                        stack.pop();
                    }
                }
            }
        }
    }

    /// For the top level, whose steps are at `path`.
    pub fn check_start_to_finish(&self, path: &str, issues: &mut Issues) {
        let (mut edges, mut starts, mut roots) = (self.dependents.clone(), Vec::new(), Vec::new());
        for (index, (_, step)) in self.steps.iter().enumerate() {
            if let Some(id) = step.text("on_timeout") {
                edges[index].extend(self.find(id, &child_path(&step.path, "on_timeout"), issues));
            }
            match (Kind::of(step).map(|kind| kind.is_start), dependencies(step).is_empty()) {
                (Some(true), true) => starts.push(index),
                (Some(true), false) => {
                    issues.add(child_path(&step.path, "depends_on"), "not allowed on a start");
                    starts.push(index);
                }
                (Some(false), true) => roots.push(index),
                _ => {}
            }
        }
        if starts.is_empty() {
            issues.add(path, "a start is needed, such as a step of kind manual");
        }
        let only_hands_over = !starts.is_empty() && starts.iter().all(|start| self.steps[*start].1.has("into"));
        if !only_hands_over && !self.steps.iter().any(|(_, step)| step.text("kind") == Some("finish")) {
            issues.add(path, "a step of kind finish is needed");
        }
        // Each other step that cannot be reached follows one of these, a cycle or an unknown id.
        let reached = reachable(&edges, starts);
        for root in roots.into_iter().filter(|root| !reached[*root]) {
            issues.add(&self.steps[root].1.path, "no start leads to this step; add depends_on");
        }
    }

    /// For the top level. Reports writes that contradict `state`, or whose result depends on timing.
    pub fn check_variables(&self, state: Option<&Place>, issues: &mut Issues) {
        let after_switch = |(_, step): &(&str, Place)| {
            let targets =
                switch_targets(step).into_iter().filter_map(|target| self.indexes.get(target.value.as_str()?).copied());
            reachable(&self.dependents, targets.collect())
        };
        let after_switches: Vec<_> = self.steps.iter().map(after_switch).collect();
        let mut writes: Vec<Write> = Vec::new();
        for (index, (id, step)) in self.steps.iter().enumerate() {
            if !matches!(step.text("kind"), Some("assign" | "transform")) {
                continue;
            }
            let (variable, mode) = (step.text("writes").unwrap_or(id), step.text("mode").unwrap_or("overwrite"));
            if let Some(reducer) = state.and_then(|state| state.get(variable)?.text("reducer")) {
                if reducer != mode {
                    issues.add(
                        child_path(&step.path, "mode"),
                        format!("expected {reducer}, the reducer of state.{variable}"),
                    );
                }
                continue;
            }
            let write = Write {
                step: index,
                variable,
                overwrites: mode == "overwrite",
                later: reachable(&self.dependents, vec![index]),
                switches: (0..self.steps.len()).filter(|switch| after_switches[*switch][index]).collect(),
            };
            if let Some(other) = writes.iter().find(|other| write.races_with(other)) {
                let other = self.steps[other.step].0;
                issues.add(
                    &step.path,
                    format!(
                        "races with {other} for the variable {variable}; add depends_on, or declare a reducer in state"
                    ),
                );
            }
            writes.push(write);
        }
    }
}

impl Write<'_> {
    fn races_with(&self, other: &Self) -> bool {
        self.variable == other.variable
            && (self.overwrites || other.overwrites)
            && !self.later[other.step]
            && !other.later[self.step]
            && self.switches.is_disjoint(&other.switches)
    }
}

/// The ids in `depends_on`, with their paths.
fn dependencies<'a>(step: &Place<'a>) -> Vec<(&'a str, String)> {
    let Some(list) = step.get("depends_on") else { return Vec::new() };
    let items = if list.value.as_str().is_some() { vec![list] } else { list.items() };
    items.into_iter().filter_map(|item| Some((item.value.as_str()?, item.path))).collect()
}

/// Returns the targets of a switch step. Empty for other steps.
pub(super) fn switch_targets<'a>(step: &Place<'a>) -> Vec<Place<'a>> {
    step.members_of("cases").into_iter().map(|(_, target)| target).chain(step.get("default")).collect()
}

fn reachable(edges: &[Vec<usize>], mut open: Vec<usize>) -> Vec<bool> {
    let mut reached = vec![false; edges.len()];
    while let Some(step) = open.pop() {
        if !std::mem::replace(&mut reached[step], true) {
            open.extend(&edges[step]);
        }
    }
    reached
}
