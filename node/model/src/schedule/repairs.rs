//! Says how to repair a cron expression that is refused. Most come from other schedulers, or from formatted text.

const WEEKDAYS: [&str; 7] = ["SUNDAY", "MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY"];
const MONTHS: [&str; 12] = [
    "JANUARY",
    "FEBRUARY",
    "MARCH",
    "APRIL",
    "MAY",
    "JUNE",
    "JULY",
    "AUGUST",
    "SEPTEMBER",
    "OCTOBER",
    "NOVEMBER",
    "DECEMBER",
];

struct Field {
    name: &'static str,
    first: usize,
    last: usize,
    /// The names of the cron field's values.
    names: &'static [&'static str],
}

static FIELDS: [Field; 5] = [
    Field { name: "minute", first: 0, last: 59, names: &[] },
    Field { name: "hour", first: 0, last: 23, names: &[] },
    Field { name: "day", first: 1, last: 31, names: &[] },
    Field { name: "month", first: 1, last: 12, names: &MONTHS },
    Field { name: "weekday", first: 0, last: 6, names: &WEEKDAYS },
];

/// The causes and the repair. `None` if this knows no repair that `is_valid`.
pub(super) fn explain(cron: &str, is_valid: impl Fn(&str) -> bool) -> Option<String> {
    if cron.starts_with("@every") || cron.starts_with("rate(") {
        return Some("takes times, and no interval; for every 5 minutes, write \"*/5 * * * *\"".to_owned());
    }
    let (mut text, mut causes) = (cron.split_whitespace().collect::<Vec<_>>().join(" "), Vec::new());
    if let Some((zone, rest)) = ["CRON_TZ=", "TZ="].iter().find_map(|start| text.strip_prefix(*start)?.split_once(' '))
    {
        causes.push(format!("the time zone has its own setting, as in zone: {zone}"));
        text = rest.to_owned();
    }
    if cron.contains(|c: char| c.is_whitespace() && !c.is_ascii()) {
        causes.push("has no-break spaces".to_owned());
    }
    let mut repair = |cause: &str, change: &dyn Fn(&str) -> Option<String>| {
        if let Some(changed) = change(&text).filter(|changed| *changed != text) {
            causes.push(cause.to_owned());
            text = changed;
        }
    };
    repair("has typographic dashes or quotes", &|text| {
        Some(text.replace(['‐', '‑', '–', '—', '−'], "-").replace(['“', '”', '„', '‘', '’'], ""))
    });
    repair("needs no cron(…) around it", &|text| Some(text.strip_prefix("cron(")?.strip_suffix(')')?.to_owned()));
    repair("a list has a comma between its values, and no spaces", &|text| {
        Some(text.replace(';', ",").replace(" ,", ",").replace(", ", ",").trim_end_matches(',').to_owned())
    });
    repair("a range has no spaces", &|text| Some(text.replace(" -", "-").replace("- ", "-")));
    repair("takes no command", &without_command);
    repair("has no field for the year", &without_year);
    repair("names have three letters", &|text| Some(each_part(text, Field::short_names)));
    repair("a range must end after its start", &|text| Some(each_part(text, Field::rising)));
    repair("a step needs a range", &|text| Some(each_part(text, Field::step_with_range)));
    if !causes.is_empty() && is_valid(&text) {
        return Some(format!("{}; write \"{text}\"", causes.join("; ")));
    }
    let fields: Vec<_> = text.split(' ').collect();
    let fields = fields.last_chunk::<5>().filter(|_| fields.len() <= 6)?;
    FIELDS.iter().zip(fields).find_map(|(field, text)| field.out_of_range(text))
}

/// A line of a crontab ends with a command, which usually has a path.
fn without_command(text: &str) -> Option<String> {
    let fields: Vec<_> = text.split(' ').collect();
    let (times, rest) = fields.split_at_checked(5)?;
    let is_path = |word: &&str| word.split('/').skip(1).any(|name| name.starts_with(char::is_alphabetic));
    rest.iter().any(is_path).then(|| times.join(" "))
}

/// Quartz has the year after six fields, and Amazon after five. For both, weekday 1 is Sunday.
fn without_year(text: &str) -> Option<String> {
    let fields: Vec<_> = text.split(' ').collect();
    let (year, times) = fields.split_last()?;
    let is_year = *year == "*" || year.get(..4).is_some_and(|digits| digits.parse::<u16>().is_ok());
    let has_year =
        is_year && (times.len() == 6 || (times.len() == 5 && (*year != "*" || times[2] == "?" || times[4] == "?")));
    let (weekdays, others) = times.split_last().filter(|_| has_year)?;
    let (mut named, mut previous) = (String::new(), ',');
    for letter in weekdays.chars() {
        let day = "1234567".find(letter).filter(|_| matches!(previous, ',' | '-'));
        named += &day.map_or_else(|| letter.to_string(), |day| WEEKDAYS[day][..3].to_owned());
        previous = letter;
    }
    Some(format!("{} {named}", others.join(" ")))
}

/// Changes the parts between the commas of the last five fields.
fn each_part(text: &str, change: fn(&Field, &str) -> Option<String>) -> String {
    let mut fields: Vec<_> = text.split(' ').map(str::to_owned).collect();
    for (text, field) in fields.iter_mut().rev().zip(FIELDS.iter().rev()) {
        let parts: Vec<_> =
            text.split(',').map(|part| change(field, part).unwrap_or_else(|| part.to_owned())).collect();
        *text = parts.join(",");
    }
    fields.join(" ")
}

impl Field {
    fn named(&self, text: &str) -> Option<usize> {
        let upper = text.to_ascii_uppercase();
        Some(self.first + self.names.iter().position(|name| text.len() >= 3 && name.starts_with(&upper))?)
    }

    fn value(&self, text: &str) -> Option<usize> {
        self.named(text).or_else(|| text.parse().ok()).filter(|value| (self.first..=self.last).contains(value))
    }

    fn show(&self, value: usize) -> String {
        self.names.get(value - self.first).map_or_else(|| value.to_string(), |name| name[..3].to_owned())
    }

    fn short_names(&self, part: &str) -> Option<String> {
        let short = |word: &str| self.named(word).filter(|_| word.len() > 3).map(|value| self.show(value));
        let words: Vec<_> = part.split('-').map(|word| short(word).unwrap_or_else(|| word.to_owned())).collect();
        (!self.names.is_empty()).then(|| words.join("-"))
    }

    /// The values of a range such as `22-2`.
    fn rising(&self, part: &str) -> Option<String> {
        let (range, step) = part.split_once('/').unwrap_or((part, "1"));
        let (from, to) = range.split_once('-')?;
        let (from, to) = (self.value(from)?, self.value(to)?);
        // At the end of a range, SUN is 7.
        let is_falling = from > to && !range.to_ascii_uppercase().ends_with("-SUN");
        let step = step.parse::<usize>().ok().filter(|step| is_falling && *step > 0)?;
        let parts: Vec<_> = if step == 1 && self.names.is_empty() {
            let span = |(from, to): (usize, usize)| if from == to { from.to_string() } else { format!("{from}-{to}") };
            [(from, self.last), (self.first, to)].map(span).into()
        } else {
            (from..=self.last).chain(self.first..=to).step_by(step).map(|value| self.show(value)).collect()
        };
        Some(parts.join(","))
    }

    fn step_with_range(&self, part: &str) -> Option<String> {
        let (from, step) = part.split_once('/')?;
        let from = self.value(from)?;
        Some(if from == self.first { format!("*/{step}") } else { format!("{from}-{}/{step}", self.last) })
    }

    fn out_of_range(&self, text: &str) -> Option<String> {
        // Sunday is also 7.
        let last = if self.name == "weekday" { 7 } else { self.last };
        let ranges = text.split(',').filter_map(|part| part.split('/').next());
        let mut numbers = ranges.flat_map(|range| range.split('-')).filter_map(|word| word.parse::<usize>().ok());
        let wrong = numbers.find(|number| !(self.first..=last).contains(number))?;
        Some(format!("has the {} {wrong}; write a number from {} to {last}", self.name, self.first))
    }
}
