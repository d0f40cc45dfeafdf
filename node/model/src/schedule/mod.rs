//! The times of a cron expression in a time zone.

pub mod mistakes;
mod repairs;
#[cfg(test)]
mod tests;

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule};
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, ZonedDateTime};
use quorate_proto::bindings::Schedule;
use quorate_proto::schedules::MissedTimes;

const CRON_BYTES_MAX: usize = 200;
const FORM: &str = "write minute, hour, day, month and weekday, such as \"0 6 * * MON-FRI\"";
/// Maximum number of missed times that are counted, so that a long stall costs no more than a short one.
pub const COUNTED_MAX: usize = 100;
/// A time in the year 4949. The search for a time ends in 5000, and the years in between have all kinds of calendars.
const LATE_START: Timestamp = Timestamp(94_030_000_000_000);
/// The most that any time zone sets its clocks back.
const FOLD_MAX: SignedDuration = SignedDuration::from_secs(3 * 3600);

#[derive(Clone, Debug)]
pub struct CronSchedule {
    cron: Cron,
    zone: TimeZone,
}

/// An error says what is wrong, and how to repair it.
pub fn check(cron: &str, zone: &str) -> Result<CronSchedule, String> {
    Ok(CronSchedule { cron: check_cron(cron)?, zone: check_zone(zone)? })
}

pub fn check_zone(zone: &str) -> Result<TimeZone, String> {
    TimeZone::get(zone).map_err(|_| "is no known time zone; write a name such as Europe/Berlin, or UTC".to_owned())
}

pub fn check_cron(text: &str) -> Result<Cron, String> {
    parse_cron(text).map_err(|error| {
        let repair = (text.len() <= CRON_BYTES_MAX).then(|| repairs::explain(text, |text| parse_cron(text).is_ok()));
        repair.flatten().unwrap_or(error)
    })
}

fn parse_cron(text: &str) -> Result<Cron, String> {
    if text.len() > CRON_BYTES_MAX || !text.is_ascii() {
        return Err(format!("must have at most {CRON_BYTES_MAX} ASCII characters; {FORM}"));
    }
    let fields = text.split_whitespace().count();
    let is_nickname = fields == 1 && text.contains('@');
    if !is_nickname && !matches!(fields, 5 | 6) {
        return Err(format!("must have 5 fields, not {fields}; {FORM}"));
    }
    let cron = CronParser::builder().fixed_time_rule(FixedTimeRule::SingleValue).build().parse(text);
    let cron = cron.map_err(|error| format!("is not valid ({}); {FORM}", error.to_string().trim_end_matches('.')))?;
    if cron.pattern.seconds.values().len() != 1 {
        return Err("starts more than once a minute; the first of 6 fields must be one second from 0 to 59".to_owned());
    }
    let times = CronSchedule { cron, zone: TimeZone::UTC };
    times.next(LATE_START).ok_or("matches no date; correct the day or the month")?;
    Ok(times.cron)
}

/// The pattern of a form in which an input takes the scheduled time.
pub(crate) fn time_format(form: &str) -> Option<&'static str> {
    [("datetime", "%Y-%m-%dT%H:%M:%S%:z"), ("date", "%Y-%m-%d"), ("month", "%Y-%m")]
        .into_iter()
        .find_map(|(name, format)| (name == form).then_some(format))
}

/// The inputs of the run for a time, which they get in the zone of the schedule.
pub fn inputs_at(schedule: &Schedule, time: Timestamp) -> Object {
    let zone = check_zone(&schedule.zone).unwrap_or(TimeZone::UTC);
    let local = ZonedDateTime::new(jiff::Timestamp::from_millisecond(time.0).unwrap_or_default(), zone);
    let mut inputs = schedule.inputs.clone();
    for (name, format) in schedule.time_inputs().filter_map(|(name, form)| Some((name, time_format(form)?))) {
        inputs.set(name, local.strftime(format).to_string());
    }
    inputs
}

impl CronSchedule {
    /// The first time after `after`.
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        let local = self.local(after)?;
        if self.has_all_hours() {
            return self.cron.find_next_occurrence(&local, false).ok().as_ref().map(instant);
        }
        self.cron.iter_after(local.datetime()).map_while(|wall| self.first_reached(wall)).find(|time| *time > after)
    }

    pub fn all_after(&self, after: Timestamp) -> impl Iterator<Item = Timestamp> {
        std::iter::successors(self.next(after), |time| self.next(*time))
    }

    /// The last time after `after` that is due at `now`, and the times between the two.
    pub fn latest_due(&self, after: Timestamp, now: Timestamp) -> Option<(Timestamp, Option<MissedTimes>)> {
        let first = self.next(after).filter(|first| *first <= now)?;
        let latest = self.last_until(now)?.max(first);
        let count = self.all_after(after).take_while(|time| *time < latest).take(COUNTED_MAX + 1).count();
        if count == 0 {
            return Some((latest, None));
        }
        let last = self.last_until(Timestamp(latest.0 - 1))?;
        let count = u32::try_from(count).ok().filter(|_| count <= COUNTED_MAX);
        Some((latest, Some(MissedTimes { first, last, count })))
    }

    /// The latest time up to `now` that `text` names: a date or a time as [`Self::show`] writes it, or RFC 3339.
    pub fn find(&self, text: &str, now: Timestamp) -> Option<Timestamp> {
        if let Some(time) = Timestamp::parse(text) {
            return self.last_until(time).filter(|found| *found == time && time <= now);
        }
        let midnight = text.get(..10)?.parse::<jiff::civil::Date>().ok()?.to_zoned_datetime(self.zone.clone()).ok()?;
        let start = midnight.timestamp().as_millisecond();
        let of_day =
            self.all_after(Timestamp(start - 1)).take_while(|time| *time <= now && time.0 - start < 25 * 3_600_000);
        of_day.filter(|time| self.show(*time).starts_with(&text.replacen('T', " ", 1))).last()
    }

    /// Describes the cron expression in English.
    pub fn describe(&self) -> String {
        self.cron.pattern.describe()
    }

    /// Formats a time, such as `2027-08-02 06:00 +02:00`. Seconds are shown unless they are 0.
    pub fn show(&self, time: Timestamp) -> String {
        let format = if time.0.rem_euclid(60_000) < 1000 { "%Y-%m-%d %H:%M %:z" } else { "%Y-%m-%d %H:%M:%S %:z" };
        self.local(time).map_or_else(|| time.to_string(), |local| local.strftime(format).to_string())
    }

    pub fn last_until(&self, until: Timestamp) -> Option<Timestamp> {
        let local = self.local(until)?;
        if self.has_all_hours() {
            return self.cron.find_previous_occurrence(&local, true).ok().as_ref().map(instant);
        }
        // The clocks may have shown a later time before they were set back.
        let end = local.datetime().checked_add(FOLD_MAX).ok()?;
        self.cron.iter_before(end).map_while(|wall| self.first_reached(wall)).find(|time| *time <= until)
    }

    /// Chosen hours happen once a day, also when the clocks change. An expression for all hours keeps its interval instead.
    fn has_all_hours(&self) -> bool {
        self.cron.pattern.hours.values().len() == 24
    }

    /// When the clocks first reach or pass `wall`. croner would drop a time in a gap that ends on a day that does not match.
    fn first_reached(&self, wall: DateTime) -> Option<Timestamp> {
        let candidates = self.zone.to_ambiguous_timestamp(wall);
        let is_in_gap = matches!(candidates.offset(), AmbiguousOffset::Gap { .. });
        let earlier = candidates.earlier().ok()?;
        let time = if is_in_gap { self.zone.following(earlier).next()?.timestamp() } else { earlier };
        Some(Timestamp(time.as_millisecond()))
    }

    /// Rounds down to a whole second.
    fn local(&self, time: Timestamp) -> Option<ZonedDateTime> {
        let second = jiff::Timestamp::from_millisecond(time.0 - time.0.rem_euclid(1000)).ok()?;
        Some(ZonedDateTime::new(second, self.zone.clone()))
    }
}

fn instant(local: &ZonedDateTime) -> Timestamp {
    Timestamp(local.timestamp().as_millisecond())
}
