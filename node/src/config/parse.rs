//! Parses settings and reports every invalid, unknown or missing one.
//!
//! serde stops at the first error. So the invalid value is replaced with a valid placeholder, and the settings are
//! parsed again, until no error is left.

use std::collections::VecDeque;
use std::path::Path;

use quorate_views::encoding::decode;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::ConfigError;

/// Parsing stops after this number of errors.
const ERRORS_MAX: usize = 100;
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Whether `path` is `parent` or a setting inside it.
pub(super) fn is_within(path: &str, parent: &str) -> bool {
    path.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

pub(super) fn empty() -> Value {
    Value::Object(Map::new())
}

/// Reads a YAML file, without checking its settings.
pub(crate) fn read_file(path: &Path) -> Result<Value, ConfigError> {
    let text = read_text(path)?;
    settings_in(path, &text).map_err(|error| {
        let read = |plain: String| settings_in(path, &plain).err().into_iter().collect();
        odd_spaces(path, &text, std::slice::from_ref(&error), read).unwrap_or(error)
    })
}

pub(super) fn read_text(path: &Path) -> Result<String, ConfigError> {
    let error = |message: String| ConfigError::new(path.display().to_string(), message);
    let size = std::fs::metadata(path).map_err(|e| error(format!("cannot read the settings file: {e}")))?.len();
    if size > FILE_BYTES_MAX {
        return Err(error(format!("larger than {FILE_BYTES_MAX} bytes; is this a settings file?")));
    }
    let bytes = std::fs::read(path).map_err(|e| error(format!("cannot read the settings file: {e}")))?;
    decode(&bytes, None).map_err(|e| error(e.to_string()))
}

/// `text` is that of the file `path`.
pub(super) fn settings_in(path: &Path, text: &str) -> Result<Value, ConfigError> {
    let error = |message: String| ConfigError::new(path.display().to_string(), message);
    match parse_yaml(text).map_err(|e| error(format!("not valid YAML: {e}")))? {
        Value::Null => Ok(empty()),
        settings @ Value::Object(_) => Ok(settings),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Err(error("must be a mapping of settings, such as data_dir: /var/lib/quorate".to_owned()))
        }
    }
}

/// One error instead of `errors`, if they come from what only looks like spaces. `read` returns the errors of another text.
pub(super) fn odd_spaces(
    path: &Path,
    text: &str,
    errors: &[ConfigError],
    read: impl FnOnce(String) -> Vec<ConfigError>,
) -> Option<ConfigError> {
    // A `ConfigError` shows such characters by their codes, so two texts would always differ.
    let texts = |errors: &[ConfigError]| -> Vec<String> {
        errors.iter().map(|error| format!("{}: {}", error.path, error.message)).collect()
    };
    let cause = agentprocess::yaml_file::odd_spaces(text, &texts(errors), |plain| texts(&read(plain)))?;
    Some(ConfigError::new(path.display().to_string(), format!("line {}: {}", cause.line?, cause.message)))
}

pub(super) fn parse_yaml(text: &str) -> Result<Value, String> {
    if text.trim().is_empty() {
        return Ok(Value::Null);
    }
    // In the core schema, `0X1F` is a text.
    let options = serde_saphyr::options! { lowercase_radix_prefixes_only: true };
    // The library adds a hint for programmers, which does not help operators.
    serde_saphyr::from_str_with_options(text, options)
        .map_err(|e| e.to_string().replace(", set DuplicateKeyPolicy in Options if acceptable", ""))
}

/// The settings, with placeholders for invalid values, and every error. `None` if an error has no placeholder.
pub(super) fn parse<T: DeserializeOwned>(mut settings: Value) -> (Option<T>, Vec<ConfigError>) {
    let mut errors = Vec::new();
    while errors.len() < ERRORS_MAX {
        let (path, message) = match deserialize::<T>(&settings) {
            Ok(parsed) => return (Some(parsed), errors),
            Err(error) => error,
        };
        let repaired = if let Some(field) = quoted(&message, "unknown field ") {
            // serde reports the path of the unknown field or of its parent.
            let is_field = path == field || path.ends_with(&format!(".{field}"));
            let path = if is_field { path } else { join(&path, &field) };
            let expected = message.split_once(", ").map_or(message.as_str(), |(_, expected)| expected);
            errors.push(ConfigError::new(&path, format!("unknown setting; {expected}")));
            remove(&mut settings, &path)
        } else if let Some(field) = quoted(&message, "missing field ") {
            let path = join(&path, &field);
            errors.push(ConfigError::new(&path, "required, but missing"));
            set_placeholder::<T>(&mut settings, &path)
        } else {
            errors.push(ConfigError::new(&path, with_hint(&message)));
            set_placeholder::<T>(&mut settings, &path)
        };
        if !repaired {
            break;
        }
    }
    (None, errors)
}

/// The error is a path and a message.
fn deserialize<T: DeserializeOwned>(settings: &Value) -> Result<T, (String, String)> {
    serde_path_to_error::deserialize(settings.clone()).map_err(|e| (e.path().to_string(), e.into_inner().to_string()))
}

/// Adds the fix where serde's message does not show it.
fn with_hint(message: &str) -> String {
    let expected = |types: &[&str]| types.iter().any(|kind| message.ends_with(&format!("expected {kind}")));
    let hint = if message.contains("socket address") {
        "use an IP address and a port, such as 127.0.0.1:8080"
    } else if expected(&["u64", "u32", "u16"]) {
        "use a whole number without a unit"
    } else if expected(&["a sequence", "a set"]) {
        "use a list, such as [a.example, b.example]"
    } else {
        return message.to_owned();
    };
    format!("{message}; {hint}")
}

/// Tries placeholders until serde accepts the value at `path`.
fn set_placeholder<T: DeserializeOwned>(settings: &mut Value, path: &str) -> bool {
    let mut candidates = VecDeque::from([json!(""), json!([]), json!({}), json!(0), json!(true), json!("127.0.0.1:0")]);
    while let Some(candidate) = candidates.pop_front() {
        if !set(settings, path, candidate) {
            return false;
        }
        match deserialize::<T>(settings) {
            Ok(_) => return true,
            Err((at, message)) => {
                if !is_within(&at, path) {
                    return true;
                }
                // An enum: serde lists its variants.
                if let Some(variant) = quoted(&message, "expected `").or_else(|| quoted(&message, "expected one of ")) {
                    candidates.push_back(json!(variant));
                }
            }
        }
        if candidates.len() > ERRORS_MAX {
            return false;
        }
    }
    false
}

fn join(path: &str, field: &str) -> String {
    if path.is_empty() || path == "." { field.to_owned() } else { format!("{path}.{field}") }
}

/// The word in backticks after `prefix`. `prefix` may include the first backtick.
fn quoted(message: &str, prefix: &str) -> Option<String> {
    let rest = &message[message.find(prefix)? + prefix.len()..];
    Some(rest.trim_start_matches('`').split('`').next()?.to_owned())
}

/// Splits `a.b[0].c` into the JSON Pointer `/a/b/0` and the key `c`.
fn split(path: &str) -> (String, String) {
    let pointer = format!(".{}", path.replace('[', ".").replace(']', "")).replace('~', "~0").replace('/', "~1");
    let (parent, key) = pointer.rsplit_once('.').unwrap_or_default();
    (parent.replace('.', "/"), key.to_owned())
}

fn set(settings: &mut Value, path: &str, value: Value) -> bool {
    let (parent, key) = split(path);
    let Some(parent) = settings.pointer_mut(&parent) else { return false };
    if let Some(map) = parent.as_object_mut() {
        map.insert(key, value);
        return true;
    }
    let Some(item) = parent.pointer_mut(&format!("/{key}")) else { return false };
    *item = value;
    true
}

fn remove(settings: &mut Value, path: &str) -> bool {
    let (parent, key) = split(path);
    let parent = settings.pointer_mut(&parent).and_then(Value::as_object_mut);
    parent.is_some_and(|map| map.remove(&key).is_some())
}
