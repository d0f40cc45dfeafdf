//! How people read and type the numbers of a rule.

use agentprocess::FieldType;
use agentprocess::json::{Number, Value};
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::checks::Check;
use quorate_proto::condition::Relation;
use quorate_proto::currency;
use quorate_proto::limits::Limit;
use quorate_proto::money::AmountRule;

use crate::bindings::condition::typed_value;
use crate::view::money;
use crate::view::shown::{self, AnyFormat};

const MINOR_UNITS: &str = "minor units";

#[derive(PartialEq, Eq)]
pub(super) enum Unit {
    Plain,
    Calls,
    /// Major units of this currency.
    Major(String),
    /// A stored number differs from the shown one by these decimals.
    Minor {
        currency: String,
        decimals: u32,
    },
    /// Minor units whose currency or decimals are not known.
    UnknownMinor,
}

/// The currency of all calls: a fixed one, or the only one that `require` accepts.
pub(super) fn only_currency(rule: &ActionRule, amount: &AmountRule) -> Option<String> {
    let required = |check: &Check| {
        let value = match check.operand.as_array() {
            Some([only]) if check.relation == Relation::OneOf => only,
            None if check.relation == Relation::Equals => &check.operand,
            Some(_) | None => return None,
        };
        value
            .as_str()
            .filter(|code| check.pointer == amount.currency && currency::is_code(code))
            .map(str::to_ascii_uppercase)
    };
    amount.fixed_currency().map(str::to_owned).or_else(|| rule.require.0.iter().find_map(required))
}

impl Unit {
    /// Returns the unit of the plain numbers that a rule compares with this argument.
    pub fn of_argument(rule: &ActionRule, pointer: &str) -> Self {
        rule.amount_at(pointer).map_or(Self::Plain, |amount| Self::of_tool(&amount, only_currency(rule, &amount)))
    }

    /// `currency` is a key of [`Limit::at_most`].
    pub fn of_limit(rule: &ActionRule, limit: &Limit, currency: &str) -> Self {
        match (&limit.sum, currency) {
            (None, "") => Self::Calls,
            (None, code) => Self::Major(code.to_owned()),
            (Some(pointer), "") => Self::of_argument(rule, pointer),
            (Some(pointer), code) => Self::of_tool(&rule.amount_at(pointer).unwrap_or_default(), Some(code.to_owned())),
        }
    }

    fn of_tool(amount: &AmountRule, currency: Option<String>) -> Self {
        if !amount.minor_units {
            return currency.map_or(Self::Plain, Self::Major);
        }
        let known =
            currency.and_then(|currency| Some(Self::Minor { decimals: amount.decimals_of(&currency)?, currency }));
        known.unwrap_or(Self::UnknownMinor)
    }

    fn decimals(&self) -> u32 {
        if let Self::Minor { decimals, .. } = self { *decimals } else { 0 }
    }

    pub fn text(&self, value: &Value, format: AnyFormat<'_>) -> String {
        if let Some(items) = value.as_array() {
            return items.iter().map(|item| self.text(item, format)).collect::<Vec<_>>().join(", ");
        }
        let plain = shown::text("", value, format);
        let amount = value.as_number().and_then(|number| Amount::of(number)?.shifted(self.decimals()));
        match (self, amount) {
            (Self::Major(currency) | Self::Minor { currency, .. }, Some(amount)) => {
                money::format(amount, currency, format.locale())
            }
            (Self::Minor { .. } | Self::UnknownMinor, _) => format!("{plain} {MINOR_UNITS}"),
            (Self::Calls, Some(Amount::ONE)) => "1 call".to_owned(),
            (Self::Calls, _) => format!("{plain} calls"),
            (Self::Plain | Self::Major(_), _) => plain,
        }
    }

    /// Takes what [`Self::text`] prints, and returns the number to store.
    pub fn read(&self, typed: &str) -> Result<Amount, String> {
        let unit = match self {
            Self::Plain => None,
            Self::Calls => Some(if typed.ends_with("call") { "call" } else { "calls" }),
            Self::Major(currency) | Self::Minor { currency, .. } => Some(currency.as_str()),
            Self::UnknownMinor => Some(MINOR_UNITS),
        };
        let value = typed_value(typed, Relation::Above, FieldType::Number, unit)?;
        let stored = |number: &Number| {
            let shifted = format!("{}e{}", Amount::of(number)?.to_number().as_str(), self.decimals());
            Amount::of(&Number::parse(&shifted)?)
        };
        let amount = value.as_number().and_then(stored).ok_or_else(|| format!("“{typed}” has too many digits."))?;
        if !amount.to_number().as_str().contains('.') {
            return Ok(amount);
        }
        match self {
            Self::Plain | Self::Major(_) => Ok(amount),
            Self::Calls => Err(format!("“{typed}” is no whole number. This limit counts calls.")),
            Self::Minor { .. } | Self::UnknownMinor => {
                Err(format!("“{typed}” has too many decimals. The tool counts whole {MINOR_UNITS}, such as cents."))
            }
        }
    }
}
