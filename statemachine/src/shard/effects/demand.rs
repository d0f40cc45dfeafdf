//! Finds the counters of a call under one limit, and the amount that the call adds to each.

use agentprocess::hex;
use agentprocess::json::{Value, canonical};
use agentprocess::time::Timestamp;
use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::amount::Amount;
use quorate_proto::condition::at;
use quorate_proto::forecast::Demand;
use quorate_proto::limits::{CounterId, Limit};
use quorate_proto::money::{AmountRule, ByCurrency};
use quorate_proto::question::LimitUnit;
use quorate_proto::reading::{self, ReadingRules};
use quorate_proto::spelling::{GROUP_SEPARATOR, grouped, joined};
use sha2::{Digest, Sha256, Sha512};

use crate::replay;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::Head;
use crate::shard::storage::keys::Key;
use crate::store::Fatal;

/// One limit, with its name and its rule.
#[derive(Clone, Copy)]
pub(crate) struct BoundLimit<'a> {
    pub(crate) name: &'a str,
    pub(crate) limit: &'a Limit,
    pub(crate) rule: &'a ActionRule,
}

/// What one call adds under one limit.
pub(crate) struct Demands {
    /// One demand for each currency, and for each form of the limit's values.
    pub(crate) all: Vec<Demand>,
    /// Why the limit cannot judge the call. If only one of its currencies is the reason, the others still count.
    pub(crate) doubt: Option<String>,
}

impl<'a> BoundLimit<'a> {
    pub(crate) fn all(rule: &'a ActionRule) -> impl Iterator<Item = Self> {
        rule.limits.iter().map(move |(name, limit)| Self { name, limit, rule })
    }

    /// Returns what a call that begins at `begun` needs of the limit's counters.
    pub(crate) fn demands(self, facts: Facts<'_>, arguments: &Value, begun: Timestamp) -> Result<Demands, Fatal> {
        let reading = replay::reading_rules(facts.store())?;
        let (forms, amounts) = match (self.forms(facts, arguments, reading)?, self.amounts(arguments, reading)) {
            (Ok(forms), Ok(amounts)) => (forms, amounts),
            (Err(why), _) | (_, Err(why)) => return Ok(Demands { all: Vec::new(), doubt: Some(why) }),
        };
        let mut demands = Demands { all: Vec::new(), doubt: None };
        for (currency, amount) in amounts {
            let Some(at_most) = self.limit.at_most.get(&currency).copied() else {
                demands.doubt = Some(format!("it has no amount for {currency}"));
                continue;
            };
            for values in &forms {
                let counter = self.counter(facts.head, &currency, values, begun);
                demands.all.push(Demand { counter, amount, at_most, unit: self.unit(&currency, reading) });
            }
        }
        Ok(demands)
    }

    /// The values of `for_each` in each of [their forms](quorate_proto::spelling). Most values have only one.
    fn forms(
        self,
        facts: Facts<'_>,
        arguments: &Value,
        reading: ReadingRules,
    ) -> Result<Result<Vec<Vec<String>>, String>, Fatal> {
        let (mut first, mut second) = (Vec::new(), Vec::new());
        for place in &self.limit.for_each {
            let value = if place.starts_with('/') { at(arguments, place).cloned() } else { facts.value(place)? };
            let text = value.as_ref().and_then(Value::as_str);
            let number = value.as_ref().and_then(Value::as_number).map(agentprocess::json::Number::canonical);
            let Some(form) = text.or(number.as_deref()).map(joined).filter(|form| !form.is_empty()) else {
                return Ok(Err(format!("{place} is no number, and no text with a letter or a digit")));
            };
            second.push(text.map_or_else(|| form.clone(), grouped));
            first.push(form);
        }
        Ok(Ok(if first == second || reading == ReadingRules::Literal { vec![first] } else { vec![first, second] }))
    }

    /// Returns a call's amounts, by the currency codes of [`Limit::at_most`].
    fn amounts(self, arguments: &Value, rules: ReadingRules) -> Result<ByCurrency, String> {
        let Self { limit, rule, .. } = self;
        if let Some(amount) = self.summed_money() {
            return amount.totals(&[arguments]).map_err(|doubt| format!("{} {doubt}", amount.at));
        }
        let code = |pointer| at(arguments, pointer).and_then(Value::as_str).unwrap_or_default().to_ascii_uppercase();
        let currency = limit.currency.as_deref().map_or_default(code);
        if !limit.at_most.contains_key(&currency) {
            return Err("it has no amount for this currency".to_owned());
        }
        let Some(pointer) = &limit.sum else { return Ok([(currency, Amount::ONE)].into()) };
        let mut reading = rule.reading(pointer, rules);
        // The limit's own pointer says more than a code in `show`.
        if let Some((amount, own)) = reading.amount.as_mut().zip(limit.currency.as_ref()) {
            amount.currency.clone_from(own);
        }
        if let Some(doubt) = reading.doubt(pointer, limit.from_text, &[arguments]) {
            return Err(format!("{pointer} {doubt}"));
        }
        let sum = reading::values(pointer, &[arguments]).and_then(|values| reading::sum(&values, limit.from_text).ok());
        Ok([(currency, sum.ok_or_else(|| format!("{pointer} is missing, negative or no amount"))?)].into())
    }

    fn summed_money(self) -> Option<&'a AmountRule> {
        self.rule.amount.as_ref().filter(|_| self.limit.sums_money())
    }

    fn counter(
        self,
        Head { org, process, .. }: &Head,
        currency: &str,
        values: &[String],
        begun: Timestamp,
    ) -> CounterId {
        let mut parts =
            vec![Value::from(org.as_str()), process.as_str().into(), self.name.into(), self.limit.sum.is_some().into()];
        parts.extend(values.iter().cloned().map(Value::from));
        let mut limit = self.limit.counter_name(self.name, begun);
        // Otherwise the usage of the limit would count one value twice.
        if values.iter().any(|value| value.contains(GROUP_SEPARATOR)) {
            limit.push_str(" grouped");
        }
        let values = short_hash(&canonical(&parts.into()));
        CounterId { org: org.clone(), process: process.clone(), limit, currency: currency.to_owned(), values }
    }

    /// `counted` is the currency of the counter.
    fn unit(self, counted: &str, reading: ReadingRules) -> LimitUnit {
        let currency = counted.to_owned();
        if self.limit.sums_money() {
            return LimitUnit::Money { currency, decimals: 0 };
        }
        let Some(pointer) = &self.limit.sum else { return LimitUnit::Actions {} };
        let Some(amount) = self.rule.reading(pointer, reading).amount else {
            return LimitUnit::Amount { currency, show: self.rule.show.get(pointer).cloned().map(Box::new) };
        };
        let code =
            Some(counted).filter(|code| !code.is_empty()).or(amount.fixed_currency()).map(str::to_ascii_uppercase);
        let money =
            code.and_then(|currency| Some(LimitUnit::Money { decimals: amount.decimals_of(&currency)?, currency }));
        let show = Some(Box::new(Show { minor_units: amount.minor_units, ..Show::default() }));
        money.unwrap_or(LimitUnit::Amount { currency: String::new(), show })
    }

    /// Whether each call adds the same to the same counters, and for as long. How much they may hold does not matter.
    pub(crate) fn counts_like(self, other: BoundLimit<'_>) -> bool {
        let counting = |limit: &Limit| Limit {
            at_most: limit.at_most.keys().map(|code| (code.clone(), Amount::ONE)).collect(),
            waits: false,
            allowed_by: None,
            ..limit.clone()
        };
        self.name == other.name
            && counting(self.limit) == counting(other.limit)
            && self.summed_money() == other.summed_money()
    }

    /// Changes with each part of the limit.
    pub(crate) fn digest(self) -> String {
        let parts = vec![
            Value::from(self.name),
            self.limit.to_json().into(),
            self.summed_money().map(AmountRule::to_json).into(),
        ];
        hex(&short_hash(&canonical(&parts.into()))[..8])
    }
}

/// Homes store it, so the result must never change. It is longer than the request ids of clients.
pub fn anchor(counter: &CounterId) -> String {
    format!("limit {}", hex(&Sha512::digest(Key::Counter { counter: counter.clone() }.encode())))
}

pub(crate) fn short_hash(text: &str) -> [u8; 16] {
    let digest = Sha256::digest(text);
    std::array::from_fn(|index| digest[index])
}
