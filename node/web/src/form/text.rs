//! Values as the text of a control, and back.

use agentprocess::FieldType;
use agentprocess::json::{self, DEPTH_MAX, Number, Object, Value};

use crate::time::Clock;

/// Deeper JSON in a control is text: arguments may not be much deeper, with what is around it.
const TEXT_DEPTH_MAX: usize = 97;

/// Reads and writes the texts of controls.
pub(super) struct Reader<'a> {
    /// Knows the person's time zone.
    pub(super) clock: &'a Clock,
}

impl Reader<'_> {
    /// The value of a text. `None`: not answered. A text that has not this type stays one, so that the tool refuses it.
    pub(super) fn value(&self, kind: FieldType, text: &str) -> Option<Value> {
        // Browsers send line ends as CR LF.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        if kind == FieldType::String {
            return (!text.is_empty()).then_some(Value::String(text));
        }
        let text = text.trim();
        if text.is_empty() {
            return None;
        }
        let value = match kind {
            FieldType::Number => Number::parse(text).map(Value::from),
            FieldType::Boolean => text.parse().ok().map(Value::Bool),
            FieldType::Datetime => self.clock.with_offset(text).map(Value::from),
            FieldType::Object => read_object(text).map(Value::from),
            FieldType::List => Some(read_any(text)),
            FieldType::String | FieldType::Date | FieldType::Person => None,
        };
        Some(value.unwrap_or_else(|| text.into()))
    }

    /// The text from which [`Reader::value`] gets this value.
    pub(super) fn text(&self, kind: FieldType, value: &Value) -> String {
        match (kind, value) {
            (FieldType::List, _) => write_any(value),
            (FieldType::Object, Value::Object(object)) => write_object(object),
            (FieldType::Datetime, Value::String(text)) => self.clock.local(text).unwrap_or_else(|| text.clone()),
            (_, Value::String(text)) => text.clone(),
            (_, other) => other.to_string(),
        }
    }
}

/// JSON, or a text without quotes.
fn read_any(text: &str) -> Value {
    json::parse(text.as_bytes(), TEXT_DEPTH_MAX).unwrap_or_else(|_| text.into())
}

fn write_any(value: &Value) -> String {
    let plain = value.as_str().filter(|text| is_line(text) && json::parse(text.as_bytes(), TEXT_DEPTH_MAX).is_err());
    plain.map_or_else(|| value.to_string(), str::to_owned)
}

/// Reads lines such as `town: Leipzig`, or JSON. `None` if it is neither, or a name occurs twice.
fn read_object(text: &str) -> Option<Object> {
    if let Ok(Value::Object(object)) = json::parse(text.as_bytes(), TEXT_DEPTH_MAX) {
        return Some(object);
    }
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let members = lines.map(|line| {
        let (name, value) = line.split_once(':')?;
        Some((name.trim().to_owned(), read_any(value.trim())))
    });
    object(members.collect::<Option<Vec<_>>>()?)
}

fn write_object(object: &Object) -> String {
    let is_name = |name: &str| is_line(name) && !name.contains(':') && !name.starts_with('{');
    if object.is_empty() || !object.iter().all(|(name, _)| is_name(name)) {
        return Value::from(object.clone()).to_string();
    }
    let lines: Vec<_> = object.iter().map(|(name, value)| format!("{name}: {}", write_any(value))).collect();
    lines.join("\n")
}

fn is_line(text: &str) -> bool {
    !text.is_empty() && text.trim() == text && !text.contains(char::is_control)
}

/// An object with these members. `None` if a name occurs twice. [`Object::set`] would be slow for very many.
pub(super) fn object(members: impl IntoIterator<Item = (String, Value)>) -> Option<Object> {
    let members: Vec<_> = members.into_iter().map(|(name, value)| format!("{}:{value}", Value::from(name))).collect();
    match json::parse(format!("{{{}}}", members.join(",")).as_bytes(), DEPTH_MAX) {
        Ok(Value::Object(object)) => Some(object),
        Ok(_) | Err(_) => None,
    }
}
