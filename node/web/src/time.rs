//! Times as people read them, such as “today, 17:04”, in their own time zone.

use agentprocess::time::Timestamp;
use jiff::civil::Date;
use jiff::tz::{Offset, TimeZone};
use jiff::{Span, Timestamp as Instant, ZonedDateTime};
use percent_encoding::percent_decode_str;
use quorate_model::sentence::quantity;
use quorate_model::view::Locale;
use quorate_model::view::shown::Format;
use quorate_model::view::shown::strftime;
use quorate_proto::titles::Titles;

/// The present time at the person's place, and how the person reads times, numbers and the names of a process.
#[derive(Clone)]
pub(super) struct Clock {
    now: ZonedDateTime,
    zone_name: String,
    pub(super) locale: Locale,
    /// The titles of the process, set by pages that are about one process.
    pub(super) titles: Titles,
}

impl Format for Clock {
    fn time(&self, at: Timestamp) -> String {
        self.exact(at).text
    }

    fn titles(&self) -> &Titles {
        &self.titles
    }

    fn locale(&self) -> Locale {
        self.locale
    }
}

/// The content of a `<time>` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Moment {
    /// The machine-readable time.
    pub(super) datetime: String,
    pub(super) text: String,
}

impl Clock {
    /// `zone` is a name such as `Europe/Berlin`. The script of the pages keeps it in a cookie. Without it, times are in UTC.
    pub(super) fn new(zone: Option<&str>, now: Timestamp) -> Self {
        let zone = zone.and_then(read_zone).unwrap_or(TimeZone::UTC);
        let zone_name = zone.iana_name().map_or_else(|| strftime(now, &zone, "UTC%:z"), str::to_owned);
        Self { now: zoned(now, zone), zone_name, locale: Locale::default(), titles: Titles::default() }
    }

    pub(super) fn moment(&self, at: Timestamp) -> Moment {
        if Instant::from_millisecond(at.0).is_err() {
            return self.exact(at);
        }
        let local = zoned(at, self.now.time_zone().clone());
        let zone = if *self.now.time_zone() == TimeZone::UTC { " UTC" } else { "" };
        let text = format!("{}, {}{zone}", self.day(local.date()), local.strftime("%H:%M"));
        Moment { datetime: at.to_string(), text }
    }

    /// Formats a past time so that it is also clear on paper and years later: “1 March 2027, 10:00 UTC+1”.
    pub(super) fn exact(&self, at: Timestamp) -> Moment {
        let offset = strftime(at, self.zone(), "%:z");
        let offset = offset.trim_end_matches(":00").replace("+00", "").replace("+0", "+").replace("-0", "-");
        Moment {
            datetime: at.to_string(),
            text: format!("{} UTC{offset}", strftime(at, self.zone(), &format!("{}, %H:%M", self.locale.date))),
        }
    }

    /// Returns the visitor's time zone, such as `Europe/Berlin`.
    pub(super) fn zone_name(&self) -> &str {
        &self.zone_name
    }

    pub(super) fn zone(&self) -> &TimeZone {
        self.now.time_zone()
    }

    pub(super) fn is_past(&self, at: Timestamp) -> bool {
        self.milliseconds_until(at) <= 0
    }

    /// The days from today to the day of `at`, in the person's time zone.
    pub(super) fn days_until(&self, at: Timestamp) -> i64 {
        self.days_to(zoned(at, self.now.time_zone().clone()).date())
    }

    /// How long ago `at` was, or how long it is until then, in its largest unit: “3 hours”.
    pub(super) fn distance(&self, at: Timestamp) -> String {
        const MINUTE_MS: u64 = 60_000;
        let distance = self.milliseconds_until(at).unsigned_abs() + MINUTE_MS / 2;
        let units = [(1440 * MINUTE_MS, "day"), (60 * MINUTE_MS, "hour")];
        let (length, unit) = units.into_iter().find(|(length, _)| distance >= *length).unwrap_or((MINUTE_MS, "minute"));
        quantity(((distance - MINUTE_MS / 2 + length / 2) / length).max(1), unit)
    }

    /// Formats today's date, such as “Thursday, 17 December”.
    pub(super) fn today(&self) -> String {
        self.now.strftime(&format!("%A, {}", self.locale.day)).to_string()
    }

    /// The name of the day that comes after so many days.
    pub(super) fn weekday(&self, days: i64) -> String {
        self.now.date().saturating_add(Span::new().days(days)).strftime("%A").to_string()
    }

    fn milliseconds_until(&self, at: Timestamp) -> i64 {
        at.0.saturating_sub(self.now.timestamp().as_millisecond())
    }

    fn days_to(&self, date: Date) -> i64 {
        date.duration_since(self.now.date()).as_hours() / 24
    }

    fn day(&self, date: Date) -> String {
        let today = self.now.date();
        match self.days_to(date) {
            0 => "today".to_owned(),
            1 => "tomorrow".to_owned(),
            -1 => "yesterday".to_owned(),
            2..=6 => date.strftime("%A").to_string(),
            _ if date.year() == today.year() => date.strftime(self.locale.day).to_string(),
            _ => date.strftime(self.locale.date).to_string(),
        }
    }

    /// When a day such as `2026-12-23` begins at the person's place, or the day after it. `None` if the text is not a day.
    pub(super) fn midnight(&self, day: &str, is_next: bool) -> Option<Timestamp> {
        let date = Date::strptime("%Y-%m-%d", day).ok()?;
        let date = if is_next { date.tomorrow().ok()? } else { date };
        let start = date.to_zoned_datetime(self.now.time_zone().clone()).ok()?;
        Some(Timestamp(start.timestamp().as_millisecond()))
    }
}

/// The zone in the cookie, such as `Etc%2FGMT%2B5`. Browsers without a named zone send an offset.
pub(super) fn read_zone(cookie: &str) -> Option<TimeZone> {
    let name = percent_decode_str(cookie).decode_utf8().ok()?;
    TimeZone::get(&name).ok().or_else(|| {
        let midnight = Timestamp::parse(&format!("1970-01-01T00:00:00{name}"))?;
        Offset::from_seconds(i32::try_from(-midnight.0 / 1000).ok()?).ok().map(TimeZone::fixed)
    })
}

/// The last day of the year 9999 counts as the day before it.
fn zoned(at: Timestamp, zone: TimeZone) -> ZonedDateTime {
    ZonedDateTime::new(Instant::from_millisecond(at.0).unwrap_or(Instant::MAX), zone)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn times_are_in_the_zone_of_the_person() {
        let at = |text: &str| Timestamp::parse(text).unwrap();
        let clock = Clock::new(Some("Europe%2FBerlin"), at("2026-12-23T12:00:00Z"));
        for (time, text) in [
            ("2026-12-23T23:30:00Z", "tomorrow, 00:30"),
            ("2026-12-23T16:04:00Z", "today, 17:04"),
            ("2026-12-22T08:00:00Z", "yesterday, 09:00"),
            ("2026-12-28T08:00:00Z", "Monday, 09:00"),
            ("2026-07-01T08:00:00Z", "1 July, 10:00"),
            ("2027-01-31T08:00:00Z", "31 January 2027, 09:00"),
        ] {
            assert_eq!(clock.moment(at(time)).text, text);
        }
        assert_eq!(clock.midnight("2026-12-23", false), Some(at("2026-12-22T23:00:00Z")));
        assert_eq!(clock.midnight("2026-12-31", true), Some(at("2026-12-31T23:00:00Z")));
        assert_eq!(clock.midnight("2026-02-30", false), None);
        let utc = Clock::new(Some("Nowhere/Else"), at("2026-12-23T12:00:00Z"));
        assert_eq!(utc.moment(at("2026-12-23T16:04:00Z")).text, "today, 16:04 UTC");
    }

    #[test]
    fn an_exact_time_has_its_year_and_zone() {
        let at = Timestamp::parse("2026-12-23T12:00:00Z").unwrap();
        for (zone, time) in [
            ("UTC", "12:00 UTC"),
            ("Europe/Berlin", "13:00 UTC+1"),
            ("Asia/Kolkata", "17:30 UTC+5:30"),
            ("Etc%2FGMT%2B5", "07:00 UTC-5"),
            ("Etc%2fGMT-10", "22:00 UTC+10"),
            ("America%2FArgentina%2FBuenos_Aires", "09:00 UTC-3"),
            ("Asia%2FCalcutta", "17:30 UTC+5:30"),
            ("%2B05%3A45", "17:45 UTC+5:45"),
            ("-03%3A00", "09:00 UTC-3"),
            ("Etc%2FUnknown", "12:00 UTC"),
            ("undefined", "12:00 UTC"),
            ("%FF", "12:00 UTC"),
            ("Pacific/Honolulu", "02:00 UTC-10"),
        ] {
            assert_eq!(Clock::new(Some(zone), at).exact(at).text, format!("23 December 2026, {time}"));
        }
    }

    #[test]
    fn the_first_and_the_last_times_have_their_real_date() {
        let clock = Clock::new(Some("Europe/Berlin"), Timestamp(0));
        for (time, text) in [
            ("9999-12-31T00:00:00Z", "31 December 9999, 00:00 UTC"),
            ("9999-12-31T23:59:59Z", "31 December 9999, 23:59 UTC"),
            ("9999-12-31T23:00:00-05:00", "1 January 10000, 04:00 UTC"),
            ("9999-01-01T00:00:00Z", "1 January 9999, 01:00 UTC+1"),
            ("1969-12-31T12:00:00Z", "31 December 1969, 13:00 UTC+1"),
            ("1753-01-01T00:00:00Z", "1 January 1753, 00:00 UTC"),
            ("0001-01-01T00:00:00Z", "1 January 0001, 00:00 UTC"),
        ] {
            assert_eq!(clock.exact(Timestamp::parse(time).unwrap()).text, text);
        }
        assert_eq!(clock.moment(Timestamp::MAX), clock.exact(Timestamp::MAX));
        assert!(clock.days_until(Timestamp::MAX) > 2_000_000);
        assert_eq!(Clock::new(None, Timestamp(0)).zone_name(), "UTC");
    }

    #[test]
    fn a_distance_is_the_nearest_number() {
        let clock = Clock::new(None, Timestamp(0));
        for (seconds, text) in [
            (1, "1 minute"),
            (95, "2 minutes"),
            (3590, "1 hour"),
            (-5300, "1 hour"),
            (86_390, "1 day"),
            (172_000, "2 days"),
        ] {
            assert_eq!(clock.distance(Timestamp(seconds * 1000)), text);
        }
    }
}
