//! Reads what a request to an inbound webhook asks for. The server and `quorate webhooks try` share this.
//!
//! Reasons name places but no values, because the latest deliveries keep them.

mod body;
mod convert;
pub mod senders;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, Fields, ValueSchema};
use quorate_proto::bindings::{InboundAction, InboundWebhook, KEY_SEPARATOR};
use quorate_proto::condition::Comparison;
pub use quorate_proto::condition::at;
use quorate_proto::{Code, Refusal};
use quorate_statemachine::shard::run_keys::{join_key, key_text};

pub use body::form_fields;
use body::parse;
pub use convert::unix_time;
use convert::{convert, convert_key, convert_to};
use senders::Sender;

/// The longest list that `each` takes.
pub const ELEMENTS_MAX: usize = 250;
/// Why a delivery with [`Content::is_test_only`] is ignored.
pub const TEST_IGNORED: &str = "The sender marks this delivery as a test, so it moves no live run. Send tests to a webhook with \
                                mode: test, or add test_deliveries: live to this one.";
const ID_CHARS_MAX: usize = 200;
const NUMBER_FORM: &str = "write a number such as 1250.50; 1,250 and 1.250 can mean two numbers";

/// HTTP headers, by lower-case name.
pub type Headers = BTreeMap<String, String>;

#[derive(Debug, PartialEq)]
pub enum Request {
    /// The sender checks the URL, and wants this text back.
    Challenge(String),
    One(Delivery),
    /// One delivery for each element of a list in the body.
    Several(Vec<Delivery>),
}

#[derive(Debug, PartialEq)]
pub struct Delivery {
    /// The delivery's id, or `None` if it has no valid one. Then it asks for no action.
    pub id: Option<String>,
    pub wish: Intent,
}

#[derive(Debug, PartialEq)]
pub enum Intent {
    Act(Content),
    /// The delivery is ignored for this reason.
    Ignored(String),
    Invalid(Refusal),
}

#[derive(Debug, PartialEq)]
pub struct Content {
    /// The inputs, or the data of the event.
    pub fields: Object,
    /// An issue for each pointer without a usable value.
    pub absent: Vec<String>,
    /// The key or the id of the run that gets the event. Empty for a start.
    pub target: String,
    /// Whether the sender marks it as a test, and the bindings keep such deliveries from live runs.
    pub is_test_only: bool,
}

impl Content {
    /// What the latest deliveries say about this one if it is accepted, so that a misspelt pointer shows.
    pub fn note(&self) -> Option<String> {
        (!self.absent.is_empty()).then(|| format!("Left out: {}.", self.absent.join("; ")))
    }
}

/// What the process declares about its inputs.
#[derive(Clone, Copy, Default)]
pub struct Inputs<'a> {
    /// The input fields of the latest version, if the process has one.
    pub fields: Option<&'a Fields>,
    /// The `key` of the bindings.
    pub key: Option<&'a str>,
}

impl Inputs<'_> {
    fn schema(&self, name: &str) -> Option<&ValueSchema> {
        self.fields?.declared.iter().find(|input| input.name == name).map(|input| &input.schema)
    }

    fn key_parts(&self) -> impl Iterator<Item = &str> {
        self.key.into_iter().flat_map(|key| key.split(KEY_SEPARATOR))
    }
}

pub fn read(webhook: &InboundWebhook, inputs: Inputs<'_>, headers: &Headers, body: &[u8]) -> Request {
    let sender = Sender::of(webhook);
    let refuse = |refusal| {
        // An id in a header is known even if the body cannot be read.
        let scope = Scope { headers, body: &Value::Null, element: &Value::Null };
        let id = scope.id(&sender.ids, None).ok().filter(|_| webhook.options.each.is_none());
        Request::One(Delivery { id, wish: Intent::Invalid(refusal) })
    };
    let body = match parse(headers, body) {
        Ok(body) => body,
        Err(refusal) => return refuse(refusal),
    };
    let whole = Scope { headers, body: &body, element: &body };
    let challenge = sender.challenge.as_deref().filter(|place| place.starts_with('/'));
    if let Some(text) = challenge.and_then(|pointer| at(&body, pointer)?.as_str()) {
        return Request::Challenge(text.to_owned());
    }
    let Some(pointer) = &webhook.options.each else {
        return Request::One(whole.delivery(webhook, &sender, inputs, None));
    };
    let ignore =
        |reason| Request::One(Delivery { id: whole.id(&sender.ids, None).ok(), wish: Intent::Ignored(reason) });
    // A ping has no list.
    let of_request = webhook.options.filter.0.iter().filter(|comparison| !is_in_element(&comparison.path));
    match whole.filter(of_request) {
        Some(Intent::Ignored(reason)) => return ignore(reason),
        Some(Intent::Invalid(refusal)) => return refuse(refusal),
        Some(Intent::Act(_)) | None => {}
    }
    match at(&body, pointer).and_then(Value::as_array) {
        None => refuse(invalid(format!("The body has no list at \"{pointer}\". Correct the body or the bindings."))),
        Some([]) => ignore("The list is empty.".to_owned()),
        Some(elements) if elements.len() > ELEMENTS_MAX => refuse(invalid(format!(
            "The list has {} elements, so none was delivered. Send at most {ELEMENTS_MAX} at a time.",
            elements.len()
        ))),
        Some(elements) => {
            let delivery =
                |(index, element)| Scope { element, ..whole }.delivery(webhook, &sender, inputs, Some(index));
            Request::Several(elements.iter().enumerate().map(delivery).collect())
        }
    }
}

fn is_in_element(place: &str) -> bool {
    place.is_empty() || place.starts_with('/')
}

/// A pointer starts at `element`, which is the body unless the webhook has `each`. With `body` before it, it starts at the body.
#[derive(Clone, Copy)]
struct Scope<'a> {
    headers: &'a Headers,
    body: &'a Value,
    element: &'a Value,
}

impl Scope<'_> {
    fn value(&self, pointer: &str) -> Option<&Value> {
        at(if is_in_element(pointer) { self.element } else { self.body }, pointer).filter(|value| !value.is_null())
    }

    /// `place` is a pointer, or `headers.NAME`.
    fn value_or_header(&self, place: &str) -> Option<Value> {
        match place.strip_prefix("headers.") {
            Some(name) => self.headers.get(&name.to_ascii_lowercase()).cloned().map(Value::from),
            None => self.value(place).cloned(),
        }
    }

    fn is_test(&self, sender: &Sender) -> bool {
        sender.test_flags.iter().any(|(place, start)| {
            let found = self.value_or_header(place).map(|found| convert_to(&found, FieldType::String));
            found.as_ref().and_then(Value::as_str).is_some_and(|text| text.starts_with(start))
        })
    }

    fn delivery(
        &self,
        webhook: &InboundWebhook,
        sender: &Sender,
        inputs: Inputs<'_>,
        index: Option<usize>,
    ) -> Delivery {
        let id = self.id(&sender.ids, index);
        let wish = match (self.filter(webhook.options.filter.0.iter()), &id) {
            (Some(wish), _) => wish,
            (None, Err(refusal)) => Intent::Invalid(refusal.clone()),
            (None, Ok(_)) => self.content(webhook, sender, inputs).map_or_else(Intent::Invalid, Intent::Act),
        };
        Delivery { id: id.ok(), wish }
    }

    /// Elements that share the id of their request are told apart by their `index`.
    fn id(&self, places: &[String], index: Option<usize>) -> Result<String, Refusal> {
        let read = |place: &String| {
            let id = if place.contains('/') {
                self.text(place, "delivery id", None)?
            } else {
                let header = self.headers.get(&place.to_ascii_lowercase());
                header.cloned().ok_or_else(|| invalid(format!("The header {place} is missing.")))?
            };
            if !(1..=ID_CHARS_MAX).contains(&id.chars().count()) {
                return Err(invalid(format!("The delivery id in {place} must have 1 to {ID_CHARS_MAX} characters.")));
            }
            Ok(index.filter(|_| !is_in_element(place)).map_or(id.clone(), |index| format!("{id} [{index}]")))
        };
        let found = places.iter().map(read).reduce(|first, other| first.or_else(|refusal| other.map_err(|_| refusal)));
        found.unwrap_or_else(|| Err(invalid("The bindings name no place of the delivery id.".to_owned())))
    }

    /// Applies a filter, and returns `None` if all comparisons hold. Headers come first, since they name the kind of a delivery.
    fn filter<'c>(&self, comparisons: impl DoubleEndedIterator<Item = &'c Comparison>) -> Option<Intent> {
        let mismatches = comparisons.rev().filter_map(|comparison| self.mismatch(comparison));
        mismatches.min_by_key(|wish| matches!(wish, Intent::Invalid(_)))
    }

    /// A missing value matches only `exists: false`. An amount in doubt is refused, because ignoring it could lose a large order.
    fn mismatch(&self, comparison: &Comparison) -> Option<Intent> {
        let Comparison { path, value: limit, .. } = comparison;
        let kind = match limit.as_array().and_then(<[Value]>::first).unwrap_or(limit) {
            Value::Number(_) => FieldType::Number,
            Value::Bool(_) => FieldType::Boolean,
            Value::Null | Value::String(_) | Value::Array(_) | Value::Object(_) => FieldType::String,
        };
        let found = self.value_or_header(path).map(|found| match found.as_array() {
            Some(items) => items.iter().map(|item| convert_to(item, kind)).collect::<Vec<_>>().into(),
            None => convert_to(&found, kind),
        });
        let is_text = found.as_ref().and_then(Value::as_str).is_some_and(|text| !text.is_empty());
        let problem = match comparison.holds(found.as_ref()) {
            Some(true) => return None,
            _ if found.is_none() => "is missing",
            Some(false) => "has another value",
            None if is_text && comparison.relation.needs_numbers() => {
                return Some(Intent::Invalid(invalid(format!("The filter cannot compare {path}: {NUMBER_FORM}."))));
            }
            None => "has another type",
        };
        Some(Intent::Ignored(format!("{path} {problem}. The filter takes it if it {}.", comparison.predicate())))
    }

    fn content(&self, webhook: &InboundWebhook, sender: &Sender, inputs: Inputs<'_>) -> Result<Content, Refusal> {
        let (target, inputs) = match &webhook.action {
            InboundAction::Start => (String::new(), inputs),
            InboundAction::EventByKey { key, .. } => {
                let mut names = inputs.key_parts();
                let part = |pointer: &str| self.text(pointer, "key", names.next().and_then(|name| inputs.schema(name)));
                let parts: Result<Vec<_>, _> = key.split(KEY_SEPARATOR).map(part).collect();
                (join_key(&parts?), Inputs::default())
            }
            InboundAction::EventByRun { run, .. } => (self.text(run, "run id", None)?, Inputs::default()),
        };
        let is_test_only = self.is_test(sender) && !webhook.modes.tests_are_live;
        let mut content = Content { fields: Object::new(), absent: Vec::new(), target, is_test_only };
        for (field, pointer) in &webhook.fields {
            let schema = inputs.schema(field);
            let is_blank = |value: &&Value| {
                value.as_str() == Some("") && schema.is_some_and(|schema| schema.kind != FieldType::String)
            };
            match self.value(pointer).filter(|value| !is_blank(value)) {
                Some(value) => {
                    let converted = match schema {
                        Some(schema) if inputs.key_parts().any(|part| part == field.as_str()) => {
                            convert_key(value, schema)
                        }
                        Some(schema) => convert(value, schema),
                        None => value.clone(),
                    };
                    if converted.as_str().is_some() && schema.is_some_and(|schema| schema.kind == FieldType::Number) {
                        content.absent.push(format!("fields.{field}: {NUMBER_FORM}"));
                    }
                    content.fields.set(field.as_str(), converted);
                }
                None => content.absent.push(format!("fields.{field}: the body has no value at {pointer}")),
            }
        }
        Ok(content)
    }

    /// `input` is the one that has this value in a start.
    fn text(&self, pointer: &str, what: &str, input: Option<&ValueSchema>) -> Result<String, Refusal> {
        let value =
            self.value(pointer).map(|value| input.map_or_else(|| value.clone(), |input| convert_key(value, input)));
        value.and_then(|value| key_text(&value).ok()).ok_or_else(|| {
            invalid(format!(
                "The body has no {what} at {pointer}: expected a number, or a string of 1 to {ID_CHARS_MAX} characters without white \
                 space around it. Correct the body or the bindings."
            ))
        })
    }
}

fn invalid(message: String) -> Refusal {
    Refusal::new(Code::Invalid, message)
}
