//! The section `gates` (GATES), and the proof that the process can meet them.

use agentprocess::json::Value;
use agentprocess::map::Notes;
use agentprocess::{Process, StepIndex, StepKind, ValueSchema};
use quorate_proto::condition::split_need_path;
use quorate_proto::condition::split_path;
use quorate_proto::controls::{Controls, Gates, NEEDS_MAX, Need};
use quorate_proto::titles::Titles;
use quorate_proto::tools::BoundAction;
use quorate_statemachine::gates::cost::{self, STEPS_MAX};
use quorate_statemachine::gates::{self, Bypass, prove};

use super::actions::sentences::{correction, short_reasons, threshold};
use super::condition::clause;
use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::{all_steps, approvals};
use super::write::section;
use crate::view::instruction::in_utc;
use crate::view::shown::{AnyFormat, FormatWithTitles};

/// One warning for each route around an approval that no gate needs.
pub fn unchecked_routes(process: &Process, gates: &Gates) -> Vec<String> {
    let id = |step: StepIndex| &process.steps[step].id;
    let routes = if process.steps.len() > STEPS_MAX { Vec::new() } else { gates::unchecked_routes(process, gates) };
    let sentence = |(chooser, route, approval)| {
        format!(
            "{} can choose {} and so leave out the approval {}; no rule checks that. To enforce when it is needed, add a gate to the bindings",
            id(chooser),
            id(route),
            id(approval)
        )
    };
    routes.into_iter().map(sentence).collect()
}

/// The lines that the map shows on gated steps.
pub fn map_notes(controls: &Controls, titles: &Titles) -> Notes {
    let conditions = |step: &str, need: &Need| -> Vec<String> {
        if !depends_on_calls(need) {
            let label = |path: &str| titles.field(split_path(path).map_or(path, |(_, field)| field));
            return need
                .condition
                .0
                .iter()
                .map(|part| format!("if {} {}", label(&part.path), part.predicate()))
                .collect();
        }
        let format = FormatWithTitles(&in_utc, titles);
        let rules = controls.tools.actions().filter(|it| it.executed_in == step);
        let reasons = rules.flat_map(|BoundAction { tool, action, .. }| match action.tier(&need.approval) {
            Some(tier) if tier.has_threshold() => short_reasons(action, tier, &format),
            Some(_) => vec![format!("it calls {tool}")],
            None => Vec::new(),
        });
        reasons.enumerate().map(|(index, text)| format!("{} {text}", if index == 0 { "if" } else { "or" })).collect()
    };
    let lines = |step: &str, need: &Need| {
        [vec![format!("Needs {}", titles.step(&need.approval))], conditions(step, need)].concat()
    };
    let gates = controls.all_gates();
    gates
        .iter()
        .map(|(step, needs)| (step.clone(), needs.iter().flat_map(|need| lines(step, need)).collect()))
        .collect()
}

fn depends_on_calls(need: &Need) -> bool {
    need.condition.0.iter().any(|part| split_need_path(&part.path).is_some())
}

/// Says when an approval is needed, and what its approver can correct.
/// Everybody reads these sentences, so they have only the conditions that [`map_notes`] shows.
pub fn approval_sentences(controls: &Controls, approval: &str, format: AnyFormat<'_>) -> Vec<String> {
    let rules = || controls.tools.actions().filter_map(|bound| Some((bound.action.tier(approval)?, bound)));
    let line = |step: &str, need: &Need| {
        if !depends_on_calls(need) {
            return sentence(step, need, format);
        }
        let reasons: Vec<_> = rules()
            .filter(|(_, bound)| bound.executed_in == step)
            .map(|(tier, bound)| {
                threshold(bound.action, tier, format).unwrap_or_else(|| format!("it calls {}", bound.tool))
            })
            .collect();
        let titles = format.titles();
        format!("{} needs {} if {}.", titles.step(step), titles.step(approval), reasons.join(", or if "))
    };
    let gates = controls.all_gates();
    let needs = gates.iter().flat_map(|(step, needs)| needs.iter().map(move |need| (step, need)));
    let own = needs.filter(|(_, need)| need.ids().any(|id| id == approval));
    let mut lines: Vec<_> = own.map(|(step, need)| line(step, need)).collect();
    lines.extend(rules().filter_map(|(_, bound)| correction(bound.action)));
    lines.dedup();
    lines
}

impl<'a> Reader<'a> {
    pub(super) fn gates(&mut self, node: &Node<'_>) -> Gates {
        let mut gates = Gates::new();
        for (step, entry) in self.entries(node, NEEDS_MAX) {
            for new in self.successors(&entry, "step", step, all_steps).into_iter().filter(|new| !node.has(new)) {
                self.issue(
                    &node.get(new),
                    format!("missing; this step may replace {step}, so give it a gate, or [] for none"),
                );
            }
            let needs = self.items(&entry, NEEDS_MAX).iter().filter_map(|item| self.need(item)).collect();
            gates.insert(step.to_owned(), needs);
        }
        let process = self.context.process;
        for step in self.context.present.bindings.rules.controls.gates.keys().filter(|step| !node.has(step)) {
            self.warn_of_older_runs(node, step, all_steps);
        }
        for old in self.context.present.bindings.rules.controls.gates.values().flatten() {
            let id = old.approval.as_str();
            if !gates.is_empty()
                && process.step_index(id).is_none()
                && !gates.values().flatten().flat_map(Need::ids).any(|own| own == id)
            {
                self.warn(node, format!("if you have renamed {id}, add formerly: [{id}] to its need; otherwise the gate blocks older runs"));
            }
        }
        if gates.values().flatten().count() > NEEDS_MAX {
            self.issue(node, format!("all gates together have at most {NEEDS_MAX} needs; remove some"));
        } else if !gates.is_empty() && process.steps.len() > STEPS_MAX {
            self.issue(node, format!("a process with gates has at most {STEPS_MAX} steps; split it"));
        } else if !gates.is_empty() && !self.has_issues() {
            self.prove(node, &gates);
        }
        gates
    }

    fn prove(&mut self, node: &Node<'_>, gates: &Gates) {
        let process = self.context.process;
        let id = |step: &StepIndex| process.steps[*step].id.as_str();
        if let Some(excess) = cost::excess(process, gates) {
            // An earlier release may have published it. Its owners must still be able to change its other bindings.
            let present = &self.context.present.bindings.rules.controls.gates;
            let is_kept = |step: &String, need| present.get(step).is_some_and(|needs| needs.contains(need));
            let is_published = !self.context.needs_roles
                && gates.iter().all(|(step, needs)| needs.iter().all(|need| is_kept(step, need)));
            return if is_published { self.warn(node, excess) } else { self.issue(node, excess) };
        }
        let proof = prove(process, gates);
        if let Some(Bypass { need, path }) = &proof.stuck {
            let when =
                if need.condition.0.is_empty() { String::new() } else { format!(" although {}", need.condition) };
            let steps: Vec<_> = path.iter().map(id).collect();
            self.issue(
                &node.get(steps.last().copied().unwrap_or_default()),
                format!(
                    "a run can get here without {}{when}: {}; lead that path through the approval",
                    need.approval,
                    steps.join(" → ")
                ),
            );
        }
        for (step, target) in &proof.dead_routes {
            let message = format!(
                "the route {} → {} leads around an approval that is always needed, so no run can take it; {DEAD_ROUTE_REPAIR}",
                id(step),
                process.target_name(*target)
            );
            // Only a new version can lose the route.
            if self.context.needs_roles { self.issue(node, message) } else { self.warn(node, message) }
        }
    }

    fn need(&mut self, node: &Node<'_>) -> Option<Need> {
        if !self.has_only(node, &["needs", "formerly", "if"]) {
            return None;
        }
        let place = self.required(node, "needs", "the id of an approval");
        let approval = self.text(&place)?;
        self.successors(&place, "approval", &approval, approvals);
        let formerly = Vec::from_iter(self.set(&node.get("formerly"), NEEDS_MAX, Self::text));
        for id in &formerly {
            self.successors(&node.get("formerly"), "approval", id, approvals);
        }
        Some(Need { approval, formerly, condition: self.condition(&node.get("if"), Self::compared_field) })
    }

    pub(super) fn compared_field(&mut self, node: &Node<'_>, path: &str) -> Option<&'a ValueSchema> {
        let process = self.context.process;
        let source = split_path(path).and_then(|(step, _)| process.steps.get(process.step_index(step?)?));
        if let Some(step) = source.filter(|step| matches!(step.kind, StepKind::Agent(_))) {
            self.warn(
                node,
                format!(
                    "{path} rests only on the word of the agent that does {}; prefer an input, or a value from a person",
                    step.id
                ),
            );
        }
        self.field(node, path)
    }

    /// Checks a path into run data. An event declares no fields, and older versions may have others, so those have no schema.
    pub(super) fn field(&mut self, node: &Node<'_>, path: &str) -> Option<&'a ValueSchema> {
        let Some((step, name)) = split_path(path) else {
            self.issue(node, "must be inputs.FIELD or steps.STEP.output.FIELD");
            return None;
        };
        let Some(id) = step else { return self.input(node, name) };
        self.successors(node, "step", id, all_steps);
        let process = self.context.process;
        let step = &process.steps[process.step_index(id)?];
        let declared = step.work().map_or(&[][..], |work| &work.output.declared);
        let found = declared.iter().find(|field| field.name == name);
        if found.is_none() && !matches!(step.kind, StepKind::WaitFor { .. }) {
            let names: Vec<_> = declared.iter().map(|field| field.name.as_str()).collect();
            self.unknown(node, &format!("the step {id} has no output"), name, &names);
        }
        found.map(|field| &field.schema)
    }
}

pub(super) fn write(gates: &Gates) -> Value {
    section(gates, |needs| needs.iter().map(Need::to_json).collect::<Vec<_>>().into())
}

/// Describes a gate, such as “Payment needs Budget approval if Amount is above €100.00.”
pub fn sentence(step: &str, need: &Need, format: AnyFormat<'_>) -> String {
    let titles = format.titles();
    format!("{} needs {}{}.", titles.step(step), titles.step(&need.approval), clause(&need.condition, format))
}

pub(super) fn restrict(own: &mut Gates, limit: &Gates, weaker: &mut Weakenings) {
    for (step, needs) in limit {
        // Even a gate without needs refuses the older versions that lack its step.
        weaker.report(needs.is_empty() && !own.contains_key(step), &format!("gates.{step}: the gate is removed"));
        let gate = own.entry(step.clone()).or_default();
        for need in needs {
            let is_lost = !gate.iter().any(|own| implies(own, need));
            let how = "is removed, has another condition, or also accepts a former approval";
            weaker.report(is_lost, &format!("gates.{step}: the need for {} {how}", need.approval));
            gate.extend(is_lost.then(|| need.clone()));
        }
    }
    if own.values().flatten().count() > NEEDS_MAX {
        own.clone_from(limit);
    }
}

/// Whether each run that meets the first need also meets the other. Fewer comparisons make a need apply more often.
fn implies(Need { approval, formerly, condition }: &Need, other: &Need) -> bool {
    *approval == other.approval
        && formerly.iter().all(|id| other.formerly.contains(id))
        && condition.0.iter().all(|part| other.condition.0.contains(part))
}

const DEAD_ROUTE_REPAIR: &str = "remove the route, or give the gate an if";

/// Whether a warning about bindings is an error once they are published with a new version.
pub fn refuses_new_version(warning: &str) -> bool {
    warning.ends_with(DEAD_ROUTE_REPAIR)
}
