//! Adds up amounts. It never adds different currencies, tools or arguments, and never lets a negative amount hide a positive one.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use quorate_proto::amount::Amount;
use quorate_proto::money::Money;

use super::AllowedCall;
use super::arguments::{self, Budget, Source};
use crate::sentence::quantity;
use crate::view::shown::AnyFormat;
use crate::view::{Locale, money};

#[derive(Clone, Debug, Default)]
pub struct Sums {
    pub(super) all: Vec<Sum>,
    locale: Locale,
}

/// The sum of one argument over the calls of one tool.
#[derive(Clone, Debug, Default)]
pub(super) struct Sum {
    pub(super) tool: String,
    /// Identifies the argument, since two can have one title.
    pub(super) key: String,
    pub(super) label: String,
    /// The totals, by whether the amounts are negative, and by currency.
    pub(super) totals: BTreeMap<(bool, String), Amount>,
    /// The number of all values. `unknown` counts those that are in no total.
    pub(super) count: u64,
    unknown: u64,
}

impl Sums {
    pub fn new(locale: Locale) -> Self {
        Self { all: Vec::new(), locale }
    }

    /// Sums the fields in run data whose unit is a currency. `source` names their step, and is empty for inputs.
    pub fn of_data(source: &str, values: &Object, format: AnyFormat<'_>) -> Self {
        let mut call = AllowedCall { tool: source.to_owned(), ..AllowedCall::default() };
        arguments::fill(
            &mut call,
            &Value::from(values.clone()),
            Source::Data(&BTreeMap::new()),
            format,
            &mut Budget::default(),
        );
        call.sums
    }

    fn entry(&mut self, tool: &str, key: &str, label: impl FnOnce() -> String) -> &mut Sum {
        let position = self.all.iter().position(|sum| sum.tool == tool && sum.key == key).unwrap_or_else(|| {
            self.all.push(Sum { tool: tool.to_owned(), key: key.to_owned(), label: label(), ..Sum::default() });
            self.all.len() - 1
        });
        &mut self.all[position]
    }

    /// `money` is `None` for a value that is missing or no amount.
    pub(super) fn count(&mut self, tool: &str, key: &str, label: impl FnOnce() -> String, money: Option<Money>) {
        let sum = self.entry(tool, key, label);
        sum.count += 1;
        match money {
            Some(Money { amount, currency }) => sum.add(currency, amount),
            None => sum.unknown += 1,
        }
    }

    pub fn add(&mut self, others: &Self) {
        for other in &others.all {
            let sum = self.entry(&other.tool, &other.key, || other.label.clone());
            sum.count += other.count;
            sum.unknown += other.unknown;
            for ((_, currency), amount) in &other.totals {
                sum.add(currency.clone(), *amount);
            }
        }
    }

    /// Adds other sums as unknown amounts, for a call that may be repeated without a limit.
    pub(super) fn add_as_unknown(&mut self, others: &Self) {
        for other in &others.all {
            self.count(&other.tool, &other.key, || other.label.clone(), None);
        }
    }

    /// The name and the text of each sum that says more than its one row.
    pub fn lines(&self) -> Vec<(String, String)> {
        let has_one_tool = self.all.iter().all(|sum| sum.tool == self.all[0].tool);
        let line = |sum: &Sum| {
            let source = if has_one_tool || sum.tool.is_empty() { String::new() } else { format!(" ({})", sum.tool) };
            (format!("Total {}{source}", sum.label), self.text(sum))
        };
        self.all.iter().filter(|sum| sum.count > 1).map(line).collect()
    }

    /// The largest total in any currency. Only for sorting.
    pub fn largest(&self) -> Option<f64> {
        self.all.iter().flat_map(|sum| sum.totals.values()).max()?.to_number().as_str().parse().ok()
    }

    /// Formats a sum, such as “€120.00 and USD 5.00”.
    pub(super) fn text(&self, sum: &Sum) -> String {
        let total = |((is_negative, currency), amount): (&(bool, String), &Amount)| {
            format!(
                "{}{}",
                money::format(*amount, currency, self.locale),
                if *is_negative { " (negative)" } else { "" }
            )
        };
        let unknown = match (sum.unknown, sum.count) {
            (0, _) => None,
            (1, 1) => Some("an unknown amount".to_owned()),
            (unknown, _) => Some(format!("{} that cannot be added", quantity(unknown, "value"))),
        };
        sum.totals.iter().map(total).chain(unknown).collect::<Vec<_>>().join(" and ")
    }
}

impl Sum {
    fn add(&mut self, currency: String, amount: Amount) {
        let total = self.totals.entry((amount.is_negative(), currency)).or_default();
        match total.checked_add(amount) {
            Some(added) => *total = added,
            None => self.unknown += 1,
        }
    }
}
