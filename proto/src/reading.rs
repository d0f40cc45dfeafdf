//! Judges the arguments of calls by one [`Check`], with what its rule says about amounts and case.

use agentprocess::json::Value;

use crate::amount::Amount;
use crate::checks::{Check, VALUES_MAX, values_at};
use crate::condition::{Comparison, Relation};
use crate::money::{AmountRule, ByCurrency, Doubt, Money, by_currency, has_two_readings};
use crate::spelling::without_case;

/// What a check has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Finding {
    /// The compared value, in the unit of the tool. A comparison with money has none.
    pub value: Option<Value>,
    /// Whether the check holds. `None` if a value is missing or has another type, or if there are too many.
    pub holds: Option<bool>,
    /// How many values it sums up.
    pub count: usize,
    /// The value, if the rule can read it as money.
    pub money: Option<Money>,
    /// The operand in the same currency.
    pub bound: Option<Money>,
    pub doubt: Option<Doubt>,
}

impl Finding {
    fn doubtful(doubt: Doubt) -> Self {
        Self { count: 1, doubt: Some(doubt), ..Self::default() }
    }
}

/// Whether a rule reads arguments with what it declares about them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadingRules {
    Declared,
    /// Each value is compared as it is. Only entries and records of releases up to 0.4.0 are read in this way.
    Literal,
}

/// How a rule reads the values at one pointer. The default is the [literal](ReadingRules::Literal) reading.
#[derive(Default)]
pub struct Reading {
    pub amount: Option<AmountRule>,
    pub(crate) ignores_case: bool,
    pub(crate) doubts_texts: bool,
}

impl Reading {
    /// One finding for each value in the arguments of these calls. `operand` is the constant, or the value in run data.
    pub fn judge_each(&self, check: &Check, operand: Option<&Value>, calls: &[&Value]) -> Vec<Finding> {
        if let Some((amount, bounds)) = self.money_of(check) {
            let finding = |money| compare_money(check, &bounds, money, 1);
            return amount.each(calls).into_iter().map(|read| read.map_or_else(Finding::doubtful, finding)).collect();
        }
        if let Some(doubt) =
            self.doubt(&check.pointer, check.from_text, calls).filter(|_| check.relation != Relation::Exists)
        {
            return vec![Finding::doubtful(doubt)];
        }
        let Some(values) = values(&check.pointer, calls) else { return vec![Finding::default()] };
        let comparison = self.comparison(check, operand);
        let currency = self.only_currency(calls);
        let finding = |found: Option<&Value>| {
            let converted = found.filter(|_| check.from_text && check.relation != Relation::Exists).map(text_as_number);
            let value = converted.as_ref().map_or(found, Option::as_ref);
            let folded = value.filter(|_| self.ignores_case).map(in_lower_case);
            let holds = comparison.as_ref().and_then(|comparison| comparison.holds(folded.as_ref().or(value)));
            let finding = Finding { value: value.or(found).cloned(), holds, count: 1, ..Finding::default() };
            self.with_money(finding, comparison.as_ref(), currency.as_deref())
        };
        values.into_iter().map(finding).collect()
    }

    /// Compares the sum of those values, which for money is one for each currency. A negative value would hide the others, so it makes the
    /// sum unknown.
    pub fn judge_sums(&self, check: &Check, operand: Option<&Value>, calls: &[&Value]) -> Vec<Finding> {
        let Some(values) = values(&check.pointer, calls) else { return vec![Finding::default()] };
        if let Some((amount, bounds)) = self.money_of(check) {
            let finding = |(currency, amount)| compare_money(check, &bounds, Money { currency, amount }, values.len());
            return match amount.totals(calls) {
                Ok(totals) => totals.into_iter().map(finding).collect(),
                Err(doubt) => vec![Finding::doubtful(doubt)],
            };
        }
        if let Some(doubt) = self.doubt(&check.pointer, check.from_text, calls) {
            return vec![Finding::doubtful(doubt)];
        }
        let comparison = self.comparison(check, operand);
        let finding = match sum(&values, check.from_text) {
            Ok(sum) => {
                let value = Value::Number(sum.to_number());
                let holds = comparison.as_ref().and_then(|comparison| comparison.holds(Some(&value)));
                Finding { value: Some(value), holds, count: values.len(), ..Finding::default() }
            }
            Err(found) => Finding { value: found.cloned(), count: 1, ..Finding::default() },
        };
        vec![self.with_money(finding, comparison.as_ref(), self.only_currency(calls).as_deref())]
    }

    fn money_of(&self, check: &Check) -> Option<(&AmountRule, ByCurrency)> {
        self.amount.as_ref().filter(|_| check.compares_money()).zip(by_currency(&check.operand))
    }

    /// Why these values must not meet a plain number, although they are numbers.
    pub fn doubt(&self, pointer: &str, from_text: bool, calls: &[&Value]) -> Option<Doubt> {
        let read = self.amount.as_ref().map_or_default(|amount| amount.each(calls));
        let mut doubts = read.iter().filter_map(|money| money.as_ref().err());
        if let Some(doubt) = doubts.find(|doubt| matches!(doubt, Doubt::Contradicted(_) | Doubt::TooManyFields)) {
            return Some(doubt.clone());
        }
        let is_money = !read.is_empty() && read.iter().all(Result::is_ok);
        let mut texts = calls.iter().flat_map(|call| values_at(call, pointer)).filter_map(|value| value?.as_str());
        (self.doubts_texts && from_text && !is_money && texts.any(has_two_readings)).then_some(Doubt::TwoReadings)
    }

    fn only_currency(&self, calls: &[&Value]) -> Option<String> {
        let amount = self.amount.as_ref()?;
        let of_call =
            |call: &&Value| amount.places(call).iter().map(|at| amount.currency_at(call, at)).collect::<Vec<_>>();
        let mut currencies = calls.iter().flat_map(of_call);
        let first = currencies.next()?;
        currencies.all(|other| other == first).then_some(first)?.ok()
    }

    /// Lets people read the plain numbers of a comparison as money.
    fn with_money(&self, finding: Finding, comparison: Option<&Comparison>, currency: Option<&str>) -> Finding {
        let money = |value: &Value| self.amount.as_ref()?.money(Amount::of(value.as_number()?)?, currency?).ok();
        let bound = comparison.and_then(|comparison| money(&comparison.value));
        Finding { money: finding.value.as_ref().filter(|_| bound.is_some()).and_then(money), bound, ..finding }
    }

    fn comparison(&self, check: &Check, operand: Option<&Value>) -> Option<Comparison> {
        let operand = operand?;
        let value = text_as_number(operand).filter(|_| check.from_text).unwrap_or_else(|| operand.clone());
        let value = if self.ignores_case { in_lower_case(&value) } else { value };
        Some(Comparison { path: check.pointer.clone(), relation: check.relation, value })
    }
}

/// Compares money with the bound of its currency. There are no exchange rates, so a currency without a bound cannot be judged.
fn compare_money(check: &Check, bounds: &ByCurrency, money: Money, count: usize) -> Finding {
    let bound = bounds.get(&money.currency).map(|amount| Money { amount: *amount, ..money.clone() });
    let number = |money: &Money| Value::Number(money.amount.to_number());
    let comparison = |bound| Comparison { path: check.pointer.clone(), relation: check.relation, value: number(bound) };
    let holds = bound.as_ref().and_then(|bound| comparison(bound).holds(Some(&number(&money))));
    Finding { holds, count, money: Some(money), bound, ..Finding::default() }
}

/// Returns the values at this pointer in all calls, or `None` if there are too many.
pub fn values<'a>(pointer: &str, calls: &[&'a Value]) -> Option<Vec<Option<&'a Value>>> {
    let values = calls.iter().flat_map(|arguments| values_at(arguments, pointer));
    Some(values.take(VALUES_MAX + 1).collect::<Vec<_>>()).filter(|values| values.len() <= VALUES_MAX)
}

/// The sum of plain numbers. Fails with the first value that is missing, negative or no amount.
pub fn sum<'a>(values: &[Option<&'a Value>], from_text: bool) -> Result<Amount, Option<&'a Value>> {
    let read =
        |value: &Value| if from_text { Amount::of_text(value.as_str()?) } else { Amount::of(value.as_number()?) };
    values.iter().try_fold(Amount::default(), |sum, found| {
        let amount = found.and_then(read).filter(|amount| !amount.is_negative());
        amount.and_then(|amount| sum.checked_add(amount)).ok_or(*found)
    })
}

fn text_as_number(text: &Value) -> Option<Value> {
    Some(Value::Number(Amount::of_text(text.as_str()?)?.to_number()))
}

fn in_lower_case(value: &Value) -> Value {
    match value {
        Value::String(text) => without_case(text).into(),
        Value::Array(items) => items.iter().map(in_lower_case).collect::<Vec<_>>().into(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.clone(),
    }
}
