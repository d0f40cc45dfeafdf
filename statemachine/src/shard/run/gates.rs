//! Lets a run reach a gated step only while the approvals that its gate needs count (GATES).
//!
//! Two things enforce this. A route that leaves no way is refused when it is chosen. And whatever leads to a gated step, a step whose
//! gate is closed is blocked: nobody gets it, and a finish does not end the run. Each change of the run checks that again.

use agentprocess::json::{Object, Value};
use agentprocess::{DataPath, Process, StepIndex, Target, Work};
use quorate_proto::condition::split_path;
use quorate_proto::controls::{Gates, Need};

use super::advance::{position, reach};
use super::change::Change;
use super::data;
use super::event::{Event, Record};
use super::head::{Head, StepState};
use super::journal::Journal;
use crate::gates::{Graph, Needs, approval, following};
use crate::shard::tools;
use crate::store::Fatal;

/// The data of a run that gates read.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) process: &'a Process,
    pub(crate) head: &'a Head,
    pub(crate) journal: &'a Journal<'a>,
    /// Work that is being submitted.
    pub(crate) submitted: Option<(StepIndex, &'a Object)>,
}

impl<'a> Facts<'a> {
    pub(crate) fn of(change: &'a Change<'a>) -> Self {
        Self { process: change.process(), head: &change.head, journal: &change.journal, submitted: None }
    }

    pub(crate) fn value(self, path: &str) -> Result<Option<Value>, Fatal> {
        let Some((step, field)) = split_path(path) else { return Ok(None) };
        let path = match (step.map(|id| self.process.step_index(id)), self.submitted) {
            (None, _) => DataPath::Input(field.to_owned()),
            (Some(None), _) => return Ok(None),
            (Some(Some(step)), Some((own, output))) if step == own => return Ok(output.get(field).cloned()),
            (Some(Some(step)), _) => DataPath::Output { step, field: field.to_owned() },
        };
        data::at_path(self.head, self.journal, &path)
    }

    /// Why a need applies, with one sentence for each comparison. `None` if it does not.
    pub(crate) fn reasons(self, need: &Need) -> Result<Option<Vec<String>>, Fatal> {
        let mut reasons = Vec::new();
        for comparison in &need.condition.0 {
            let value = self.value(&comparison.path)?;
            if comparison.holds(value.as_ref()) == Some(false) {
                return Ok(None);
            }
            reasons.push(comparison.explain(value.as_ref()));
        }
        Ok(Some(reasons))
    }

    /// An approval counts until a rejection rewinds it, or a step before it is done again.
    pub(crate) fn counts(self, step: StepIndex) -> Result<bool, Fatal> {
        let Some(given) = self.head.steps[step].current else { return Ok(false) };
        let is_approved =
            |event: &Event, _| Some(matches!(event, Event::Completed { record: Record::Approved { .. }, .. }));
        if !self.journal.find(given.at, is_approved)? {
            return Ok(false);
        }
        let later = self.head.steps.iter().enumerate().filter(|(other, state)| {
            let last = state.current.as_ref().or(state.history.last());
            !self.process.steps[*other].is_parallel()
                && (state.is_open() || last.is_some_and(|last| last.order > given.order))
        });
        Ok(!following(self.process, later.map(|(other, _)| other), None).contains(&step))
    }

    fn is_met(self, need: &Need) -> Result<bool, Fatal> {
        Ok(self.reasons(need)?.is_none() || approval(self.process, need).map_or(Ok(false), |step| self.counts(step))?)
    }

    fn met(self, graph: &Graph<'_>) -> Result<Needs, Fatal> {
        let mut met = 0;
        for (bit, (_, need)) in graph.needs.iter().enumerate() {
            met |= Needs::from(self.is_met(need)?) << bit;
        }
        Ok(met)
    }

    /// The approvals that a gate lacks.
    pub(crate) fn lacking(self, needs: &[Need]) -> Result<Vec<String>, Fatal> {
        let mut lacking = Vec::new();
        for need in needs {
            if !lacking.contains(&need.approval) && !self.is_met(need)? {
                lacking.push(need.approval.clone());
            }
        }
        Ok(lacking)
    }

    /// Such as "pay needs the approval budget. Difference is 80,000, above 100."
    fn explain(self, graph: &Graph<'_>, stops: Needs) -> Result<String, Fatal> {
        let Some((step, need)) = graph.each(stops).next() else { return Ok(String::new()) };
        let rule = format!("{} needs the approval {}.", self.process.steps[step].id, need.approval);
        Ok([vec![rule], self.reasons(need)?.unwrap_or_default()].concat().join(" "))
    }
}

/// For a step that a run is about to enter: blocks it and returns `false`, or records the gate that it passes.
pub(super) fn admit(change: &mut Change, step: StepIndex) -> Result<bool, Fatal> {
    debug_assert!(
        change.head.steps[step].state.is_none_or(|state| state == StepState::Blocked || !state.is_open()),
        "a run enters a step that is open already"
    );
    let Some(needs) = change.gates()?.get(&change.process().steps[step].id) else { return Ok(true) };
    let lacking = Facts::of(change).lacking(needs)?;
    let step = position(step)?;
    if lacking.is_empty() {
        let mut rule = Object::new();
        rule.set("gate", needs.iter().map(Need::to_json).collect::<Vec<_>>());
        return change.emit(Event::RuleHeld { step, rule }).map(|()| true);
    }
    change.emit(Event::Blocked { step, lacking }).map(|()| false)
}

/// The approvals that the gate of a step lacks now.
pub(crate) fn lacking_at(change: &Change, step: StepIndex) -> Result<Vec<String>, Fatal> {
    let needs = change.gates()?.get(&change.process().steps[step].id);
    Facts::of(change).lacking(needs.map_or(&[], Vec::as_slice))
}

/// Blocks one open step whose gate has closed, or opens one whose gate is open again. Returns whether there was one.
///
/// A claim runs on, since its agent may have paid already. So does a parallel step.
pub(crate) fn enforce(change: &mut Change) -> Result<bool, Fatal> {
    let gates = change.gates()?;
    if gates.is_empty() && change.head.steps.iter().all(|step| step.state != Some(StepState::Blocked)) {
        return Ok(false);
    }
    for (index, (step, state)) in change.process().steps.iter().zip(&change.head.steps).enumerate() {
        let is_blocked = state.state == Some(StepState::Blocked);
        if !state.is_open() || state.claim.is_some() || (step.is_parallel() && !is_blocked) {
            continue;
        }
        let lacking = lacking_at(change, index)?;
        if is_blocked && lacking.is_empty() {
            reach(change, index)?;
            debug_assert_ne!(change.head.steps[index].state, Some(StepState::Blocked), "a closed gate was opened");
            return tools::after_block(change, index).map(|()| true);
        }
        if !is_blocked && !lacking.is_empty() {
            debug_assert!(
                matches!(state.state, Some(StepState::Ready | StepState::Waiting)),
                "a gate blocks a step that is {:?}",
                state.state
            );
            return change.emit(Event::Blocked { step: position(index)?, lacking }).map(|()| true);
        }
    }
    Ok(false)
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
    let is_beside = |other: &StepIndex| {
        *other != step && change.head.steps[*other].is_open() && process.steps[*other].branch.is_some()
    };
    let others: Vec<_> = (0..process.steps.len()).filter(is_beside).collect();
    let facts = Facts { submitted: Some((step, output)), ..Facts::of(change) };
    let met = facts.met(&graph)?;
    let way =
        |target| graph.entry(step, target, &others).map_or(Ok(()), |(entry, others)| graph.way(entry, &others, met));
    let Err(stops) = way(target) else { return Ok(None) };
    let mut remaining: Vec<_> = work
        .next
        .targets()
        .into_iter()
        .filter(|route| way(*route).is_ok())
        .map(|route| process.target_name(route))
        .collect();
    remaining.dedup();
    let why = facts.explain(&graph, stops)?;
    if !remaining.is_empty() {
        return Ok(Some(format!(
            "next: {} is not allowed, since {why} Choose one of {}",
            process.target_name(target),
            remaining.join(", ")
        )));
    }
    let had_way = graph.way(step, &others, Facts::of(change).met(&graph)?).is_ok();
    Ok(had_way.then(|| format!("output: no route is allowed, since {why} The run has passed that approval by. If the output is right, escalate the step or end the run")))
}

/// Whether [`check_route`] has written this issue.
pub(crate) fn is_route_issue(issue: &str) -> bool {
    issue.starts_with("output: no route is allowed")
        || (issue.starts_with("next: ") && issue.contains(" is not allowed, since "))
}

/// Why a new run could never meet its gates.
pub(crate) fn check_start(change: &Change) -> Result<Option<String>, Fatal> {
    let gates = change.gates()?;
    if gates.is_empty() {
        return Ok(None);
    }
    let graph = Graph::new(change.process(), gates).with_unknown_outputs();
    let facts = Facts::of(change);
    graph.way(0, &[], facts.met(&graph)?).err().map(|stops| facts.explain(&graph, stops)).transpose()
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
