//! `amount` in the rule of an action, and the money that other parts of the rule compare it with.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use quorate_proto::amount::Amount;
use quorate_proto::condition::Relation;
use quorate_proto::currency;
use quorate_proto::money::{AmountRule, ByCurrency};

use super::checks::check_pointer;
use crate::bindings::condition::doubt;
use crate::bindings::reader::{Node, Reader};

const CURRENCIES_MAX: usize = 50;
const DECIMALS_MAX: u32 = 18;
const CODE: &str = "must be a code in capitals, such as EUR";
pub(super) const NO_AMOUNT: &str = "money needs the amount of the rule; add amount: { at: /amount, currency: /currency } with the tool's own arguments";

fn is_code_in_capitals(code: &str) -> bool {
    currency::is_code(code) && code == code.to_ascii_uppercase()
}

impl Reader<'_> {
    /// An invalid one is still returned, so that the rest of the rule gets no issues that follow from it.
    pub(super) fn amount(&mut self, node: &Node<'_>) -> Option<AmountRule> {
        self.typed(node, "a mapping, such as { at: /amount, currency: EUR }", Value::as_object)?;
        self.has_only(node, &["at", "currency", "minor_units", "decimals", "from_text"]);
        let place = self.required(node, "at", "a pointer to the amount, such as /amount");
        let at = self.text(&place).unwrap_or_default();
        self.pointer_to_argument(&place, &at);
        let place = self.required(node, "currency", "a code such as EUR, or a pointer such as /currency");
        let currency = self.text(&place).unwrap_or_default();
        self.accept(&place, check_currency(&currency, &at));
        if currency == at {
            self.issue(&place, "is the amount itself; name the argument with the code, or write a code such as EUR");
        }
        let amount = AmountRule {
            at,
            currency,
            minor_units: self.flag(&node.get("minor_units")).unwrap_or_default(),
            decimals: self.decimals(&node.get("decimals")),
            from_text: self.flag(&node.get("from_text")).unwrap_or_default(),
        };
        if !amount.minor_units && !amount.decimals.is_empty() {
            self.issue(&node.get("decimals"), "this is about minor units; add minor_units: true, or remove this");
        }
        if let Some(code) = amount.fixed_currency() {
            self.check_named_currency(&place, code, &amount);
        }
        Some(amount)
    }

    fn decimals(&mut self, node: &Node<'_>) -> BTreeMap<String, u32> {
        let read = |value: &Value| u32::try_from(value.as_u64()?).ok().filter(|digits| *digits <= DECIMALS_MAX);
        let mut all = BTreeMap::new();
        for (code, entry) in self.entries(node, CURRENCIES_MAX) {
            if !is_code_in_capitals(code) {
                self.issue(&entry, CODE);
            }
            let digits = self.typed(&entry, &format!("a whole number from 0 to {DECIMALS_MAX}"), read);
            all.extend(digits.map(|digits| (code.to_owned(), digits)));
        }
        all
    }

    fn check_named_currency(&mut self, node: &Node<'_>, code: &str, amount: &AmountRule) {
        if let Some(fixed) = amount.fixed_currency().filter(|fixed| is_code_in_capitals(fixed) && *fixed != code) {
            self.issue(
                node,
                format!("the amount is always in {fixed}; remove this, or make amount.currency a pointer"),
            );
        } else if amount.decimals_of(code).is_none() {
            self.issue(node, missing_decimals(code));
        } else if !currency::is_iso(code) && !amount.decimals.contains_key(code) {
            self.warn(node, format!("{code} is no currency of ISO 4217; check that the tool writes it like this"));
        }
    }

    /// Reads `{ EUR: 100 }` for a comparison with the declared amount.
    pub(super) fn money(&mut self, node: &Node<'_>, amount: Option<&AmountRule>) -> ByCurrency {
        let Some(amount) = amount else {
            self.issue(node, NO_AMOUNT);
            return ByCurrency::new();
        };
        if let Some(value) = node.value.filter(|value| value.as_object().is_none_or(Object::is_empty)) {
            self.issue(node, needs_currency(amount, value));
        }
        let all = self.by_currency(node);
        for code in all.keys() {
            self.check_named_currency(&node.get(code), code, amount);
        }
        all
    }

    pub(super) fn by_currency(&mut self, node: &Node<'_>) -> ByCurrency {
        let mut all = ByCurrency::new();
        if self.has_split_number(node) {
            return all;
        }
        for (code, entry) in self.entries(node, CURRENCIES_MAX) {
            if !is_code_in_capitals(code) {
                self.issue(&entry, CODE);
            }
            all.extend(self.bound(&entry).map(|amount| (code.to_owned(), amount)));
        }
        all
    }

    pub(super) fn bound(&mut self, node: &Node<'_>) -> Option<Amount> {
        let read = |value: &Value| Amount::of(value.as_number()?).filter(|amount| !amount.is_negative());
        let amount = self.typed(node, "a number of 0 or more, without quotes, separators or a currency", read)?;
        if let Some(doubt) = doubt(node.value?, Relation::AtMost) {
            self.warn(node, doubt);
        }
        Some(amount)
    }
}

/// Returns the error text for a value that stands where an amount with a currency belongs.
pub(super) fn needs_currency(amount: &AmountRule, value: &Value) -> String {
    let code = amount.fixed_currency().unwrap_or("EUR");
    let number = value.as_number().map_or("100", |number| number.as_str());
    let converted = value.as_number().and_then(Amount::of).and_then(|number| amount.money(number, code).ok());
    let alternative = converted.filter(|_| amount.minor_units).map(|money| {
        format!(", or {{ {code}: {} }} if you mean {number} minor units", money.amount.to_number().as_str())
    });
    format!("an amount needs its currency; write {{ {code}: {number} }}{}", alternative.unwrap_or_default())
}

pub(super) fn missing_decimals(code: &str) -> String {
    let known = match code {
        "ISK" => "2 at Stripe and Adyen, 0 in ISO 4217",
        "UGX" => "2 at Stripe, 0 at Adyen and in ISO 4217",
        "MGA" => "0 at Stripe, 2 at Adyen and in ISO 4217",
        "CLP" => "2 at Adyen, 0 at Stripe and in ISO 4217",
        "CVE" | "IDR" => "0 at Adyen, 2 at Stripe and in ISO 4217",
        _ => "it is not in ISO 4217",
    };
    format!("the decimals of {code} depend on the tool ({known}); add decimals: {{ {code}: … }} to amount")
}

pub(super) fn check_currency(currency: &str, amount: &str) -> Result<(), String> {
    if !currency.starts_with('/') {
        let message = || format!("{CODE}, or a pointer to an argument, such as /currency");
        return is_code_in_capitals(currency).then_some(()).ok_or_else(message);
    }
    check_pointer(currency)?;
    let list = currency.rfind('*').map_or("", |star| &currency[..=star]);
    let message =
        "each amount needs one currency; a * here must stand for the same list as in the pointer of the amount";
    amount.starts_with(list).then_some(()).ok_or_else(|| message.to_owned())
}
