//! A bank pays only what people have approved, and no more often than the owner allows (TOOL-JOURNAL, RECEIPT).
//!
//! These checks read nothing of the cluster, so they outlast a restore. The bank knows the [rules] of the owners. People tell it what
//! they approve before they send that, since a call without an answer can take effect. Agents bring it each call that the
//! cluster has allowed, with its key, and each receipt.
//!
//! For example, a person sees the number 30 and approves. An agent asks the cluster to allow a payment of 31. If the cluster agrees,
//! the agent brings the order here, and the seed fails.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use super::{ledger, tool_calls};
use crate::clients::ORG;
use crate::clients::payments::order::{BALANCE, KEY, Order, Origin, Request};
use crate::report;
use crate::rules::{self, Numbers, Rules, Sources};
use crate::shared::Shared;
use crate::world::elapsed;

struct Approval {
    step: &'static str,
    seen: Numbers,
}

/// What the bank knows of one run.
#[derive(Default)]
struct Account {
    approvals: Vec<Approval>,
}

static ACCOUNTS: Shared<BTreeMap<&str, Account>> = Shared::new(BTreeMap::new());

fn with_account(run: &'static str, work: impl FnOnce(&mut Account)) {
    ACCOUNTS.with(|accounts| work(accounts.entry(run).or_default()));
}

pub fn approve(run: &'static str, step: &'static str, seen: Numbers) {
    with_account(run, |account| account.approvals.push(Approval { step, seen }));
}

pub fn check_order(order: &Order, pays: bool) {
    let Request { origin, asked, .. } = &order.request;
    with_account(origin.run, |account| {
        if let Err(why) = under_any_rules(origin, *asked, |rules| account.check_order(rules, order, pays)) {
            violated!("{} was allowed a call although {why}: {order:?}", origin.run);
        }
    });
}

/// Does nothing if `receipt` is null. `tool` is the tool whose call has got it.
pub fn verify_receipt(origin: &Origin, tool: Option<&str>, receipt: &Value, asked: Duration) {
    let Some(payload) = receipt.as_str().and_then(|receipt| receipt.split('.').nth(1)) else { return };
    let receipt: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).expect("Base64")).expect("JSON");
    report::count("event", "Receipt");
    let expires_ms = receipt["exp"].as_i64().expect("an expiry") * 1000;
    require!(origin.lease_end.is_none_or(|end| expires_ms <= end.0), "{receipt} outlasts the lease of {origin:?}");
    tool_calls::check_receipt_is_recorded(origin);
    with_account(origin.run, |account| {
        if let Err(why) = under_any_rules(origin, asked, |rules| account.check_receipt(rules, origin, tool, &receipt)) {
            violated!("{} got a receipt although {why}: {receipt}", origin.run);
        }
    });
}

pub fn check_no_receipt(run: &str, receipt: &Value) {
    require!(receipt.is_null(), "a repeated claim of {run} got a receipt, although it is lost or has recorded none");
}

fn under_any_rules(
    origin: &Origin,
    asked: Duration,
    check: impl Fn(&Rules) -> Result<(), String>,
) -> Result<(), String> {
    let verdicts = rules::possible(origin.process, asked, elapsed()).into_iter().map(check);
    verdicts.reduce(Result::or).expect("a process that pays has rules")
}

impl Account {
    fn check_order(&self, rules: &Rules, order: &Order, pays: bool) -> Result<(), String> {
        let Request { origin, tool, arguments, .. } = &order.request;
        self.check_gate(rules, origin)?;
        let Some(rule) = rules.tool(origin.step, tool) else {
            let is_open = rules.tools.is_empty() || (*tool == BALANCE && !rules.tools.contains_key(origin.step));
            return if is_open { Ok(()) } else { Err("its step does not have the tool".to_owned()) };
        };
        self.check_values(origin, &rule.approvals, &rule.arguments, arguments)?;
        let named: Vec<_> = rule.arguments.keys().chain(&rule.free).copied().collect();
        let mut given = arguments.as_object().into_iter().flat_map(|arguments| arguments.keys());
        if let Some(name) = given.find(|name| !named.is_empty() && !named.contains(&name.as_str())) {
            return Err(format!("its rule does not name the argument {name}"));
        }
        if rule.key_argument.is_some() && !(order.has_key_argument && arguments[KEY].is_null()) {
            return Err("its argument does not get the key".to_owned());
        }
        match rule.calls.or((!rule.approvals.is_empty()).then_some(1)) {
            Some(limit) if pays && ledger::count(&order.request) >= limit => Err(format!("it has paid {limit} times")),
            Some(_) | None => Ok(()),
        }
    }

    fn check_receipt(&self, rules: &Rules, origin: &Origin, tool: Option<&str>, receipt: &Value) -> Result<(), String> {
        let Origin { agent, process, run, step, is_test, .. } = origin;
        let rule = rules.receipts.get(step).ok_or("its step has none")?;
        if rule.tool.zip(tool).is_some_and(|(named, tool)| named != tool) {
            return Err("it is for another tool".to_owned());
        }
        let audience = format!("{}{ORG}/{process}/{step}", if *is_test { "test:" } else { "" });
        if receipt["aud"] != audience || receipt["sub"] != *agent || receipt["jti"] != format!("{run}/{step}") {
            return Err(format!("it belongs to {agent} at {audience}"));
        }
        self.check_gate(rules, origin)?;
        self.check_values(origin, &rule.approvals, &rule.values, &receipt["values"])
    }

    fn check_gate(&self, rules: &Rules, origin: &Origin) -> Result<(), String> {
        let mut needs = rules.gate(origin.step).iter().filter(|need| need.applies(&origin.numbers));
        let lacking = needs.find(|need| self.approvals.iter().all(|given| given.step != need.approval));
        lacking.map_or(Ok(()), |need| Err(format!("its gate needs {}", need.approval)))
    }

    fn check_values(
        &self,
        origin: &Origin,
        approvals: &[&str],
        sources: &Sources,
        values: &Value,
    ) -> Result<(), String> {
        let are_in = |numbers: &Numbers| rules::are_in(values, sources, numbers);
        if !are_in(&origin.numbers) {
            return Err(format!("the run has other values for {sources:?}"));
        }
        let has_seen = |step: &str| self.approvals.iter().any(|given| given.step == step && are_in(&given.seen));
        let lacking = approvals.iter().find(|step| !has_seen(step));
        lacking.map_or(Ok(()), |step| Err(format!("nobody has approved these values in {step}")))
    }
}
