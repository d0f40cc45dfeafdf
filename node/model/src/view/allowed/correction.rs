//! Turns what a person types, such as 40.00 euros, into what the tool takes, such as 4000 cents.

use agentprocess::FieldType;
use agentprocess::json::{Number, Value};
use agentprocess::time::Timestamp;
use jiff::tz::TimeZone;
use quorate_proto::amount::{Amount, minor_digits};
use quorate_proto::money::Money;

use super::builder::Builder;
use crate::input::{self, FieldSpec};
use crate::sentence::capital;
use crate::view::Actions;
use crate::view::locale::without_unit;
use crate::view::shown::AnyFormat;
use crate::view::visible::visible;

/// The field in which a person corrects an argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// Exact, unlike that of the row.
    pub pointer: String,
    /// The present value, as she would type it.
    pub typed: String,
    pub help: String,
    pub kind: InputKind,
    unit: Unit,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InputKind {
    Line,
    Lines,
    Number,
    Boolean,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Unit {
    Text,
    Other(FieldType),
    /// The tool's numbers have `decimals` more digits than major units.
    Money {
        currency: String,
        decimals: u32,
        is_text: bool,
    },
    /// A time, counted from 1970.
    Time {
        milliseconds: i64,
    },
    /// The tool gets it as it is typed, with its offset.
    TimeAsText,
}

/// The agent's value of an argument that a person has corrected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corrected {
    pub from: String,
    pub by: String,
    /// The text that a person types to restore the value.
    pub typed: String,
}

/// The `value` of a request to correct. Fails with a sentence for the person.
pub fn corrected_value(
    actions: &Actions,
    action: u32,
    pointer: &str,
    typed: &str,
    format: AnyFormat<'_>,
) -> Result<String, String> {
    let found = actions.actions.iter().find(|found| found.action == action);
    let found = found.ok_or_else(|| format!("This approval has no action {action}."))?;
    let call = Builder::new(actions, format).action(found);
    match call.arguments.into_iter().filter_map(|row| row.input).find(|input| input.pointer == pointer) {
        Some(input) => input.read(typed),
        None if found.correctable.is_empty() => Err(format!("No argument of action {action} can be corrected.")),
        None => Err(visible(&format!("{pointer} cannot be corrected. Choose {}.", found.correctable.join(" or ")))),
    }
}

impl Input {
    pub(super) fn plain(pointer: String, value: &Value) -> Self {
        let (kind, unit, help) = match value.as_str() {
            Some(text) if text.contains(['\n', '\r']) => (InputKind::Lines, Unit::Text, "New text"),
            Some(_) => (InputKind::Line, Unit::Text, "New text"),
            None if value.as_bool().is_some() => (InputKind::Boolean, Unit::Other(FieldType::Boolean), "Yes or no"),
            None => (InputKind::Number, Unit::Other(FieldType::Number), "Number, as the tool gets it"),
        };
        Self { pointer, typed: typed(FieldType::String, value), help: help.to_owned(), kind, unit }
    }

    pub(super) fn money(pointer: String, money: &Money, decimals: u32, is_text: bool) -> Self {
        let Money { currency, amount } = money.clone();
        Self {
            pointer,
            typed: typed(FieldType::Number, &Number::parse(&padded(amount, &currency)).into()),
            help: format!("Amount in {currency}"),
            kind: InputKind::Number,
            unit: Unit::Money { currency, decimals, is_text },
        }
    }

    pub(super) fn time(pointer: String, at: Timestamp, milliseconds: i64) -> Self {
        let help = "Time in UTC, or with its offset".to_owned();
        Self { pointer, typed: at.to_string(), help, kind: InputKind::Line, unit: Unit::Time { milliseconds } }
    }

    pub(super) fn time_as_text(self) -> Self {
        Self { help: "Time in the same form".to_owned(), unit: Unit::TimeAsText, ..self }
    }

    fn read(&self, typed: &str) -> Result<String, String> {
        match &self.unit {
            // Browsers send each line end as CR LF.
            Unit::Text if self.typed.contains("\r\n") => Ok(typed.replace("\r\n", "\n").replace('\n', "\r\n")),
            Unit::Text => Ok(typed.replace("\r\n", "\n")),
            Unit::TimeAsText if Timestamp::parse(typed.trim()).is_some() => Ok(typed.trim().to_owned()),
            Unit::TimeAsText => Err(format!("Enter a time in this form: {}", self.typed)),
            Unit::Other(kind) => Ok(read(*kind, typed)?.to_string()),
            Unit::Time { milliseconds } => {
                let at = read(FieldType::Datetime, typed)?.as_str().and_then(Timestamp::parse);
                let at = at.filter(|at| at.0 >= 0 && at.0 % milliseconds == 0);
                Ok((at.ok_or("Enter a time from 1970 on, in whole seconds.")?.0 / milliseconds).to_string())
            }
            Unit::Money { currency, decimals, is_text } => {
                let number = read(FieldType::Number, &without_unit(typed.trim(), Some(currency)))?;
                let amount = Number::parse(&format!("{number}e{decimals}")).as_ref().and_then(Amount::of);
                let amount = amount.ok_or("Enter an amount with fewer digits, and without an exponent.")?;
                match amount.to_number().as_str() {
                    _ if *decimals == 0 && *is_text => Ok(padded(amount, currency)),
                    digits if *decimals == 0 || !digits.contains('.') => Ok(digits.to_owned()),
                    _ => Err(format!("Enter an amount in {currency} with at most {decimals} decimals.")),
                }
            }
        }
    }
}

fn read(kind: FieldType, typed: &str) -> Result<Value, String> {
    input::read(&FieldSpec::of(kind), typed, &TimeZone::UTC).map_err(|unclear| capital(&format!("{unclear}.")))
}

fn typed(kind: FieldType, value: &Value) -> String {
    input::text(&FieldSpec::of(kind), value, &TimeZone::UTC)
}

/// Formats an amount with the usual decimals of its currency.
fn padded(amount: Amount, currency: &str) -> String {
    let number = amount.to_number();
    let (whole, fraction) = number.as_str().split_once('.').unwrap_or((number.as_str(), ""));
    format!("{whole}.{fraction:0<width$}", width = minor_digits(currency) as usize).trim_end_matches('.').to_owned()
}
