//! The names that rules find in a version of a process, and how versions differ in what rules rely on.

use std::collections::BTreeSet;

use agentprocess::{Assignee, Process, Step, StepKind, Target};
use quorate_proto::bindings::RunRules;
use quorate_proto::condition::{Comparison, split_path};
use quorate_proto::controls::Controls;
use quorate_statemachine::gates::avoids_any;

use super::Context;
use super::reader::{Node, Reader};

fn ids(process: &Process, has: fn(&Step) -> bool) -> Vec<&str> {
    process.steps.iter().filter(|step| has(step)).map(|step| step.id.as_str()).collect()
}

pub(super) fn all_steps(process: &Process) -> Vec<&str> {
    ids(process, |_| true)
}

pub(super) fn agent_steps(process: &Process) -> Vec<&str> {
    ids(process, |step| matches!(step.kind, StepKind::Agent(_)))
}

/// The steps that a person can decide. A person decides an agent step when it is escalated.
pub(super) fn decided_steps(process: &Process) -> Vec<&str> {
    ids(process, |step| step.text().is_some())
}

pub(super) fn work_steps(process: &Process) -> Vec<&str> {
    ids(process, |step| step.work().is_some())
}

pub(super) fn checked_steps(process: &Process) -> Vec<&str> {
    ids(process, crate::figures::has_advisory_check)
}

pub(super) fn approvals(process: &Process) -> Vec<&str> {
    ids(process, |step| matches!(step.kind, StepKind::Approve { .. }))
}

pub(super) fn events(process: &Process) -> Vec<&str> {
    let kinds = process.steps.iter().map(|step| &step.kind);
    kinds
        .filter_map(|kind| if let StepKind::WaitFor { event, .. } = kind { Some(event.as_str()) } else { None })
        .collect()
}

impl Reader<'_> {
    pub(super) fn first_version(&self, rules: &RunRules) -> u32 {
        let Context { process, older, .. } = *self.context;
        let controls = &rules.controls;
        let differs = |version| controls.protected || !changed_steps(version, process, &Controls::default()).is_empty();
        let escapes = |version| {
            (controls.is_strict() && differs(version)) || avoids_any(rules.steps_with_four_eyes(), process, version)
        };
        older.iter().find(|(_, version)| escapes(version)).map_or(0, |(number, _)| number + 1)
    }

    /// Warns if the file drops the rule of a step that older runs have. Renaming it is the obvious edit, but they keep the former id.
    pub(super) fn warn_of_older_runs(&mut self, node: &Node<'_>, step: &str, names: fn(&Process) -> Vec<&str>) {
        let has_step = |process: &Process| names(process).contains(&step);
        if !has_step(self.context.process)
            && let Some((number, _)) = self.context.older.iter().find(|(_, version)| has_step(version))
        {
            self.warn(node, format!("runs of version {number} lose the rule about {step}; keep it until that version is retired and its runs have ended"));
        }
    }
}

/// How a new version differs in what rules rely on: step ids, routes, who decides, and the steps that rules protect or read.
pub fn changed_steps(old: &Process, new: &Process, controls: &Controls) -> Vec<String> {
    let gates = controls.all_gates();
    let compared = gates.values().flatten().flat_map(|need| &need.condition.0).filter_map(Comparison::source);
    let sources = compared.chain(controls.tools.paths().filter_map(|path| split_path(path)?.0));
    let guarded: BTreeSet<_> = gates.keys().map(String::as_str).chain(sources).collect();
    let mut lines = Vec::new();
    for step in &new.steps {
        let id = &step.id;
        let Some(before) = old.steps.iter().find(|before| before.id == *id) else {
            lines.push(format!("the step {id} is new"));
            continue;
        };
        let output = |step: &Step| step.work().map(|work| work.output.declared.clone());
        if before.kind_name() != step.kind_name() || performer(old, before) != performer(new, step) {
            lines.push(format!("somebody else does the step {id}"));
        } else if edges(old, before) != edges(new, step) {
            lines.push(format!("the step {id} has other routes"));
        } else if guarded.contains(id.as_str()) && (before.text() != step.text() || output(before) != output(step)) {
            lines.push(format!("the step {id}, which a rule relies on, has other instructions or outputs"));
        }
    }
    let removed = old.steps.iter().filter(|step| new.step_index(&step.id).is_none());
    lines.extend(removed.map(|step| format!("the step {} is removed", step.id)));
    if old.steps.first().map(|step| &step.id) != new.steps.first().map(|step| &step.id) {
        lines.push("runs begin with another step".to_owned());
    }
    lines
}

/// Names who performs a step, or the event that it waits for.
fn performer(process: &Process, step: &Step) -> Option<String> {
    if let StepKind::WaitFor { event, .. } = &step.kind {
        return Some(event.clone());
    }
    step.person().map(|person| match person {
        Assignee::Role(role) => format!("role {role}"),
        Assignee::Initiator => "initiator".to_owned(),
        Assignee::Path(path) => process.path_name(path),
    })
}

fn edges<'a>(process: &'a Process, step: &'a Step) -> Vec<&'a str> {
    let mut targets = step.next_targets();
    match &step.kind {
        StepKind::Approve { on_reject, .. } => targets.extend(on_reject.map(Target::Step)),
        StepKind::WaitFor { on_timeout, timeout, .. } => targets.extend(timeout.map(|_| *on_timeout)),
        StepKind::Parallel { branches, .. } => targets.extend(branches.iter().copied().map(Target::Step)),
        StepKind::Finish { outcome } => return vec![outcome],
        StepKind::Agent(_) | StepKind::Task { .. } | StepKind::Wait { .. } | StepKind::WaitUntil { .. } => {}
    }
    targets.into_iter().map(|target| process.target_name(target)).collect()
}
