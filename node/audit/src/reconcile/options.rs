//! What to compare. Errors name these options as the command does.

use std::collections::BTreeSet;

use jiff::civil::Date;

use crate::log::Trust;
use crate::statement::Currency;

/// The default of [`MatchOptions::booking_days`].
pub const BOOKING_DAYS: u16 = 4;

#[derive(Default)]
pub struct ReconcileOptions {
    pub trust: Trust,
    pub calls: CallOptions,
    pub matching: MatchOptions,
}

/// Which calls are payments, and what their arguments mean. Arguments are given by JSON pointers.
#[derive(Default)]
pub struct CallOptions {
    /// The tools that make the payments. Empty means the only one with amounts.
    pub tools: Vec<String>,
    pub amount: Option<String>,
    /// Whether the amounts are in cents, even if their rule does not say so.
    pub minor_units: bool,
    /// The arguments that the statement repeats.
    pub references: Vec<String>,
    pub payee: Option<String>,
}

pub struct MatchOptions {
    /// The currency of lines and calls that name none.
    pub currency: Option<Currency>,
    /// The first day of the statements.
    pub since: Option<Date>,
    /// The day after the statements.
    pub until: Option<Date>,
    /// How many days the other system may take to book a call, and a person to record a payment by hand.
    pub booking_days: u16,
    /// The runs whose payments pass, although they differ from their lines or repeat those of another run.
    pub accepted_differences: BTreeSet<String>,
}

impl Default for MatchOptions {
    fn default() -> Self {
        Self {
            currency: None,
            since: None,
            until: None,
            booking_days: BOOKING_DAYS,
            accepted_differences: BTreeSet::new(),
        }
    }
}
