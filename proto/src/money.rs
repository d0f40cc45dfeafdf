//! Reads money from the arguments of a call. Thresholds, limits, pages and the auditor's commands all do that here.
//!
//! For example, the rule `{ at: /amount, currency: /currency, minor_units: true }` reads `{"amount": 480000, "currency": "eur"}` as
//! €4,800.00. It never guesses: a value with two readings is a [`Doubt`].

use std::collections::BTreeMap;
use std::fmt;

use agentprocess::json::{Object, Value};
use quorate_views::objection::MoneyText;
use serde::{Deserialize, Serialize};

use crate::amount::{Amount, minor_digits};
use crate::condition::{VALUES_MAX, at, for_people};
use crate::currency;

/// Maximum number of fields of an object around a list of amounts. Each amount searches it for a currency.
const FIELDS_MAX: usize = 200;

/// Amounts in major units, by the code of their currency in capitals. In a file: `{ EUR: 100, JPY: 15000 }`.
pub type ByCurrency = BTreeMap<String, Amount>;

/// Where a tool has its amount, its currency and its unit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AmountRule {
    /// A JSON pointer into the arguments. `*` stands for each item of a list.
    pub at: String,
    /// A code in capitals, or a pointer. Each `*` in it stands for the same item as in `at`.
    pub currency: String,
    /// Whether the tool takes cents, or the like.
    pub minor_units: bool,
    /// The decimals of the tool's minor units, by currency. The others have [those that tools agree about](currency::agreed_decimals).
    pub decimals: BTreeMap<String, u32>,
    /// Whether the amount can also be a text, such as `"48.00"`.
    pub from_text: bool,
}

/// An amount in major units, such as euros.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Money {
    /// The currency code, in capitals.
    pub currency: String,
    pub amount: Amount,
}

/// Why a value cannot be judged as money.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    Missing,
    NoAmount,
    /// The text can be read as two different numbers, such as `"4.800"`.
    TwoReadings,
    /// A negative amount in a sum, where it would hide the other amounts.
    Negative,
    NoCurrency,
    /// The rule names this currency, and an argument of the call another.
    Contradicted(String),
    /// Tools differ in the minor unit of this currency.
    UnknownDecimals(String),
    TooMany,
    TooManyFields,
}

impl AmountRule {
    /// The key of the pointer in its JSON.
    pub const AT: &str = "at";

    /// The pointers to the amounts of a call, without `*`. That of a missing or empty list keeps it.
    pub fn places(&self, arguments: &Value) -> Vec<String> {
        self.checked_places(arguments).unwrap_or_else(|_| vec![self.at.clone()])
    }

    fn checked_places(&self, arguments: &Value) -> Result<Vec<String>, Doubt> {
        let is_crowded =
            |place: &String| at(arguments, place).and_then(Value::as_object).is_some_and(|it| it.len() > FIELDS_MAX);
        let mut places = vec![String::new()];
        for part in self.at.split('/').skip(1) {
            if self.at.contains('*') && places.iter().any(is_crowded) {
                return Err(Doubt::TooManyFields);
            }
            let extend = |place: &String| {
                let items = (part == "*").then(|| at(arguments, place)?.as_array()).flatten();
                match items {
                    Some([]) | None => vec![format!("{place}/{part}")],
                    Some(items) => (0..items.len()).map(|index| format!("{place}/{index}")).collect(),
                }
            };
            places = places.iter().flat_map(extend).collect();
        }
        Ok(places)
    }

    /// The money at one of the [places](Self::places).
    pub fn read(&self, arguments: &Value, place: &str) -> Result<Money, Doubt> {
        let is_in_list = !place.split('/').any(|part| part == "*");
        let value = at(arguments, place).filter(|value| is_in_list && !value.is_null()).ok_or(Doubt::Missing)?;
        let currency = self.currency_at(arguments, place)?;
        let amount = match value.as_str().filter(|_| self.from_text) {
            Some(text) if has_two_readings(text) && !self.has_three_decimals(&currency) => {
                return Err(Doubt::TwoReadings);
            }
            Some(text) => Amount::of_text(text),
            None => value.as_number().and_then(Amount::of),
        };
        self.money(amount.ok_or(Doubt::NoAmount)?, &currency)
    }

    /// `"4.800"` is then the ordinary way to write an amount.
    fn has_three_decimals(&self, currency: &str) -> bool {
        !self.minor_units && minor_digits(currency) == 3
    }

    /// Converts a number in the unit of the tool. `currency` is in capitals.
    pub fn money(&self, amount: Amount, currency: &str) -> Result<Money, Doubt> {
        let decimals = self.decimals_of(currency).ok_or_else(|| Doubt::UnknownDecimals(currency.to_owned()))?;
        Ok(Money { currency: currency.to_owned(), amount: amount.shifted(decimals).ok_or(Doubt::NoAmount)? })
    }

    /// Returns by how many decimal digits the tool's numbers differ from major units.
    pub fn decimals_of(&self, currency: &str) -> Option<u32> {
        if !self.minor_units {
            return Some(0);
        }
        self.decimals.get(currency).copied().or_else(|| currency::agreed_decimals(currency))
    }

    /// The code, unless each call names its own.
    pub fn fixed_currency(&self) -> Option<&str> {
        Some(self.currency.as_str()).filter(|currency| !currency.starts_with('/'))
    }

    /// The currency of the amount at one of the [places](Self::places), in capitals.
    pub fn currency_at(&self, arguments: &Value, place: &str) -> Result<String, Doubt> {
        if let Some(code) = self.fixed_currency().map(str::to_ascii_uppercase) {
            return if is_contradicted(&code, arguments, place) { Err(Doubt::Contradicted(code)) } else { Ok(code) };
        }
        let parts = self.at.split('/').zip(place.split('/'));
        let mut indexes = parts.filter(|(part, _)| *part == "*").map(|(_, index)| index);
        let with_index = |part| if part == "*" { indexes.next().unwrap_or(part) } else { part };
        let pointer = self.currency.split('/').map(with_index).collect::<Vec<_>>().join("/");
        let code = at(arguments, &pointer).and_then(Value::as_str).filter(|code| currency::is_code(code));
        code.map(str::to_ascii_uppercase).ok_or(Doubt::NoCurrency)
    }

    /// Each amount of these calls.
    pub fn each(&self, calls: &[&Value]) -> Vec<Result<Money, Doubt>> {
        let mut all = Vec::new();
        for call in calls {
            match self.checked_places(call) {
                Ok(places) if all.len() + places.len() > VALUES_MAX => return vec![Err(Doubt::TooMany)],
                Ok(places) => all.extend(places.iter().map(|place| self.read(call, place))),
                Err(doubt) => all.push(Err(doubt)),
            }
        }
        all
    }

    /// The sum of these calls in each of their currencies.
    pub fn totals(&self, calls: &[&Value]) -> Result<ByCurrency, Doubt> {
        let mut totals = ByCurrency::new();
        for money in self.each(calls) {
            let Money { currency, amount } = money?;
            if amount.is_negative() {
                return Err(Doubt::Negative);
            }
            let total = totals.entry(currency).or_default();
            *total = total.checked_add(amount).ok_or(Doubt::NoAmount)?;
        }
        Ok(totals)
    }

    /// Converts the rule to JSON, as in the bindings and in signed records.
    pub fn to_json(&self) -> Object {
        let mut fields = Object::new();
        fields.set(Self::AT, self.at.as_str()).set("currency", self.currency.as_str());
        if self.minor_units {
            fields.set("minor_units", true);
        }
        let mut decimals = Object::new();
        for (code, digits) in &self.decimals {
            decimals.set(code.as_str(), u64::from(*digits));
        }
        if !decimals.is_empty() {
            fields.set("decimals", decimals);
        }
        if self.from_text {
            fields.set("from_text", true);
        }
        fields
    }

    pub fn from_json(fields: &Object) -> Option<Self> {
        let flag = |name| fields.get(name).map_or(Some(false), Value::as_bool);
        let decimals = fields.get("decimals").and_then(Value::as_object).into_iter().flat_map(Object::iter);
        let decimals = decimals.map(|(code, digits)| Some((code.to_owned(), u32::try_from(digits.as_u64()?).ok()?)));
        Some(Self {
            at: fields.get(Self::AT)?.as_str()?.to_owned(),
            currency: fields.get("currency")?.as_str()?.to_owned(),
            minor_units: flag("minor_units")?,
            decimals: decimals.collect::<Option<_>>()?,
            from_text: flag("from_text")?,
        })
    }
}

/// Whether an argument beside the amount, or above it, names another currency.
fn is_contradicted(code: &str, arguments: &Value, place: &str) -> bool {
    let parents = place.match_indices('/').filter_map(|(end, _)| at(arguments, &place[..end])?.as_object());
    let is_other =
        |value: &Value| !value.is_null() && !value.as_str().is_some_and(|own| own.eq_ignore_ascii_case(code));
    parents.flat_map(Object::iter).any(|(name, value)| is_other(value) && currency::is_argument_name(name))
}

/// Whether the point could also separate thousands, as in `4.800`.
pub fn has_two_readings(text: &str) -> bool {
    let parts = text.trim_start_matches('-').split_once('.');
    parts.is_some_and(|(whole, fraction)| whole.len() <= 3 && !whole.starts_with('0') && fraction.len() == 3)
}

/// Reads `{ EUR: 100 }`.
pub fn by_currency(value: &Value) -> Option<ByCurrency> {
    let entry = |(code, amount): (&str, &Value)| Some((code.to_owned(), Amount::of(amount.as_number()?)?));
    value.as_object()?.iter().map(entry).collect()
}

pub fn by_currency_json(amounts: &ByCurrency) -> Object {
    let mut fields = Object::new();
    for (code, amount) in amounts {
        fields.set(code.as_str(), Value::Number(amount.to_number()));
    }
    fields
}

/// Such as `€4,800.00` or `KWD 4,800.000`, for texts whose reader is not known. Journals store it. Nothing is rounded.
impl Money {
    pub fn view(&self) -> MoneyText {
        MoneyText { amount: self.amount.to_number().as_str().to_owned(), currency: self.currency.clone() }
    }

    pub fn of_view(view: &MoneyText) -> Option<Self> {
        Some(Self { currency: view.currency.clone(), amount: Amount::of_text(&view.amount)? })
    }
}

impl fmt::Display for Money {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signed = for_people(&Value::Number(self.amount.to_number()));
        let (minus, number) = signed.split_at(usize::from(self.amount.is_negative()));
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let padded = format!("{whole}.{fraction:0<width$}", width = minor_digits(&self.currency) as usize);
        let number = padded.trim_end_matches('.');
        match self.currency.as_str() {
            "EUR" => write!(f, "{minus}€{number}"),
            code => write!(f, "{code} {minus}{number}"),
        }
    }
}

/// Describes the doubt, as the rest of a sentence that starts with "The amount".
impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("is missing"),
            Self::NoAmount => f.write_str("is no exact number"),
            Self::TwoReadings => f.write_str("has a point that could also separate thousands"),
            Self::Negative => f.write_str("is negative"),
            Self::NoCurrency => f.write_str("has no currency"),
            Self::Contradicted(code) => write!(f, "is in another currency than {code}"),
            Self::UnknownDecimals(code) => {
                write!(f, "is in minor units of {code}, whose decimals the rule does not give")
            }
            Self::TooManyFields => write!(f, "is in an object with more than {FIELDS_MAX} fields"),
            Self::TooMany => write!(f, "has more than {VALUES_MAX} values"),
        }
    }
}
