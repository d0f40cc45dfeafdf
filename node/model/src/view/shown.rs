//! Values as people read them, on pages, in mail and in commands.

use agentprocess::json::Object;
use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use agentprocess::{Fields, Process, ValueSchema};
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use quorate_proto::titles::{NO_TITLES, Titles};

use super::Locale;
use crate::sentence::is_label;

/// How one reader reads the data of one process. A function that writes times is the simplest one.
pub trait Format {
    /// Formats a time with its year and zone.
    fn time(&self, at: Timestamp) -> String;

    fn titles(&self) -> &Titles {
        &NO_TITLES
    }

    fn locale(&self) -> Locale {
        Locale::default()
    }

    /// The name of the person with this identity id.
    fn person(&self, id: &str) -> String {
        id.to_owned()
    }
}

impl<F: Fn(Timestamp) -> String> Format for F {
    fn time(&self, at: Timestamp) -> String {
        self(at)
    }
}

/// A format that adds the titles of a process to another format.
pub struct FormatWithTitles<'a>(pub AnyFormat<'a>, pub &'a Titles);

impl Format for FormatWithTitles<'_> {
    fn time(&self, at: Timestamp) -> String {
        self.0.time(at)
    }

    fn titles(&self) -> &Titles {
        self.1
    }

    fn locale(&self) -> Locale {
        self.0.locale()
    }

    fn person(&self, id: &str) -> String {
        self.0.person(id)
    }
}

/// A format that adds the names of people to another format.
pub struct FormatWithNames<'a>(pub AnyFormat<'a>, pub &'a (dyn Fn(&str) -> String + Sync));

impl Format for FormatWithNames<'_> {
    fn time(&self, at: Timestamp) -> String {
        self.0.time(at)
    }

    fn titles(&self) -> &Titles {
        self.0.titles()
    }

    fn locale(&self) -> Locale {
        self.0.locale()
    }

    fn person(&self, id: &str) -> String {
        self.1(id)
    }
}

pub type AnyFormat<'a> = &'a (dyn Format + Sync);

/// The space between groups of digits. Unlike a comma or a point, no language reads it as a decimal mark.
pub(super) const GROUP_SPACE: char = '\u{202f}';
/// Maximum number of table columns. A list with more fields is shown as lines.
const COLUMNS_MAX: usize = 12;
/// The largest exponent that is written out as digits. A number with a larger one keeps it.
const EXPONENT_MAX: usize = 30;
/// A number with more decimals does not lengthen the others in its column.
const ALIGNED_DECIMALS_MAX: usize = 6;

/// A list of objects, formatted as a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    pub columns: Vec<Cell>,
    pub rows: Vec<Vec<Cell>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cell {
    pub text: String,
    /// Whether its column has only numbers.
    pub is_number: bool,
}

/// Formats a field like [`text`], but the choices of a `one_of` stay as the author wrote them: cost centre 73000 is no amount.
pub fn field(declared: &Fields, name: &str, value: &Value, format: AnyFormat<'_>) -> String {
    let field = declared.declared.iter().find(|field| field.name == name);
    text(name, field.and_then(|field| choice(&field.schema, value)).as_ref().unwrap_or(value), format)
}

/// Keeps the choices of each `one_of` in a run's data as the author wrote them, for use in instructions.
pub fn with_choices(process: &Process, mut data: Value) -> Value {
    let outputs =
        process.steps.iter().filter_map(|step| Some((vec!["steps", &step.id, "output"], &step.work()?.output)));
    for (path, fields) in outputs.chain([(vec!["inputs"], &process.inputs)]) {
        let object = path.iter().try_fold(&mut data, |value, name| {
            if let Value::Object(members) = value { members.get_mut(name) } else { None }
        });
        // Without spaces between words, the path of an absent field could be read as that of a shorter name.
        if let Some(Value::Object(values)) = object {
            let absent =
                fields.declared.iter().filter(|field| !field.name.is_ascii() && values.get(&field.name).is_none());
            for field in absent.collect::<Vec<_>>() {
                values.set(field.name.as_str(), Value::Null);
            }
        }
        for field in fields.declared.iter().filter(|field| field.schema.one_of.is_some()) {
            let found = path.iter().copied().chain([field.name.as_str()]).try_fold(&mut data, |value, name| {
                if let Value::Object(members) = value { members.get_mut(name) } else { None }
            });
            if let Some(value) = found
                && let Some(text) = choice(&field.schema, value)
            {
                *value = text;
            }
        }
    }
    data
}

/// The values in the order of these names. Others follow.
pub fn in_order<'a>(names: impl IntoIterator<Item = &'a str>, values: &Object) -> Object {
    let names: Vec<_> = names.into_iter().collect();
    let mut fields: Vec<_> = values.iter().collect();
    fields.sort_by_key(|(name, _)| names.iter().position(|known| known == name).unwrap_or(usize::MAX));
    let mut sorted = Object::new();
    for (name, value) in fields {
        sorted.set(name, value.clone());
    }
    sorted
}

pub fn as_declared(declared: &Fields, values: &Object) -> Object {
    in_order(declared.declared.iter().map(|field| field.name.as_str()), values)
}

/// The value with texts for its chosen numbers. `None` if it has none.
fn choice(schema: &ValueSchema, value: &Value) -> Option<Value> {
    if let Some(items) = value.as_array() {
        let schema = schema.items.as_ref()?;
        return items.iter().map(|item| choice(schema, item)).collect::<Option<Vec<_>>>().map(Value::from);
    }
    Some(schema.one_of.as_ref()?.iter().find(|choice| *choice == value)?.as_number()?.as_str().into())
}

/// The value of the field `name`. Each element of a list and each field of an object has a line.
pub fn text(name: &str, value: &Value, format: AnyFormat<'_>) -> String {
    let inner = |name: &str, value: &Value| {
        // In a text, a semicolon could change the meaning, as in SQL.
        let line = text(name, value, format).replace('\n', if value.as_str().is_some() { "⏎" } else { "; " });
        if line.contains("; ") && value.as_str().is_none() { format!("({line})") } else { line }
    };
    let unit = format.titles().units.get(name);
    match value {
        Value::Null => "Nothing".to_owned(),
        Value::Bool(true) => "Yes".to_owned(),
        Value::Bool(false) => "No".to_owned(),
        Value::Number(digits) if unit.is_none() && is_label(name) => digits.as_str().to_owned(),
        Value::Number(digits) => format.locale().number(digits.as_str(), unit.map(String::as_str)),
        // A time with seconds would lose them.
        Value::String(text) => {
            Timestamp::parse(text).filter(|at| at.0 % 60_000 == 0).map_or_else(|| text.clone(), |at| format.time(at))
        }
        Value::Array(items) if items.is_empty() => "None".to_owned(),
        Value::Array(items) => items.iter().map(|item| inner(name, item)).collect::<Vec<_>>().join("\n"),
        Value::Object(fields) => {
            let fields =
                fields.iter().map(|(name, value)| format!("{}: {}", format.titles().field(name), inner(name, value)));
            fields.collect::<Vec<_>>().join("\n")
        }
    }
}

/// Formats a list of objects as a table. Returns `None` for other values.
pub fn table(value: &Value, format: AnyFormat<'_>) -> Option<Table> {
    let objects = value.as_array()?.iter().map(Value::as_object).collect::<Option<Vec<_>>>()?;
    let mut names = Vec::new();
    for (name, _) in objects.iter().flat_map(|object| object.iter()) {
        if !names.contains(&name) {
            names.push(name);
        }
        if names.len() > COLUMNS_MAX {
            return None;
        }
    }
    let column = |name: &&str| {
        let mut values = objects.iter().filter_map(|object| object.get(name));
        Cell {
            text: format.titles().field(name),
            is_number: values.all(|value| value.as_number().is_some() || value.is_null()),
        }
    };
    let columns: Vec<Cell> = names.iter().map(column).collect();
    let rows = objects.iter().map(|object| {
        let cells = names.iter().zip(&columns).map(|(name, column)| Cell {
            text: object.get(name).map_or_default(|value| text(name, value, format)),
            is_number: column.is_number,
        });
        cells.collect::<Vec<_>>()
    });
    let mut rows: Vec<_> = rows.collect();
    for index in (0..names.len()).filter(|index| columns[*index].is_number && !is_label(names[*index])) {
        if !format.titles().units.contains_key(names[index]) {
            let mut cells: Vec<_> = rows.iter().map(|row| row[index].text.replace(',', ".")).collect();
            align(&mut cells);
            for (row, text) in rows.iter_mut().zip(cells) {
                row[index].text = format.locale().with_decimal_mark(&text);
            }
        }
    }
    (!columns.is_empty()).then_some(Table { columns, rows })
}

/// Adds zeros to the results of [`number`] in a column, so that all have the same decimals. Other texts stay as they are.
pub fn align<'a>(column: impl IntoIterator<Item = &'a mut String>) {
    let is_number =
        |text: &str| !text.is_empty() && text.chars().all(|c| matches!(c, '0'..='9' | '-' | '.' | GROUP_SPACE));
    let decimals = |text: &str| text.split_once('.').map_or(0, |(_, fraction)| fraction.len());
    let numbers: Vec<_> =
        column.into_iter().filter(|text| is_number(text) && decimals(text) <= ALIGNED_DECIMALS_MAX).collect();
    let wanted = match numbers.iter().map(|text| decimals(text)).max() {
        None | Some(0) => return,
        Some(3) => 4,
        Some(most) => most,
    };
    for text in numbers {
        let (whole, fraction) = text.split_once('.').unwrap_or((text.as_str(), ""));
        *text = format!("{whole}.{fraction:0<wanted$}");
    }
}

/// Writes any time of the protocol by a `strftime` format. Those that programs use for “always” and “never”, such as the years 1
/// and 9999, are in UTC.
pub fn strftime(at: Timestamp, zone: &TimeZone, format: &str) -> String {
    /// The length of 400 years, after which the calendar repeats with its weekdays.
    const CYCLE_MS: i64 = 146_097 * 86_400_000;
    let Ok(instant) = jiff::Timestamp::from_millisecond(at.0) else {
        // jiff ends a day before the year 9999 does.
        let instant = jiff::Timestamp::from_millisecond(at.0.rem_euclid(CYCLE_MS)).unwrap_or_default();
        let similar = ZonedDateTime::new(instant, TimeZone::UTC);
        let year = i64::from(similar.date().year()) + at.0.div_euclid(CYCLE_MS) * 400;
        return similar.strftime(&format.replace("%Y", &year.to_string())).to_string();
    };
    // Before standard time, offsets had seconds.
    let zone = if zone.to_offset(instant).seconds() % 60 == 0 { zone.clone() } else { TimeZone::UTC };
    ZonedDateTime::new(instant, zone).strftime(format).to_string()
}

/// A JSON number with one reading in all languages: `1250000` is “1 250 000”. No number looks like `48.000`, which is 48 thousand
/// in some: three decimals become two or four.
pub fn number(json: &str) -> String {
    let (sign, unsigned) = json.strip_prefix('-').map_or(("", json), |rest| ("-", rest));
    let Some((whole, mut fraction)) = without_exponent(unsigned) else { return json.to_owned() };
    if fraction.len() == 3 && whole.len() <= 4 && whole != "0" {
        if fraction.ends_with('0') { fraction.truncate(2) } else { fraction.push('0') }
    }
    let mut shown = sign.to_owned();
    for (position, digit) in whole.chars().enumerate() {
        if whole.len() > 4 && position > 0 && (whole.len() - position).is_multiple_of(3) {
            shown.push(GROUP_SPACE);
        }
        shown.push(digit);
    }
    if fraction.is_empty() { shown } else { format!("{shown}.{fraction}") }
}

/// The digits before and after the point.
fn without_exponent(number: &str) -> Option<(String, String)> {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let shift = exponent.trim_start_matches(['+', '-']).parse::<usize>().ok().filter(|shift| *shift <= EXPONENT_MAX)?;
    let (digits, point) = if exponent.starts_with('-') {
        (format!("{}{whole}{fraction}", "0".repeat(shift)), whole.len())
    } else {
        (format!("{whole}{fraction:0<shift$}"), whole.len() + shift)
    };
    let (whole, fraction) = digits.split_at_checked(point)?;
    let whole = whole.trim_start_matches('0');
    Some((if whole.is_empty() { "0" } else { whole }.to_owned(), fraction.to_owned()))
}

/// One line of at most `max` characters, without marks that reverse the text after it.
pub fn one_line(text: &str, max: usize) -> String {
    let is_space = |c: char| c.is_whitespace() || c.is_control();
    let is_mark = |c: char| matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let text = text.replace(is_mark, "");
    let line = text.split(is_space).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    if line.chars().count() <= max {
        return line;
    }
    line.chars().take(max.saturating_sub(1)).chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use crate::view::instruction::in_utc;

    fn value(json: &str) -> Value {
        agentprocess::json::parse(json.as_bytes(), 9).unwrap()
    }

    #[test]
    fn a_number_has_one_reading() {
        for (json, shown) in [
            ("2750000", "2 750 000"),
            ("-48000.10", "-48 000.10"),
            ("2027", "2027"),
            ("48.000", "48.00"),
            ("1.234", "1.2340"),
            ("0.125", "0.125"),
            ("12345.678", "12 345.678"),
            ("2.5e6", "2 500 000"),
            ("1.2345E+1", "12.3450"),
            ("25e-4", "0.0025"),
            ("1e400", "1e400"),
        ] {
            assert_eq!(number(json).replace(GROUP_SPACE, " "), shown);
        }
        assert_eq!(text("invoiceNumber", &value("104923"), &in_utc), "104923");
    }

    #[test]
    fn a_list_of_objects_is_a_table_with_all_fields() {
        let shown = table(&value(r#"[{"kind":"Taxi, night","sum":12},{"sum":7,"isPaid":true}]"#), &in_utc).unwrap();
        let line = |cells: &Vec<Cell>| cells.iter().map(|cell| cell.text.as_str()).collect::<Vec<_>>().join("|");
        assert_eq!(line(&shown.columns), "Kind|Sum|Is paid");
        assert_eq!(shown.rows.iter().map(line).collect::<Vec<_>>(), ["Taxi, night|12|", "|7|Yes"]);
        assert!(shown.columns[1].is_number && !shown.columns[0].is_number);
        for other in ["[]", "[{}]", r#"[{"a":1},2]"#, r#"{"a":1}"#] {
            assert_eq!(table(&value(other), &in_utc), None, "{other}");
        }
    }

    #[test]
    fn the_decimals_of_a_column_are_aligned() {
        for (name, values, expected) in [
            ("sum", "335.41 39.2 7", "335.41|39.20|7.00"),
            ("sum", "1 20", "1|20"),
            ("sum", "-0.5 25000", "-0.5|25 000.0"),
            ("sum", "0.125 48", "0.1250|48.0000"),
            ("sum", "1.5 null 1e400 2e1", "1.5|Nothing|1e400|20.0"),
            ("sum", "0.30000000000000004 1.25 2", "0.30000000000000004|1.25|2.00"),
            ("sum", r#"1.5 "2""#, "1.5|2"),
            ("costCentre", "73000 1.5", "73000|1.5"),
        ] {
            let rows: Vec<_> = values.split(' ').map(|it| value(&format!(r#"{{"{name}":{it}}}"#))).collect();
            let rows = table(&rows.into(), &in_utc).unwrap().rows;
            let cells: Vec<_> = rows.iter().map(|row| row[0].text.replace(GROUP_SPACE, " ")).collect();
            assert_eq!(cells.join("|"), expected);
        }
    }

    #[test]
    fn choices_are_shown_as_written() {
        let file = "---\nname: p\ndescription: d\nsteps: [{ id: a, agent: Do. }, { id: z, finish: ok }]\ninputs:
  unit: { type: number, one_of: [73000, 1.125] }
  units: { type: list, items: { type: number, one_of: [73000, 81000] } }
  sum: number\n---\n";
        let process = agentprocess::Document::read(file.as_bytes()).unwrap().process;
        let data = with_choices(&process, value(r#"{"inputs":{"unit":73000,"sum":73000}}"#));
        assert_eq!(data, value(r#"{"inputs":{"unit":"73000","sum":73000}}"#));
        for (name, json, shown) in [
            ("unit", "73000", "73000"),
            ("unit", "7.3e4", "73000"),
            ("unit", "1.125", "1.125"),
            ("units", "[73000,81000]", "73000\n81000"),
            ("units", "[]", "None"),
            ("sum", "73000", "73\u{202f}000"),
        ] {
            assert_eq!(field(&process.inputs, name, &value(json), &in_utc), shown);
        }
    }

    #[test]
    fn nested_values_keep_their_structure() {
        let shown = text("place", &value(r#"{"town":"Riga","rooms":[1,2],"to":null}"#), &in_utc);
        assert_eq!(shown, "Town: Riga\nRooms: (1; 2)\nTo: Nothing");
    }
}
