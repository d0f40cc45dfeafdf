//! Step 1: turns the steps into nodes and edges.

use std::collections::BTreeMap;

use super::Titles;
use super::text::{duration, titled};
use crate::model::{Next, Process, Step, StepIndex, StepKind, Target};

/// Maximum number of steps in a map. Nobody could read a larger one, and drawing takes time.
const STEPS_MAX: usize = 300;
const EDGES_MAX: usize = 1000;

/// Index of a node in [`Graph::nodes`]. For a step, it equals the index of the step.
pub(super) type NodeIndex = usize;
/// Index of an edge in [`Graph::edges`].
pub(super) type EdgeIndex = usize;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeKind {
    /// The dot where a run starts.
    Start,
    Step,
    /// The bar where the branches of a parallel step start.
    Fork,
    /// The bar where the branches of a parallel step join.
    Join,
}

pub(super) struct Node {
    pub kind: NodeKind,
    /// The first step for `Start`, and the parallel step for `Join`.
    pub step: StepIndex,
}

impl Node {
    pub(super) fn is_bar(&self) -> bool {
        matches!(self.kind, NodeKind::Fork | NodeKind::Join)
    }
}

pub(super) struct Edge {
    pub from: NodeIndex,
    pub to: NodeIndex,
    /// When a run goes this way. Empty if there is no other.
    pub label: String,
    /// A person sends a run this way by a rejection.
    pub rejected: bool,
    /// The target leads to this edge again.
    pub back: bool,
}

pub(super) struct Graph<'a> {
    pub process: &'a Process,
    pub titles: Titles,
    pub nodes: Vec<Node>,
    pub edges: Vec<Edge>,
}

impl<'a> Graph<'a> {
    /// Returns `None` if the process is too large for a map.
    pub(super) fn new(process: &'a Process, titles: &Titles) -> Option<Self> {
        let steps = &process.steps;
        if steps.len() > STEPS_MAX {
            return None;
        }
        let kind = |step: &Step| if step.is_parallel() { NodeKind::Fork } else { NodeKind::Step };
        let mut nodes: Vec<Node> =
            steps.iter().enumerate().map(|(i, step)| Node { kind: kind(step), step: i }).collect();
        let mut joins = BTreeMap::new();
        for (step, _) in steps.iter().enumerate().filter(|(_, step)| step.is_parallel()) {
            joins.insert(step, nodes.len());
            nodes.push(Node { kind: NodeKind::Join, step });
        }
        let mut edges = EdgeList { process, titles, joins, edges: Vec::new() };
        if !steps.is_empty() {
            edges.add(nodes.len(), Target::Step(0), "");
        }
        nodes.push(Node { kind: NodeKind::Start, step: 0 });
        for (index, step) in steps.iter().enumerate() {
            edges.add_step(index, step);
            if edges.edges.len() > EDGES_MAX {
                return None;
            }
        }
        let mut graph = Self { process, titles: titles.clone(), nodes, edges: edges.edges };
        graph.find_back_edges();
        Some(graph)
    }

    pub(super) fn is_finish(&self, node: NodeIndex) -> bool {
        self.step(node).is_some_and(|step| matches!(step.kind, StepKind::Finish { .. }))
    }

    pub(super) fn step(&self, node: NodeIndex) -> Option<&'a Step> {
        self.process.steps.get(self.nodes[node].step)
    }

    /// The nodes from which an edge leads on to each node, by node. A join has all steps of its branches.
    pub(super) fn predecessors(&self) -> Vec<Vec<NodeIndex>> {
        let mut before = vec![Vec::new(); self.nodes.len()];
        for edge in self.edges.iter().filter(|edge| !edge.back && self.nodes[edge.from].kind != NodeKind::Start) {
            before[edge.to].push(edge.from);
        }
        for (join, node) in self.nodes.iter().enumerate().filter(|(_, node)| node.kind == NodeKind::Join) {
            let is_inside = |step: &Step| step.branch.is_some_and(|branch| branch.parallel == node.step);
            let steps = self.process.steps.iter().enumerate();
            before[join].extend(steps.filter(|(_, step)| is_inside(step)).map(|(index, _)| index));
        }
        before
    }

    /// A rejection leads back if its target leads to the approval again.
    fn find_back_edges(&mut self) {
        let mut after = vec![Vec::new(); self.nodes.len()];
        for edge in self.edges.iter().filter(|edge| !edge.rejected) {
            after[edge.from].push(edge.to);
        }
        for edge in self.edges.iter_mut().filter(|edge| edge.rejected) {
            edge.back = leads_to(&after, edge.to, edge.from);
            if !edge.back {
                after[edge.from].push(edge.to);
            }
        }
    }
}

fn leads_to(after: &[Vec<NodeIndex>], from: NodeIndex, to: NodeIndex) -> bool {
    let mut seen = vec![false; after.len()];
    let mut pending = vec![from];
    while let Some(node) = pending.pop() {
        if !std::mem::replace(&mut seen[node], true) {
            pending.extend(&after[node]);
        }
    }
    seen[to]
}

struct EdgeList<'a> {
    process: &'a Process,
    titles: &'a Titles,
    /// The node of the join of each parallel step.
    joins: BTreeMap<StepIndex, NodeIndex>,
    edges: Vec<Edge>,
}

impl EdgeList<'_> {
    fn add(&mut self, from: NodeIndex, to: Target, label: impl Into<String>) {
        self.add_edge(from, to, label.into(), false);
    }

    fn add_edge(&mut self, from: NodeIndex, to: Target, label: String, rejected: bool) {
        let steps = &self.process.steps;
        let to = match to {
            Target::Step(step) => (step < steps.len()).then_some(step),
            Target::Join => {
                let branch = steps.get(from).and_then(|step| step.branch);
                branch.and_then(|branch| self.joins.get(&branch.parallel).copied())
            }
        };
        if let Some(to) = to {
            self.edges.push(Edge { from, to, label, rejected, back: false });
        }
    }

    fn add_step(&mut self, from: StepIndex, step: &Step) {
        match &step.kind {
            StepKind::Agent(work) | StepKind::Task { work, .. } => match &work.next {
                Next::One(next) => self.add(from, *next, ""),
                Next::Choice(routes) => {
                    for route in routes {
                        let label = route.when.clone().unwrap_or_else(|| self.name(route.to));
                        self.add(from, route.to, label);
                    }
                }
            },
            StepKind::Approve { next, on_reject, .. } => {
                if let Some(to) = on_reject {
                    self.add_edge(from, Target::Step(*to), "Rejected".to_owned(), true);
                }
                self.add(from, *next, "Approved");
            }
            StepKind::WaitFor { timeout: Some(timeout), next, on_timeout, .. } if on_timeout != next => {
                self.add(from, *on_timeout, format!("No event in {}", duration(*timeout)));
                self.add(from, *next, "The event comes");
            }
            StepKind::Wait { next, .. } | StepKind::WaitUntil { next, .. } | StepKind::WaitFor { next, .. } => {
                self.add(from, *next, "");
            }
            StepKind::Parallel { branches, next } => {
                for entry in branches {
                    self.add(from, Target::Step(*entry), "");
                }
                if let Some(join) = self.joins.get(&from) {
                    self.add(*join, Target::Step(*next), "");
                }
            }
            StepKind::Finish { .. } => {}
        }
    }

    fn name(&self, target: Target) -> String {
        match target {
            Target::Step(step) => {
                self.process.steps.get(step).map_or_else(String::new, |step| titled(&self.titles.steps, &step.id))
            }
            Target::Join => "This branch is done".to_owned(),
        }
    }
}
