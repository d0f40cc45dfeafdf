//! The three steps of a rule. Those that a file leaves out are inferred, if the graph has only one candidate.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use agentprocess::{Process, StepIndex, StepKind};
use quorate_proto::controls::NEEDS_MAX;
use quorate_proto::tools::{BoundAction, ToolRules};
use quorate_statemachine::gates::following;

use super::tiers::{TIERS_MAX, place_of_tier};
use crate::bindings::reader::{CHOICES_MAX, Node, Reader};
use crate::bindings::versions::{agent_steps, approvals};

pub(super) struct Steps {
    pub proposed_in: BTreeSet<String>,
    /// The approval steps, in the order of the process.
    pub approvals: Vec<String>,
    pub executed_in: String,
}

pub(super) struct Graph<'a> {
    process: &'a Process,
    /// For each step, the set of itself and all steps that can follow it.
    following: Vec<BTreeSet<StepIndex>>,
}

impl<'a> Graph<'a> {
    pub fn new(process: &'a Process) -> Self {
        Self { process, following: (0..process.steps.len()).map(|step| following(process, [step], None)).collect() }
    }

    /// Steps of older versions pass.
    pub fn is_before(&self, first: &str, second: &str) -> bool {
        let steps = self.process.step_index(first).zip(self.process.step_index(second));
        first != second && steps.is_none_or(|(first, second)| self.following[first].contains(&second))
    }

    /// Whether no run passes both steps.
    pub fn are_alternatives(&self, one: &str, other: &str) -> bool {
        let is_in_branch =
            |id| self.process.step_index(id).is_some_and(|step| self.process.steps[step].branch.is_some());
        let may_be_parallel = is_in_branch(one) && is_in_branch(other);
        one != other && !self.is_before(one, other) && !self.is_before(other, one) && !may_be_parallel
    }

    fn agents(&self, fits: impl Fn(&str) -> bool) -> Vec<&'a str> {
        agent_steps(self.process).into_iter().filter(|step| fits(step)).collect()
    }

    /// Returns the approvals after the proposing steps and before the making one. Where none is named, any agent step will do.
    fn approvals_between(&self, proposed_in: Option<&[String]>, executed_in: Option<&str>) -> Vec<&'a str> {
        let process = self.process;
        let is_agent = |step: &StepIndex| matches!(process.steps[*step].kind, StepKind::Agent(_));
        let fits = |approval: &&str| {
            let Some(own) = process.step_index(approval) else { return false };
            let is_after = proposed_in.map_or_else(
                || (0..process.steps.len()).filter(is_agent).any(|step| self.following[step].contains(&own)),
                |steps| steps.iter().all(|step| self.is_before(step, approval)),
            );
            let has_executor = || self.following[own].iter().any(is_agent);
            is_after && executed_in.map_or_else(has_executor, |step| self.is_before(approval, step))
        };
        approvals(process).into_iter().filter(fits).collect()
    }
}

/// Whether a run can go from one step to another without the approval.
fn can_avoid(process: &Process, approval: StepIndex, from: StepIndex, to: StepIndex) -> bool {
    let leads = |from, without| following(process, [from], Some(without)).contains(&to);
    // A run takes all branches of a parallel step, so the other branches are no way around.
    let branch = process.steps[approval].branch;
    leads(from, approval) && branch.is_none_or(|branch| leads(from, branch.parallel) || leads(branch.entry, approval))
}

impl Reader<'_> {
    pub(super) fn action_steps(&mut self, rule: &Node<'_>, graph: &Graph<'_>) -> Option<Steps> {
        let [proposing, executing] = ["proposed_in", "made_in"].map(|name| rule.get(name));
        let approving = rule.get(if rule.has("approvals") { "approvals" } else { "approval" });
        let proposed_in = self
            .one_or_several(&proposing, NEEDS_MAX, |reader, node| reader.known_step(node, "agent step", agent_steps));
        let named = if rule.has("approvals") {
            self.steps_of_tiers(&approving)
        } else {
            self.known_step(&approving, "approval", approvals).map(|only| vec![only])
        };
        let executed_in = self.known_step(&executing, "agent step", agent_steps);
        let read =
            [(&proposing, proposed_in.is_some()), (&approving, named.is_some()), (&executing, executed_in.is_some())];
        if read.iter().any(|(node, is_valid)| node.value.is_some() && !is_valid) {
            return None;
        }
        let approvals = named.or_else(|| {
            let candidates = graph.approvals_between(proposed_in.as_deref(), executed_in.as_deref());
            let lack =
                "no approval stands between a proposing and an executing agent step; add the steps that the process lacks";
            self.only_candidate(&approving, &candidates, lack).map(|only| vec![only])
        })?;
        let all = crate::sentence::list(&approvals);
        let proposed_in = proposed_in.or_else(|| {
            let lack = format!("no agent step comes before {all}; add one that proposes the calls");
            let candidates = graph.agents(|step| approvals.iter().all(|approval| graph.is_before(step, approval)));
            Some(vec![self.only_candidate(&proposing, &candidates, &lack)?])
        });
        let executed_in = executed_in.or_else(|| {
            let lack = format!("no agent step comes after {all}; add one that executes the calls");
            let candidates = graph.agents(|step| approvals.iter().all(|approval| graph.is_before(approval, step)));
            self.only_candidate(&executing, &candidates, &lack)
        });
        let steps = Steps { proposed_in: proposed_in?.into_iter().collect(), executed_in: executed_in?, approvals };
        let Steps { proposed_in, approvals, executed_in } = &steps;
        for approval in approvals {
            if let Some(step) = proposed_in.iter().find(|step| !graph.is_before(step, approval)) {
                self.issue(&proposing, format!("{step} does not come before {approval}; name an earlier agent step"));
                return None;
            }
            if !graph.is_before(approval, executed_in) || proposed_in.contains(executed_in) {
                self.issue(
                    &executing,
                    format!("{executed_in} does not come after {approval}; name a later agent step"),
                );
                return None;
            }
        }
        Some(steps)
    }

    fn steps_of_tiers(&mut self, node: &Node<'_>) -> Option<Vec<String>> {
        if node.value?.as_object().is_none_or(Object::is_empty) {
            self.issue(node, "must name approval steps, such as { finance_ok: { above: { EUR: 100 } } }");
            return None;
        }
        let entries = self.entries(node, TIERS_MAX);
        let known = entries.iter().filter(|(id, entry)| self.is_known_step(entry, id, "approval", approvals));
        let mut ids: Vec<_> = known.map(|(id, _)| (*id).to_owned()).collect();
        ids.sort_by_key(|id| (self.context.process.step_index(id), id.clone()));
        (ids.len() == entries.len()).then_some(ids)
    }

    fn known_step(&mut self, node: &Node<'_>, kind: &str, names: fn(&Process) -> Vec<&str>) -> Option<String> {
        self.text(node).filter(|id| self.is_known_step(node, id, kind, names))
    }

    /// Whether the process or an older version has the name. Without a server, any name may be that of an older version.
    fn is_known_step(&mut self, node: &Node<'_>, id: &str, kind: &str, names: fn(&Process) -> Vec<&str>) -> bool {
        let process = self.context.process;
        if process.step_index(id).is_some() && !names(process).contains(&id) {
            self.unknown(node, &format!("the process has no {kind}"), id, &names(process));
        } else {
            self.successors(node, kind, id, names);
        }
        !self.has_issue_at(node)
    }

    fn only_candidate(&mut self, node: &Node<'_>, candidates: &[&str], lack: &str) -> Option<String> {
        let found = match candidates {
            [] => Err(lack.to_owned()),
            [only] => Ok((*only).to_owned()),
            several => {
                let more = if several.len() > CHOICES_MAX { ", …" } else { "" };
                let named = several[..several.len().min(CHOICES_MAX)].join(", ");
                Err(format!("missing; several steps fit, so name one of: {named}{more}"))
            }
        };
        self.accept(node, found)
    }

    /// Warns of doubtful steps in a rule. `earlier` has the rules before this one.
    pub(super) fn warn_of_steps(&mut self, node: &Node<'_>, bound: BoundAction<'_>, earlier: &ToolRules) {
        let BoundAction { executed_in, action, .. } = bound;
        let process = self.context.process;
        self.warn_of_replaced_steps(node, bound);
        let Some(executing) = process.step_index(executed_in) else { return };
        for tier in action.tiers().filter(|tier| tier.has_threshold()) {
            let Some(approval) = process.step_index(&tier.approval) else { continue };
            let mut proposers = action.proposed_in.iter().filter_map(|id| process.step_index(id));
            if !proposers.any(|step| can_avoid(process, approval, step, executing)) {
                let message = format!(
                    "each route to {executed_in} leads through {}, so this never saves the approval; add a route around it",
                    tier.approval
                );
                self.warn(&place_of_tier(node, &tier.approval), message);
            }
        }
        let Some(work) = process.steps[executing].work().filter(|_| !earlier.executes_actions(executed_in)) else {
            return;
        };
        let demands = [
            work.output.declared.iter().any(|field| !field.schema.optional).then_some("output"),
            work.evidence.as_ref().is_some_and(|kinds| !kinds.is_empty()).then_some("evidence"),
            (!work.next.routes().is_empty()).then_some("a route"),
        ];
        let demands: Vec<_> = demands.into_iter().flatten().map(str::to_owned).collect();
        if !demands.is_empty() && !super::is_for_pending_calls(process) {
            let message = format!(
                "{executed_in} needs {}, so a model or a script must finish it after the calls; without that, a worker needs neither",
                crate::sentence::list(&demands)
            );
            self.warn(node, message);
        }
    }

    /// A rule has one name for each step, so open runs with a former name stop there.
    fn warn_of_replaced_steps(&mut self, node: &Node<'_>, new: BoundAction<'_>) {
        fn ids(bound: BoundAction<'_>) -> impl Iterator<Item = &str> {
            let approvals = bound.action.tiers().map(|tier| &tier.approval);
            bound.action.proposed_in.iter().chain(approvals).map(String::as_str).chain([bound.executed_in])
        }
        let context = self.context;
        let stored = context.present.bindings.rules.controls.tools.actions().filter(|old| old.tool == new.tool);
        let is_gone = |id: &&str| context.process.step_index(id).is_none() && ids(new).all(|own| own != *id);
        if let Some(id) = stored.flat_map(ids).find(is_gone) {
            let message =
                format!("open runs that have the step {id} can no longer execute this call; let them end first");
            self.warn(node, message);
        }
    }
}
