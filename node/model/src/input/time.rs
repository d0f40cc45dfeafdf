//! Dates and times in the orders and zones that people use.

use agentprocess::time::{Timestamp, is_date};
use jiff::ZonedDateTime;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::{InputError, Interpretation, is_digits};

const DATE_NEEDED: &str = "a date is needed, such as 2027-03-18";
const DATETIME_NEEDED: &str = "a date and a time are needed, such as 2027-03-18 08:30";
/// The names of the months in English, German, French and Spanish.
const MONTHS: [&str; 12] = [
    "january januar jänner janvier enero",
    "february februar février febrero",
    "march märz mars marzo",
    "april avril abril",
    "may mai mayo",
    "june juni juin junio",
    "july juli juillet julio",
    "august août agosto",
    "september septembre septiembre",
    "october oktober octobre octubre",
    "november novembre noviembre",
    "december dezember décembre diciembre",
];

pub(super) fn read_date(text: &str) -> Result<String, InputError> {
    if is_date(text) {
        return Ok(text.to_owned());
    }
    // Spreadsheets add midnight to a date.
    let day = match split_at_time(text) {
        Some((day, time, "")) if time == Time::midnight() => day,
        Some(_) => return Err(InputError::new(format!("{DATE_NEEDED}, without a time"))),
        None => text,
    };
    let reading =
        |date: &Date| Interpretation { text: date.to_string(), label: date.strftime("%-d %B %Y").to_string() };
    match dates(day).as_slice() {
        [] => Err(InputError::new(DATE_NEEDED)),
        [date] => Ok(date.to_string()),
        several => Err(InputError::between(text, several.iter().map(reading).collect())),
    }
}

/// Parses a typed date and time, and returns it in RFC 3339.
pub(super) fn read_datetime(text: &str, own_zone: &TimeZone) -> Result<String, InputError> {
    if Timestamp::parse(text).is_some() {
        return Ok(text.to_owned());
    }
    let Some((day, time, zone_name)) = split_at_time(text) else {
        let is_day = !dates(text).is_empty();
        return Err(InputError::new(if is_day {
            "the time is missing; add it, such as 08:30"
        } else {
            DATETIME_NEEDED
        }));
    };
    let days = dates(day);
    // It means “no end”. jiff has no zones for that day.
    if days == [Date::MAX] && zone_name.is_empty() {
        return Ok(format!("{}T{}Z", Date::MAX, time.strftime("%H:%M:%S%.f")));
    }
    if days.is_empty() {
        return Err(InputError::new(DATETIME_NEEDED));
    }
    let named = zone(zone_name);
    let zone = named.as_ref().unwrap_or(own_zone);
    let (mut found, mut change) = (Vec::new(), None);
    for local in days.into_iter().map(|day| DateTime::from_parts(day, time)) {
        let offsets = match zone.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } => vec![offset],
            AmbiguousOffset::Gap { before, after } => {
                change = Some("skip");
                vec![after, before]
            }
            AmbiguousOffset::Fold { before, after } => {
                change = Some("repeat");
                vec![before, after]
            }
        };
        let instants = offsets.into_iter().filter_map(|offset| offset.to_timestamp(local).ok());
        found.extend(instants.map(|instant| ZonedDateTime::new(instant, zone.clone())));
    }
    // An abbreviation such as CST stands for several zones. It counts only if the person's own zone has it then.
    if named.is_none() && !zone_name.is_empty() {
        found.retain(|at| change != Some("skip") && at.strftime("%Z").to_string().eq_ignore_ascii_case(zone_name));
        if found.is_empty() {
            return Err(InputError::new("the time zone is not clear; write it like +01:00 or Europe/Berlin"));
        }
    }
    let reading = |at: &ZonedDateTime| Interpretation {
        text: at.strftime("%Y-%m-%dT%H:%M:%S%.f%:z").to_string(),
        label: at.strftime("%-d %B %Y, %H:%M (UTC%:z)").to_string(),
    };
    let mut readings: Vec<_> = found.iter().map(reading).filter(|at| Timestamp::parse(&at.text).is_some()).collect();
    match (readings.len(), change) {
        (0, _) => Err(InputError::new(DATETIME_NEEDED)),
        (1, _) => Ok(readings.remove(0).text),
        (_, None) => Err(InputError::between(text, readings)),
        (_, Some(change)) => {
            let (place, time) = (zone.iana_name().unwrap_or("your time zone"), time.strftime("%H:%M"));
            Err(InputError { message: format!("the clocks in {place} {change} {time} on that day"), readings })
        }
    }
}

/// RFC 3339 for a time that a program has written with its zone, if the text has only one meaning.
pub(crate) fn with_own_zone(text: &str) -> Option<String> {
    // E-mail and HTTP put the weekday first.
    let weekdays = ["Mon, ", "Tue, ", "Wed, ", "Thu, ", "Fri, ", "Sat, ", "Sun, "];
    let text = weekdays.iter().find_map(|weekday| text.strip_prefix(*weekday)).unwrap_or(text);
    read_datetime(text, &zone(split_at_time(text)?.2)?).ok()
}

/// An RFC 3339 time without its offset, as the clocks in `zone` show it. `None` if they show it twice.
pub(super) fn local(text: &str, zone: &TimeZone) -> Option<String> {
    let local = zone.to_datetime(jiff::Timestamp::from_millisecond(Timestamp::parse(text)?.0).ok()?);
    let seconds = if local.second() == 0 && local.subsec_nanosecond() == 0 { "" } else { ":%S%.f" };
    let written = local.strftime(&format!("%Y-%m-%dT%H:%M{seconds}")).to_string();
    read_datetime(&written, zone).is_ok().then_some(written)
}

/// The days that a text can mean. The year has four digits: `01/02/03` has too many meanings.
fn dates(text: &str) -> Vec<Date> {
    let parts: Vec<&str> = text
        .split(|c: char| " ./-,年月日년월일".contains(c))
        .filter(|part| !matches!(*part, "" | "de" | "of"))
        .collect();
    let [first, second, third] = parts[..] else { return Vec::new() };
    let orders = if first.len() == 4 && is_digits(first) {
        vec![(first, second, third)]
    } else if text.contains('.') && is_digits(first) {
        // Where dates have points, the day comes before the month.
        vec![(third, second, first)]
    } else {
        vec![(third, second, first), (third, first, second)]
    };
    let mut found: Vec<Date> = orders.into_iter().filter_map(|(year, month, day)| date(year, month, day)).collect();
    found.dedup();
    found
}

fn named_month(text: &str) -> Option<i8> {
    let name = text.to_lowercase();
    let is_named = |names: &str| name.len() >= 3 && names.split(' ').any(|full| full.starts_with(name.as_str()));
    let named: Vec<_> = (1..=12_i8).zip(MONTHS).filter(|(_, names)| is_named(names)).collect();
    if let [(number, _)] = named[..] { Some(number) } else { None }
}

pub(super) fn date(year: &str, month: &str, day: &str) -> Option<Date> {
    let month = two_digits(month).or_else(|| named_month(month))?;
    let day = ["st", "nd", "rd", "th"].iter().find_map(|end| day.strip_suffix(*end)).unwrap_or(day);
    let year = year.parse::<i16>().ok().filter(|year| super::year::is_usual(*year))?;
    Date::new(year, month, two_digits(day)?).ok()
}

fn two_digits(text: &str) -> Option<i8> {
    text.parse().ok().filter(|_| text.len() <= 2 && is_digits(text))
}

/// The text before the time, the time, and the text after it.
fn split_at_time(text: &str) -> Option<(&str, Time, &str)> {
    let (before, after) = text.split_once(':')?;
    let day = before.trim_end_matches(|c: char| c.is_ascii_digit());
    let mut hour = two_digits(&before[day.len()..])?;
    let (digits, rest) =
        after.split_at(after.find(|c: char| !c.is_ascii_digit() && !":.".contains(c)).unwrap_or(after.len()));
    let (minute, seconds) = digits.split_once(':').unwrap_or((digits, "00"));
    let (second, fraction) = seconds.split_once('.').unwrap_or((seconds, "0"));
    if minute.len() != 2 || !is_digits(fraction) || fraction.len() > 9 {
        return None;
    }
    let mut rest = rest.trim();
    let (word, zone_name) = rest.split_once(' ').unwrap_or((rest, ""));
    match word.to_lowercase().replace('.', "").as_str() {
        "am" | "pm" if !(1..=12).contains(&hour) => return None,
        "am" => (hour, rest) = (hour % 12, zone_name),
        "pm" => (hour, rest) = (hour % 12 + 12, zone_name),
        "uhr" | "h" => rest = zone_name,
        _ => {}
    }
    let time =
        Time::new(hour, two_digits(minute)?, two_digits(second)?, format!("{fraction:0<9}").parse().ok()?).ok()?;
    Some((day.trim_end_matches(" at ").trim_end_matches([' ', ',', 'T', 't']), time, rest.trim()))
}

/// UTC, an offset such as `+01:00` or `UTC-5`, or a name such as `Europe/Berlin`.
fn zone(text: &str) -> Option<TimeZone> {
    let text = text.trim_matches(['(', ')', '[', ']']);
    if text.contains('/') {
        return TimeZone::get(text).ok();
    }
    let upper = text.to_ascii_uppercase();
    if matches!(upper.as_str(), "Z" | "UTC" | "GMT") {
        return Some(TimeZone::UTC);
    }
    let offset = upper.trim_start_matches("UTC").trim_start_matches("GMT");
    let digits = offset.strip_prefix(['+', '-'])?;
    let (hours, minutes) = match digits.split_once(':') {
        Some(parts) => parts,
        None if digits.len() == 4 => digits.split_at_checked(2)?,
        None => (digits, "0"),
    };
    let (hours, minutes) = (two_digits(hours)?, two_digits(minutes).filter(|minutes| *minutes < 60)?);
    let seconds = i32::from(hours) * 3600 + i32::from(minutes) * 60;
    Offset::from_seconds(if offset.starts_with('-') { -seconds } else { seconds }).ok().map(TimeZone::fixed)
}
