//! The maximum that a rule sets for the actions of one run: what it means to the bank, and how the owner writes it.

use serde_json::{Value, json};

use super::limit::by_currency;
use super::order::{Currency, LOT, Order};
use crate::dice::dice;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Maximum {
    Calls(usize),
    /// The sum of each currency. Any single amount fits.
    Lots(u64),
}

impl Maximum {
    pub fn generate() -> Self {
        dice().of(&[Self::Calls(1), Self::Calls(2), Self::Lots(7)])
    }

    pub fn allows(self, orders: &[&Order]) -> bool {
        let sum = |currency| orders.iter().filter(|it| it.currency == currency).map(|it| it.amount).sum::<u64>();
        match self {
            Self::Calls(count) => orders.len() <= count,
            Self::Lots(lots) => orders.iter().all(|order| sum(order.currency) <= lots * LOT),
        }
    }

    pub fn add_to(self, rule: &mut Value, currencies: &[Currency]) {
        match self {
            Self::Calls(count) => rule["calls"] = json!(count),
            Self::Lots(lots) => rule["require"]["/amount"]["at_most"] = by_currency(currencies, lots),
        }
    }
}
