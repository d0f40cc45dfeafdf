//! Lets a run reach a gated step only while the approvals that its gate needs count (GATES).
//!
//! Two things enforce this. A route that leaves no way is refused when it is chosen. And whatever leads to a gated step, a step whose
//! gate is closed is blocked: nobody gets it, and a finish does not end the run. Each change of the run checks that again.

use agentprocess::json::{Object, Value};
use agentprocess::{Fields, StepIndex, Target, Work};
use quorate_proto::condition::{Comparison, Relation, split_path};
use quorate_proto::controls::{Gates, Need};
use quorate_proto::views::HeldRule;
use quorate_views::Fields as _;

use super::change::Change;
use super::event::Event;
use super::facts::Facts;
use super::head::{StepState, position};
use crate::gates::{Graph, Needs, OpenRoutes, approval, cost};
use crate::replay;
use crate::shard::effects::judge;
use crate::shard::effects::plan::Plan;
use crate::store::Fatal;

impl Facts<'_> {
    fn judge<T>(self, comparison: &Comparison, how: fn(&Comparison, Option<&Value>) -> T) -> Result<T, Fatal> {
        self.with_value(&comparison.path, |value| how(comparison, value.filter(|it| cost::can_judge(comparison, it))))
    }

    /// Whether somebody could give this value. Otherwise `exists` would open a gate for a run that skips the step, or has an older version.
    fn was_asked_for(self, path: &str) -> bool {
        let Some((step, name)) = split_path(path) else { return false };
        let has_field = |fields: &Fields| fields.declared.iter().any(|field| field.name == name);
        let Some(id) = step else { return has_field(&self.process.inputs) };
        self.process.step_index(id).is_some_and(|step| {
            self.is_done(step) && self.process.steps[step].work().is_none_or(|work| has_field(&work.output))
        })
    }

    fn applies(self, need: &Need) -> Result<bool, Fatal> {
        if let Some(executed_in) = judge::judged_step(self, need) {
            return judge::needs_approval(self, executed_in, &need.approval);
        }
        for comparison in &need.condition.0 {
            let is_known = comparison.relation != Relation::Exists || self.was_asked_for(&comparison.path);
            if is_known && self.judge(comparison, Comparison::holds)? == Some(false) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Why a need applies, with one sentence for each comparison. `None` if it does not.
    pub(crate) fn reasons(self, need: &Need) -> Result<Option<Vec<String>>, Fatal> {
        if let Some(executed_in) = judge::judged_step(self, need) {
            return judge::explain(self, executed_in, &need.approval);
        }
        let reasons = need.condition.0.iter().map(|comparison| self.judge(comparison, Comparison::explain));
        self.applies(need)?.then(|| reasons.collect()).transpose()
    }

    fn is_met(self, need: &Need) -> Result<bool, Fatal> {
        Ok(!self.applies(need)? || approval(self.process, need).map_or(Ok(false), |step| self.counts(step))?)
    }

    fn met(self, graph: &Graph<'_>) -> Result<Needs, Fatal> {
        let mut met = 0;
        for (bit, (_, need)) in graph.needs.iter().enumerate() {
            met |= Needs::from(self.is_met(need)?) << bit;
        }
        Ok(met)
    }

    pub(crate) fn lacking(self, needs: &[Need]) -> Result<Vec<String>, Fatal> {
        let mut lacking = Vec::new();
        for need in needs {
            if !lacking.contains(&need.approval) && !self.is_met(need)? {
                lacking.push(need.approval.clone());
            }
        }
        Ok(lacking)
    }

    /// Explains why a gate is closed, such as "pay needs the approval budget. Difference is 80,000, above 100."
    fn explain(self, graph: &Graph<'_>, stops: Needs) -> Result<String, Fatal> {
        let Some((step, need)) = graph.each(stops).next() else { return Ok(String::new()) };
        let rule = format!("{} needs the approval {}.", self.process.steps[step].id, need.approval);
        Ok([vec![rule], self.reasons(need)?.unwrap_or_default()].concat().join(" "))
    }
}

/// Checks the gate of a step that a run is about to enter. Blocks the step and returns `false`, or records that the gate was passed.
pub(super) fn admit(change: &mut Change, step: StepIndex) -> Result<bool, Fatal> {
    debug_assert!(
        change.head.steps[step].state.is_none_or(|state| state == StepState::Blocked || !state.is_open()),
        "a run enters a step that is open already"
    );
    let Some(needs) = change.gates()?.get(&change.process().steps[step].id) else { return Ok(true) };
    let lacking = Facts::of(change).lacking(needs)?;
    let step = position(step)?;
    if lacking.is_empty() {
        let gate = Some(needs.iter().map(Need::to_json).collect());
        let rule = HeldRule { gate, ..HeldRule::default() }.into_object();
        return change.emit(Event::RuleHeld { step, rule }).map(|()| true);
    }
    change.emit(Event::Blocked { step, lacking }).map(|()| false)
}

/// The approvals that the gate of a step lacks now.
pub(crate) fn lacking_at(change: &Change, step: StepIndex) -> Result<Vec<String>, Fatal> {
    let needs = change.gates()?.get(&change.process().steps[step].id);
    Facts::of(change).lacking(needs.map_or(&[], Vec::as_slice))
}

/// An open step, and the open steps of the branches beside it.
fn current_steps(facts: Facts<'_>, step: StepIndex) -> Vec<StepIndex> {
    let Facts { process, head, .. } = facts;
    let is_beside =
        |other: &StepIndex| *other != step && head.steps[*other].is_open() && process.steps[*other].branch.is_some();
    [step].into_iter().chain((0..process.steps.len()).filter(is_beside)).collect()
}

/// The routes of an open step that leave a way through the gates, if the step were completed now without output.
pub(crate) fn allowed_routes(facts: Facts<'_>, gates: &Gates, step: StepIndex) -> Result<Vec<Target>, Fatal> {
    let Some(work) = facts.process.steps[step].work() else { return Ok(Vec::new()) };
    let graph = Graph::new(facts.process, gates).with_unknown_outputs();
    let ways = OpenRoutes::new(&graph, &current_steps(facts, step));
    let met = facts.with_work(step, &Object::new()).met(&graph)?;
    let routes = work.next.targets().into_iter().zip(ways.next(step));
    Ok(routes.filter(|(_, entry)| ways.exists(**entry, met)).map(|(route, _)| route).collect())
}

/// The issue of submitted work whose route leaves no way. There is none if the run had no way before: it is blocked at its gate.
pub(crate) fn check_route(
    change: &Change,
    (step, work): (StepIndex, &Work),
    output: &Object,
    target: Target,
) -> Result<Option<String>, Fatal> {
    let gates = change.gates()?;
    if gates.is_empty() {
        return Ok(None);
    }
    let process = change.process();
    let graph = Graph::new(process, gates).with_unknown_outputs();
    let ways = OpenRoutes::new(&graph, &current_steps(Facts::of(change), step));
    let facts = Facts::of(change).with_work(step, output);
    let met = facts.met(&graph)?;
    let routes = || work.next.targets().into_iter().zip(ways.next(step));
    let chosen = routes().find(|(route, _)| *route == target);
    let Some(stops) = chosen.and_then(|(_, entry)| ways.stops(*entry, met)) else { return Ok(None) };
    let mut remaining: Vec<_> =
        routes().filter(|(_, entry)| ways.exists(**entry, met)).map(|(route, _)| process.target_name(route)).collect();
    remaining.dedup();
    let why = facts.explain(&graph, stops)?;
    if !remaining.is_empty() {
        return Ok(Some(format!(
            "next: {} is not allowed, since {why} Choose one of {}",
            process.target_name(target),
            remaining.join(", ")
        )));
    }
    let had_way = ways.exists(step, Facts::of(change).met(&graph)?);
    Ok(had_way.then(|| format!("output: no route is allowed, since {why} The run has passed that approval by. If the output is right, escalate the step or end the run")))
}

/// Why a new run could never meet its gates.
pub(crate) fn check_start(change: &Change) -> Result<Option<String>, Fatal> {
    let gates = change.gates()?;
    if gates.is_empty() {
        return Ok(None);
    }
    let graph = Graph::new(change.process(), gates).with_unknown_outputs();
    let facts = Facts::of(change);
    OpenRoutes::new(&graph, &[]).stops(0, facts.met(&graph)?).map(|stops| facts.explain(&graph, stops)).transpose()
}

/// Why the conditions of gates ask for an approval in this run.
pub(crate) fn why_needed(facts: Facts<'_>, gates: &Gates, approval: &str) -> Result<Vec<String>, Fatal> {
    let mut all = Vec::new();
    for need in gates.values().flatten().filter(|need| need.ids().any(|id| id == approval)) {
        for reason in facts.reasons(need)?.unwrap_or_default() {
            if !all.contains(&reason) {
                all.push(reason);
            }
        }
    }
    Ok(all)
}

/// An entry that changes up to `runs_max` runs counts this one so many times, so that costly gates do not block the shard.
pub(crate) fn weight(change: &Change, runs_max: usize) -> Result<usize, Fatal> {
    let gates = change.gates()?;
    if gates.is_empty() || !replay::GATE_COSTS.applies(change.store)? {
        return Ok(1);
    }
    let of_actions = Plan::of(Facts::of(change))?.weight(runs_max);
    Ok(1 + of_actions + cost::units(change.process(), gates) * runs_max / cost::UNITS_MAX)
}
