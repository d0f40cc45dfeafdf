//! Turns the calls of an audit log into the payments that a statement should have.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use anyhow::{bail, ensure};
use jiff::ToSpan as _;
use jiff::civil::Date;
use jiff::tz::Offset;
use quorate_model::sentence::list;
use quorate_proto::amount::Amount;

use super::options::CallOptions;
use super::periods::{ZONE_DAYS, days};
use super::terms::{PaymentDetails, ToolObservations};
use crate::log::calls::{LoggedCall, Outcome};
use crate::statement::iban::Iban;
use crate::statement::money::Currency;

/// One intended effect. Retries have the key of the first call, so they are one payment.
pub(super) struct Payment<'a> {
    /// The call that is done, or else the last one that was made.
    pub(super) call: &'a LoggedCall<PaymentDetails>,
    /// The date of the first call, in UTC.
    pub(super) day: Date,
    /// The date of `call`.
    pub(super) last_day: Date,
    /// The first day on which `call` can have paid. A person records a payment by hand after she has made it.
    pub(super) last_start: Date,
    /// The currency of the call, or an assumed one.
    pub(super) currency: Currency,
}

impl<'a> Payment<'a> {
    pub(super) fn amount(&self) -> Option<Amount> {
        self.call.details.amount
    }

    pub(super) fn payee(&self) -> Option<&'a str> {
        self.call.details.payee.as_deref()
    }

    pub(super) fn iban(&self) -> Option<&'a Iban> {
        self.call.details.iban.as_ref()
    }

    /// The first day on which any of its calls can have paid.
    pub(super) fn start(&self) -> Date {
        self.day.min(self.last_start)
    }

    /// Whether it began too late for a line of this day.
    pub(super) fn is_after(&self, booked: Date) -> bool {
        days(booked, self.start()) > ZONE_DAYS
    }

    pub(super) fn references(&self) -> impl Iterator<Item = &'a str> {
        self.call.details.references.iter()
    }
}

pub(super) fn day(at: Timestamp) -> Date {
    jiff::Timestamp::from_millisecond(at.0).map_or(Date::MAX, |at| Offset::UTC.to_datetime(at).date())
}

pub(super) fn tools(all: &BTreeMap<String, ToolObservations>, options: &CallOptions) -> anyhow::Result<Vec<String>> {
    // Without any call, each payment of the statement is a finding.
    if all.is_empty() {
        return Ok(options.tools.clone());
    }
    let names: Vec<_> = all.keys().cloned().collect();
    if let Some(unknown) = options.tools.iter().find(|tool| !all.contains_key(*tool)) {
        bail!("--tool {unknown}: the log has no such call, but calls of {}", list(&names));
    }
    let candidates = if options.tools.is_empty() { &names } else { &options.tools };
    let paying: Vec<_> = candidates.iter().filter(|name| all[*name].may_pay()).cloned().collect();
    let chosen = match &paying[..] {
        [] => bail!("no call of {} has an amount; name its argument with --amount", list(candidates)),
        _ if !options.tools.is_empty() => options.tools.clone(),
        [_] => paying,
        [first, ..] => bail!("{} could each make payments; choose with --tool, such as --tool {first}", list(&paying)),
    };
    check_arguments(&chosen.iter().map(|name| &all[name]).collect::<Vec<_>>(), options)?;
    Ok(chosen)
}

fn check_arguments(tools: &[&ToolObservations], options: &CallOptions) -> anyhow::Result<()> {
    if let Some(error) = tools.iter().find_map(|tool| tool.error.as_ref()) {
        bail!("{error}");
    }
    let pointers = options.references.iter().map(|it| ("--reference", it));
    for (option, pointer) in pointers.chain(options.payee.iter().map(|it| ("--payee", it))) {
        let may_have_it = |tool: &&ToolObservations| tool.found_pointers.contains(pointer) || !tool.has_arguments;
        ensure!(tools.iter().any(may_have_it), "{option} {pointer}: no call has this argument");
    }
    Ok(())
}

/// Groups the calls of these tools into payments, oldest first.
pub(super) fn collect<'a>(
    calls: &'a [LoggedCall<PaymentDetails>],
    tools: &[String],
    booking_days: u16,
) -> Vec<Payment<'a>> {
    let mut payments = Vec::<Payment<'a>>::with_capacity(calls.len());
    let mut positions = BTreeMap::new();
    for call in calls.iter().filter(|call| call.is_of(tools)) {
        let position = *positions.entry((&call.id.run, &call.details.key)).or_insert(payments.len());
        let day = day(call.at);
        let last_start = if call.details.is_by_hand { day.saturating_sub(i64::from(booking_days).days()) } else { day };
        let payment = Payment { call, day, last_day: day, last_start, currency: call.details.currency };
        match payments.get_mut(position) {
            None => payments.push(payment),
            Some(first) if first.call.outcome == Outcome::Done || call.outcome == Outcome::NotExecuted => {}
            Some(first) => *first = Payment { day: first.day, ..payment },
        }
    }
    payments
}
