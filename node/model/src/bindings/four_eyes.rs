//! The section `four_eyes` (FOUR-EYES).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Value;
use agentprocess::{Assignee, FieldType, Process, StepKind};
use quorate_proto::bindings::{Exclusion, RunRules};
use quorate_proto::controls::InvolvedPeople;
use quorate_proto::titles::Titles;
use quorate_views::View;

use super::access::{NAMES_MAX, STEPS_MAX};
use super::condition::field;
use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::{approvals, decided_steps, work_steps};
use super::write::{filled, object};
use crate::sentence::list;

impl Reader<'_> {
    pub(super) fn four_eyes(&mut self, node: &Node<'_>) -> BTreeMap<String, Exclusion> {
        let mut rules = BTreeMap::new();
        for (step, entry) in self.entries(node, STEPS_MAX) {
            let is_work = |process: &Process| work_steps(process).contains(&step);
            let names_work =
                is_work(self.context.process) || self.context.older.iter().any(|(_, version)| is_work(version));
            let successors = if names_work {
                self.successors(&entry, "step", step, decided_steps)
            } else {
                self.successors(&entry, "approval", step, approvals)
            };
            for new in successors.into_iter().filter(|new| !node.has(new)) {
                self.issue(
                    &node.get(new),
                    format!("missing; this approval may replace {step}, so give it a rule, or {{}} to exclude nobody"),
                );
            }
            self.has_only(&entry, &["requester", "approvers_of", "workers_of", "people_in"]);
            let requester = self.flag(&entry.get("requester")).unwrap_or_default();
            let approvers_of = self.approvers_of(&entry.get("approvers_of"), step, node);
            rules.insert(step.to_owned(), Exclusion { requester, approvers_of });
        }
        for (step, before) in &self.context.present.bindings.rules.four_eyes {
            let Some(rule) = rules.get(step) else {
                self.warn_of_older_runs(node, step, approvals);
                continue;
            };
            for other in before.approvers_of.difference(&rule.approvers_of) {
                self.warn_of_older_runs(&node.get(step).get("approvers_of"), other, approvals);
            }
        }
        if let Some((_, previous)) =
            self.context.older.first().filter(|_| self.context.is_unattended && !rules.is_empty())
        {
            let known = approvals(previous);
            for new in approvals(self.context.process).into_iter().filter(|id| !known.contains(id) && !node.has(id)) {
                self.issue(&node.get(new), "this approval is new; have an owner publish the version with its bindings");
            }
        }
        rules
    }

    fn approvers_of(&mut self, node: &Node<'_>, step: &str, section: &Node<'_>) -> BTreeSet<String> {
        let others = self.set(node, NAMES_MAX, Self::text);
        if others.contains(step) {
            self.issue(node, format!("names {step} itself; name other approvals"));
        }
        for other in &others {
            let successors = self.successors(node, "approval", other, approvals);
            if let Some(new) = successors.iter().find(|new| !others.contains(**new) && !section.has(new)) {
                self.issue(
                    node,
                    format!(
                        "{new} may replace {other}; add it to this list, or give it an entry of its own in four_eyes"
                    ),
                );
            }
        }
        others
    }

    pub(super) fn involved_people(&mut self, node: &Node<'_>) -> BTreeMap<String, InvolvedPeople> {
        let mut all = BTreeMap::new();
        for (step, entry) in self.entries(node, STEPS_MAX) {
            let workers_of = self.set(&entry.get("workers_of"), NAMES_MAX, Self::text);
            for other in &workers_of {
                self.successors(&entry.get("workers_of"), "task or agent step", other, work_steps);
            }
            let people_in = self.set(&entry.get("people_in"), NAMES_MAX, Self::person_path);
            if !workers_of.is_empty() || !people_in.is_empty() {
                all.insert(step.to_owned(), InvolvedPeople { people_in, workers_of });
            }
        }
        all
    }

    fn person_path(&mut self, node: &Node<'_>) -> Option<String> {
        let path = self.text(node)?;
        let kind = self.field(node, &path).map(|schema| schema.items.as_ref().map_or(schema.kind, |items| items.kind));
        if kind.is_some_and(|kind| kind != FieldType::Person) {
            self.issue(node, "must be a field of the type person, or a list of those");
        }
        Some(path)
    }

    pub(super) fn check_requester_steps(&mut self, section: &Node<'_>, rules: &RunRules) {
        for step in &self.context.process.steps {
            let node = section.get(&step.id).get("requester");
            let written = node.value.and_then(Value::as_bool);
            if written == Some(true) && step.person() == Some(&Assignee::Initiator) {
                self.issue(
                    &node,
                    "this step goes to the requester, so each run would get stuck; give it a role, or remove this rule",
                );
            } else if written == Some(false) && rules.excludes_requester_by_default(step) {
                self.issue(
                    &node,
                    "in a process with calls, an approval that excludes anybody excludes the requester, too; remove this, or the \
                     other fields of this entry",
                );
            }
        }
    }
}

pub(super) fn write(rules: &RunRules) -> Value {
    filled(object(rules.four_eyes.keys().map(|step| (step.as_str(), rules.four_eyes_rule(step).into_json())).collect()))
}

pub(super) fn sentences(rules: &RunRules, titles: &Titles) -> Vec<String> {
    let mut lines = Vec::new();
    for (step, rule) in &rules.four_eyes {
        let involved = rules.controls.excluded.get(step).cloned().unwrap_or_default();
        let mut excluded = Vec::from_iter(rule.requester.then(|| "The requester".to_owned()));
        excluded
            .extend(rule.approvers_of.iter().map(|other| format!("The person who approved {}", titles.step(other))));
        excluded.extend(involved.workers_of.iter().map(|other| format!("The person who did {}", titles.step(other))));
        excluded.extend(
            involved
                .people_in
                .iter()
                .map(|path| format!("The person named in the field “{}”", titles.field(field(path)))),
        );
        lines.extend(excluded.iter().map(|who| format!("{who} cannot decide {}.", titles.step(step))));
    }
    lines
}

/// Says where requesters can approve their own runs, and where they cannot although no rule names them.
pub fn self_approval(process: &Process, rules: &RunRules, titles: &Titles) -> Vec<String> {
    let mut closed = Vec::new();
    let mut open = Vec::new();
    for step in process.steps.iter().filter(|step| matches!(step.kind, StepKind::Approve { .. })) {
        if rules.four_eyes.get(&step.id).is_none_or(|rule| !rule.requester) {
            let steps = if rules.excludes_requester_by_default(step) { &mut closed } else { &mut open };
            steps.push(titles.step(&step.id));
        }
    }
    let mut lines: Vec<_> =
        closed.iter().map(|step| format!("The requester of a live run cannot decide {step}.")).collect();
    if !open.is_empty() {
        lines.push(format!("Requesters can approve their own run in {}, if it is assigned to them.", list(&open)));
    }
    lines
}

/// `before` has the rules to which `own` belongs.
pub(super) fn restrict(
    own: &mut BTreeMap<String, Exclusion>,
    involved: &mut BTreeMap<String, InvolvedPeople>,
    before: &RunRules,
    limit: &RunRules,
    weaker: &mut Weakenings,
) {
    weaker.report(
        limit.has_calls() && !before.has_calls(),
        "four_eyes: without calls, requesters can approve their own runs",
    );
    // With calls, an entry that excludes nobody lets the requester approve.
    for step in before.four_eyes.keys().filter(|step| before.excludes_nobody(step)) {
        if limit.has_calls() && !limit.four_eyes.contains_key(step) {
            weaker.report(true, &format!("four_eyes.{step}: people who were excluded can decide"));
            own.remove(step);
        }
    }
    for (step, Exclusion { requester, approvers_of }) in &limit.four_eyes {
        if limit.excludes_nobody(step) {
            continue;
        }
        let line = format!("four_eyes.{step}: people who were excluded can decide");
        let own = own.entry(step.clone()).or_default();
        let both = Exclusion { requester: own.requester || *requester, approvers_of: &own.approvers_of | approvers_of };
        weaker.narrow(own, both, &line);
        if let Some(InvolvedPeople { people_in, workers_of }) = limit.controls.excluded.get(step) {
            let own = involved.entry(step.clone()).or_default();
            let both =
                InvolvedPeople { people_in: &own.people_in | people_in, workers_of: &own.workers_of | workers_of };
            weaker.narrow(own, both, &line);
        }
    }
}
