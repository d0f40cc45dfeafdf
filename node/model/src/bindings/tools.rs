//! The section `tools` (TOOL-JOURNAL).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use quorate_proto::actions::ActionRule;
use quorate_proto::condition::split_path;
use quorate_proto::controls::{Controls, NEEDS_MAX};
use quorate_proto::tools::{Approved, EffectRule, RESULT_TEXT, ToolRule, ToolRules};
use quorate_statemachine::gates::following;

use super::actions;
use super::condition::clause;
use super::inbound::is_pointer;
use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::{agent_steps, approvals};
use super::write::{filled, flow, object};
use crate::sentence::{list, quantity};
use crate::view::shown::AnyFormat;

/// Maximum number of steps, and of arguments, in the section.
pub(super) const ENTRIES_MAX: usize = 100;
/// Maximum number of tools of a step, and in the section `actions`.
pub(super) const TOOLS_MAX: usize = 300;
const CALLS_MAX: u32 = 1000;
const TOOL_CHARS_MAX: usize = 200;
const FIELDS: [&str; 11] = [
    "approval",
    "calls",
    "arguments",
    "free",
    "writes",
    "repeatable",
    "hash_only",
    "success",
    "required",
    "key_argument",
    "announce",
];
/// Maximum depth of the pointer in `key_argument`.
const DEPTH_MAX: usize = 8;
pub(super) const TOOL_NAME: &str = "SERVER/TOOL without *, such as shop/refund; the server's name is that in mcp.json";

type Steps = BTreeMap<String, BTreeMap<String, ToolRule>>;

pub(super) fn is_tool(tool: &str) -> bool {
    let has_both_parts = tool.split_once('/').is_some_and(|(server, name)| !server.is_empty() && !name.is_empty());
    let is_stray = |c: char| c == '*' || c.is_control();
    has_both_parts && !tool.contains(is_stray) && tool.trim() == tool && tool.chars().count() <= TOOL_CHARS_MAX
}

fn pointer_to(argument: &str) -> String {
    format!("/{}", argument.replace('~', "~0").replace('/', "~1"))
}

/// The key can go into an object that the agent chooses, but never into an approved value.
fn is_taken(rule: &ToolRule, pointer: &str) -> bool {
    let is_within = |name: &String| format!("{pointer}/").starts_with(&format!("{}/", pointer_to(name)));
    rule.approved.values.keys().any(is_within) || rule.free.iter().any(|name| pointer_to(name) == pointer)
}

impl Reader<'_> {
    pub(super) fn tools(&mut self, section: &Node<'_>) -> Steps {
        let mut steps = Steps::new();
        for (step, of_step) in self.entries(section, ENTRIES_MAX) {
            self.successors(&of_step, "agent step", step, agent_steps);
            let tools = self.entries(&of_step, TOOLS_MAX);
            let tools = tools.iter().map(|(tool, node)| ((*tool).to_owned(), self.tool_rule(step, tool, node)));
            steps.insert(step.to_owned(), tools.collect());
        }
        steps
    }

    fn tool_rule(&mut self, step: &str, tool: &str, node: &Node<'_>) -> ToolRule {
        if !is_tool(tool) {
            self.issue(node, format!("must be {TOOL_NAME}"));
        }
        self.has_only(node, &FIELDS);
        let approved = self.approved(step, node, "arguments");
        let rule = ToolRule {
            calls: self.calls(node).or((!approved.approvals.is_empty()).then_some(1)),
            free: self.set(&node.get("free"), ENTRIES_MAX, Self::text),
            writes: self.flag(&node.get("writes")),
            repeatable: self.repeatable(node),
            hash_only: self.flag(&node.get("hash_only")).unwrap_or_default(),
            approved,
            effect: self.effect(node),
        };
        if let Some(both) = rule.free.iter().find(|name| rule.approved.values.contains_key(*name)) {
            self.issue(&node.get("free"), format!("{both} is also in arguments; keep it in one place"));
        }
        if rule.has_limits() && rule.writes == Some(false) {
            self.issue(
                &node.get("writes"),
                "a tool with limits is checked before each call; remove this, or write repeatable: true",
            );
        }
        if rule.effect.key_argument.as_ref().is_some_and(|pointer| is_taken(&rule, pointer)) {
            self.issue(&node.get("key_argument"), "this is also in arguments or free; keep it in one place");
        }
        self.refuse_new_bound_arguments(step, tool, node, &rule);
        rule
    }

    /// `approval`, `arguments` and `free` hold only where a process has them already. Actions replace them, but a server cannot
    /// convert a rule: open runs have no proposals, and the idempotency keys differ.
    fn refuse_new_bound_arguments(&mut self, step: &str, tool: &str, node: &Node<'_>, rule: &ToolRule) {
        let stored = self.context.present.bindings.rules.controls.tools.rule(step, tool);
        let is_stored = stored.is_some_and(|stored| stored.approved == rule.approved && stored.free == rule.free);
        if is_stored || (rule.approved.approvals.is_empty() && !rule.names_arguments()) {
            return;
        }
        let message = format!(
            "a server refuses a new or changed approval, arguments or free here; remove tools.{step}, and write actions: {}",
            flow(&object(vec![(tool, as_action(step, rule))]))
        );
        if self.context.is_offline { self.warn(node, message) } else { self.issue(node, message) }
    }

    /// A gate judges the step, and not the number of its calls.
    pub(super) fn warn_of_unlimited_calls(&mut self, section: &Node<'_>, controls: &Controls) {
        for (step, tools) in of_section(&controls.tools.steps) {
            let Some(need) = controls.gates.get(step).and_then(|needs| needs.first()) else { continue };
            let may_write = |rule: &ToolRule| rule.has_limits() || rule.writes == Some(true);
            for (tool, _) in tools.iter().filter(|(_, rule)| rule.calls.is_none() && may_write(rule)) {
                let message = format!(
                    "the step can execute this call any number of times, whatever {} has seen; add calls, or move the tool to actions",
                    need.approval
                );
                self.warn(&section.get(step).get(tool), message);
            }
        }
    }

    pub(super) fn calls(&mut self, rule: &Node<'_>) -> Option<u32> {
        let count = |value: &Value| u32::try_from(value.as_u64()?).ok().filter(|count| (1..=CALLS_MAX).contains(count));
        self.typed(&rule.get("calls"), "a whole number from 1 to 1000", count)
    }

    pub(super) fn repeatable(&mut self, rule: &Node<'_>) -> bool {
        let repeatable = self.flag(&rule.get("repeatable")).unwrap_or_default();
        if repeatable && !rule.has("key_argument") {
            let message =
                "most tools never see the idempotency key, so a retry can have a second effect; add key_argument";
            self.warn(&rule.get("repeatable"), message.to_owned());
        }
        repeatable
    }

    pub(super) fn effect(&mut self, rule: &Node<'_>) -> EffectRule {
        let success = self.condition(&rule.get("success"), |reader, entry, path| {
            if path != RESULT_TEXT && !(path.starts_with('/') && is_pointer(path)) {
                reader.issue(entry, "must be a JSON pointer into the result, such as /status, or text");
            }
            None
        });
        let place = rule.get("key_argument");
        let key_argument = self.name(&place).map(|name| if name.starts_with('/') { name } else { pointer_to(&name) });
        let is_valid = |key: &str| is_pointer(key) && !key.ends_with('/') && key.matches('/').count() <= DEPTH_MAX;
        if !key_argument.as_deref().is_none_or(is_valid) {
            self.issue(
                &place,
                format!("must be the name of an argument, or a JSON pointer of up to {DEPTH_MAX} names"),
            );
        }
        EffectRule {
            success,
            required: self.flag(&rule.get("required")).unwrap_or_default(),
            key_argument,
            action: None,
            announce: self.flag(&rule.get("announce")).unwrap_or_default(),
        }
    }

    pub(super) fn approved(&mut self, step: &str, node: &Node<'_>, values: &str) -> Approved {
        let place = node.get("approval");
        let approvals: BTreeSet<_> = match place.value.and_then(Value::as_array) {
            Some([]) => {
                self.issue(&place, "is empty; name an approval");
                BTreeSet::new()
            }
            Some(_) => self.set(&place, NEEDS_MAX, Self::text),
            None => self.text(&place).into_iter().collect(),
        };
        for approval in &approvals {
            self.successors(&place, "approval", approval, self::approvals);
            if !self.leads(approval, step) {
                self.issue(&place, format!("{approval} does not come before {step}; name an earlier approval"));
            }
        }
        let mut paths = BTreeMap::new();
        for (name, entry) in self.entries(&node.get(values), ENTRIES_MAX) {
            let Some(path) = self.text(&entry) else { continue };
            if self.field(&entry, &path).is_some_and(|schema| schema.optional) {
                self.warn(&entry, "this field is optional; a run without it cannot execute the call".to_owned());
            }
            let source = split_path(&path).and_then(|(source, _)| source);
            for later in approvals.iter().map(String::as_str).chain([step]) {
                if let Some(source) = source.filter(|source| *source == step || !self.leads(source, later)) {
                    self.issue(
                        &entry,
                        format!("{source} does not come before {later}; use a value of an earlier step"),
                    );
                }
            }
            paths.insert(name.to_owned(), path);
        }
        Approved { approvals, values: paths }
    }

    /// Whether a run can go from one step to the other. Steps of older versions pass.
    fn leads(&self, from: &str, to: &str) -> bool {
        let process = self.context.process;
        let steps = process.step_index(from).zip(process.step_index(to));
        steps.is_none_or(|(from, to)| following(process, [from], None).contains(&to))
    }
}

/// The rule of `actions` that replaces a rule with bound arguments.
///
/// It keeps only the comparisons with inputs. The proposing agent chooses the other values, and the approver sees them in the call.
fn as_action(step: &str, rule: &ToolRule) -> Value {
    let approvals = rule.approved.approvals.iter().map(|approval| (approval.as_str(), Object::new().into()));
    let mut require = Object::new();
    for (name, path) in rule.approved.values.iter().filter(|(_, path)| path.starts_with("inputs.")) {
        require.set(pointer_to(name), object(vec![("equals", object(vec![("path", path.as_str().into())]))]));
    }
    let options = rule.to_json();
    let mut fields = vec![
        ("approvals", filled(object(approvals.collect()))),
        ("made_in", step.into()),
        ("require", filled(require.into())),
    ];
    let shared = options.iter().filter(|(name, _)| ["calls", "repeatable", "success", "key_argument"].contains(name));
    fields.extend(shared.map(|(name, value)| (name, value.clone())));
    object(fields)
}

/// Returns the steps of the `tools` section. Omits the steps that make actions, which have no other tools.
fn of_section(steps: &Steps) -> impl Iterator<Item = (&String, &BTreeMap<String, ToolRule>)> {
    steps.iter().filter(|(_, tools)| tools.values().all(|rule| rule.action().is_none()))
}

pub(super) fn write(steps: &Steps) -> Value {
    let entries = of_section(steps).map(|(step, tools)| (step.as_str(), tools.iter()));
    let rules = entries.map(|(step, tools)| {
        (step, object(tools.map(|(tool, rule)| (tool.as_str(), rule.to_json().into())).collect()))
    });
    filled(object(rules.collect()))
}

pub(super) fn sentences(steps: &Steps, format: AnyFormat<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    for (step, tools) in of_section(steps) {
        let step = format.titles().step(step);
        lines.extend(tools.is_empty().then(|| format!("{step} has no tools.")));
        lines.extend(tools.iter().map(|(tool, rule)| sentence(&step, tool, rule, format)));
    }
    lines
}

fn sentence(step: &str, tool: &str, rule: &ToolRule, format: AnyFormat<'_>) -> String {
    let verb = if rule.effect.required { "must" } else { "can" };
    let first = format!("{step} {verb} call {tool}{}.", approved_clause(&rule.approved, format));
    [vec![first], option_sentences(rule, format)].concat().join(" ")
}

/// The parts that read the same in `tools` and in `actions`.
pub(super) fn option_sentences(rule: &ToolRule, format: AnyFormat<'_>) -> Vec<String> {
    let ToolRule { approved: _, free, calls, writes, repeatable, hash_only, effect } = rule;
    let EffectRule { success, required: _, key_argument, action, announce } = effect;
    let parts = [
        (!free.is_empty()).then(|| format!("The agent chooses {}.", list(&Vec::from_iter(free.clone())))),
        calls.map(|calls| format!("A run has at most {}.", quantity(u64::from(calls), "call"))),
        writes.map(|writes| format!("The tool {}.", if writes { "writes" } else { "only reads" })),
        repeatable.then(|| "A retry needs no person.".to_owned()),
        hash_only.then(|| "The record keeps only hashes.".to_owned()),
        (!success.0.is_empty()).then(|| format!("A call is done{}.", clause(success, format))),
        key_argument.as_ref().map(|pointer| format!("The idempotency key goes into {pointer}.")),
        (*announce && action.is_none()).then(|| "Each call gets an intent record in the backup's store.".to_owned()),
        (!*announce && action.is_some())
            .then(|| "Calls get no intent record, so a restore can cause duplicates.".to_owned()),
    ];
    parts.into_iter().flatten().collect()
}

/// Describes what a call needs, such as “ after Budget approval with amount from the run”.
pub(super) fn approved_clause(Approved { approvals, values }: &Approved, format: AnyFormat<'_>) -> String {
    let approvals: Vec<_> = approvals.iter().map(|id| format.titles().step(id)).collect();
    let values: Vec<_> = values.keys().cloned().collect();
    let after = (!approvals.is_empty()).then(|| format!(" after {}", list(&approvals)));
    after.into_iter().chain((!values.is_empty()).then(|| format!(" with {} from the run", list(&values)))).collect()
}

pub(super) fn restrict(own: &mut ToolRules, limit: &ToolRules, weaker: &mut Weakenings) {
    let before = own.clone();
    for (step, tools) in limit.steps.iter().chain(&before.steps).collect::<BTreeMap<_, _>>() {
        let is_listed = before.steps.contains_key(step);
        // The section `actions` reports its own rules.
        let has_actions = before.executes_actions(step);
        weaker.report(
            !is_listed && !limit.executes_actions(step),
            &format!("tools.{step}: the step can use other tools"),
        );
        let mut kept = BTreeMap::new();
        for tool in tools.keys() {
            let Some(rule) = rule_in(&before, step, tool) else { continue };
            let allowed = rule_in(limit, step, tool);
            let both = allowed.as_ref().and_then(|allowed| {
                let mut both = common_rule(&rule, allowed);
                both.effect.action = match (rule.action(), allowed.action()) {
                    (None, None) => None,
                    (Some(own), Some(limit)) => Some(Box::new(actions::order::common(own, limit)?)),
                    // Only bindings without any rule for tools allow all that an action does.
                    (Some(own), None) if limit.steps.is_empty() => Some(Box::new(own.clone())),
                    (None, Some(limit)) if before.steps.is_empty() => {
                        Some(Box::new(ActionRule { receipt: false, ..limit.clone() }))
                    }
                    (Some(_), None) | (None, Some(_)) => return None,
                };
                Some(both)
            });
            let is_kept = both.as_ref() == Some(&rule) && allowed.is_some_and(|allowed| is_comparable(&rule, &allowed));
            let line = format!("tools.{step}: {tool} is new, or has other limits");
            weaker.report(is_listed && !has_actions && !is_kept, &line);
            kept.extend(both.map(|both| (tool.clone(), both)));
        }
        own.steps.insert(step.clone(), kept);
    }
    // `writes` and `hash_only` hold for a tool in all steps.
    for tool in before.steps.values().chain(limit.steps.values()).flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
        let caution = |writes: &Option<bool>| writes.map_or(0, |writes| if writes { 1 } else { -1 });
        let writes = std::cmp::max_by_key(before.writes(tool), limit.writes(tool), caution);
        let was_action = limit.actions().any(|bound| bound.tool == tool);
        weaker.report(writes != before.writes(tool) && !was_action, &format!("tools: {tool} may count as reading"));
        // Hashes hide a call from auditors, and arguments can show a secret.
        let is_changed = before.is_secret(tool) != limit.is_secret(tool);
        weaker.report(is_changed, &format!("tools: the record keeps more or less of the calls of {tool}"));
        let has_lost_secret = (before.is_secret(tool) || limit.is_secret(tool)) && !own.is_secret(tool);
        let has_lost_writes = own.writes(tool) != writes;
        for rule in own.steps.values_mut().filter_map(|tools| tools.get_mut(tool)) {
            rule.hash_only |= has_lost_secret;
            if has_lost_writes || (rule.has_limits() && rule.writes == Some(false)) {
                rule.writes = writes;
            }
        }
    }
}

/// Returns a step's rule for a tool, or `None` if it may not call it. No section allows all tools; no entry allows those that read.
fn rule_in(rules: &ToolRules, step: &str, tool: &str) -> Option<ToolRule> {
    match rules.steps.get(step) {
        Some(tools) => tools.get(tool).cloned(),
        None => (rules.steps.is_empty() || rules.writes(tool) == Some(false)).then(ToolRule::default),
    }
}

/// Other bound arguments or another key change what counts as a repeat. Even a first rule of success can turn a payment into a failed
/// call, which one owner can free.
fn is_comparable(own: &ToolRule, limit: &ToolRule) -> bool {
    let has_arguments = own.approved.values == limit.approved.values && own.free.is_subset(&limit.free);
    (has_arguments || !limit.names_arguments())
        && own.effect.success == limit.effect.success
        && own.effect.key_argument == limit.effect.key_argument
}

/// Returns the rule that allows only what both rules allow. The rule of an action stays as it is.
fn common_rule(own: &ToolRule, limit: &ToolRule) -> ToolRule {
    let ToolRule { approved: Approved { approvals, values }, free, calls, writes: _, repeatable, hash_only: _, effect } =
        limit;
    let EffectRule { success, required, key_argument, action: _, announce } = effect;
    let mut both = own.clone();
    if !own.names_arguments() {
        both.approved.values.clone_from(values);
        both.free.clone_from(free);
    } else if limit.names_arguments() {
        both.approved.values.extend(values.clone().into_iter().filter(|(name, _)| own.free.contains(name)));
        // A rule without any name would allow all arguments.
        if !both.approved.values.is_empty() || !own.free.is_disjoint(free) {
            both.free = &own.free & free;
        }
    }
    both.approved.approvals.extend(approvals.iter().cloned());
    both.calls = own.calls.into_iter().chain(*calls).min();
    both.repeatable &= repeatable;
    both.effect.required |= required;
    both.effect.announce |= announce;
    if own.effect.success.0.is_empty() {
        both.effect.success.clone_from(success);
    }
    both.effect.key_argument =
        own.effect.key_argument.iter().chain(key_argument).find(|key| !is_taken(&both, key)).cloned();
    both
}
