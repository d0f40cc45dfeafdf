//! Takes values out of the body of a delivery. Errors name pointers but no values, because the latest deliveries keep them.

use agentprocess::json::{self, Object, Value};
use quorate_proto::bindings::{InboundAction, Signature};
use quorate_proto::{Code, Refusal};
use quorate_statemachine::shard::run_keys::key_text;

use super::Verified;
use crate::api::DEPTH_MAX;

const ID_CHARS_MAX: usize = 200;

/// What a delivery asks for.
pub(super) struct Content {
    /// The inputs, or the data of the event.
    pub(super) fields: Object,
    /// An issue for each pointer without a value. It matters only if the field is required.
    pub(super) absent: Vec<String>,
    /// The key or the id of the run that gets the event. Empty for a start.
    pub(super) target: String,
}

/// Returns the delivery id and the content. An id in a header is known even if the body cannot be read.
pub(super) fn read(delivery: &Verified) -> Result<(String, Result<Content, Refusal>), Refusal> {
    let text = delivery.body();
    let body = json::parse(text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text), DEPTH_MAX).map_err(|error| {
        invalid(format!("The body is not valid JSON at byte {}. Send JSON in UTF-8, not a form.", error.offset))
    });
    let place = match &delivery.binding.signature {
        Signature::Standard => "webhook-id",
        Signature::Hmac { id, .. } => id.as_str(),
    };
    let id = if place.starts_with('/') {
        text_at(body.as_ref().map_err(Refusal::clone)?, place, "delivery id")?
    } else {
        delivery.request.header(place).map_err(invalid)?.to_owned()
    };
    if !(1..=ID_CHARS_MAX).contains(&id.chars().count()) {
        return Err(invalid(format!("The delivery id in {place} must have 1 to {ID_CHARS_MAX} characters.")));
    }
    Ok((id, body.and_then(|body| content(delivery, &body))))
}

fn content(delivery: &Verified, body: &Value) -> Result<Content, Refusal> {
    let target = match &delivery.binding.action {
        InboundAction::Start => String::new(),
        InboundAction::EventByKey { key, .. } => text_at(body, key, "key")?,
        InboundAction::EventByRun { run, .. } => text_at(body, run, "run id")?,
    };
    let mut content = Content { fields: Object::new(), absent: Vec::new(), target };
    for (field, pointer) in &delivery.binding.fields {
        if let Some(value) = at(body, pointer).filter(|value| !value.is_null()) {
            content.fields.set(field.as_str(), value.clone());
        } else {
            content.absent.push(format!("fields.{field}: the body has no value at {pointer}"));
        }
    }
    Ok(content)
}

fn text_at(body: &Value, pointer: &str, what: &str) -> Result<String, Refusal> {
    at(body, pointer).and_then(|value| key_text(value).ok()).ok_or_else(|| {
        invalid(format!(
            "The body has no {what} at {pointer}: expected a number, or a string of 1 to {ID_CHARS_MAX} characters without white \
             space around it. Correct the body or the bindings."
        ))
    })
}

/// The value at a JSON pointer (RFC 6901). That of `serde_json` would round long numbers.
pub(super) fn at<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    pointer.split('/').skip(1).try_fold(value, |value, part| match value.as_array() {
        Some(items) => items.get(part.parse::<usize>().ok()?),
        None => value.as_object()?.get(&part.replace("~1", "/").replace("~0", "~")),
    })
}

fn invalid(message: String) -> Refusal {
    Refusal::new(Code::Invalid, message)
}
