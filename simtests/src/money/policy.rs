//! Generates a company's payment policy, and its changes. Only the limits change.

use serde_json::{Value, json};

use super::calendar::Weekend;
use super::limit::{Limit, Period, WhenFull, by_currency};
use super::payment::{Currency, EUR, ISK, JPY, KWD, Payment, Tool};
use crate::clients::payments::amendment::CORRECTABLE;
use crate::clients::payments::shape::PARALLEL;
use crate::dice::dice;
use crate::rules::PAY;

/// The approval for large amounts. [`LOWER_TIER`] follows it, or is parallel to it.
pub const UPPER_TIER: &str = "budget";
pub const LOWER_TIER: &str = "release";
const BOTH_TOOLS: &[Tool] = &[Tool::Card, Tool::Transfer];
const FIRST_NUMBER: u64 = 10;

#[derive(Clone, Debug)]
pub struct Policy {
    /// Grows with each change. The rules have it in `calls`, where it stops no run. So the record of a call names its policy.
    pub number: u64,
    /// In the order of their steps.
    pub tiers: Vec<Tier>,
    pub has_parallel_tiers: bool,
    pub same_approver: bool,
    pub limits: Vec<Limit>,
    /// The currencies whose minor units the rule of the card knows.
    currencies: &'static [Currency],
    weekend: &'static Weekend,
}

#[derive(Clone, Copy, Debug)]
pub struct Tier {
    pub approval: &'static str,
    above_lots: u64,
    currencies: &'static [Currency],
}

impl Tier {
    /// For all payments of one run.
    pub fn is_needed(&self, payments: &[Payment]) -> bool {
        payments.iter().any(|payment| {
            let alike = payments.iter().filter(|other| other.currency == payment.currency);
            let sum: u64 = alike.map(|other| other.amount).sum();
            !payment.is_judged_in(self.currencies) || sum > self.above_lots * payment.currency.lot
        })
    }
}

impl Policy {
    pub fn generate(weekend: &'static Weekend) -> Self {
        let currencies: &[_] = if dice().percent(70) { &[EUR, JPY, KWD, ISK] } else { &[EUR, JPY, KWD] };
        let upper = Tier { approval: UPPER_TIER, above_lots: dice().between(3, 5), currencies };
        let lower = Tier {
            approval: LOWER_TIER,
            above_lots: dice().between(1, 2),
            currencies: dice().of(&[currencies, &[EUR, JPY]]),
        };
        let has_two_tiers = dice().percent(85);
        let mut policy = Self {
            number: FIRST_NUMBER,
            tiers: if has_two_tiers { vec![upper, lower] } else { vec![lower] },
            has_parallel_tiers: has_two_tiers && dice().percent(35),
            same_approver: has_two_tiers && dice().percent(25),
            limits: Vec::new(),
            currencies,
            weekend,
        };
        policy.set(Limit { currencies: dice().of(&[currencies, &[EUR, JPY]]), ..policy.any_card_limit() });
        policy.set(policy.any_hard_limit());
        policy.limits.extend(dice().percent(40).then(any_invoice_limit));
        policy
    }

    pub fn changed(&self) -> Self {
        let mut policy = Self { number: self.number + 1, ..self.clone() };
        policy.set(self.any_card_limit());
        policy.set(any_invoice_limit());
        if dice().percent(30) {
            policy.set(self.any_hard_limit());
        }
        let shared = self.any_shared_limit();
        policy.limits.retain(|limit| limit.name != shared.name);
        policy.limits.extend(dice().percent(50).then_some(shared));
        policy
    }

    /// Under this policy, no run has to wait for the next month.
    pub fn without_waiting(&self) -> Self {
        let mut policy = Self { number: self.number + 1, ..self.clone() };
        for limit in policy.limits.iter_mut().filter(|limit| limit.when_full == WhenFull::Wait) {
            limit.when_full = WhenFull::Ask;
        }
        policy
    }

    fn set(&mut self, limit: Limit) {
        self.limits.retain(|other| other.name != limit.name);
        self.limits.push(limit);
    }

    fn any_calendar_period(&self) -> Period {
        Period::Calendar(dice().of(&["day", "day", "week", "month", "month", "quarter", "year"]), self.weekend)
    }

    fn any_card_limit(&self) -> Limit {
        Limit {
            name: "cards",
            tools: &[Tool::Card],
            period: if dice().percent(25) { Period::Hours(dice().of(&[2, 24])) } else { self.any_calendar_period() },
            currencies: self.currencies,
            lots: dice().of(&[4, 8, 12, 20]),
            is_for_each_supplier: false,
            when_full: dice().of(&[
                WhenFull::Ask,
                WhenFull::Ask,
                WhenFull::AskDirector,
                WhenFull::Wait,
                WhenFull::Refuse,
            ]),
        }
    }

    fn any_hard_limit(&self) -> Limit {
        Limit {
            name: "transfers",
            tools: &[Tool::Transfer],
            period: Period::Calendar(dice().of(&["day", "day", "week"]), self.weekend),
            currencies: &[EUR],
            lots: dice().of(&[10, 15]),
            is_for_each_supplier: false,
            when_full: WhenFull::Refuse,
        }
    }

    /// It adds the cents of one tool to the euros of the other.
    fn any_shared_limit(&self) -> Limit {
        Limit {
            name: "supplier",
            tools: BOTH_TOOLS,
            period: self.any_calendar_period(),
            currencies: &[EUR],
            lots: dice().of(&[10, 20]),
            is_for_each_supplier: true,
            when_full: dice().of(&[WhenFull::Ask, WhenFull::AskDirector]),
        }
    }

    /// The steps that can follow the proposal, from the shortest route to the longest.
    pub fn routes(&self) -> &'static [&'static str] {
        if self.has_parallel_tiers { &[PAY, PARALLEL] } else { &[PAY, LOWER_TIER, UPPER_TIER] }
    }

    pub fn limits_of(&self, tool: Tool) -> impl Iterator<Item = &Limit> {
        self.limits.iter().filter(move |limit| limit.tools.contains(&tool))
    }

    /// The section `actions` of the bindings.
    pub fn actions(&self) -> Value {
        BOTH_TOOLS.iter().map(|tool| (tool.name(), self.rule(*tool))).collect()
    }

    fn rule(&self, tool: Tool) -> Value {
        let mut amount = match tool {
            Tool::Card => json!({ "at": "/amount", "currency": "/currency", "minor_units": true }),
            Tool::Transfer => json!({ "at": "/amount", "currency": EUR.code, "from_text": true }),
        };
        if tool == Tool::Card && self.currencies.contains(&ISK) {
            amount["decimals"] = json!({ ISK.code: 2 });
        }
        let mut rule = json!({
            "proposed_in": "assess", "made_in": PAY, "calls": self.number, "amount": amount,
            "same_approver": self.same_approver, "correctable": [CORRECTABLE],
        });
        for tier in &self.tiers {
            let currencies = if tool == Tool::Card { tier.currencies } else { &[EUR] };
            rule["approvals"][tier.approval]["above"] = by_currency(currencies, tier.above_lots);
        }
        for limit in self.limits_of(tool) {
            rule["limits"][limit.name] = limit.to_json();
        }
        rule
    }
}

fn any_invoice_limit() -> Limit {
    Limit {
        name: "invoice",
        tools: BOTH_TOOLS,
        period: Period::OncePerInvoice,
        currencies: &[],
        lots: 0,
        is_for_each_supplier: dice().percent(50),
        when_full: dice().of(&[WhenFull::Ask, WhenFull::Ask, WhenFull::AskDirector, WhenFull::Refuse]),
    }
}
