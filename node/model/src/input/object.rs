//! Objects, and values without a declared type.

use agentprocess::json::{self, DEPTH_MAX, Object, Value};

use super::{InputError, is_digits, is_invisible, number};

/// Maximum nesting depth of a typed value. With the levels around its field, arguments may not be deeper.
const TEXT_DEPTH_MAX: usize = 98;
const LINES_NEEDED: &str = "lines such as “town: Leipzig” are needed, each name once";

/// JSON, or lines such as `town: Leipzig`.
pub(super) fn read(text: &str) -> Result<Object, InputError> {
    if text.starts_with(['{', '[']) {
        return read_json(text)?.as_object().cloned().ok_or_else(|| InputError::new(LINES_NEEDED));
    }
    read_lines(text)
}

pub(super) fn read_json(text: &str) -> Result<Value, InputError> {
    json::parse(text.as_bytes(), TEXT_DEPTH_MAX).map_err(|error| {
        let (before, after) = text.split_at_checked(error.offset).unwrap_or((text, ""));
        let repair = if after.starts_with(['“', '”', '„', '‘', '\'']) {
            "use straight double quotes"
        } else if before.trim_end().ends_with(',') && after.starts_with(['}', ']']) {
            "remove the last comma"
        } else {
            error.message.as_str()
        };
        InputError::new(format!("this JSON has an error at character {}; {repair}", before.chars().count() + 1))
    })
}

/// JSON, or a text without quotes. A number with two meanings stays the text that was typed, such as `1.250` or `12E3`.
pub(super) fn read_any(text: &str) -> Value {
    let value = json::parse(text.as_bytes(), TEXT_DEPTH_MAX).ok();
    let is_clear = |value: &Value| value.as_number().is_none() || !(number::is_ambiguous(text) || code(text).is_some());
    value.filter(is_clear).unwrap_or_else(|| text.into())
}

/// The digits and the exponent of a number that can also be a part number or a hash. `1.2E4` is none.
fn code(number: &str) -> Option<(&str, &str)> {
    number.split_once(['e', 'E']).filter(|(digits, _)| !digits.contains('.'))
}

pub(super) fn write_any(value: &Value) -> String {
    if let Some(value) = value.as_number() {
        return code(value.as_str())
            .map_or_else(|| number::write(value), |(digits, exponent)| format!("{digits}.0e{exponent}"));
    }
    let plain = value.as_str().filter(|text| is_line(text) && json::parse(text.as_bytes(), TEXT_DEPTH_MAX).is_err());
    plain.map_or_else(|| value.to_string(), str::to_owned)
}

/// Refuses other text with colons, such as a URL, a sentence with a time, or a piece of JSON or YAML.
fn read_lines(text: &str) -> Result<Object, InputError> {
    let (mut members, mut follows_heading) = (Vec::new(), false);
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        if follows_heading && line.starts_with([' ', '\t']) {
            return Err(InputError::new("lines cannot be nested; remove the indentation, or write JSON"));
        }
        let (name, value) = split_line(line).ok_or_else(|| InputError::new(LINES_NEEDED))?;
        follows_heading = value.is_empty();
        members.push((name.to_owned(), read_part(value)?));
    }
    object(members).filter(|object| !object.is_empty()).ok_or_else(|| InputError::new(LINES_NEEDED))
}

fn split_line(line: &str) -> Option<(&str, &str)> {
    let line = line.trim();
    let line = ["- ", "* ", "• "].iter().find_map(|bullet| line.strip_prefix(bullet)).unwrap_or(line);
    let (name, value) = line.split_once([':', '：'])?;
    let is_time = name.rsplit(' ').next().is_some_and(is_digits) && value.get(..2).is_some_and(is_digits);
    let name = name.trim();
    let is_name = is_line(name) && !name.contains('{') && !name.starts_with(['[', '"', '\'', '“', '„', '‘']);
    (is_name && !is_time && !value.starts_with("//")).then(|| (name, value.trim()))
}

fn read_part(text: &str) -> Result<Value, InputError> {
    if text.starts_with('{') {
        return read_json(text);
    }
    let value = read_any(text);
    let is_unquoted = value.as_str() == Some(text);
    if is_unquoted && text.starts_with('"') && text.ends_with("\",") {
        return Err(InputError::new("remove the comma at the end of each line"));
    }
    let starts_part = |rest: &str| rest.trim().split_once(": ").is_some_and(|(name, _)| !name.contains(' '));
    if is_unquoted && text.split([',', ';']).skip(1).any(starts_part) {
        return Err(InputError::new(
            "a line has several parts; give each its own line, or put the text in double quotes",
        ));
    }
    Ok(value)
}

/// Lines if they have the same value, or else JSON.
pub(super) fn write(object: &Object) -> String {
    let lines: Vec<_> = object.iter().map(|(name, value)| format!("{name}: {}", write_any(value))).collect();
    let lines = lines.join("\n");
    let is_same = |read: Object| read.iter().eq(object.iter());
    if !lines.starts_with(is_invisible) && read_lines(&lines).is_ok_and(is_same) { lines } else { object.to_string() }
}

fn is_line(text: &str) -> bool {
    !text.is_empty() && text.trim() == text && !text.contains(char::is_control)
}

/// An object with these members. `None` if a name occurs twice. [`Object::set`] would be slow for very many.
pub fn object(members: impl IntoIterator<Item = (String, Value)>) -> Option<Object> {
    let members: Vec<_> = members.into_iter().map(|(name, value)| format!("{}:{value}", Value::from(name))).collect();
    match json::parse(format!("{{{}}}", members.join(",")).as_bytes(), DEPTH_MAX) {
        Ok(Value::Object(object)) => Some(object),
        Ok(_) | Err(_) => None,
    }
}
