//! Step 2: gives each node a column and a row.
//!
//! The lane of a node is that of its performer. A wait or an end lies in the lane of the step before it. Branches of one parallel
//! step that use the same lane get columns of their own in it.
//!
//! In order of depth, each node goes one row below its lowest predecessor, and then further down until its cell is free. An end
//! goes first where a step leads nowhere else. A bar takes all cells from the first to the last column of its branches, and only
//! the steps of these branches lie between two bars. On a narrow map, the branches lie below each other, and an end lies either
//! directly below a step that leads to it, or at the bottom.

use std::collections::BTreeSet;

use super::graph::{Graph, NodeIndex, NodeKind};
use crate::model::{Assignee, Branch, Step, StepIndex, StepKind};

/// Who completes the steps of a lane.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Performer<'a> {
    /// All, on a narrow map. The server, if no step has a performer.
    Any,
    Agent,
    Person(&'a Assignee),
}

pub(super) struct Lane<'a> {
    pub performer: Performer<'a>,
    pub first_column: usize,
}

#[derive(Clone, Default)]
pub(super) struct Place {
    lane: usize,
    pub column: usize,
    pub row: usize,
    /// The first and the last column. They differ only for bars.
    pub span: (usize, usize),
}

pub(super) struct Grid<'a> {
    pub lanes: Vec<Lane<'a>>,
    pub columns: usize,
    pub rows: usize,
    /// The place of each node.
    pub places: Vec<Place>,
    /// Cells with a node, as column and row.
    taken: BTreeSet<(usize, usize)>,
}

impl<'a> Grid<'a> {
    pub(super) fn new(graph: &Graph<'a>, narrow: bool) -> Self {
        let before = graph.predecessors();
        let order = placing_order(graph, &before, narrow);
        let performers = if narrow { vec![Performer::Any] } else { performers(graph) };
        let mut places = vec![Place::default(); graph.nodes.len()];
        for &node in &order {
            let own =
                graph.step(node).and_then(performer).and_then(|own| performers.iter().position(|each| *each == own));
            places[node].lane =
                own.unwrap_or_else(|| before[node].first().map_or(0, |&previous| places[previous].lane));
        }
        let mut grid = Self { lanes: Vec::new(), columns: 0, rows: 0, places, taken: BTreeSet::new() };
        grid.set_columns(graph, performers, narrow);
        grid.set_rows(graph, &before, &order);
        grid
    }

    pub(super) fn is_taken(&self, column: usize, row: usize) -> bool {
        self.taken.contains(&(column, row))
    }

    fn set_columns(&mut self, graph: &Graph<'a>, performers: Vec<Performer<'a>>, narrow: bool) {
        // The branches in each lane, by lane.
        let mut branches: Vec<Vec<Branch>> = vec![Vec::new(); performers.len()];
        if !narrow {
            for (branch, node) in all_branches(graph) {
                let inside = &mut branches[self.places[node].lane];
                if !inside.contains(&branch) {
                    inside.push(branch);
                }
            }
        }
        let number = |lane: usize, branch: Branch| {
            branches[lane]
                .iter()
                .filter(|each| each.parallel == branch.parallel)
                .position(|each| *each == branch)
                .unwrap_or(0)
        };
        for (lane, performer) in performers.into_iter().enumerate() {
            self.lanes.push(Lane { performer, first_column: self.columns });
            self.columns += 1 + branches[lane].iter().map(|branch| number(lane, *branch)).max().unwrap_or(0);
        }
        for (node, place) in self.places.iter_mut().enumerate() {
            let branch = graph.process.steps.get(node).and_then(|step| step.branch);
            place.column = self.lanes[place.lane].first_column + branch.map_or(0, |branch| number(place.lane, branch));
            place.span = (place.column, place.column);
        }
        for (bar, node) in graph.nodes.iter().enumerate().filter(|(_, node)| node.is_bar()) {
            let inside = all_branches(graph).filter(|(branch, _)| branch.parallel == node.step);
            let columns: BTreeSet<usize> = inside.map(|(_, step)| self.places[step].column).collect();
            if let (Some(first), Some(last)) = (columns.first(), columns.last()) {
                self.places[bar].span = (*first, *last);
            }
        }
    }

    fn set_rows(&mut self, graph: &Graph<'_>, before: &[Vec<NodeIndex>], order: &[NodeIndex]) {
        // Cells between the bars of a parallel step.
        let mut kept = BTreeSet::new();
        for &node in order {
            let (first, last) = self.places[node].span;
            let cells = |row: usize| (first..=last).map(move |column| (column, row));
            let mut row = before[node].iter().map(|&previous| self.places[previous].row).max().unwrap_or(0) + 1;
            if graph.nodes[node].kind == NodeKind::Fork {
                // The bar lies below all that is there, so that nothing else lies between the bars.
                let lowest = self
                    .taken
                    .iter()
                    .filter(|(column, _)| (first..=last).contains(column))
                    .map(|(_, row)| row + 1)
                    .max();
                row = row.max(lowest.unwrap_or(0));
            }
            while cells(row).any(|cell| self.taken.contains(&cell) || kept.contains(&cell)) {
                row += 1;
            }
            if graph.nodes[node].kind == NodeKind::Join {
                let fork = self.places[graph.nodes[node].step].row;
                kept.extend((fork..row).flat_map(cells));
            }
            self.taken.extend(cells(row));
            self.places[node].row = row;
            self.rows = self.rows.max(row + 1);
        }
        // A run starts above the first step.
        if let Some(start) = graph.nodes.iter().position(|node| node.kind == NodeKind::Start) {
            let column = self.places.first().map_or(0, |first| first.column);
            self.places[start] = Place { lane: 0, column, row: 0, span: (column, column) };
        }
    }
}

/// Each step of a branch, in the order of the branches.
fn all_branches(graph: &Graph<'_>) -> impl Iterator<Item = (Branch, NodeIndex)> {
    let steps = graph.process.steps.iter().enumerate();
    let mut inside: Vec<_> = steps.filter_map(|(index, step)| Some((step.branch?, index))).collect();
    inside.sort_by_key(|(branch, _)| (branch.parallel, branch_number(graph, *branch)));
    inside.into_iter()
}

/// The position of a branch in the list of its parallel step.
fn branch_number(graph: &Graph<'_>, branch: Branch) -> usize {
    let step = graph.process.steps.get(branch.parallel).map(|step| &step.kind);
    let Some(StepKind::Parallel { branches, .. }) = step else { return 0 };
    branches.iter().position(|entry| *entry == branch.entry).unwrap_or(0)
}

fn performer(step: &Step) -> Option<Performer<'_>> {
    let is_agent = matches!(step.kind, StepKind::Agent(_));
    if is_agent { Some(Performer::Agent) } else { step.person().map(Performer::Person) }
}

/// The performers in the order of the lanes: agents first.
fn performers<'a>(graph: &Graph<'a>) -> Vec<Performer<'a>> {
    let mut performers = Vec::new();
    for performer in graph.process.steps.iter().filter_map(performer) {
        if !performers.contains(&performer) {
            performers.push(performer);
        }
    }
    performers.sort_by_key(|performer| *performer != Performer::Agent);
    if performers.is_empty() {
        performers.push(Performer::Any);
    }
    performers
}

/// All nodes but the start, so that predecessors come first and a parallel step and its branches stay together.
fn placing_order(graph: &Graph<'_>, before: &[Vec<NodeIndex>], narrow: bool) -> Vec<NodeIndex> {
    let depths = depths(before);
    let mut successors = vec![0; graph.nodes.len()];
    for edge in graph.edges.iter().filter(|edge| !edge.back) {
        successors[edge.from] += 1;
    }
    let key = |node: &NodeIndex| {
        let Some(step) = graph.step(*node) else { return (None, None, 0, 0, false) };
        let kind = graph.nodes[*node].kind;
        let parallel: Option<StepIndex> = if kind == NodeKind::Step {
            step.branch.map(|branch| branch.parallel)
        } else {
            Some(graph.nodes[*node].step)
        };
        let branch = match (kind, step.branch) {
            (NodeKind::Join, _) => usize::MAX,
            (_, Some(branch)) if narrow => 1 + branch_number(graph, branch),
            _ => 0,
        };
        let is_end = graph.is_finish(*node) && before[*node].iter().all(|&each| successors[each] == 1);
        (depths.get(parallel.unwrap_or(*node)).copied(), parallel, branch, depths[*node], !is_end)
    };
    let mut order: Vec<_> = (0..graph.nodes.len()).filter(|&node| graph.nodes[node].kind != NodeKind::Start).collect();
    order.sort_by_cached_key(key);
    if narrow { with_stray_ends_last(graph, before, order) } else { order }
}

/// In a single column, an end reads as the result of the step above it. So an end that this step does not lead to moves to the bottom.
fn with_stray_ends_last(graph: &Graph<'_>, before: &[Vec<NodeIndex>], order: Vec<NodeIndex>) -> Vec<NodeIndex> {
    let (mut column, mut strays) = (Vec::new(), Vec::new());
    for node in order {
        let is_stray = graph.is_finish(node) && column.last().is_some_and(|above| !before[node].contains(above));
        if is_stray { strays.push(node) } else { column.push(node) }
    }
    column.extend(strays);
    column
}

/// The length of the longest way to each node.
fn depths(before: &[Vec<NodeIndex>]) -> Vec<usize> {
    let mut depths = vec![1; before.len()];
    // Each round gets at least one more node right. A valid process has no cycle, but the search must end in any case.
    for _ in 0..before.len() {
        let mut changed = false;
        for (node, previous) in before.iter().enumerate() {
            let depth = 1 + previous.iter().map(|&each| depths[each]).max().unwrap_or(0);
            changed |= std::mem::replace(&mut depths[node], depth) != depth;
        }
        if !changed {
            break;
        }
    }
    depths
}
