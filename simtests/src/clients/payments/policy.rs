//! Generates the rules of a process that pays.

use std::collections::BTreeMap;

use serde_json::json;

use super::order::{BALANCE, CHEQUE, KEY, TRANSFER};
use super::shape::{AGENT_STEPS, APPROVALS, Shape};
use crate::dice::dice;
use crate::rules::{ActionRule, INPUT, Limit, Measure, Need, PAY, ReceiptRule, Rules, Sources, ToolRule};
use crate::world::world;

/// Few numbers, so that a number often equals a limit or an earlier number.
pub const AMOUNTS: [u64; 4] = [10, 30, 60, 90];
pub const THRESHOLDS: [u64; 3] = [30, 60, 100];
/// A name always stands for the same limit, so its counter outlasts changes of the rules.
const LIMITS: [Limit; 4] = {
    let daily = Limit::daily(300);
    [
        Limit::INVOICE,
        daily,
        Limit {
            name: "customer",
            at_most: 80,
            minutes: Some(1),
            is_for_each_payee: true,
            unless_approved: true,
            ..daily
        },
        Limit { name: "often", measure: Measure::Count, at_most: 6, minutes: Some(1), waits: true, ..daily },
    ]
};

pub fn generate(shape: &Shape) -> Rules {
    let mut rules = Rules { second_person: dice().of(&[None, None, Some(false), Some(true)]), ..Rules::default() };
    for step in [dice().of(&shape.stages), "pay", "end"] {
        if dice().percent(30) {
            let approvals = shape.before(step, &APPROVALS);
            rules.gates.insert(step, some_of(&approvals, 70).into_iter().map(|id| need(shape, step, id)).collect());
        }
    }
    if world().setup.has_actions && dice().percent(85) {
        return Rules { actions: actions(shape), ..rules };
    }
    if dice().percent(85) {
        for (step, chance) in [("assess", 30), ("pay", 95)] {
            rules.tools.extend(dice().percent(chance).then(|| (step, tools(shape, step))));
        }
    }
    let approvals = some_of(&shape.before("pay", &APPROVALS), 40);
    if !approvals.is_empty() {
        let tool = dice().of(&[None, Some(TRANSFER)]);
        rules.receipts.insert("pay", ReceiptRule { values: bound_values(shape, "pay", &approvals), approvals, tool });
    }
    rules
}

/// Rules that leave each run a way to its end: a person can allow each action, and a step on each path proposes them.
pub fn routine(shape: &Shape) -> Rules {
    let mut actions = actions(shape);
    for rule in actions.values_mut() {
        (rule.sum_max, rule.call.calls) = (None, None);
        rule.limits.retain(|limit| !limit.waits);
        rule.threshold.get_or_insert(THRESHOLDS[0]);
        if !rule.proposed_in.contains(&"assess") {
            rule.proposed_in.push("assess");
        }
    }
    Rules { actions, ..Rules::default() }
}

fn actions(shape: &Shape) -> BTreeMap<&'static str, ActionRule> {
    let tools: &[_] = dice().of(&[&[TRANSFER, CHEQUE][..], &[TRANSFER, CHEQUE], &[TRANSFER], &[CHEQUE]]);
    tools.iter().map(|tool| (*tool, action_rule(shape, tool))).collect()
}

fn action_rule(shape: &Shape, tool: &str) -> ActionRule {
    let approval = dice().of(&shape.before(PAY, &APPROVALS));
    let proposers = some_of(&shape.before(approval, &AGENT_STEPS), 85);
    let call = ToolRule {
        arguments: dice().percent(20).then_some(("account", INPUT)).into_iter().collect(),
        calls: dice().of(&[None, None, None, Some(1), Some(3)]),
        required: dice().percent(40),
        ..tool_rule(shape, PAY, tool)
    };
    ActionRule {
        proposed_in: if proposers.is_empty() { vec!["assess"] } else { proposers },
        approval,
        has_lines: dice().percent(25),
        threshold: dice().percent(75).then(|| dice().of(&THRESHOLDS)),
        sum_max: dice().percent(20).then_some(100),
        receipt: dice().percent(40),
        limits: LIMITS.into_iter().filter(|_| dice().percent(12)).collect(),
        correctable: None,
        call: ToolRule { approvals: Vec::new(), ..call },
    }
}

fn some_of(ids: &[&'static str], chance: u64) -> Vec<&'static str> {
    ids.iter().copied().filter(|_| dice().percent(chance)).collect()
}

fn sources(shape: &Shape, step: &str) -> Vec<&'static str> {
    [shape.before(step, &AGENT_STEPS), vec![INPUT]].concat()
}

fn need(shape: &Shape, step: &str, approval: &'static str) -> Need {
    let comparison = |_| (dice().of(&sources(shape, step)), dice().of(&AMOUNTS[..3]));
    Need { approval, above: (0..dice().of(&[0, 1, 1, 1, 2])).map(comparison).collect() }
}

fn tools(shape: &Shape, step: &str) -> BTreeMap<&'static str, ToolRule> {
    let paying = some_of(&[TRANSFER, CHEQUE], 85).into_iter().map(|tool| (tool, tool_rule(shape, step, tool)));
    let reading = dice().percent(50).then(|| (BALANCE, ToolRule { writes: Some(false), ..ToolRule::default() }));
    paying.chain(reading).collect()
}

fn tool_rule(shape: &Shape, step: &str, tool: &str) -> ToolRule {
    let approvals = some_of(&shape.before(step, &APPROVALS), 40);
    let key_argument = dice().percent(25).then_some(KEY);
    ToolRule {
        arguments: bound_values(shape, step, &approvals),
        approvals,
        free: some_of(&["note"], 50),
        calls: dice().of(&[None, None, Some(1), Some(2), Some(4)]),
        writes: None,
        repeatable: (tool == TRANSFER || key_argument.is_some()) && dice().percent(50),
        hash_only: dice().percent(20),
        success: dice().percent(50).then(|| json!({ "/status": { "equals": "paid" } })),
        required: step == "pay" && dice().percent(20),
        key_argument,
    }
}

/// Each comes from a source that all the approvals have seen.
fn bound_values(shape: &Shape, step: &str, approvals: &[&str]) -> Sources {
    let mut seen = sources(shape, step);
    seen.retain(|source| approvals.iter().all(|approval| sources(shape, approval).contains(source)));
    some_of(&["amount", "account"], 55).into_iter().map(|name| (name, dice().of(&seen))).collect()
}
