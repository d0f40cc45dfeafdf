//! The rules that owners have given to their processes, and when each may have applied. They share no code with the product.

use std::collections::BTreeMap;
use std::ops::Not;
use std::time::Duration;

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use crate::report;
use crate::shared::Shared;
use crate::world::elapsed;

/// Each step produces one number, `n`. A **source** is the id of a step, or this name for the input `n`.
pub const INPUT: &str = "inputs";
/// The step that makes all actions.
pub const PAY: &str = "pay";

/// The numbers of a run, by their source.
pub type Numbers = BTreeMap<&'static str, u64>;
/// The source of each named value.
pub type Sources = BTreeMap<&'static str, &'static str>;

/// Serializes as a file of bindings. The keys are step ids.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Rules {
    pub gates: BTreeMap<&'static str, Vec<Need>>,
    pub tools: BTreeMap<&'static str, BTreeMap<&'static str, ToolRule>>,
    pub receipts: BTreeMap<&'static str, ReceiptRule>,
    /// By tool.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub actions: BTreeMap<&'static str, ActionRule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub second_person: Option<bool>,
    /// By approval.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub four_eyes: BTreeMap<&'static str, FourEyes>,
    #[serde(rename = "protected", skip_serializing_if = "Not::not")]
    pub is_protected: bool,
}

#[derive(Clone, Debug, Serialize)]
pub struct FourEyes {
    pub requester: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub approvers_of: Vec<&'static str>,
}

#[derive(Clone, Debug)]
pub struct Need {
    pub approval: &'static str,
    /// The approval is not needed if the number of one of these sources is at most its limit.
    pub above: Numbers,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct ToolRule {
    #[serde(rename = "approval", skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<&'static str>,
    #[serde(serialize_with = "paths")]
    pub arguments: Sources,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub free: Vec<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes: Option<bool>,
    pub repeatable: bool,
    pub hash_only: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub success: Option<Value>,
    #[serde(skip_serializing_if = "Not::not")]
    pub required: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_argument: Option<&'static str>,
}

#[derive(Clone, Debug, Serialize)]
pub struct ReceiptRule {
    #[serde(rename = "approval")]
    pub approvals: Vec<&'static str>,
    #[serde(serialize_with = "paths")]
    pub values: Sources,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tool: Option<&'static str>,
}

#[derive(Clone, Debug, Default)]
pub struct ActionRule {
    pub proposed_in: Vec<&'static str>,
    pub approval: &'static str,
    /// Whether the amounts are in a list of lines.
    pub has_lines: bool,
    /// The approval is not needed up to this sum.
    pub threshold: Option<u64>,
    pub sum_max: Option<u64>,
    pub receipt: bool,
    pub limits: Vec<Limit>,
    /// The pointer to an argument that approvers may correct.
    pub correctable: Option<&'static str>,
    /// The fields that `tools` has, too. Its arguments become conditions, and leave all others free.
    pub call: ToolRule,
}

/// A limit across the runs of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    pub name: &'static str,
    pub measure: Measure,
    pub at_most: u64,
    /// Its period. `None`: it has no end.
    pub minutes: Option<u64>,
    /// The payee is the argument `to`.
    pub is_for_each_payee: bool,
    pub unless_approved: bool,
    pub waits: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    Sum,
    Count,
    /// Counts each number in the argument `invoice` apart.
    Invoice,
}

impl Limit {
    pub const INVOICE: Self = Self {
        name: "invoice",
        measure: Measure::Invoice,
        at_most: 1,
        minutes: None,
        is_for_each_payee: true,
        unless_approved: false,
        waits: false,
    };

    /// A sum for all payees together.
    pub const fn daily(at_most: u64) -> Self {
        Self {
            name: "daily",
            measure: Measure::Sum,
            at_most,
            minutes: Some(1440),
            is_for_each_payee: false,
            ..Self::INVOICE
        }
    }

    /// `amount` is the pointer to the amounts.
    fn to_json(self, amount: &str) -> Value {
        let Some(minutes) = self.minutes else { return json!({ "once_for": ["/to", "/invoice"] }) };
        let mut limit = json!({
            "at_most": self.at_most, "per": format!("{minutes}m"), "unless_approved": self.unless_approved,
            "when_full": if self.waits { "wait" } else { "ask" },
        });
        if self.measure == Measure::Sum {
            limit["sum"] = json!(amount);
        }
        if self.is_for_each_payee {
            limit["for_each"] = json!("/to");
        }
        limit
    }
}

impl Rules {
    pub fn has_tools(&self) -> bool {
        !self.tools.is_empty() || !self.actions.is_empty()
    }

    pub fn needs_second_person(&self) -> bool {
        self.second_person.unwrap_or(self.has_tools() || !self.receipts.is_empty())
    }

    pub fn gate(&self, step: &str) -> &[Need] {
        self.gates.get(step).map_or(&[], Vec::as_slice)
    }

    pub fn tool(&self, step: &str, tool: &str) -> Option<&ToolRule> {
        let action = self.actions.get(tool).filter(|_| step == PAY);
        action.map(|action| &action.call).or_else(|| self.tools.get(step)?.get(tool))
    }
}

impl ActionRule {
    /// The sum of the amounts in these arguments. `None` if one is missing, negative or no number.
    pub fn sum<'a>(&self, calls: impl IntoIterator<Item = &'a Value>) -> Option<u64> {
        let of_call = |arguments: &Value| {
            let lines = if self.has_lines { arguments["lines"].as_array()? } else { std::slice::from_ref(arguments) };
            lines.first().and(lines.iter().map(|line| line["amount"].as_u64()).sum::<Option<u64>>())
        };
        calls.into_iter().map(of_call).sum()
    }
}

impl Serialize for ActionRule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let ToolRule { arguments, calls, repeatable, success, required, key_argument, .. } = &self.call;
        let mut rule = json!({
            "proposed_in": self.proposed_in, "approval": self.approval, "made_in": PAY, "receipt": self.receipt, "calls": calls,
            "repeatable": repeatable, "success": success, "required": required, "key_argument": key_argument,
            "correctable": self.correctable.map(|pointer| [pointer]),
        });
        let amount = if self.has_lines { "/lines/*/amount" } else { "/amount" };
        if let Some(limit) = self.threshold {
            rule["approval_if"][amount] = json!({ "above": limit });
        }
        if let Some(limit) = self.sum_max {
            rule["require"][amount] = json!({ "at_most": limit });
        }
        for limit in &self.limits {
            rule["limits"][limit.name] = limit.to_json(amount);
        }
        for (name, source) in arguments {
            rule["require"][format!("/{name}")] = json!({ "equals": { "path": path(source) } });
        }
        serializer.collect_map(rule.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()))
    }
}

impl Need {
    pub fn applies(&self, numbers: &Numbers) -> bool {
        self.above.iter().all(|(source, limit)| numbers.get(source).is_none_or(|number| number > limit))
    }
}

impl Serialize for Need {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut need = json!({ "needs": self.approval });
        for (source, limit) in &self.above {
            need["if"][path(source)] = json!({ "above": limit });
        }
        need.serialize(serializer)
    }
}

fn path(source: &str) -> String {
    if source == INPUT { "inputs.n".to_owned() } else { format!("steps.{source}.output.n") }
}

fn paths<S: Serializer>(sources: &Sources, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(sources.iter().map(|(name, source)| (name, path(source))))
}

/// `view` is a run or a claim.
pub fn numbers_in(view: &'static Value) -> Numbers {
    let steps = view["data"]["steps"].as_object().into_iter().flatten();
    let sources = steps.map(|(id, record)| (id.as_str(), &record["output"])).chain([(INPUT, &view["data"]["inputs"])]);
    sources.filter_map(|(source, fields)| Some((source, fields["n"].as_u64()?))).collect()
}

/// Whether each named value is the number of its source.
pub fn are_in(values: &Value, sources: &Sources, numbers: &Numbers) -> bool {
    sources.iter().all(|(name, source)| numbers.get(source).is_some_and(|number| values[name] == *number))
}

struct Period {
    rules: &'static Rules,
    since: Duration,
    until: Duration,
}

/// By process.
static PERIODS: Shared<BTreeMap<&str, Vec<Period>>> = Shared::new(BTreeMap::new());

/// Runs `bind`, which sends the rules. They may apply from its start, also if it fails. Earlier rules may apply until it succeeds.
pub async fn change(process: &'static str, rules: &Rules, bind: impl Future<Output = Option<()>>) -> Option<()> {
    report::note(format_args!("{process} gets the rules {}", json!(rules)));
    let period = Period { rules: Box::leak(Box::new(rules.clone())), since: elapsed(), until: Duration::MAX };
    PERIODS.with(|periods| periods.entry(process).or_default().push(period));
    bind.await?;
    report::note(format_args!("{process} has its new rules"));
    PERIODS.with(|periods| {
        for earlier in periods.entry(process).or_default().iter_mut().rev().skip(1) {
            earlier.until = earlier.until.min(elapsed());
        }
    });
    Some(())
}

/// The rules that a shard may have had at some moment between two virtual times. Empty for a process that never had any.
pub fn possible(process: &str, from: Duration, until: Duration) -> Vec<&'static Rules> {
    PERIODS.with(|periods| {
        let periods = periods.get(process).into_iter().flatten();
        periods.filter(|period| period.since <= until && from <= period.until).map(|period| period.rules).collect()
    })
}
