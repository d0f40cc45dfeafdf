//! Finds valid cron expressions and zones that probably do not mean what their author thinks.

/// The fields of an expression with five, and how many values each has.
const FIELDS: [(&str, u32); 5] = [("minute", 60), ("hour", 24), ("day", 31), ("month", 12), ("weekday", 7)];

/// Returns the five fields of a cron expression, without the seconds. `None` for a nickname.
fn fields(cron: &str) -> Option<[&str; 5]> {
    cron.split_whitespace().collect::<Vec<_>>().last_chunk().copied()
}

/// The name, the number of values and the step of each part with a step.
fn steps(cron: &str) -> impl Iterator<Item = (&'static str, u32, u32)> {
    FIELDS.into_iter().zip(fields(cron).into_iter().flatten()).flat_map(|((name, values), field)| {
        field.split(',').filter_map(move |part| Some((name, values, part.split_once('/')?.1.parse().ok()?)))
    })
}

pub fn step_too_large(cron: &str) -> Option<String> {
    let (name, values, step) = steps(cron).find(|(_, values, step)| step > values)?;
    let repair = if name == "minute" {
        "for every 90 minutes, write two schedules: \"0 0-21/3 * * *\" and \"30 1-22/3 * * *\""
    } else {
        "list the values that you mean"
    };
    Some(format!("the {name} has only {values} values, so /{step} selects just the first one; {repair}"))
}

pub fn of_cron(cron: &str) -> Vec<String> {
    let Some([minute, hour, day, _, weekday]) = fields(cron) else { return Vec::new() };
    let is_any = |field: &str| ["*", "?"].contains(&field);
    let is_quartz = cron.contains('?') || cron.split_whitespace().count() == 6;
    let has_numbers = weekday.split(',').any(|part| part.starts_with(|c: char| c.is_ascii_digit()));
    let mut warnings = Vec::new();
    let mut add = |is_found: bool, text: &str| warnings.extend(is_found.then(|| text.to_owned()));
    add(is_quartz && has_numbers, "weekday 1 is Monday here, but Sunday in Quartz; write names, such as MON-FRI");
    add(
        minute == "*" && !is_any(hour) && !hour.contains('-'),
        "this starts a run in each minute of the hour; for one run, write 0 as the minute",
    );
    add(
        !is_any(minute) && hour == "*" && !is_any(day),
        "this starts runs in each hour of the day; for one run, write the hour",
    );
    add(
        !is_any(day) && !is_any(weekday) && !weekday.starts_with('+'),
        "this starts on that day and also on each such weekday; for the first Monday, write * as the day and MON#1",
    );
    add(["29", "30", "31"].contains(&day), "months without this day start no run; for the last day, write L");
    for (name, values, step) in
        steps(cron).filter(|(name, values, step)| step < values && (*name == "day" || values % step != 0))
    {
        if step > 1 && cron.contains(&format!("*/{step}")) {
            warnings.push(format!("*/{step} begins again after at most {values} {name}s, so the intervals differ"));
        }
    }
    warnings
}

pub fn of_zone(zone: &str) -> Option<String> {
    let upper = zone.to_ascii_uppercase();
    if upper.starts_with("ETC/GMT+") || upper.starts_with("ETC/GMT-") {
        return Some(
            "has no summer time, and its sign is the opposite of the usual one; write a place, such as Europe/Berlin"
                .to_owned(),
        );
    }
    ["EST", "MST", "HST", "GMT"]
        .contains(&upper.as_str())
        .then(|| "has no summer time; write a place, such as America/New_York or Europe/London".to_owned())
}
