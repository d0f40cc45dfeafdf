//! Proves that the process can meet the gates that its actions imply. The section `gates` has passed that proof by itself.

use agentprocess::StepIndex;
use quorate_proto::controls::{Controls, NEEDS_MAX};
use quorate_statemachine::gates::{Bypass, cost, prove};

use crate::bindings::reader::{Node, Reader};

impl Reader<'_> {
    pub(in crate::bindings) fn prove_actions(&mut self, section: &Node<'_>, controls: &Controls) {
        let (process, gates) = (self.context.process, controls.all_gates());
        if gates == controls.gates || self.has_issues() {
            return;
        }
        let count = gates.values().flatten().count();
        if count > NEEDS_MAX {
            let message = format!(
                "each pair of made_in and approval is one need, and with the gates there are {count}; keep at most {NEEDS_MAX}"
            );
            return self.issue(section, message);
        }
        if let Some(excess) = cost::excess(process, &gates) {
            return self.issue(section, excess);
        }
        let id = |step: &StepIndex| process.steps[*step].id.as_str();
        let proof = prove(process, &gates);
        if let Some(Bypass { need, path }) = &proof.stuck {
            let steps: Vec<_> = path.iter().map(id).collect();
            let (blocked, approval) = (steps.last().copied().unwrap_or_default(), &need.approval);
            let rule =
                controls.tools.actions().find(|it| it.executed_in == blocked && it.action.tier(approval).is_some());
            let place = rule.map(|rule| section.get(rule.tool));
            let message = format!(
                "a run can get to {blocked} without {approval}, although it needs that approval: {}; lead that path through the approval",
                steps.join(" → ")
            );
            return self.issue(place.as_ref().unwrap_or(section), message);
        }
        if super::is_for_pending_calls(process) {
            return;
        }
        let known = if proof.dead_routes.is_empty() { Vec::new() } else { prove(process, &controls.gates).dead_routes };
        // It is only a warning, so that an owner can start with approvals for all calls, and add a threshold later.
        for (step, target) in proof.dead_routes.iter().filter(|route| !known.contains(route)) {
            let message = format!(
                "the route {} → {} leads around an approval that each action needs, so no run can take it; add a threshold, or remove the route",
                id(step),
                process.target_name(*target)
            );
            self.warn(section, message);
        }
    }
}
