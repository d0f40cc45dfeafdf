//! Converts YAML scalars to JSON values by the core schema (YAML 1.2.2 §10.3).

use saphyr_parser::{ScalarStyle, Tag};

use crate::json::{Number, Value};

/// The reason why a scalar is invalid.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ScalarError {
    /// The tag is not in the core schema or does not match the value (YAML-SYNTAX).
    Tag,
    /// The value is infinity or not a number (YAML-NUM).
    NotFinite,
    /// The number would lose digits as a double, and so in the content hash (YAML-NUM).
    Inexact,
}

impl ScalarError {
    pub(super) fn message(&self) -> &'static str {
        match self {
            Self::Tag => {
                "unknown tag, or one that does not fit; remove the tag, or put a text that starts with ! in quotes"
            }
            Self::NotFinite => "must be finite: write a number, or quote it as text",
            Self::Inexact => "this number has no exact double form; use fewer digits, or quote it as text",
        }
    }
}

/// The name of a tag that YAML defines, such as `str` for `!!str`. `None` for other tags.
pub(super) fn core_tag(tag: &Tag) -> Option<String> {
    format!("{}{}", tag.handle, tag.suffix).strip_prefix("tag:yaml.org,2002:").map(str::to_owned)
}

pub(super) fn parse_scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Value, ScalarError> {
    let Some(tag) = tag else {
        return if style == ScalarStyle::Plain { parse_plain(text) } else { Ok(text.into()) };
    };
    let name = core_tag(tag).ok_or(ScalarError::Tag)?;
    if name == "str" {
        return Ok(text.into());
    }
    let value = parse_plain(text)?;
    let tag_matches = match name.as_str() {
        "null" => value.is_null(),
        "bool" => value.as_bool().is_some(),
        "int" => value.as_number().is_some() && integer_to_json(text).is_some(),
        "float" => value.as_number().is_some(),
        _ => false,
    };
    if tag_matches { Ok(value) } else { Err(ScalarError::Tag) }
}

/// Parses the text of a scalar as if it had no quotes and no tag.
fn parse_plain(text: &str) -> Result<Value, ScalarError> {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Ok(Value::Null),
        "true" | "True" | "TRUE" => return Ok(true.into()),
        "false" | "False" | "FALSE" => return Ok(false.into()),
        ".nan" | ".NaN" | ".NAN" => return Err(ScalarError::NotFinite),
        _ => {}
    }
    if matches!(text.strip_prefix(['+', '-']).unwrap_or(text), ".inf" | ".Inf" | ".INF") {
        return Err(ScalarError::NotFinite);
    }
    let Some(json) = integer_to_json(text).or_else(|| decimal_to_json(text)) else { return Ok(text.into()) };
    let number = Number::parse(&json).filter(Number::is_double);
    number.map(Value::Number).ok_or(ScalarError::Inexact)
}

/// Converts a YAML integer to a JSON number. Returns `None` if the text is not an integer.
///
/// An octal or hexadecimal integer of more than 128 bits is returned unchanged. `Number::parse` then refuses it.
fn integer_to_json(text: &str) -> Option<String> {
    for (prefix, radix) in [("0o", 8), ("0x", 16)] {
        if let Some(digits) = text.strip_prefix(prefix) {
            let valid = !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix));
            return valid.then(|| u128::from_str_radix(digits, radix).map_or(text.to_owned(), |n| n.to_string()));
        }
    }
    let (sign, digits) = split_sign(text);
    is_digits(digits).then(|| format!("{sign}{}", trim_leading_zeros(digits)))
}

/// Converts a YAML float to a JSON number. Returns `None` if the text does not match this pattern:
///
/// `[-+]? ( \. [0-9]+ | [0-9]+ ( \. [0-9]* )? ) ( [eE] [-+]? [0-9]+ )?`
fn decimal_to_json(text: &str) -> Option<String> {
    let (sign, unsigned) = split_sign(text);
    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, format!("e{exponent}")),
        None => (unsigned, String::new()),
    };
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mantissa_valid =
        (is_digits(whole) && (fraction.is_empty() || is_digits(fraction))) || (whole.is_empty() && is_digits(fraction));
    let exponent_digits = exponent.strip_prefix('e').map(|e| e.strip_prefix(['+', '-']).unwrap_or(e));
    if !mantissa_valid || !exponent_digits.is_none_or(is_digits) {
        return None;
    }
    let fraction = if fraction.is_empty() { String::new() } else { format!(".{fraction}") };
    Some(format!("{sign}{}{fraction}{exponent}", trim_leading_zeros(whole)))
}

fn split_sign(text: &str) -> (&str, &str) {
    match text.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

fn trim_leading_zeros(digits: &str) -> &str {
    let rest = digits.trim_start_matches('0');
    if rest.is_empty() { "0" } else { rest }
}
