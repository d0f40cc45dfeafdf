//! The actions of a process of `quorate gateway init`. It has a rule for each of many tools, and each run has one call.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::Process;
use quorate_proto::actions::ActionRule;
use quorate_proto::tools::{ToolRule, ToolRules};
use quorate_views::pending_call::{EXECUTE, PROPOSE};

use super::steps::Graph;
use crate::bindings::reader::{Node, Reader};

/// The gateway chooses the routes of such a process, and finishes its executing step.
pub fn is_for_pending_calls(process: &Process) -> bool {
    let has_input = |name: &str| process.inputs.declared.iter().any(|field| field.name == name);
    [PROPOSE, EXECUTE].iter().all(|step| process.step_index(step).is_some()) && has_input("tool") && has_input("digest")
}

/// Without this mark, the gate of `make` would demand approvals on different routes, which no run can have.
pub(super) fn mark_own_routes(rules: &mut ToolRules, graph: &Graph<'_>) {
    let tiers = rules.actions().filter(|bound| bound.executed_in == EXECUTE).flat_map(|bound| bound.action.tiers());
    let approvals: BTreeSet<_> = tiers.map(|tier| tier.approval.clone()).collect();
    let has_own_route = |action: &ActionRule| {
        let others = || approvals.iter().filter(|other| action.tier(other).is_none());
        let mut always_needed = action.tiers().filter(|tier| !tier.has_threshold());
        always_needed.any(|tier| others().any(|other| graph.are_alternatives(&tier.approval, other)))
    };
    let of_execute = rules.steps.get_mut(EXECUTE).into_iter().flat_map(BTreeMap::values_mut);
    for action in of_execute.filter_map(|rule| rule.effect.action.as_deref_mut()) {
        action.has_own_route = has_own_route(action);
    }
}

impl Reader<'_> {
    /// `{ writes: false }` in `actions` is short for that rule in `tools.propose`.
    pub(super) fn reading_tool(&mut self, entry: &Node<'_>, tool: &str, rules: &mut ToolRules) {
        if self.flag(&entry.get("writes")) != Some(false) || self.entries(entry, usize::MAX).len() > 1 {
            self.issue(entry, "if the tool only reads, write just { writes: false }; otherwise remove writes");
        }
        let rule = ToolRule { writes: Some(false), ..ToolRule::default() };
        if rules.steps.entry(PROPOSE.to_owned()).or_default().insert(tool.to_owned(), rule).is_some() {
            self.issue(entry, "this tool is also in tools.propose; keep it in one place");
        }
    }
}
