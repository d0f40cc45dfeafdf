//! Finds rules in `tools` and `gates` that allow more, or less, than they seem to. The section `actions` has none of these gaps.
//!
//! They are only warnings, since stored bindings must stay valid.

use std::collections::BTreeMap;

use agentprocess::{FieldType, Process};
use quorate_proto::condition::split_path;
use quorate_proto::controls::{Controls, Need};
use quorate_proto::tools::ToolRule;
use quorate_statemachine::gates::following;

use super::actions::can_avoid;
use super::reader::{Node, Reader};

impl Reader<'_> {
    pub(super) fn warn_of_tools(&mut self, section: &Node<'_>, controls: &Controls) {
        let process = self.context.process;
        for (step, tools) in &controls.tools.steps {
            let needs = controls.gates.get(step).map_or(&[][..], Vec::as_slice);
            let others = steps_of_the_same_run(process, controls, step);
            let dead_ends = approvals_with_a_way_around(process, controls, step);
            for (tool, rule) in tools.iter().filter(|(_, rule)| rule.action().is_none()) {
                let warnings = [
                    dead_end(step, rule, needs, &dead_ends),
                    no_count(rule, needs),
                    other_amount(process, rule, needs),
                    paid_twice(tool, rule, &others),
                    nested_name(rule),
                ];
                for warning in warnings.into_iter().flatten() {
                    self.warn(&section.get(step).get(tool), warning);
                }
            }
        }
    }
}

type Tools = BTreeMap<String, ToolRule>;

/// The other steps with tools that can follow this one, or that are in a later branch beside it.
fn steps_of_the_same_run<'a>(process: &Process, controls: &'a Controls, step: &str) -> Vec<(&'a String, &'a Tools)> {
    let Some(own) = process.step_index(step) else { return Vec::new() };
    let later = following(process, [own], None);
    let is_beside = |other: usize| {
        let branches = process.steps[own].branch.zip(process.steps[other].branch);
        branches.is_some_and(|(own, other)| own.parallel == other.parallel && own.entry < other.entry)
    };
    let fits = |other| other != own && (later.contains(&other) || is_beside(other));
    controls.tools.steps.iter().filter(|(id, _)| process.step_index(id).is_some_and(fits)).collect()
}

/// Returns the approvals that the step's tools name, but that a run can bypass.
fn approvals_with_a_way_around<'a>(process: &Process, controls: &'a Controls, step: &str) -> Vec<&'a String> {
    let rules = controls.tools.steps.get(step).into_iter().flat_map(Tools::values);
    let mut named: Vec<_> = rules.flat_map(|rule| &rule.approved.approvals).collect();
    named.sort();
    named.dedup();
    named.retain(|approval| {
        let is_always_needed = |need: &Need| need.approval == **approval && need.condition.0.is_empty();
        let steps = process.step_index(approval).zip(process.step_index(step));
        !controls.gates.values().flatten().any(is_always_needed)
            && steps.is_some_and(|(approval, step)| can_avoid(process, approval, 0, step))
    });
    named
}

fn dead_end(step: &str, rule: &ToolRule, needs: &[Need], avoidable: &[&String]) -> Option<String> {
    let has_threshold = |approval: &String| needs.iter().any(|need| need.approval == *approval);
    let mut approvals = rule.approved.approvals.iter().filter(|approval| avoidable.contains(approval));
    let approval = approvals.find(|approval| rule.effect.required || has_threshold(approval))?;
    Some(format!(
        "a run can get to {step} without {approval}, and can then never execute this call; to need the approval only above an amount, \
         move the tool to actions, with amount and approvals"
    ))
}

fn no_count(rule: &ToolRule, needs: &[Need]) -> Option<String> {
    let need = needs.first().filter(|_| rule.calls.is_none() && (rule.has_limits() || rule.writes == Some(true)))?;
    Some(format!(
        "the step can execute this call any number of times, whatever {} has seen; add calls, or move the tool to actions",
        need.approval
    ))
}

fn other_amount(process: &Process, rule: &ToolRule, needs: &[Need]) -> Option<String> {
    let bound = || rule.approved.values.iter();
    let (argument, path) = bound().find(|(_, path)| is_number(process, path))?;
    let unnamed = needs.iter().filter(|need| !rule.approved.approvals.contains(&need.approval));
    let thresholds: Vec<_> =
        unnamed.flat_map(|need| &need.condition.0).filter(|it| it.relation.needs_numbers()).collect();
    let is_compared = thresholds.iter().any(|part| bound().any(|(_, path)| *path == part.path));
    let compared = &thresholds.first().filter(|_| !is_compared)?.path;
    Some(format!(
        "the gate compares {compared}, but {argument} is {path}, which can be larger; move the tool to actions, whose approvals \
         judge the argument itself"
    ))
}

fn is_number(process: &Process, path: &str) -> bool {
    let Some((step, name)) = split_path(path) else { return false };
    let output = |id| Some(&process.steps[process.step_index(id)?].work()?.output);
    let mut fields = step.map_or(Some(&process.inputs), output).into_iter().flat_map(|fields| &fields.declared);
    fields.any(|field| field.name == name && field.schema.kind == FieldType::Number)
}

fn paid_twice(tool: &str, rule: &ToolRule, others: &[(&String, &Tools)]) -> Option<String> {
    others.iter().find_map(|(other, tools)| {
        let approval = rule.approved.approvals.intersection(&tools.get(tool)?.approved.approvals).next()?;
        Some(format!(
            "{approval} also allows this call in {other}, so one approval can pay twice; keep one of the two, or move the tool to actions"
        ))
    })
}

fn nested_name(rule: &ToolRule) -> Option<String> {
    let name =
        rule.approved.values.keys().chain(&rule.free).find(|name| name.contains('.') || name.starts_with('/'))?;
    Some(format!(
        "{name} counts as the name of one argument, and not as a field within another; for nested arguments, move the tool to actions"
    ))
}
