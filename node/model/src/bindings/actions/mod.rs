//! The section `actions` (ACTIONS). Each rule is stored among the tools of the step that makes its calls.

mod amount;
mod checks;
mod common;
pub(super) mod limit_sentences;
mod limits;
pub(super) mod order;
mod pending_calls;
mod plain_numbers;
mod proof;
pub(super) mod sentences;
mod showing;
mod steps;
pub(super) mod thresholds;
mod tiers;
mod unit;
mod warnings;

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use quorate_proto::actions::{ActionRule, object_of};
use quorate_proto::controls::NEEDS_MAX;
use quorate_proto::tools::{BoundAction, EffectRule, ToolRule, ToolRules};
use quorate_statemachine::gates::cost::STEPS_MAX;
use quorate_views::{Fields as _, Raw};

use self::checks::{Purpose, Scope};
pub use self::pending_calls::is_for_pending_calls;
use self::steps::Graph;
use super::reader::{Node, Reader};
use super::tools::{TOOL_NAME, TOOLS_MAX, is_tool};
use super::write::section;

const FIELDS: [&str; 23] = [
    "amount",
    "approvals",
    "same_approver",
    "ignore_case",
    "proposed_in",
    "approval",
    "made_in",
    "approval_if",
    "require",
    "reads_if",
    "show",
    "headline",
    "correctable",
    "limits",
    "valid_for",
    "calls",
    "required",
    "receipt",
    "success",
    "final_errors",
    "key_argument",
    "repeatable",
    "announce",
];

impl Reader<'_> {
    /// Reads the section `actions`, and adds its rules to those of the section `tools`.
    pub(super) fn actions(&mut self, root: &Node<'_>, rules: &mut ToolRules) {
        let section = root.get("actions");
        let entries = self.entries(&section, TOOLS_MAX);
        if entries.is_empty() {
            return;
        }
        if self.context.process.steps.len() > STEPS_MAX {
            return self.issue(&section, format!("a process with actions has at most {STEPS_MAX} steps; split it"));
        }
        let graph = Graph::new(self.context.process);
        for (tool, entry) in entries {
            if !is_tool(tool) {
                self.issue(&entry, format!("must be {TOOL_NAME}"));
            }
            if entry.has("writes") && is_for_pending_calls(self.context.process) {
                self.reading_tool(&entry, tool, rules);
                continue;
            }
            self.check_other_rules(&root.get("tools"), tool, rules);
            for node in self.one_or_more_rules(entry) {
                let Some((executed_in, rule)) = self.action_rule(&node, &graph) else { continue };
                let Some(action) = rule.action() else { continue };
                let bound = BoundAction { executed_in: &executed_in, tool, rule: &rule, action };
                if self.accept(&node, conflict(&root.get("tools"), rules, bound).map_or(Ok(()), Err)).is_some() {
                    self.warn_of_steps(&node, bound, rules);
                    self.warn_of_values(&node, action, rules);
                    rules.steps.entry(executed_in).or_default().insert(tool.to_owned(), rule);
                }
            }
        }
        if is_for_pending_calls(self.context.process) {
            pending_calls::mark_own_routes(rules, &graph);
        }
    }

    fn one_or_more_rules<'v>(&mut self, entry: Node<'v>) -> Vec<Node<'v>> {
        let Some(list) = entry.value.and_then(Value::as_array) else { return vec![entry] };
        if list.is_empty() {
            self.issue(&entry, "is empty; write {} for a rule that needs no options");
        }
        self.items(&entry, NEEDS_MAX)
    }

    /// Reads an action's rule, and returns it with the step that makes the calls.
    fn action_rule(&mut self, node: &Node<'_>, graph: &Graph<'_>) -> Option<(String, ToolRule)> {
        if node.value.is_some_and(Value::is_null) {
            self.issue(node, "has no value; write {} for a rule that needs no options");
        }
        if !self.has_only(node, &FIELDS) {
            return None;
        }
        let steps = self.action_steps(node, graph);
        let proposed_in = steps.as_ref().map_or_default(|steps| steps.proposed_in.clone());
        let amount = self.amount(&node.get("amount"));
        let scope = Scope { proposers: &proposed_in, graph, amount: amount.as_ref() };
        let show = self.show(&node.get("show"), &scope);
        let tiers = self.tiers(node, steps.as_ref().map_or(&[], |steps| &steps.approvals), &scope);
        let same_approver = self.same_approver(&node.get("same_approver"), &tiers);
        let mut tiers = tiers.into_iter();
        let mut action = ActionRule {
            first_tier: tiers.next().unwrap_or_default(),
            further_tiers: tiers.collect(),
            same_approver,
            require: self.checks(&node.get("require"), Purpose::Requirement, &scope),
            reads_if: self.checks(&node.get("reads_if"), Purpose::Reading, &scope),
            ignore_case: self.pointers(&node.get("ignore_case")),
            limits: self.limits(&node.get("limits"), &show, amount.as_ref()),
            amount,
            show,
            headline: self.headline(&node.get("headline")),
            correctable: self.pointers(&node.get("correctable")),
            receipt: self.flag(&node.get("receipt")).unwrap_or_default(),
            valid_for: self.period(&node.get("valid_for")),
            final_errors: false,
            has_own_route: false,
            proposed_in,
        };
        action.final_errors = self.final_errors(&node.get("final_errors"), &action);
        self.warn_of_misspelt_values(&node.get("limits"), &action);
        self.check_showing(node, &action);
        let effect = self.effect(node);
        let required = effect.required || !node.has("required");
        let announce = effect.announce || !node.has("announce");
        let rule = ToolRule {
            calls: self.calls(node),
            repeatable: self.repeatable(node),
            effect: EffectRule { required, announce, action: Some(Box::new(action)), ..effect },
            ..ToolRule::default()
        };
        if rule.view().pays_without_success() {
            self.issue(
                &node.get("success"),
                "missing; a tool can refuse a payment in an ordinary answer, so say what a paid one has, as in \
                 success: { /status: { equals: paid } }",
            );
        }
        Some((steps?.executed_in, rule))
    }

    /// Reads whether a tool's errors are final. With `unless_amount`, they are final until an owner gives the rule an amount.
    fn final_errors(&mut self, node: &Node<'_>, action: &ActionRule) -> bool {
        if node.value.and_then(Value::as_str) == Some("unless_amount") {
            return action.amounts().next().is_none();
        }
        self.typed(node, "true, false or unless_amount", Value::as_bool).unwrap_or_default()
    }

    /// `writes` and `hash_only` hold for a tool in all steps.
    fn check_other_rules(&mut self, tools: &Node<'_>, tool: &str, rules: &ToolRules) {
        for (step, rule) in rules.steps.iter().filter_map(|(step, tools)| Some((step, tools.get(tool)?))) {
            let node = tools.get(step).get(tool);
            if rule.hash_only {
                let message = "this tool is in actions, whose approvers see each argument; remove this";
                self.issue(&node.get("hash_only"), message);
            } else if rule.writes == Some(false) {
                let message =
                    "this tool is in actions, so it writes; remove this, and name its reading calls in reads_if";
                self.issue(&node.get("writes"), message);
            } else {
                self.warn(&node, format!("this tool is also in actions, but {step} can call it without a proposal"));
            }
        }
    }
}

/// Why a further rule does not fit those before it.
fn conflict(tools: &Node<'_>, rules: &ToolRules, new: BoundAction<'_>) -> Option<String> {
    let BoundAction { executed_in, tool, action, .. } = new;
    if tools.has(executed_in) {
        return Some(format!(
            "{executed_in} executes actions, so it has no other tools; remove tools.{executed_in}, or name another step in made_in"
        ));
    }
    if rules.rule(executed_in, tool).is_some() {
        return Some(format!(
            "another rule also executes this tool in {executed_in}; join them, with a list in proposed_in"
        ));
    }
    if let Some(message) = limits::conflict(rules, action) {
        return Some(message);
    }
    let proposes = |step: &str| rules.actions().any(|other| other.action.proposed_in.contains(step));
    let both = action.proposed_in.iter().map(String::as_str).find(|step| rules.executes_actions(step));
    if let Some(step) = both.or(proposes(executed_in).then_some(executed_in)) {
        return Some(format!("{step} would both propose and execute actions; add an agent step for one of the two"));
    }
    action.proposed_in.iter().find_map(|step| {
        if rules.proposal(step, tool).is_some() {
            return Some(format!("{step} proposes this tool by another rule too; keep it in one of them"));
        }
        let message = format!("{step} proposes this tool, so it cannot call it; remove it from tools.{step}");
        tools.get(step).has(tool).then_some(message)
    })
}

pub(super) fn write(rules: &ToolRules) -> Value {
    let mut by_tool = BTreeMap::<String, Vec<Value>>::new();
    for BoundAction { executed_in, tool, rule, action } in rules.actions() {
        // The view of a rule, which signed records have, names a single approval with `approval` and `approval_if`.
        let mut view = rule.view();
        let tiers = action.tiers().map(|tier| (&tier.approval, tier.to_json()));
        view.approvals = Raw::new(object_of(tiers));
        view.approval = Raw::default();
        view.approval_if = Raw::default();
        let mut fields = Object::new();
        for (name, value) in view.into_object().iter() {
            fields.set(name, value.clone());
            if name == "proposed_in" {
                fields.set("made_in", executed_in);
            }
        }
        by_tool.entry(tool.to_owned()).or_default().push(fields.into());
    }
    section(&by_tool, |rules| if let [only] = &rules[..] { only.clone() } else { rules.clone().into() })
}
