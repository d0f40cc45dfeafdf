//! Finds the ways from all steps and for all combinations of met needs, in one pass from the finishes backwards.
//!
//! The branches of a parallel step are put one after another, so the graph has no forks. Without rejections, it has no cycles either.
//!
//! A *way* is a path to a finish on which a run passes every gate. For example, `pay` needs the approval `budget`. A run that enters
//! `pay` has a way only if that need is met. A run that enters `budget` right before it has one in any case, since approving meets it.

use agentprocess::{StepIndex, StepKind};

use super::subsets::Subsets;
use super::{Graph, Needs};

pub struct OpenRoutes<'a> {
    graph: &'a Graph<'a>,
    /// The targets of each step's routes, by step.
    next: Vec<Vec<StepIndex>>,
    /// Each step comes before the steps that it leads to.
    sorted: Vec<StepIndex>,
    /// For each step, the sets of met needs with which a run that enters it has a way.
    open: Vec<Subsets>,
}

impl<'a> OpenRoutes<'a> {
    /// For a run inside a parallel step, `current` has the open step of each branch that has not joined.
    pub fn new(graph: &'a Graph<'a>, current: &[StepIndex]) -> Self {
        let steps = &graph.process.steps;
        let next: Vec<_> = (0..steps.len()).map(|step| graph.next(step, current)).collect();
        let sorted = sort_topologically(&next);
        let mut open = vec![Subsets::none(graph.needs.len()); steps.len()];
        for &step in sorted.iter().rev() {
            let mut own = std::mem::take(&mut open[step]);
            if matches!(steps[step].kind, StepKind::Finish { .. }) {
                own.fill();
            }
            for &later in &next[step] {
                own.extend(&open[later]);
            }
            // The run has these needs after the step, whether it had them before or not.
            let meets = graph.meets_in_time(step);
            own.require(meets);
            own.ignore(meets);
            own.require(graph.gate[step]);
            open[step] = own;
        }
        Self { graph, next, sorted, open }
    }

    /// The step at which each route of a step continues, in the order of the file.
    pub fn next(&self, step: StepIndex) -> &[StepIndex] {
        &self.next[step]
    }

    /// Whether a run that enters `start` can end without breaking a gate.
    pub fn exists(&self, start: StepIndex, met: Needs) -> bool {
        self.open[start].contains(met)
    }

    /// The needs that stop a run which enters `start`. `None` if it has a way.
    pub fn stops(&self, start: StepIndex, met: Needs) -> Option<Needs> {
        if self.exists(start, met) {
            return None;
        }
        let mut reached = vec![Subsets::none(self.graph.needs.len()); self.next.len()];
        reached[start].insert(met);
        let mut stops = 0;
        for &step in &self.sorted {
            let mut own = std::mem::take(&mut reached[step]);
            stops |= own.lacking(self.graph.gate[step]);
            own.require(self.graph.gate[step]);
            let meets = self.graph.meets_in_time(step);
            own.ignore(meets);
            own.require(meets);
            for &later in &self.next[step] {
                reached[later].extend(&own);
            }
        }
        Some(stops)
    }
}

fn sort_topologically(next: &[Vec<StepIndex>]) -> Vec<StepIndex> {
    let mut incoming = vec![0_usize; next.len()];
    for &step in next.iter().flatten() {
        incoming[step] += 1;
    }
    let mut ready: Vec<_> = (0..next.len()).filter(|step| incoming[*step] == 0).collect();
    let mut sorted = Vec::new();
    while let Some(step) = ready.pop() {
        sorted.push(step);
        for &later in &next[step] {
            incoming[later] -= 1;
            if incoming[later] == 0 {
                ready.push(later);
            }
        }
    }
    sorted
}
