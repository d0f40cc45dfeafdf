//! What a limit means to the bank, and how the owner writes it.

use agentprocess::time::Timestamp;
use serde_json::{Value, json};

use super::calendar::{HOUR_MS, Weekend};
use super::order::{Currency, LOT, Order};
use super::people::{self, CONTROLLERS, DIRECTORS};
use crate::dice::dice;
use crate::world::world;

pub const NAMES: [&str; 3] = [TOTALS[0], "supplier", ONCE];
/// The names of the limit on the sum of all payments.
pub const TOTALS: [&str; 2] = ["total", "overall"];
/// The name of the limit with `once_for`.
pub const ONCE: &str = "invoice";

#[derive(Clone, Copy, Debug)]
pub struct Limit {
    pub name: &'static str,
    pub period: Period,
    /// For each currency.
    pub lots: u64,
    pub when_full: WhenFull,
    pub unless_approved: bool,
    /// Since when it counts in this way.
    pub since: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    /// The limit has no end, and counts the payments of each invoice instead of their amounts.
    OncePerInvoice,
    Hours(i64),
    Calendar(&'static str, &'static Weekend),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    Ask,
    AskGroup(&'static str),
    Wait,
    Refuse,
}

impl Limit {
    pub fn generate(name: &'static str, weekend: &'static Weekend) -> Self {
        let unit = if dice().percent(70) { "day" } else { dice().of(&["week", "month", "quarter", "year"]) };
        let period = if dice().percent(80) { Period::Calendar(unit, weekend) } else { Period::Hours(6) };
        let mut choices = vec![WhenFull::Ask, WhenFull::AskGroup(DIRECTORS), WhenFull::AskGroup(CONTROLLERS)];
        choices.extend([WhenFull::Ask, WhenFull::Refuse]);
        if name != ONCE {
            choices.extend([WhenFull::Refuse, WhenFull::Wait, WhenFull::Wait]);
        }
        Self {
            name,
            period: if name == ONCE { Period::OncePerInvoice } else { period },
            lots: dice().of(&[5, 8, 12]),
            when_full: dice().of(&choices),
            unless_approved: name != ONCE && dice().percent(20),
            since: world().now(),
        }
    }

    /// The same limit under another name, for the one that has two.
    pub fn renamed(self) -> Option<Self> {
        let other = TOTALS.into_iter().find(|name| *name != self.name).filter(|_| TOTALS.contains(&self.name))?;
        Some(Self { name: other, since: world().now(), ..self })
    }

    /// The same sum for one hour, so that most earlier calls leave it.
    pub fn shortened(self) -> Option<Self> {
        let period = Period::Hours(1);
        let since = if self.period == period { self.since } else { world().now() };
        self.is_sum().then_some(Self { period, since, ..self })
    }

    pub fn has_subject_of(&self, name: &str) -> bool {
        self.name == name || (TOTALS.contains(&self.name) && TOTALS.contains(&name))
    }

    pub fn is_sum(&self) -> bool {
        self.period != Period::OncePerInvoice
    }

    pub fn at_most(&self) -> u64 {
        if self.is_sum() { self.lots * LOT } else { 1 }
    }

    /// How much of the room for `order` the other one takes, if both are in one period.
    pub fn taken_by(&self, other: &Order, order: &Order) -> u64 {
        if !other.is_action() {
            return 0;
        }
        if !self.is_sum() {
            return u64::from(other.invoice == order.invoice);
        }
        let is_in_scope = other.currency == order.currency && (!self.is_for_each_payee() || other.payee == order.payee);
        if is_in_scope { other.amount } else { 0 }
    }

    pub fn still_counts(&self, at: Timestamp, now: Timestamp) -> bool {
        match self.period {
            Period::OncePerInvoice => true,
            Period::Hours(hours) => now.0 < at.0 + hours * HOUR_MS,
            Period::Calendar(unit, weekend) => now <= at || weekend.is_same_period(unit, at, now),
        }
    }

    pub fn may_be_passed_by(&self, person: &str) -> bool {
        match self.when_full {
            WhenFull::Ask | WhenFull::Wait => true,
            WhenFull::AskGroup(group) => people::groups(person).contains(&group),
            WhenFull::Refuse => false,
        }
    }

    pub fn to_json(self, currencies: &[Currency]) -> Value {
        let mut fields = match self.period {
            Period::OncePerInvoice => json!({ "once_for": "/invoice" }),
            Period::Hours(hours) => json!({ "per": format!("{hours}h") }),
            Period::Calendar(unit, weekend) => json!({ "per": unit, "zone": weekend.zone }),
        };
        if self.is_sum() {
            fields["at_most"] = by_currency(currencies, self.lots);
        }
        if self.unless_approved {
            fields["unless_approved"] = json!(true);
        }
        if self.is_for_each_payee() {
            fields["for_each"] = json!("/payee");
        }
        match self.when_full {
            WhenFull::Ask => {}
            WhenFull::AskGroup(group) => fields["allowed_by"] = json!(format!("group:{group}")),
            WhenFull::Wait => fields["when_full"] = json!("wait"),
            WhenFull::Refuse if self.is_sum() => fields["when_full"] = json!("refuse"),
            WhenFull::Refuse => fields["allowed_by"] = json!("nobody"),
        }
        fields
    }

    fn is_for_each_payee(&self) -> bool {
        self.name == "supplier"
    }
}

/// Such as `{ "EUR": 30, "JPY": 3000 }`.
pub fn by_currency(currencies: &[Currency], lots: u64) -> Value {
    currencies.iter().map(|currency| (currency.code, lots * LOT / 10_u64.pow(currency.decimals))).collect()
}
