//! Says which statement must have the line of a call.
//!
//! A call of 27 February can be booked in February or in March, so neither statement can judge it alone. Both together can.

use agentprocess::time::Timestamp;
use anyhow::{bail, ensure};
use jiff::civil::Date;

use super::options::MatchOptions;
use super::payments::{Payment, day};
use crate::log::export::Export;

/// The statement's time zone is not known, so its day can be one before or after the day in UTC.
pub(super) const ZONE_DAYS: i64 = 1;

/// The days that the files cover. Both ends are included.
pub(super) struct Periods {
    pub(super) log_start: Option<Date>,
    pub(super) log_end: Date,
    pub(super) statement_start: Date,
    pub(super) statement_end: Date,
    pub(super) booking_days: i64,
}

/// Where the line of a call can be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpectedBooking {
    MaybeEarlier,
    Here,
    MaybeLater,
}

pub(super) fn days(start: Date, end: Date) -> i64 {
    end.duration_since(start).as_hours() / 24
}

impl Periods {
    /// `of_statements` has their first and their last day.
    pub(super) fn new(
        log: &Export,
        of_statements: Option<(Date, Date)>,
        options: &MatchOptions,
    ) -> anyhow::Result<Self> {
        let last_day = options.until.map(Date::yesterday).transpose()?;
        let start = options.since.or(of_statements.map(|(first, _)| first));
        let Some((start, end)) = start.zip(last_day.or(of_statements.map(|(_, last)| last))) else {
            bail!("the statement has no line; if that is right, state its period with --since and --until");
        };
        ensure!(start <= end, "the statement's period is empty; check --since and --until");
        let log_start = log.start.map(day);
        // A log until midnight has nothing of the next day.
        let log_end = day(Timestamp(log.end.0 - 1));
        ensure!(
            start <= log_end && log_start.is_none_or(|log_start| log_start <= end),
            "the statement is from {start} to {end}, but the log is {}; export the log of the statement's period",
            log.period()
        );
        let booking_days = options.booking_days.into();
        Ok(Self { log_start, log_end, statement_start: start, statement_end: end, booking_days })
    }

    pub(super) fn due(&self, payment: &Payment<'_>) -> ExpectedBooking {
        // If a much later retry counted from its first try, no pair of statements would ever judge it.
        let is_late_retry = days(payment.day, payment.last_day) > self.booking_days;
        let start = if is_late_retry { payment.last_start } else { payment.start() };
        if start < self.statement_start {
            ExpectedBooking::MaybeEarlier
        } else if days(payment.last_day, self.statement_end) < self.booking_days {
            ExpectedBooking::MaybeLater
        } else {
            ExpectedBooking::Here
        }
    }

    pub(super) fn is_late(&self, payment: &Payment<'_>, booked: Date) -> bool {
        days(payment.last_day, booked) > self.booking_days + ZONE_DAYS
    }

    /// Whether the line is late, and the call can have a punctual one before the statements.
    pub(super) fn may_be_second_line(&self, payment: &Payment<'_>, booked: Date) -> bool {
        self.is_late(payment, booked) && days(self.statement_start, payment.start()) < ZONE_DAYS
    }

    /// Counts the days of the statements of which the log lacks any part.
    pub(super) fn days_outside(&self, log: &Export) -> usize {
        let before = log.start.map_or(0, |start| days(self.statement_start, day(Timestamp(start.0 - 1))) + 1);
        let after = days(day(log.end), self.statement_end) + 1;
        usize::try_from(before.max(0) + after.max(0)).unwrap_or(0)
    }
}
