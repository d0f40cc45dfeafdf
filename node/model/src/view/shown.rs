//! Values as people read them, on pages, in mail and in commands.

use agentprocess::json::Value;
use agentprocess::time::Timestamp;

use crate::sentence::{is_label, title};

/// Writes a time with its year and zone.
pub type TimeText<'a> = &'a dyn Fn(Timestamp) -> String;

/// Between groups of digits. Unlike a comma or a point, no language reads it as a decimal mark.
const GROUP_SPACE: char = '\u{202f}';
/// A list with more fields is shown as lines.
const COLUMNS_MAX: usize = 12;
/// A number with a larger exponent keeps it.
const EXPONENT_MAX: usize = 30;

/// A list of objects.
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

/// The value of the field `name`. Each element of a list and each field of an object has a line.
pub fn text(name: &str, value: &Value, time: TimeText<'_>) -> String {
    let inner = |name: &str, value: &Value| {
        let line = text(name, value, time).replace('\n', "; ");
        if line.contains("; ") && value.as_str().is_none() { format!("({line})") } else { line }
    };
    match value {
        Value::Null => "Nothing".to_owned(),
        Value::Bool(true) => "Yes".to_owned(),
        Value::Bool(false) => "No".to_owned(),
        Value::Number(digits) if is_label(name) => digits.as_str().to_owned(),
        Value::Number(digits) => number(digits.as_str()),
        // A time with seconds would lose them.
        Value::String(text) => {
            Timestamp::parse(text).filter(|at| at.0 % 60_000 == 0).map_or_else(|| text.clone(), time)
        }
        Value::Array(items) if items.is_empty() => "None".to_owned(),
        Value::Array(items) => items.iter().map(|item| inner(name, item)).collect::<Vec<_>>().join("\n"),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| format!("{}: {}", title(name), inner(name, value)));
            fields.collect::<Vec<_>>().join("\n")
        }
    }
}

/// `None` unless the value is a list of objects.
pub fn table(value: &Value, time: TimeText<'_>) -> Option<Table> {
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
        Cell { text: title(name), is_number: values.all(|value| value.as_number().is_some() || value.is_null()) }
    };
    let columns: Vec<Cell> = names.iter().map(column).collect();
    let rows = objects.iter().map(|object| {
        let cells = names.iter().zip(&columns).map(|(name, column)| Cell {
            text: object.get(name).map(|value| text(name, value, time)).unwrap_or_default(),
            is_number: column.is_number,
        });
        cells.collect::<Vec<_>>()
    });
    let rows: Vec<_> = rows.collect();
    (!columns.is_empty()).then_some(Table { columns, rows })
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
    fn nested_values_keep_their_structure() {
        let shown = text("place", &value(r#"{"town":"Riga","rooms":[1,2],"to":null}"#), &in_utc);
        assert_eq!(shown, "Town: Riga\nRooms: (1; 2)\nTo: Nothing");
    }
}
