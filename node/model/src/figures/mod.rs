//! Turns counters into the figures of a process, and those into tables and CSV.

mod csv;
mod report;
mod selection;
pub mod summary;
pub mod tables;
#[cfg(test)]
mod tests;
mod trust;
mod versions;

use agentprocess::time::Timestamp;
use jiff::tz::TimeZone;
use quorate_proto::figures::{DAY_MS, Days, day_of};
use quorate_proto::{Code, Refusal};

use crate::admin::FiguresQuery;

pub use csv::csv;
pub(crate) use report::has_advisory_check;
pub use report::report;
pub use selection::Selection;
pub use versions::{VERSIONS_MAX, Versions};

const DAYS_DEFAULT: i64 = 30;
const DAYS_MAX: i64 = 366;
/// Minimum number of passes from which the figures judge a check.
pub const PASSES_MIN: u64 = 30;

impl FiguresQuery {
    /// The start of the first day, and the end of the last.
    pub fn period(&self, now: Timestamp) -> Result<(Timestamp, Timestamp), Refusal> {
        let mut issues = Vec::new();
        let mut day = |name: &str, text: Option<&str>| {
            let text = text.map(str::trim).filter(|text| !text.is_empty())?;
            let day = Timestamp::parse(&format!("{text}T00:00:00Z"));
            if day.is_none() {
                issues.push(format!("{name}: must be a date, such as 2026-01-31"));
            }
            day
        };
        let (from, to) = (day("from", self.from.as_deref()), day("to", self.to.as_deref()));
        let before = to.unwrap_or_else(|| day_of(now)).0 + DAY_MS;
        let since = from.map_or(before - DAYS_DEFAULT * DAY_MS, |from| from.0);
        if issues.is_empty() && !(1..=DAYS_MAX).contains(&((before - since) / DAY_MS)) {
            let (first, last) = (date(Timestamp(before - DAYS_MAX * DAY_MS)), date(Timestamp(before - DAY_MS)));
            issues.push(format!("from: must be from {first} to {last}, since a period has 1 to {DAYS_MAX} days"));
        }
        if issues.is_empty() { Ok((Timestamp(since), Timestamp(before))) } else { Err(invalid(issues)) }
    }
}

/// The offsets of a time zone, for more than a year from `now`.
pub fn days_in(zone: &TimeZone, now: Timestamp) -> Days {
    offsets(zone, Timestamp(i64::MIN), now..Timestamp(now.0 + (DAYS_MAX + DAYS_DEFAULT) * DAY_MS))
}

/// The offsets of a time zone during these times. The first one counts from `since`.
pub(crate) fn offsets(zone: &TimeZone, since: Timestamp, times: std::ops::Range<Timestamp>) -> Days {
    let Ok(start) = jiff::Timestamp::from_millisecond(times.start.0) else { return Days::default() };
    let changes =
        zone.following(start).map(|change| (Timestamp(change.timestamp().as_millisecond()), change.offset().seconds()));
    let changes = changes.take_while(|(at, _)| *at < times.end);
    Days([(since, zone.to_offset(start).seconds())].into_iter().chain(changes).collect())
}

fn invalid(issues: Vec<String>) -> Refusal {
    Refusal::new(Code::Invalid, "The parameters are not valid. Fix every issue and try again.").with_issues(issues)
}

/// Formats a date, such as `2026-01-31`.
fn date(at: Timestamp) -> String {
    at.to_string().split('T').next().unwrap_or_default().to_owned()
}
