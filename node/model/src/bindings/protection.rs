//! The sections `protected` and `second_person`.

use agentprocess::json::Value;
use agentprocess::{Assignee, StepKind};
use quorate_proto::bindings::RunRules;
use quorate_proto::condition::split_path;
use quorate_proto::controls::Controls;

use super::order::Weakenings;
use super::reader::{Node, Reader};

const ALONE: &str = "one owner can take over an approval, or a question about a call";

impl Reader<'_> {
    pub(super) fn protected(&mut self, root: &Node<'_>) -> bool {
        let node = root.get("protected");
        node.value.and_then(Value::as_str) == Some("full") || self.flag(&node).unwrap_or_default()
    }

    /// A protected process always has this rule, and a process with calls has it by default.
    pub(super) fn second_person(&mut self, node: &Node<'_>, rules: &RunRules) -> bool {
        let written = self.flag(node);
        if rules.controls.protected && written == Some(false) {
            self.issue(node, "a protected process always has this rule; remove this line");
        }
        written.unwrap_or(rules.controls.protected || rules.has_calls())
    }

    pub(super) fn check_protection(&mut self, root: &Node<'_>, rules: &RunRules) {
        let controls = &rules.controls;
        if !controls.protected {
            return;
        }
        if rules.access.owners.is_empty() {
            self.issue(&root.get("protected"), "weaker rules need a second owner; name two or more in access.owners");
        }
        let process = self.context.process;
        // An owner can take over any step of her own run, and so give a gate the value that opens it.
        let comparisons = controls.gates.values().flatten().flat_map(|need| &need.condition.0);
        let checks = controls.tools.actions().flat_map(|bound| bound.action.checks());
        let of_gates = comparisons.map(|comparison| ("a gate", comparison.path.as_str()));
        for (rule, path) in of_gates.chain(checks.filter_map(|check| Some(("a rule in actions", check.path()?)))) {
            let Some(position) = split_path(path).and_then(|(step, _)| process.step_index(step?)) else { continue };
            let step = &process.steps[position];
            if let StepKind::WaitFor { event, .. } = &step.kind {
                if !controls.senders.contains_key(event) {
                    self.issue(
                        &root.get("events").get(event),
                        format!("missing; {rule} reads this event, so name its senders"),
                    );
                }
            } else if !rules.four_eyes.contains_key(&step.id) && step.person() != Some(&Assignee::Initiator) {
                self.issue(
                    &root.get("four_eyes").get(&step.id),
                    format!("missing; {rule} reads this step, so add {{ requester: true }}, or {{}} if the requester may do it"),
                );
            }
        }
        let has_trigger = |(_, webhook): &(&str, Node<'_>)| !webhook.has("event");
        let starts_runs =
            root.has("schedules") || self.entries(&root.get("inbound"), usize::MAX).iter().any(has_trigger);
        let has_tiers =
            controls.tools.actions().any(|it| !it.action.further_tiers.is_empty() && !it.action.same_approver);
        if starts_runs && !has_tiers && rules.four_eyes.values().all(|rule| rule.approvers_of.is_empty()) {
            let message = "a run of a schedule or a webhook has no requester, so one person can approve it; to need two, use approvers_of";
            self.warn(&root.get("protected"), message.to_owned());
        }
    }
}

pub(super) fn write_second_person(rules: &RunRules) -> Value {
    let is_turned_off = rules.has_calls() && !rules.controls.protected;
    (rules.second_person || is_turned_off).then_some(rules.second_person).into()
}

pub(super) fn sentences(rules: &RunRules) -> Vec<String> {
    let lines = [
        rules.controls.protected.then_some("Weaker rules and new versions need a second person."),
        rules
            .second_person
            .then_some("Nobody alone takes over an approval, or allows a duplicate of a call that is done."),
    ];
    lines.into_iter().flatten().map(str::to_owned).collect()
}

pub(super) fn restrict(protected: &mut bool, second_person: &mut bool, limit: &RunRules, weaker: &mut Weakenings) {
    weaker.narrow(protected, *protected || limit.controls.protected, "protected: one person can change all rules");
    weaker.narrow(second_person, *second_person || limit.second_person, &format!("second_person: {ALONE}"));
}

/// Reports the loss of the refusals that apply as long as the process has any control.
pub(super) fn compare_strictness(own: &Controls, weaker: &mut Weakenings) {
    weaker
        .report_if_strict(!own.is_strict(), "no control is left, so older versions start, and all agents send events");
}
