//! Reads the body of a delivery: JSON, or a form.

use std::collections::BTreeMap;

use agentprocess::json::{self, Object, ParseError, Value};
use agentprocess::truncate_for_issue;
use quorate_proto::Refusal;
use quorate_views::encoding::decode;

use super::{Headers, invalid};

const FORM_FIELDS_MAX: usize = 1000;
const DEPTH_MAX: usize = 100;

pub fn form_fields(text: &[u8]) -> impl Iterator<Item = (String, String)> {
    url::form_urlencoded::parse(text).into_owned()
}

pub(super) fn parse(headers: &Headers, body: &[u8]) -> Result<Value, Refusal> {
    let header = |name: &str| headers.get(name).map_or_default(|value| value.to_ascii_lowercase());
    let unreadable = |refusal| match header("content-encoding").as_str() {
        "" | "identity" => refusal,
        _ => invalid("The body is compressed. Send it without Content-Encoding.".to_owned()),
    };
    let text = decode(body, None).map_err(|error| unreadable(invalid(format!("The body is no text: {error}."))))?;
    let body = text.as_bytes();
    let error = match parse_json(body) {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    // curl states this type for JSON, too.
    let is_form = header("content-type").starts_with("application/x-www-form-urlencoded");
    if !is_form || matches!(body.trim_ascii_start(), [b'{' | b'[', ..]) {
        return Err(unreadable(no_json("The body", &error)));
    }
    let mut values: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (number, (name, value)) in form_fields(body).enumerate() {
        if number == FORM_FIELDS_MAX || value.contains(char::REPLACEMENT_CHARACTER) {
            return Err(invalid(format!("Send a form of at most {FORM_FIELDS_MAX} fields, in UTF-8.")));
        }
        if !value.is_empty() {
            values.entry(name).or_default().push(value.into());
        }
    }
    // GitHub and Slack put their JSON into this field.
    let payload = values.get("payload").filter(|_| values.len() == 1).and_then(|payload| payload.first()?.as_str());
    if let Some(text) = payload {
        match parse_json(text.as_bytes()) {
            Ok(value) => return Ok(value),
            Err(error) if text.starts_with("{\"") => return Err(no_json("The field payload", &error)),
            Err(_) => {}
        }
    }
    let mut fields = Object::new();
    for (name, mut all) in values {
        fields.set(name, if all.len() == 1 { all.remove(0) } else { all.into() });
    }
    Ok(fields.into())
}

fn no_json(what: &str, ParseError { offset, message }: &ParseError) -> Refusal {
    let cause = truncate_for_issue(message);
    invalid(format!("{what} is not valid JSON at byte {offset}: {cause}. Send JSON or a URL-encoded form, in UTF-8."))
}

fn parse_json(text: &[u8]) -> Result<Value, ParseError> {
    json::parse(text, DEPTH_MAX).or_else(|_| json::parse(&without_half_characters(text), DEPTH_MAX))
}

/// Senders cut long texts in the middle of an emoji. The half that is left becomes U+FFFD, and no byte moves.
fn without_half_characters(json: &[u8]) -> Vec<u8> {
    const ESCAPE_BYTES: usize = 6;
    let unit = |at: usize| {
        let digits = json.get(at..at + ESCAPE_BYTES)?.strip_prefix(br"\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let (mut repaired, mut at) = (json.to_vec(), 0);
    while at < json.len() {
        at += match (unit(at), unit(at + ESCAPE_BYTES)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 2 * ESCAPE_BYTES,
            (Some(0xd800..=0xdfff), _) => {
                repaired[at..at + ESCAPE_BYTES].copy_from_slice(br"\ufffd");
                ESCAPE_BYTES
            }
            _ if json[at] == b'\\' => 2,
            _ => 1,
        };
    }
    repaired
}
