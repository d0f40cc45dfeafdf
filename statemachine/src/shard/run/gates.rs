//! Lets a run reach a gated step only while the approvals that its gate needs count (GATES).
//!
//! Two things enforce this. A route that leaves no way is refused when it is chosen. And whatever leads to a gated step, a step whose
//! gate is closed is blocked: nobody gets it, and a finish does not end the run. Each change of the run checks that again.

use agentprocess::json::{Object, Value};
use agentprocess::{DataPath, Fields, Process, StepIndex, Target, Work};
use quorate_proto::codec;
use quorate_proto::condition::{Comparison, Relation, split_path};
use quorate_proto::controls::{Gates, Need};
use quorate_proto::views::HeldRule;
use quorate_views::Fields as _;
use serde::de::DeserializeOwned;

use super::advance::position;
use super::change::{Change, WriteBatch};
use super::data;
use super::event::{Event, Record};
use super::head::{Head, StepState};
use super::journal::Journal;
use crate::gates::{Graph, Needs, OpenRoutes, approval, cost, following};
use crate::replay;
use crate::shard::actions::judge;
use crate::shard::actions::plan::Plan;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// The data of a run that gates read.
#[derive(Clone, Copy)]
pub(crate) struct Facts<'a> {
    pub(crate) process: &'a Process,
    pub(crate) head: &'a Head,
    pub(crate) journal: &'a Journal<'a>,
    /// Work that is being submitted.
    pub(crate) submitted: Option<(StepIndex, &'a Object)>,
    /// The rows that the present change has written so far.
    written: Option<&'a WriteBatch>,
}

impl<'a> Facts<'a> {
    pub(crate) fn of(change: &'a Change<'a>) -> Self {
        Self { written: Some(&change.rows), ..Self::stored(change.process(), &change.head, &change.journal) }
    }

    pub(crate) fn stored(process: &'a Process, head: &'a Head, journal: &'a Journal<'a>) -> Self {
        Self { process, head, journal, submitted: None, written: None }
    }

    pub(crate) fn with_work(self, step: StepIndex, output: &'a Object) -> Self {
        Self { submitted: Some((step, output)), ..self }
    }

    pub(crate) fn store(self) -> &'a dyn Read {
        self.journal.store
    }

    pub(crate) fn written(self, key: &Key) -> Option<&'a [u8]> {
        self.written?.get(key)
    }

    pub(crate) fn row<T: DeserializeOwned>(self, key: &Key) -> Result<Option<T>, Fatal> {
        match self.written(key) {
            Some(bytes) => Ok(Some(codec::decode(bytes)?)),
            None => read::row(self.store(), key),
        }
    }

    /// Whether the step has a current record, or is being submitted.
    pub(crate) fn is_done(self, step: StepIndex) -> bool {
        self.head.steps[step].current.is_some() || self.submitted.is_some_and(|(own, _)| own == step)
    }

    pub(crate) fn value(self, path: &str) -> Result<Option<Value>, Fatal> {
        self.with_value(path, |value| value.map(Value::to_owned))
    }

    fn with_value<T>(self, path: &str, read: impl FnOnce(Option<&Value>) -> T) -> Result<T, Fatal> {
        let Some((step, field)) = split_path(path) else { return Ok(read(None)) };
        let path = match (step.map(|id| self.process.step_index(id)), self.submitted) {
            (None, _) => DataPath::Input(field.to_owned()),
            (Some(None), _) => return Ok(read(None)),
            (Some(Some(step)), Some((own, output))) if step == own => return Ok(read(output.get(field))),
            (Some(Some(step)), _) => DataPath::Output { step, field: field.to_owned() },
        };
        data::with_value(self.head, self.journal, &path, read)
    }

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
        if let Some(made_in) = judge::judged_step(self, need) {
            return judge::needs_approval(self, made_in, &need.approval);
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
        if let Some(made_in) = judge::judged_step(self, need) {
            return judge::explain(self, made_in, &need.approval);
        }
        let reasons = need.condition.0.iter().map(|comparison| self.judge(comparison, Comparison::explain));
        self.applies(need)?.then(|| reasons.collect()).transpose()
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
    let current: Vec<_> = [step].into_iter().chain((0..process.steps.len()).filter(is_beside)).collect();
    let ways = OpenRoutes::new(&graph, &current);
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
