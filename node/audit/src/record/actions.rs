//! Checks each call of an action against the record before it (ACTIONS).
//!
//! The call must equal its fixed proposal, follow the earlier actions of its step, and happen once. Each approval of its recorded rule must
//! count and have shown it, unless its threshold lets it pass.

mod amendments;

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{self, Object, Value, canonical};
use quorate_proto::actions::{ActionRule, Reference};
use quorate_proto::checks::Check;
use quorate_proto::condition::{Relation, at};
use quorate_proto::tiers::Tier;
use quorate_statemachine::shard::actions::secrets::{MASK, overlaps};

use super::corrections::{is_same, masked_like};
use super::coverage::{Coverage, Gap, Rule};
use super::rules::{RunData, number, numbers, object, texts};
use super::verify::string;

/// Of a tool's result.
const DEPTH_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Actions {
    /// By number.
    all: BTreeMap<u64, Action>,
    /// Each proposing step with the actions of its last completion, in the order of those completions.
    fixed: Vec<(String, Vec<u64>)>,
    /// By the id of an approval: what its latest work item shows.
    shown: BTreeMap<String, BTreeSet<u64>>,
    /// The same for its rules, by step and tool.
    shown_rules: BTreeMap<String, Object>,
    /// By tool: the pointers of the arguments that the record masks.
    secrets: BTreeMap<String, BTreeSet<String>>,
    /// The approvals that have ever rejected.
    rejected: BTreeSet<String>,
    /// The action of each call, by its step and number.
    calls: BTreeMap<(String, u64), u64>,
}

#[derive(Clone)]
struct Action {
    tool: String,
    arguments: Value,
    made_in: String,
    is_begun: bool,
    is_skipped: bool,
    /// What the tool or a person has reported of a call that is done.
    results: Vec<String>,
}

impl Action {
    fn is_finished(&self) -> bool {
        self.is_skipped || !self.results.is_empty()
    }
}

/// The arguments that a rule judges: those of one tool in one step.
struct Judged<'a> {
    rule: ActionRule,
    /// The feature level by which the shard has read them.
    level: u32,
    queued: Vec<&'a Value>,
    /// With those that the step began before a rework.
    summed: Vec<&'a Value>,
    secrets: Option<&'a BTreeSet<String>>,
}

impl Actions {
    /// For each event.
    pub(super) fn add(&mut self, event: &Object) -> Result<(), String> {
        let step = string(event, "step");
        for pointer in texts(event, "secrets") {
            self.secrets.entry(string(event, "tool").to_owned()).or_default().insert(pointer.to_owned());
        }
        match string(event, "what") {
            "actions_amended" => return self.amend(event),
            "action_proposed" => return self.add_proposal(event),
            "completed" => {
                self.fixed.retain(|(proposer, _)| proposer != step);
                if string(&object(event, "record"), "decision") == "rejected" {
                    self.rejected.insert(step.to_owned());
                }
            }
            "actions_fixed" => {
                let actions: Vec<_> = numbers(event, "actions").collect();
                if let Some(unknown) = actions.iter().find(|action| !self.all.contains_key(action)) {
                    return Err(format!("the record lacks the proposal of action {unknown}"));
                }
                self.fixed.push((step.to_owned(), actions));
            }
            "reached" => drop(self.shown.remove(step)),
            "calls_shown" => {
                self.shown.insert(step.to_owned(), numbers(event, "actions").collect());
                self.shown_rules.insert(step.to_owned(), object(event, "tools"));
            }
            "call_ended" | "call_settled" => self.add_outcome(step, event),
            "action_skipped" => {
                let action = self.all.get_mut(&number(event, "action"));
                action.ok_or("the record lacks the proposal of a skipped action")?.is_skipped = true;
            }
            _ => {}
        }
        Ok(())
    }

    fn add_proposal(&mut self, event: &Object) -> Result<(), String> {
        if !object(event, "hashed").is_empty() {
            return Err(format!("action {} has a hashed argument, which no approver can see", number(event, "action")));
        }
        let proposed = Action {
            tool: string(event, "tool").to_owned(),
            arguments: object(event, "arguments").into(),
            made_in: string(event, "madeIn").to_owned(),
            is_begun: false,
            is_skipped: false,
            results: Vec::new(),
        };
        self.add_action(number(event, "action"), proposed, event)
    }

    fn add_action(&mut self, number: u64, proposed: Action, event: &Object) -> Result<(), String> {
        let content = |action: &Action| {
            (action.tool.clone(), action.made_in.clone(), canonical(&masked_like(event, &action.arguments)))
        };
        let given = content(&proposed);
        if content(self.all.entry(number).or_insert(proposed)) == given {
            Ok(())
        } else {
            Err(format!("the record has two different proposals of action {number}"))
        }
    }

    pub(super) fn add_made_by_hand(&mut self, event: &Object) -> Result<(), String> {
        let own = number(event, "action");
        let action =
            self.all.get_mut(&own).ok_or("the record lacks the proposal of an action that was made by hand")?;
        if action.is_finished() {
            return Err(format!("action {own} is made by hand, although it was made or skipped before"));
        }
        action.is_begun = true;
        action.results.push(string(event, "result").to_owned());
        Ok(())
    }

    /// For a call that another cluster has announced. An error continues "STEP calls TOOL".
    pub(super) fn add_announced(&mut self, event: &Object, run: &RunData) -> Result<(), String> {
        let Some(own) = event.get("action").and_then(Value::as_u64) else { return Ok(()) };
        let given = Value::from(object(event, "arguments"));
        // A reference to a lost result stays as it was proposed.
        let is_proposed = |action: &Action| {
            let proposed = masked_like(event, &action.arguments);
            action.tool == string(event, "tool") && (proposed == given || self.is_equal(&proposed, &given))
        };
        if !self.all.get(&own).is_some_and(is_proposed) {
            return Err(format!("as action {own}, but another call was proposed"));
        }
        let rule = object(event, "rule");
        for approval in texts(&rule, "alsoApprovedIn").chain(rule.get("approvedIn").and_then(Value::as_str)) {
            if run.approver(approval).is_none() || !self.shown.get(approval).is_some_and(|shown| shown.contains(&own)) {
                return Err(format!("as action {own}, which the approval {approval} has not shown and approved"));
            }
        }
        self.calls.insert((string(event, "step").to_owned(), number(event, "call")), own);
        self.all.entry(own).and_modify(|action| action.is_begun = true);
        Ok(())
    }

    fn add_outcome(&mut self, step: &str, event: &Object) {
        let action = self.calls.get(&(step.to_owned(), number(event, "call")));
        let Some(action) = action.and_then(|action| self.all.get_mut(action)) else { return };
        match (string(event, "outcome"), string(event, "answer")) {
            ("done", _) => action.results.push(string(event, "result").to_owned()),
            (_, "happened") => action.results.push(string(event, "note").to_owned()),
            (_, "skip") => action.is_skipped = true,
            _ => {}
        }
    }

    /// The fixed actions of a making step, in their order.
    fn queue(&self, step: &str, run: &RunData) -> Vec<u64> {
        let lists = self.fixed.iter().filter(|(proposer, _)| run.is_done(proposer));
        let mut seen = BTreeSet::new();
        let own = lists.flat_map(|(_, list)| list).filter(|action| self.all[*action].made_in == step);
        own.copied().filter(|action| seen.insert(*action)).collect()
    }

    /// For each call. `is_repeat`: an earlier call of its action may have had an effect. An error continues "STEP calls TOOL".
    pub(super) fn begin(
        &mut self,
        event: &Object,
        is_repeat: bool,
        run: &RunData,
        coverage: &mut Coverage,
    ) -> Result<(), String> {
        let (step, rule) = (string(event, "step"), object(event, "rule"));
        let queue = self.queue(step, run);
        let Some(own) = event.get("action").and_then(Value::as_u64) else {
            let is_free = queue.is_empty() && rule.get("proposed_in").is_none();
            return if is_free { Ok(()) } else { Err("without a proposal".to_owned()) };
        };
        let broken = |how: &str| Err(format!("as action {own}, {how}"));
        let Some(position) = queue.iter().position(|action| *action == own) else {
            return broken("which is no fixed proposal for that step");
        };
        let action = &self.all[&own];
        let is_equal = self.is_equal(&masked_like(event, &action.arguments), &object(event, "arguments").into());
        if action.tool != string(event, "tool") || !is_equal || !object(event, "hashed").is_empty() {
            return broken("but another call was proposed");
        }
        if action.is_finished() || is_repeat {
            return broken("which was made or skipped before");
        }
        if let Some(earlier) = queue[..position].iter().find(|earlier| !self.all[*earlier].is_finished()) {
            return broken(&format!("before action {earlier} is done"));
        }
        coverage.count(Rule::Proposal);
        self.check_rule(own, &queue, &rule, run, coverage).or_else(|how| broken(&how))?;
        if rule.get("limits").is_some() {
            coverage.add_gap(Gap::Limits, format!("{step} calls {}", action.tool));
        }
        self.calls.insert((step.to_owned(), number(event, "call")), own);
        self.all.entry(own).and_modify(|action| action.is_begun = true);
        Ok(())
    }

    fn is_equal(&self, proposed: &Value, given: &Value) -> bool {
        is_same(proposed, given, &|proposed, given| {
            let Reference { action, pointer } = Reference::of(proposed)?;
            let mut results = self.all.get(&u64::from(action)).into_iter().flat_map(|action| &action.results);
            let is_masked = |result: &str| !self.secrets.is_empty() && result.contains(MASK);
            Some(results.any(|result| is_field(result, pointer, given) || is_masked(result)))
        })
    }

    fn check_rule(
        &self,
        own: u64,
        queue: &[u64],
        rule: &Object,
        run: &RunData,
        coverage: &mut Coverage,
    ) -> Result<(), String> {
        let judged =
            self.judged(&self.all[&own], queue, rule).ok_or("whose rule this release cannot read; use a newer one")?;
        if rule.get("calls").is_some() {
            if judged.summed.len() as u64 > number(rule, "calls") {
                return Err(format!("although the run has {} such actions", judged.summed.len()));
            }
            coverage.count(Rule::CallCount);
        }
        for check in judged.rule.require.0.iter().filter(|check| !judged.is_masked(check)) {
            let is_summed = matches!(check.relation, Relation::AtMost | Relation::Below);
            if !judged.all_give(true, check, is_summed, run) {
                return Err(format!("although {} breaks its rule", check.pointer));
            }
            coverage.count(Rule::Require);
        }
        let claimed: Vec<_> = texts(rule, "alsoApprovedIn").chain([string(rule, "approvedIn")]).collect();
        let mut approvers = BTreeSet::new();
        for tier in judged.rule.tiers() {
            let approval = tier.approval.as_str();
            let has_shown = self.shown.get(approval).is_some_and(|shown| shown.contains(&own));
            let is_needed = || self.rejected.contains(approval) || judged.needs(tier, run);
            if let Some(approver) = run.approver(approval).filter(|_| has_shown) {
                let needs_another = !judged.rule.same_approver && !judged.rule.further_tiers.is_empty() && is_needed();
                if needs_another && !approvers.insert(approver) {
                    return Err(format!(
                        "although {approver} has given both {approval} and another approval that it needs"
                    ));
                }
                coverage.count(Rule::Shown);
            } else if is_needed() || claimed.contains(&approval) {
                return Err(format!("which the approval {approval} has not shown and approved"));
            } else {
                coverage.count(Rule::Threshold);
            }
        }
        Ok(())
    }

    fn judged(&self, own: &Action, queue: &[u64], rule: &Object) -> Option<Judged<'_>> {
        let queue: BTreeSet<_> = queue.iter().collect();
        let level = u32::try_from(number(rule, "level")).ok()?;
        let mut judged = Judged {
            rule: ActionRule::from_record(rule)?,
            level,
            queued: Vec::new(),
            summed: Vec::new(),
            secrets: self.secrets.get(&own.tool),
        };
        for (number, action) in self.all.iter().filter(|(_, it)| it.tool == own.tool && it.made_in == own.made_in) {
            if queue.contains(number) {
                judged.queued.push(&action.arguments);
            }
            let may_have_happened = action.is_begun && (!action.is_skipped || !action.results.is_empty());
            if queue.contains(number) || may_have_happened {
                judged.summed.push(&action.arguments);
            }
        }
        Some(judged)
    }
}

impl Judged<'_> {
    fn is_masked(&self, check: &Check) -> bool {
        self.secrets.into_iter().flatten().any(|pointer| overlaps(&check.pointer, pointer))
    }

    fn needs(&self, tier: &Tier, run: &RunData) -> bool {
        let passes = |check: &Check| {
            self.is_masked(check)
                || self.all_give(false, check, matches!(check.relation, Relation::Above | Relation::AtLeast), run)
        };
        let has_doubt = self.rule.amount.as_ref().is_some_and(|amount| amount.totals(&self.queued).is_err());
        has_doubt || !tier.has_threshold() || !tier.needed_if.0.iter().all(passes)
    }

    fn all_give(&self, expected: bool, check: &Check, is_summed: bool, run: &RunData) -> bool {
        let operand = check.path().map_or(Some(&check.operand), |path| run.value(path));
        let reading = self.rule.reading(&check.pointer, self.level);
        let findings = if is_summed {
            reading.judge_sums(check, operand, &self.summed)
        } else {
            reading.judge_each(check, operand, &self.queued)
        };
        findings.iter().all(|finding| finding.holds == Some(expected))
    }
}

/// Whether a result has this value at the pointer, and no other. It is JSON, or has lines with JSON or such as `ID: 17`.
fn is_field(result: &str, pointer: &str, given: &Value) -> bool {
    let parse = |text: &str| json::parse(text.as_bytes(), DEPTH_MAX).ok();
    let of_line = |line: &str| match parse(line) {
        Some(document) => at(&document, pointer).cloned(),
        None => Some(line.trim().strip_prefix(pointer.strip_prefix('/')?)?.strip_prefix(':')?.trim().into()),
    };
    let found: Vec<Value> = match parse(result) {
        Some(document) => at(&document, pointer).cloned().into_iter().collect(),
        None if pointer.is_empty() => vec![result.trim().into()],
        None => result.lines().filter_map(of_line).collect(),
    };
    let is_plain = matches!(given, Value::String(_) | Value::Number(_) | Value::Bool(_));
    is_plain && !found.is_empty() && found.iter().all(|value| canonical(value) == canonical(given))
}
