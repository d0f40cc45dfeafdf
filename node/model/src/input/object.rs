//! Objects, and values without a declared type.

use agentprocess::json::{self, DEPTH_MAX, Object, Value};

use super::{Unclear, number};

/// Arguments may not be deeper, with what is around a field.
const TEXT_DEPTH_MAX: usize = 98;

/// JSON, or lines such as `town: Leipzig`.
pub(super) fn read(text: &str) -> Result<Object, Unclear> {
    let found = if text.starts_with(['{', '[']) { read_json(text)?.as_object().cloned() } else { read_lines(text) };
    found.ok_or_else(|| Unclear::new("lines such as “town: Leipzig” are needed, each name once"))
}

pub(super) fn read_json(text: &str) -> Result<Value, Unclear> {
    json::parse(text.as_bytes(), TEXT_DEPTH_MAX).map_err(|error| {
        let (before, after) = text.split_at_checked(error.offset).unwrap_or((text, ""));
        let repair = if after.starts_with(['“', '”', '„', '‘', '\'']) {
            "use straight double quotes"
        } else if before.trim_end().ends_with(',') && after.starts_with(['}', ']']) {
            "remove the last comma"
        } else {
            error.message.as_str()
        };
        Unclear::new(format!("this JSON has an error at character {}; {repair}", before.chars().count() + 1))
    })
}

/// JSON, or a text without quotes. A number with two meanings stays the text that was typed.
pub(super) fn read_any(text: &str) -> Value {
    let value = json::parse(text.as_bytes(), TEXT_DEPTH_MAX).ok();
    value.filter(|_| !number::is_ambiguous(text)).unwrap_or_else(|| text.into())
}

pub(super) fn write_any(value: &Value) -> String {
    if let Some(value) = value.as_number() {
        return number::write(value);
    }
    let plain = value.as_str().filter(|text| is_line(text) && json::parse(text.as_bytes(), TEXT_DEPTH_MAX).is_err());
    plain.map_or_else(|| value.to_string(), str::to_owned)
}

/// `None` for other text, such as a URL or a piece of JSON, or if a name occurs twice.
fn read_lines(text: &str) -> Option<Object> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let members = lines.map(|line| {
        let (name, value) = line.split_once(':')?;
        (is_name(name.trim()) && !value.starts_with("//")).then(|| (name.trim().to_owned(), read_any(value.trim())))
    });
    object(members.collect::<Option<Vec<_>>>()?).filter(|object| !object.is_empty())
}

pub(super) fn write(object: &Object) -> String {
    if object.is_empty() || !object.iter().all(|(name, _)| is_name(name)) {
        return Value::from(object.clone()).to_string();
    }
    let lines: Vec<_> = object.iter().map(|(name, value)| format!("{name}: {}", write_any(value))).collect();
    lines.join("\n")
}

fn is_name(name: &str) -> bool {
    is_line(name) && !name.contains(':') && !name.starts_with(['{', '[', '"'])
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
