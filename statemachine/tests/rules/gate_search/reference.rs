//! The search and the proof of release 0.3.0, which try each combination of needs on its own. Replicas must agree with it, so keep it as it is.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use agentprocess::{Process, StepIndex, StepKind, Target};
use quorate_proto::condition::split_path;
use quorate_proto::controls::{Gates, NEEDS_MAX, Need};
use quorate_statemachine::gates::{Bypass, Needs, Proof, approval};

/// A process with its gates.
pub struct Graph<'a> {
    process: &'a Process,
    /// Each with its gated step. Gates of steps that this version lacks are left out.
    pub needs: Vec<(StepIndex, &'a Need)>,
    /// By step: what its gate needs, and what passing it meets.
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
            let producers = need.condition.0.iter().filter_map(|it| self.process.step_index(split_path(&it.path)?.0?));
            producers.for_each(|step| self.meets[step] |= 1 << bit);
        }
        self
    }

    /// The needs of a step's gate that are not among `met`.
    pub fn unmet(&self, step: StepIndex, met: Needs) -> Needs {
        self.gate[step] & !met
    }

    /// Whether a run that enters `start` can end without breaking a gate. `others` has the open steps of the other branches. If it
    /// cannot, returns the needs that stop it.
    pub fn way(&self, start: StepIndex, others: &[StepIndex], met: Needs) -> Result<(), Needs> {
        let order: Vec<_> = [start].into_iter().chain(others.iter().copied()).collect();
        let branch = |step: StepIndex| self.process.steps[step].branch;
        let started = branch(start).map(|branch| branch.parallel);
        // Each step with what was met before its parallel step, and what is met now.
        let mut pending = vec![(start, met, met)];
        let mut seen = BTreeSet::new();
        let mut stops = 0;
        while let Some((step, before, passed)) = pending.pop() {
            let before = if branch(step).is_some() { before } else { passed | self.meets[step] };
            // Branches are searched one after another, but a run may take them in any order.
            let unmet = self.unmet(step, passed & (before | !self.met_beside(step)));
            stops |= unmet;
            if unmet != 0 || !seen.insert((step, before, passed)) {
                continue;
            }
            if matches!(self.process.steps[step].kind, StepKind::Finish { .. }) {
                return Ok(());
            }
            for target in self.targets(step) {
                let next = match (target, branch(step)) {
                    (Target::Step(next), _) => Some(next),
                    (Target::Join, Some(own)) if Some(own.parallel) == started => self.after_branch(step, &order),
                    (Target::Join, Some(_)) => self.after_branch(step, self.branches(step)),
                    (Target::Join, None) => None,
                };
                pending.extend(next.map(|next| (next, before, passed | self.meets[step])));
            }
        }
        Err(stops)
    }

    /// The step at which a run continues after `from` on a route. It comes with the open steps of the remaining branches.
    pub fn entry(&self, from: StepIndex, target: Target, others: &[StepIndex]) -> Option<(StepIndex, Vec<StepIndex>)> {
        match (target, others.split_first()) {
            (Target::Step(step), _) => Some((step, others.to_vec())),
            (Target::Join, Some((first, rest))) => Some((*first, rest.to_vec())),
            (Target::Join, None) => Some((self.after_branch(from, &[from])?, Vec::new())),
        }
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
        let Some(own) = self.process.steps[step].branch.filter(|_| self.gate[step] != 0) else { return 0 };
        let is_beside =
            |other: &&agentprocess::Step| other.branch.is_some_and(|it| it.parallel == own.parallel && it != own);
        let beside = self.process.steps.iter().zip(&self.meets).filter(|(other, _)| is_beside(other));
        beside.fold(0, |all, (_, meets)| all | meets)
    }

    /// The needs of a set.
    pub fn each(&self, set: Needs) -> impl Iterator<Item = (StepIndex, &'a Need)> + '_ {
        self.needs.iter().enumerate().filter(move |(bit, _)| set & (1 << bit) != 0).map(|(_, need)| *need)
    }
}

/// These steps and all that a run can go forward to from them, without passing `without`.
pub fn following(
    process: &Process,
    starts: impl IntoIterator<Item = StepIndex>,
    without: Option<StepIndex>,
) -> BTreeSet<StepIndex> {
    let mut found = BTreeSet::new();
    let mut pending: Vec<_> = starts.into_iter().collect();
    while let Some(index) = pending.pop() {
        if Some(index) == without || !found.insert(index) {
            continue;
        }
        let step = &process.steps[index];
        let mut targets = step.next_targets();
        if let StepKind::Parallel { branches, .. } = &step.kind {
            targets = branches.iter().copied().map(Target::Step).collect();
        } else if let StepKind::WaitFor { on_timeout, .. } = step.kind {
            targets.push(on_timeout);
        }
        let joined = || process.steps[step.branch?.parallel].next_targets().first()?.step();
        pending.extend(targets.into_iter().filter_map(|target| target.step().or_else(joined)));
    }
    found
}

/// A step that a run enters, and what it has met before.
type State = (StepIndex, Needs);

pub fn prove(process: &Process, gates: &Gates) -> Proof {
    let graph = Graph::new(process, gates);
    // What is met from the start if only the conditions that pass this test hold.
    let void = |holds: &dyn Fn(&Need) -> bool| {
        let bits = graph.needs.iter().enumerate().filter(|(_, (_, need))| !need.condition.0.is_empty() && !holds(need));
        bits.fold(0, |all: Needs, (bit, _)| all | 1 << bit)
    };
    let mut cases = BTreeSet::from([void(&|_| false)]);
    cases.extend(graph.needs.iter().map(|(_, one)| void(&|need| need.condition == one.condition)));
    let mut routes = BTreeMap::new();
    for void in cases.into_iter().rev() {
        if let Some(bypass) = play(&graph, void, &mut routes) {
            return Proof { stuck: Some(bypass), dead_routes: Vec::new() };
        }
    }
    let dead = routes.into_iter().filter(|(_, is_accepted)| !is_accepted);
    Proof { stuck: None, dead_routes: dead.map(|((step, route), _)| (step, graph.targets(step)[route])).collect() }
}

/// Plays all runs, the shortest first. Adds to `routes` whether each was ever accepted.
fn play(graph: &Graph<'_>, void: Needs, routes: &mut BTreeMap<(StepIndex, usize), bool>) -> Option<Bypass> {
    let mut before: BTreeMap<State, Option<State>> = BTreeMap::from([((0, void), None)]);
    let mut pending = VecDeque::from([(0, void)]);
    while let Some((step, met)) = pending.pop_front() {
        if let Some((_, need)) = graph.each(graph.unmet(step, void | (met & !graph.met_beside(step)))).next() {
            let mut path: Vec<_> =
                std::iter::successors(Some((step, met)), |state| before[state]).map(|(step, _)| step).collect();
            path.reverse();
            return Some(Bypass { need: need.clone(), path });
        }
        let passed = met | graph.meets[step];
        let later: Vec<_> = graph
            .branches(step)
            .iter()
            .copied()
            .skip_while(|entry| graph.process.steps[*entry].branch != graph.process.steps[step].branch)
            .skip(1)
            .collect();
        let entries: Vec<_> =
            graph.targets(step).into_iter().filter_map(|target| graph.entry(step, target, &later)).collect();
        let mut next: Vec<State> = entries.iter().map(|(entry, _)| (*entry, passed)).collect();
        if graph.process.steps[step].work().is_some_and(|work| !work.next.routes().is_empty()) {
            let leaves_way: Vec<_> =
                entries.iter().map(|(entry, others)| graph.way(*entry, others, passed).is_ok()).collect();
            for (route, is_accepted) in leaves_way.iter().enumerate() {
                *routes.entry((step, route)).or_default() |= *is_accepted;
            }
            // Without any way, the search goes on to the gate.
            if leaves_way.contains(&true) {
                next = next
                    .into_iter()
                    .zip(leaves_way)
                    .filter(|(_, is_accepted)| *is_accepted)
                    .map(|(state, _)| state)
                    .collect();
            }
        }
        if let StepKind::Approve { on_reject: Some(target), .. } = graph.process.steps[step].kind {
            let redone =
                following(graph.process, [target], None).into_iter().fold(0, |all, step| all | graph.meets[step]);
            next.push((target, void | (met & !redone)));
        }
        for state in next {
            before.entry(state).or_insert_with(|| {
                pending.push_back(state);
                Some((step, met))
            });
        }
    }
    None
}

/// The routes that lead around an approval that no gate needs: the step that chooses, the route, and the approval.
pub fn unchecked_routes(process: &Process, gates: &Gates) -> Vec<(StepIndex, StepIndex, StepIndex)> {
    let needed: BTreeSet<_> = gates.values().flatten().filter_map(|need| approval(process, need)).collect();
    // Two finishes with the same outcome are the same result.
    let results = |steps: BTreeSet<StepIndex>| -> BTreeSet<_> {
        let result = |step: StepIndex| match &process.steps[step].kind {
            StepKind::Finish { outcome } => (true, outcome),
            StepKind::Agent(_)
            | StepKind::Task { .. }
            | StepKind::Approve { .. }
            | StepKind::Wait { .. }
            | StepKind::WaitUntil { .. }
            | StepKind::WaitFor { .. }
            | StepKind::Parallel { .. } => (false, &process.steps[step].id),
        };
        steps.into_iter().map(result).collect()
    };
    let mut found = Vec::new();
    for (chooser, step) in process.steps.iter().enumerate() {
        let routes: Vec<_> =
            step.work().into_iter().flat_map(|work| work.next.routes()).filter_map(|route| route.to.step()).collect();
        let is_unchecked = |step: &&StepIndex| {
            matches!(process.steps[**step].kind, StepKind::Approve { .. }) && !needed.contains(*step)
        };
        for approval in routes.iter().filter(is_unchecked) {
            let approved = results(following(process, [*approval], None));
            let is_around =
                |route: &&StepIndex| !results(following(process, [**route], Some(*approval))).is_disjoint(&approved);
            found.extend(routes.iter().find(is_around).map(|route| (chooser, *route, *approval)));
        }
    }
    found
}
