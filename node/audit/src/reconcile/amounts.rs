//! Reads the amount of a call by the [`AmountRule`] that was recorded with it.
//!
//! Where the server has a doubt, it asks a person. Here the statement is the second opinion: a doubtful amount gets its literal
//! reading, and its line differs if the tool has read it otherwise.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use anyhow::{Context, bail, ensure};
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::{Amount, minor_digits};
use quorate_proto::condition::at;
use quorate_proto::currency::is_argument_name;
use quorate_proto::money::AmountRule;
use quorate_proto::views::{AuditEntry, RecordedRule};
use quorate_views::Raw;

use super::options::CallOptions;
use crate::statement::money::Currency;

pub(super) struct AmountReader<'a> {
    options: &'a CallOptions,
    /// The currency of calls that name none.
    default_currency: Currency,
    /// The last recorded rule, with its amount. Most calls share it with the call before them.
    last: Option<(Raw<RecordedRule>, AmountRule)>,
}

impl<'a> AmountReader<'a> {
    pub(super) fn new(options: &'a CallOptions, default_currency: Option<Currency>) -> Self {
        Self { options, default_currency: default_currency.unwrap_or(Currency::Unknown), last: None }
    }

    /// A pointer with `*` gives the sum of a list, which a bank books as one line.
    pub(super) fn read(&mut self, entry: &AuditEntry, arguments: &Value) -> anyhow::Result<(Option<Amount>, Currency)> {
        let recorded = entry.rule.clone();
        let known = self.last.take().filter(|(last, _)| last.json() == recorded.json());
        let rule = known.map_or_else(|| choose_rule(&recorded, self.options), |(_, rule)| Ok(rule))?;
        let (_, rule) = self.last.insert((recorded, rule));
        let places = rule.places(arguments);
        let currencies: BTreeSet<_> = places.iter().filter_map(|place| currency(rule, arguments, place)).collect();
        ensure!(currencies.len() <= 1, "it has amounts in several currencies, which cannot be one line of a statement");
        let currency = currencies.first().copied().unwrap_or(Currency::Unknown).or(self.default_currency);
        let decimals = rule.decimals_of(currency.code()).unwrap_or_else(|| minor_digits(currency.code()));
        let mut sum = Amount::default();
        for place in &places {
            let Some(value) = at(arguments, place).filter(|value| !value.is_null()) else {
                return Ok((None, currency));
            };
            let literal = || value.as_number().map_or_else(|| Amount::of_text(value.as_str()?), Amount::of);
            let amount =
                rule.read(arguments, place).map_or_else(|_| literal()?.shifted(decimals), |it| Some(it.amount));
            let added = amount.and_then(|amount| sum.checked_add(amount));
            sum = added.with_context(|| format!("{place} is no amount; name another argument with --amount"))?;
        }
        Ok((Some(sum), currency))
    }
}

fn choose_rule(recorded: &Raw<RecordedRule>, options: &CallOptions) -> anyhow::Result<AmountRule> {
    let action = ActionRule::from_record(&recorded.get().unwrap_or_default().bound)
        .context("this release cannot read its rule; use a newer one")?;
    let declared: Vec<_> = action.amounts().collect();
    let pointer = match (&options.amount, &declared[..]) {
        (Some(given), _) => given,
        (None, [one, other, ..]) if action.amount.is_none() => {
            bail!("{} and {} are amounts; choose one with --amount", one.at, other.at)
        }
        (None, [first, ..]) => &first.at,
        (None, []) => "/amount",
    };
    let usual = || AmountRule { at: pointer.to_owned(), currency: "/currency".to_owned(), ..AmountRule::default() };
    let mut rule = action.amount_at(pointer).unwrap_or_else(usual);
    rule.minor_units |= options.minor_units;
    Ok(rule)
}

/// Returns the currency of an amount. If the call contradicts its rule, the call's currency counts, as it does for the tool.
fn currency(rule: &AmountRule, arguments: &Value, place: &str) -> Option<Currency> {
    if let Ok(code) = rule.currency_at(arguments, place) {
        return Currency::read(&code);
    }
    let parents = place.rmatch_indices('/').filter_map(|(end, _)| at(arguments, &place[..end])?.as_object());
    let named = parents.flat_map(Object::iter).filter(|(name, _)| is_argument_name(name)).map(|(_, value)| value);
    let declared = rule.fixed_currency().is_none().then(|| at(arguments, &rule.currency)).flatten();
    declared.into_iter().chain(named).find_map(|value| Currency::read(value.as_str()?))
}
