//! RFC 3339 times, as far as checks need them.

/// Parses an RFC 3339 time into seconds since 1970.
pub fn seconds(text: &str) -> Option<f64> {
    let (date, time) = text.split_once(['T', 't'])?;
    let mut date = date.splitn(3, '-').map(str::parse::<i64>);
    let (year, month, day) = (date.next()?.ok()?, date.next()?.ok()?, date.next()?.ok()?);
    let (clock, offset) = time.split_at(time.rfind(['Z', 'z', '+', '-'])?);
    let mut parts = clock.splitn(3, ':').map(str::parse::<f64>);
    let (hour, minute, second) = (parts.next()?.ok()?, parts.next()?.ok()?, parts.next()?.ok()?);
    let shift = match offset.split_at(1) {
        (_, "") => 0.0,
        (sign, rest) => {
            let (hours, minutes) = rest.split_once(':')?;
            let seconds = hours.parse::<f64>().ok()? * 3600.0 + minutes.parse::<f64>().ok()? * 60.0;
            if sign == "-" { -seconds } else { seconds }
        }
    };
    #[expect(clippy::cast_precision_loss, reason = "dates are small numbers")]
    let days = days_since_1970(year, month, day) as f64;
    Some(days * 86_400.0 + hour * 3600.0 + minute * 60.0 + second - shift)
}

/// Counts years from March, so that a leap day is the last of its year.
fn days_since_1970(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    365 * year + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) + (153 * month + 2) / 5 + day
        - 719_469
}

/// The UTC time so many seconds after another, in whole seconds.
pub fn later(text: &str, by: i64) -> Option<String> {
    #[expect(clippy::cast_possible_truncation, reason = "whole seconds are meant")]
    let total = seconds(text)? as i64 + by;
    let (days, rest) = (total.div_euclid(86_400), total.rem_euclid(86_400));
    // The year is at most one too early, and the month at most one too early.
    let mut year = 1970 + days.div_euclid(366);
    while days_since_1970(year + 1, 1, 1) <= days {
        year += 1;
    }
    let month = (1..=12).rev().find(|month| days_since_1970(year, *month, 1) <= days)?;
    let day = days - days_since_1970(year, month, 1) + 1;
    Some(format!("{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}Z", rest / 3600, rest / 60 % 60, rest % 60))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_become_seconds_and_back() {
        assert_eq!(seconds("1970-01-01T00:00:00Z"), Some(0.0));
        assert_eq!(seconds("2024-02-29T12:00:00.5+02:00"), Some(1_709_200_800.5));
        assert_eq!(seconds("2024-02-29"), None);
        assert_eq!(later("2023-12-31T23:59:59Z", 1).as_deref(), Some("2024-01-01T00:00:00Z"));
        assert_eq!(later("2024-02-28T10:00:00Z", 86_400).as_deref(), Some("2024-02-29T10:00:00Z"));
    }
}
