//! A bank pays only what people have approved, and no more often than the owner allows (TOOL-JOURNAL, RECEIPT).
//!
//! The bank reads nothing of the cluster, so its ledger outlasts a restore. It knows the [rules] of the owners. People tell it what
//! they approve or free before they send that, since a call without an answer can take effect. Agents bring it each call that the
//! cluster has allowed, with its key, and each receipt.
//!
//! For example, a person sees the number 30 and approves. An agent asks the cluster to allow a payment of 31. If the cluster agrees,
//! the agent brings the order here, and the seed fails.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;

use crate::clients::ORG;
use crate::report;
use crate::rules::{self, Numbers, Rules, Sources, ToolRule};
use crate::shared::Shared;
use crate::world::elapsed;

/// Pays once for each idempotency key.
pub const TRANSFER: &str = "bank/transfer";
/// Ignores the key, and pays each time.
pub const CHEQUE: &str = "bank/cheque";
/// Pays nothing.
pub const BALANCE: &str = "bank/balance";

/// The claim that an order or a receipt comes from.
#[derive(Clone, Debug)]
pub struct Origin {
    pub agent: String,
    pub process: &'static str,
    pub run: &'static str,
    pub step: &'static str,
    pub is_test: bool,
    pub numbers: Numbers,
}

#[derive(Debug)]
pub struct Order {
    pub origin: Origin,
    pub tool: &'static str,
    pub arguments: &'static Value,
    pub key: &'static str,
}

struct Approval {
    step: &'static str,
    seen: Numbers,
}

/// What the bank knows of one run.
#[derive(Default)]
struct Account {
    approvals: Vec<Approval>,
    /// The key of each call that a person has freed. Each allows one more payment.
    freed: Vec<&'static str>,
    ledger: Vec<Order>,
}

static ACCOUNTS: Shared<BTreeMap<&str, Account>> = Shared::new(BTreeMap::new());

fn with_account(run: &'static str, work: impl FnOnce(&mut Account)) {
    ACCOUNTS.with(|accounts| work(accounts.entry(run).or_default()));
}

pub fn approve(run: &'static str, step: &'static str, seen: Numbers) {
    with_account(run, |account| account.approvals.push(Approval { step, seen }));
}

pub fn free(run: &'static str, key: &'static str) {
    with_account(run, |account| account.freed.push(key));
}

/// `asked` is the time at which the agent first asked the cluster to allow the order.
pub fn execute(order: Order, asked: Duration) {
    let run = order.origin.run;
    with_account(run, |account| {
        let is_repeat = order.tool == TRANSFER && account.ledger.iter().any(|paid| paid.key == order.key);
        let pays = order.tool != BALANCE && !is_repeat;
        if let Err(why) = under_any_rules(&order.origin, asked, |rules| account.check_order(rules, &order, pays)) {
            violated!("{run} was allowed a call although {why}: {order:?}");
        }
        if is_repeat {
            report::count("event", "RepeatedKey");
        }
        if pays {
            report::count("event", "Payment");
            account.ledger.push(order);
        }
    });
}

/// Does nothing if `receipt` is null.
pub fn verify_receipt(origin: &Origin, receipt: &Value, asked: Duration) {
    let Some(payload) = receipt.as_str().and_then(|receipt| receipt.split('.').nth(1)) else { return };
    let receipt: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(payload).expect("Base64")).expect("JSON");
    report::count("event", "Receipt");
    with_account(origin.run, |account| {
        if let Err(why) = under_any_rules(origin, asked, |rules| account.check_receipt(rules, origin, &receipt)) {
            violated!("{} got a receipt although {why}: {receipt}", origin.run);
        }
    });
}

/// For a claim that is repeated after another agent has got its step.
pub fn check_no_receipt(run: &str, receipt: &Value) {
    require!(receipt.is_null(), "an agent that has lost its claim of {run} got a receipt");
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
        let Order { origin, tool, arguments, .. } = order;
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
        if pays { self.check_count(rule, order) } else { Ok(()) }
    }

    fn check_count(&self, rule: &ToolRule, order: &Order) -> Result<(), String> {
        let Some(limit) = rule.calls.or((!rule.approvals.is_empty()).then_some(1)) else { return Ok(()) };
        let paid = self.ledger.iter().filter(|paid| paid.origin.step == order.origin.step && paid.tool == order.tool);
        let keys: Vec<_> = paid.chain([order]).map(|paid| paid.key).collect();
        let allowed = limit + self.freed.iter().filter(|key| keys.contains(key)).count();
        if keys.len() > allowed { Err(format!("it is payment {} of {allowed}", keys.len())) } else { Ok(()) }
    }

    fn check_receipt(&self, rules: &Rules, origin: &Origin, receipt: &Value) -> Result<(), String> {
        let Origin { agent, process, run, step, is_test, .. } = origin;
        let rule = rules.receipts.get(step).ok_or("its step has none")?;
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
        let are_in = |numbers: &Numbers| {
            sources.iter().all(|(name, source)| numbers.get(source).is_some_and(|number| values[name] == *number))
        };
        if !are_in(&origin.numbers) {
            return Err(format!("the run has other values for {sources:?}"));
        }
        let has_seen = |step: &str| self.approvals.iter().any(|given| given.step == step && are_in(&given.seen));
        let lacking = approvals.iter().find(|step| !has_seen(step));
        lacking.map_or(Ok(()), |step| Err(format!("nobody has approved these values in {step}")))
    }
}
