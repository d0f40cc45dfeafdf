//! Searches the graph of a process for ways that meet its gates (GATES). It knows no run: shards pass in what one has met so far.
//!
//! For example, `match` leads to `release`, either directly or through `budget`, and `release` leads to `pay`. The gate of `pay` needs
//! both approvals. From `budget`, a way exists. From `release`, none does, unless the need for `budget` is met already.
//!
//! A **way** is a path from a step to a finish on which each gate is open. It follows `next` and `on_timeout`, and all approvals on it are given. A rejection is never a way.

pub mod cost;
mod proof;
mod subsets;
mod unchecked;
mod ways;

use std::collections::BTreeSet;

use agentprocess::{Branch, Process, StepIndex, StepKind, Target};
use quorate_proto::controls::{Gates, NEEDS_MAX, Need};

pub use proof::{Bypass, Proof, prove};
pub use unchecked::unchecked_routes;
pub use ways::OpenRoutes;

/// A set of needs, with one bit for each in the order of [`Graph::needs`].
pub type Needs = u16;

/// A process with its gates.
pub struct Graph<'a> {
    process: &'a Process,
    /// Each with its gated step. Gates of steps that this version lacks are left out.
    pub needs: Vec<(StepIndex, &'a Need)>,
    /// What each step's gate needs, by step. `meets` has the needs that passing the step meets.
    gate: Vec<Needs>,
    meets: Vec<Needs>,
}

impl<'a> Graph<'a> {
    pub fn new(process: &'a Process, gates: &'a Gates) -> Self {
        let known = gates.iter().filter_map(|(id, needs)| Some((process.step_index(id)?, needs)));
        let needs = known.flat_map(|(step, needs)| needs.iter().map(move |need| (step, need)));
        let needs: Vec<_> = needs.take(NEEDS_MAX).collect();
        let mut gate = vec![0; process.steps.len()];
        let mut meets = gate.clone();
        for (bit, (step, need)) in needs.iter().enumerate() {
            gate[*step] |= 1 << bit;
            if let Some(approval) = approval(process, need) {
                meets[approval] |= 1 << bit;
            }
        }
        Self { process, needs, gate, meets }
    }

    /// A step that produces a value of a condition may make its need void. That is judged when the step is done.
    #[must_use]
    pub fn with_unknown_outputs(mut self) -> Self {
        for (bit, (_, need)) in self.needs.iter().enumerate() {
            let producers = need.condition.0.iter().filter_map(|it| self.process.step_index(it.source()?));
            producers.for_each(|step| self.meets[step] |= 1 << bit);
        }
        self
    }

    /// Where each route of a step leads. A join leads to the next branch: see [`OpenRoutes::new`] for `current`.
    fn next(&self, step: StepIndex, current: &[StepIndex]) -> Vec<StepIndex> {
        let is_current = current.first().is_some_and(|first| self.parallel(*first) == self.parallel(step));
        let joined = self.after_branch(step, if is_current { current } else { self.branches(step) });
        self.targets(step).into_iter().filter_map(|target| target.step().or(joined)).collect()
    }

    fn parallel(&self, step: StepIndex) -> Option<StepIndex> {
        Some(self.process.steps[step].branch?.parallel)
    }

    /// What a step meets for later gates. A run may take branches in any order, so if another branch than that of the gate can meet a
    /// need, it must be met before the parallel step.
    fn meets_in_time(&self, step: StepIndex) -> Needs {
        let gated = self.each(self.meets[step]).map(|(gated, _)| gated);
        let near = gated.filter(|gated| self.parallel(*gated) == self.parallel(step));
        near.fold(self.meets[step], |meets, gated| meets & !(self.gate[gated] & self.met_beside(gated)))
    }

    /// A parallel step leads to its first branch.
    fn targets(&self, step: StepIndex) -> Vec<Target> {
        match &self.process.steps[step].kind {
            StepKind::Parallel { branches, .. } => {
                branches.first().map(|first| Target::Step(*first)).into_iter().collect()
            }
            StepKind::WaitFor { next, on_timeout, .. } => vec![*next, *on_timeout],
            StepKind::Agent(_)
            | StepKind::Task { .. }
            | StepKind::Approve { .. }
            | StepKind::Wait { .. }
            | StepKind::WaitUntil { .. }
            | StepKind::Finish { .. } => self.process.steps[step].next_targets(),
        }
    }

    /// The first steps of all branches beside that of a step, and of its own.
    fn branches(&self, step: StepIndex) -> &'a [StepIndex] {
        let parallel = self.process.steps[step].branch.map(|branch| &self.process.steps[branch.parallel].kind);
        if let Some(StepKind::Parallel { branches, .. }) = parallel { branches } else { &[] }
    }

    /// What follows the branch of a step: the next one of `order`, which has a step of each, or else the step after the join.
    fn after_branch(&self, step: StepIndex, order: &[StepIndex]) -> Option<StepIndex> {
        let own = self.process.steps[step].branch?;
        let later = order.iter().skip_while(|other| self.process.steps[**other].branch != Some(own)).nth(1);
        later.copied().or_else(|| self.process.steps[own.parallel].next_targets().first()?.step())
    }

    /// What the steps of the other branches meet.
    fn met_beside(&self, step: StepIndex) -> Needs {
        steps_beside(self.process, step).fold(0, |all, other| all | self.meets[other])
    }

    /// The needs of a set.
    pub fn each(&self, set: Needs) -> impl Iterator<Item = (StepIndex, &'a Need)> + '_ {
        self.needs.iter().enumerate().filter(move |(bit, _)| set & (1 << bit) != 0).map(|(_, need)| *need)
    }
}

/// Finds the approval step of a need. `None` if this version has none: then only its condition can meet the need.
pub fn approval(process: &Process, need: &Need) -> Option<StepIndex> {
    need.ids()
        .filter_map(|id| process.step_index(id))
        .find(|step| matches!(process.steps[*step].kind, StepKind::Approve { .. }))
}

/// Returns these steps and all that a run can go forward to from them, without passing `without`.
pub fn following(
    process: &Process,
    starts: impl IntoIterator<Item = StepIndex>,
    without: Option<StepIndex>,
) -> BTreeSet<StepIndex> {
    let found = reachable(process.steps.len(), starts, without, |step| successors(process, step));
    (0..found.len()).filter(|step| found[*step]).collect()
}

/// Whether a run of an older version can avoid one of these steps of the latest: it lacks the step, or has a route around it.
pub fn avoids_any<'a>(steps: impl IntoIterator<Item = &'a str>, latest: &Process, older: &Process) -> bool {
    steps.into_iter().any(|id| {
        let Some(step) = latest.step_index(id) else { return false };
        let Some(former) = older.step_index(id) else { return true };
        let free = following(latest, [0], Some(step));
        let reached = following(older, [0], Some(former)).into_iter();
        reached.filter_map(|step| latest.step_index(&older.steps[step].id)).any(|step| !free.contains(&step))
    })
}

/// Returns for each of `count` steps whether `edges` lead to it from one of `starts`, without passing `without`.
fn reachable<E: AsRef<[StepIndex]>>(
    count: usize,
    starts: impl IntoIterator<Item = StepIndex>,
    without: Option<StepIndex>,
    edges: impl Fn(StepIndex) -> E,
) -> Vec<bool> {
    let mut found = vec![false; count];
    let mut pending: Vec<_> = starts.into_iter().collect();
    while let Some(step) = pending.pop() {
        if Some(step) != without && !found[step] {
            found[step] = true;
            pending.extend_from_slice(edges(step).as_ref());
        }
    }
    found
}

/// The steps that a run can enter directly after this one, except by a rejection.
fn successors(process: &Process, index: StepIndex) -> Vec<StepIndex> {
    let step = &process.steps[index];
    if let StepKind::Parallel { branches, .. } = &step.kind {
        return branches.clone();
    }
    let mut targets = step.next_targets();
    if let StepKind::WaitFor { on_timeout, .. } = step.kind {
        targets.push(on_timeout);
    }
    let joined = || process.steps[step.branch?.parallel].next_targets().first()?.step();
    targets.into_iter().filter_map(|target| target.step().or_else(joined)).collect()
}

/// The steps in the other branches of the same parallel step.
fn steps_beside(process: &Process, step: StepIndex) -> impl Iterator<Item = StepIndex> {
    process.steps[step].branch.into_iter().flat_map(move |own| {
        let is_beside = move |other: Branch| other.parallel == own.parallel && other != own;
        (0..process.steps.len()).filter(move |other| process.steps[*other].branch.is_some_and(is_beside))
    })
}
