//! Lists: several values in one text, and rows that were copied from a spreadsheet.

use std::collections::BTreeSet;

use agentprocess::FieldType;
use agentprocess::json::Value;
use jiff::tz::TimeZone;

use super::object::{self, object, read_any, read_json};
use super::{Column, FieldSpec, InputError, Interpretation, address, read};

/// Limits of a pasted table. Each row repeats the names of the columns.
const ROWS_MAX: usize = 1000;
const NAMES_BYTES_MAX: usize = 2000;

/// The texts of the elements that were pasted into the control for one. A text can have several lines, so it stays one.
pub fn elements(kind: FieldType, typed: &str) -> Vec<String> {
    let found = match kind {
        FieldType::Person => address::all(typed),
        FieldType::Object => objects(typed),
        FieldType::Number | FieldType::Boolean | FieldType::Date | FieldType::Datetime => {
            Some(split(typed, &['\n', '\t', ';']))
        }
        FieldType::String | FieldType::List => None,
    };
    found.filter(|found| !found.is_empty()).unwrap_or_else(|| vec![typed.to_owned()])
}

/// A whole list in one text: JSON, a table, or values with a separator.
pub fn read_list(declared: &FieldSpec, typed: &str, zone: &TimeZone) -> Result<Value, InputError> {
    let (item, text) = (declared.item(), typed.trim());
    if text.is_empty() {
        return Ok(Value::Array(Vec::new()));
    }
    if text.starts_with('[') {
        return read_json(text);
    }
    if !declared.columns.is_empty() && typed.contains('\t') {
        let rows = pasted_rows(&declared.columns, typed)?;
        return each(&rows, |row| read_row(&declared.columns, row, zone));
    }
    let is_text = matches!(item.kind, FieldType::String | FieldType::List);
    let parts = if is_text { split(text, &['\n', '\t']) } else { elements(item.kind, typed) };
    let read_all = |parts: &[String]| each(parts, |part| read(&item, part, zone));
    let whole = read_all(&parts);
    if parts.len() > 1 || matches!(item.kind, FieldType::Person | FieldType::Object) || !text.contains([',', ';']) {
        return whole;
    }
    // A comma can separate elements, or belong to one, as in `Rome, Italy` and `1,5`.
    let several = split(text, &[',', ';']);
    let has_one_meaning = read(&item, text, zone).err().is_none_or(|unclear| unclear.readings.is_empty());
    match (whole, read_all(&several)) {
        (Ok(one), Ok(many)) if one != many => {
            let reading = |list: Value, label: String| Interpretation { text: list.to_string(), label };
            let readings =
                vec![reading(one, "one element".to_owned()), reading(many, "a list of the parts".to_owned())];
            Err(InputError::between(text, readings))
        }
        (Err(_), Ok(many)) if has_one_meaning => Ok(many),
        (whole, _) => whole,
    }
}

fn each<T>(parts: &[T], read_one: impl Fn(&T) -> Result<Value, InputError>) -> Result<Value, InputError> {
    let values = parts.iter().zip(1_usize..).map(|(part, number)| {
        read_one(part).map_err(|unclear| InputError::new(format!("in element {number}, {unclear}")))
    });
    values.collect::<Result<Vec<_>, _>>().map(Value::from)
}

fn read_row(columns: &[Column], row: &[String], zone: &TimeZone) -> Result<Value, InputError> {
    let mut members = Vec::new();
    for (column, text) in columns.iter().zip(row).filter(|(_, text)| !text.is_empty()) {
        members.push((column.name.clone(), read(&column.declared(), text, zone)?));
    }
    Ok(object(members).unwrap_or_default().into())
}

fn split(text: &str, separators: &[char]) -> Vec<String> {
    text.split(separators).map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

/// The cells of a pasted table, in the order of the columns. A first row with their names says which is which.
pub fn pasted_rows(columns: &[Column], typed: &str) -> Result<Vec<Vec<String>>, InputError> {
    let simple = |name: &str| name.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let mut rows = table(typed);
    let header = rows.first().map_or_default(Vec::as_slice);
    let known: Vec<String> = columns.iter().map(|column| simple(&column.name)).collect();
    let position = |name: String| known.iter().position(|column| *column == name);
    // A longer first row is refused anyway.
    let positions: Vec<usize> =
        header.iter().take(columns.len() + 1).map(|name| simple(name)).filter_map(position).collect();
    let names = columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ");
    let order = if positions.is_empty() {
        (0..columns.len()).collect()
    } else if positions.iter().collect::<BTreeSet<_>>().len() == header.len() {
        rows.remove(0);
        positions
    } else {
        return Err(InputError::new(format!("the first pasted row names other columns; these are possible: {names}")));
    };
    if rows.len() > ROWS_MAX {
        return Err(InputError::new(format!("at most {ROWS_MAX} rows can be pasted; attach a file instead")));
    }
    if rows.iter().any(|row| row.len() > order.len()) {
        return Err(InputError::new(format!("a pasted row has too many cells; the columns are {names}")));
    }
    let arrange = |row: Vec<String>| {
        let mut cells = vec![String::new(); columns.len()];
        for (cell, position) in row.into_iter().zip(&order) {
            cells[*position] = cell;
        }
        cells
    };
    Ok(rows.into_iter().map(arrange).collect())
}

/// A table whose first row names its columns, as the text of an object for each further row.
fn objects(typed: &str) -> Option<Vec<String>> {
    let rows = table(typed);
    let (names, rows) = rows.split_first()?;
    let is_name = |name: &String| name.starts_with(char::is_alphabetic) && !name.contains(':');
    let is_small = rows.len() <= ROWS_MAX && names.iter().map(String::len).sum::<usize>() <= NAMES_BYTES_MAX;
    if names.len() < 2 || !names.iter().all(is_name) || !is_small || rows.iter().any(|row| row.len() > names.len()) {
        return None;
    }
    let write = |row: &Vec<String>| {
        let cells = names.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
        object(cells.map(|(name, cell)| (name.clone(), read_any(cell)))).map(|row| object::write(&row))
    };
    rows.iter().map(write).collect()
}

/// Rows of cells with tabs between them, without empty rows and without the empty cells at the end of a row.
fn table(typed: &str) -> Vec<Vec<String>> {
    let text = typed.replace("\r\n", "\n").replace('\r', "\n") + "\n";
    let (mut rows, mut row, mut rest) = (Vec::new(), Vec::new(), text.as_str());
    while let Some(end) = rest.find(['\t', '\n']) {
        let (cell, end) = quoted_cell(rest).unwrap_or_else(|| (rest[..end].to_owned(), end));
        row.push(cell.trim().to_owned());
        if rest[end..].starts_with('\n') {
            row.truncate(row.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1));
            rows.push(std::mem::take(&mut row));
        }
        rest = &rest[end + 1..];
    }
    rows.retain(|row| !row.is_empty());
    rows
}

/// Spreadsheets quote a cell with several lines, and double its quotes. Returns the cell, and where its separator is.
fn quoted_cell(text: &str) -> Option<(String, usize)> {
    let (mut cell, mut rest) = (String::new(), text.strip_prefix('"')?);
    loop {
        let (part, after) = rest.split_once('"')?;
        cell.push_str(part);
        let Some(after) = after.strip_prefix('"') else {
            return after.starts_with(['\t', '\n']).then_some((cell, text.len() - after.len()));
        };
        cell.push('"');
        rest = after;
    }
}
