//! Proves that no run of a version is led into a gate that it cannot pass.
//!
//! The proof plays all runs. Agents and people choose only routes that leave a way, since the server refuses the others. But nobody
//! chooses a time-out or a rejection, so it follows all of those. It does this once for each condition, and assumes that only this one
//! holds: tiers such as "up to 100" and "above 100" never hold together.

use std::collections::BTreeSet;

use agentprocess::{Process, StepIndex, StepKind, Target};
use quorate_proto::controls::{Gates, Need};

use super::subsets::Subsets;
use super::{Graph, Needs, OpenRoutes, following};

/// A path to a gated step without an approval that it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bypass {
    pub need: Need,
    /// The steps from the first step to the gated one.
    pub path: Vec<StepIndex>,
}

#[derive(Debug, Default)]
pub struct Proof {
    /// A run can get stuck on this path.
    pub stuck: Option<Bypass>,
    /// Routes that the server would always refuse, each with its step.
    pub dead_routes: Vec<(StepIndex, Target)>,
}

/// A step that a run enters.
#[derive(Clone, Copy)]
struct State {
    step: StepIndex,
    met: Needs,
    /// The position of the state before it.
    previous: usize,
}

/// What the proof knows about a step.
struct Node {
    met_beside: Needs,
    /// Where a rejection leads, and which needs it takes back.
    rejection: Option<(StepIndex, Needs)>,
    is_reached: bool,
    /// Whether each route was ever accepted. Empty if nobody chooses.
    accepted: Vec<bool>,
}

impl Node {
    fn new(graph: &Graph<'_>, index: StepIndex) -> Self {
        let step = &graph.process.steps[index];
        let on_reject = if let StepKind::Approve { on_reject, .. } = step.kind { on_reject } else { None };
        let redone =
            |target| following(graph.process, [target], None).into_iter().fold(0, |all, it| all | graph.meets[it]);
        Self {
            met_beside: graph.met_beside(index),
            rejection: on_reject.map(|target| (target, redone(target))),
            is_reached: false,
            accepted: vec![false; step.work().map_or(0, |work| work.next.routes().len())],
        }
    }
}

/// Check the limits of [`super::cost`] first.
pub fn prove(process: &Process, gates: &Gates) -> Proof {
    let graph = Graph::new(process, gates);
    // What is met from the start if only the conditions that pass this test hold.
    let void = |holds: &dyn Fn(&Need) -> bool| {
        let bits = graph.needs.iter().enumerate().filter(|(_, (_, need))| !need.condition.0.is_empty() && !holds(need));
        bits.fold(0, |all: Needs, (bit, _)| all | 1 << bit)
    };
    let mut cases = BTreeSet::from([void(&|_| false)]);
    cases.extend(graph.needs.iter().map(|(_, one)| void(&|need| need.condition == one.condition)));
    let ways = OpenRoutes::new(&graph, &[]);
    let mut nodes: Vec<_> = (0..process.steps.len()).map(|step| Node::new(&graph, step)).collect();
    for void in cases.into_iter().rev() {
        if let Some(bypass) = play(&graph, &ways, void, &mut nodes) {
            return Proof { stuck: Some(bypass), dead_routes: Vec::new() };
        }
    }
    let mut dead_routes = Vec::new();
    for (step, node) in nodes.iter().enumerate().filter(|(_, node)| node.is_reached) {
        let routes = graph.targets(step).into_iter().zip(&node.accepted);
        dead_routes.extend(routes.filter(|(_, is_accepted)| !**is_accepted).map(|(target, _)| (step, target)));
    }
    Proof { stuck: None, dead_routes }
}

/// Plays all runs, the shortest first.
fn play(graph: &Graph<'_>, ways: &OpenRoutes<'_>, void: Needs, nodes: &mut [Node]) -> Option<Bypass> {
    let mut seen = vec![Subsets::none(graph.needs.len()); nodes.len()];
    seen[0].insert(void);
    let mut states = vec![State { step: 0, met: void, previous: 0 }];
    let mut position = 0;
    while let Some(&State { step, met, .. }) = states.get(position) {
        let node = &mut nodes[step];
        node.is_reached = true;
        let unmet = graph.gate[step] & !(void | (met & !node.met_beside));
        if let Some((_, need)) = graph.needs.get(unmet.trailing_zeros() as usize) {
            let positions = std::iter::successors(Some(position), |at| (*at > 0).then(|| states[*at].previous));
            let mut path: Vec<_> = positions.map(|at| states[at].step).collect();
            path.reverse();
            return Some(Bypass { need: (*need).clone(), path });
        }
        let mut enter = |step: StepIndex, met: Needs| {
            if !seen[step].contains(met) {
                seen[step].insert(met);
                states.push(State { step, met, previous: position });
            }
        };
        let passed = met | graph.meets[step];
        let mut has_chosen = false;
        for (&next, is_accepted) in ways.next(step).iter().zip(&mut node.accepted) {
            if ways.exists(next, passed) {
                *is_accepted = true;
                has_chosen = true;
                enter(next, passed);
            }
        }
        // Without a choice, or without any way, the search goes on to the gate.
        if !has_chosen {
            for &next in ways.next(step) {
                enter(next, passed);
            }
        }
        if let Some((target, redone)) = node.rejection {
            enter(target, void | (met & !redone));
        }
        position += 1;
    }
    None
}
