//! Periods of the calendar, such as a month in Berlin.

use agentprocess::time::{Span, Timestamp};
use serde::{Deserialize, Serialize};

use crate::figures::Days;

const DAY_MS: i64 = 86_400_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CalendarUnit {
    Day,
    /// A week that starts on Monday.
    Week,
    Month,
    Quarter,
    Year,
}

impl CalendarUnit {
    pub const ALL: [Self; 5] = [Self::Day, Self::Week, Self::Month, Self::Quarter, Self::Year];

    pub fn name(self) -> &'static str {
        match self {
            Self::Day => "day",
            Self::Week => "week",
            Self::Month => "month",
            Self::Quarter => "quarter",
            Self::Year => "year",
        }
    }

    /// No period is longer. It has a spare day for changes of the clock.
    pub fn longest(self) -> Span {
        let days = match self {
            Self::Day => 1,
            Self::Week => 7,
            Self::Month => 31,
            Self::Quarter => 92,
            Self::Year => 366,
        };
        Span((days + 1) * DAY_MS.unsigned_abs())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calendar {
    pub unit: CalendarUnit,
    /// The time zone, such as `Europe/Berlin`.
    pub zone: String,
    /// The offsets of the zone, from the node that has read the bindings. Replicas can have different databases of zones.
    pub days: Days,
}

impl Calendar {
    /// The name of the period of a time: `2027-01-31`, `the week of 2027-01-25`, `2027-01`, `2027-Q1` or `2027`. Counters store it.
    pub fn period(&self, at: Timestamp) -> String {
        let day = self.days.day_of(at);
        let start_of = |day: Timestamp, form: &str| day.to_string().chars().take(form.len()).collect::<String>();
        match self.unit {
            CalendarUnit::Day => start_of(day, "YYYY-MM-DD"),
            CalendarUnit::Week => {
                // 1970 began on a Thursday.
                let since_monday = (day.0.div_euclid(DAY_MS) + 3).rem_euclid(7);
                format!("the week of {}", start_of(Timestamp(day.0 - since_monday * DAY_MS), "YYYY-MM-DD"))
            }
            CalendarUnit::Month => start_of(day, "YYYY-MM"),
            CalendarUnit::Quarter => {
                let month = day.to_string().split('-').nth(1).and_then(|month| month.parse::<u8>().ok());
                format!("{}-Q{}", start_of(day, "YYYY"), month.unwrap_or_default().div_ceil(3))
            }
            CalendarUnit::Year => start_of(day, "YYYY"),
        }
    }
}
