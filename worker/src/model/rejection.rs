//! Reads why a request to a model has failed. Each provider has its own form for that.

use std::fmt;
use std::time::Duration;

use quorate_views::chat::{Dialect, Feature};
use serde_json::Value;

use crate::log::shorten;

const REASON_CHARS: usize = 500;
/// Minimum length of a key that is hidden. Shorter keys are ordinary words.
const KEY_BYTES_MIN: usize = 6;
/// The longest pause that a provider can ask for. A wrong header must not stop a step for days.
const PAUSE_MAX: Duration = Duration::from_hours(1);
const NO_CREDIT: [&str; 5] =
    ["insufficient_quota", "credit balance", "credit_balance", "billing_hard_limit", "billing_not_active"];
const TOO_LONG: [&str; 9] = [
    "context_length",
    "context length",
    "context window",
    "context size",
    "maximum model length",
    "prompt is too long",
    "input token count",
    "request too large",
    "request_too_large",
];
const FILTERED: [&str; 4] = ["content_filter", "content_policy", "content management policy", "flagged"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The service is down or busy.
    Outage,
    BadKey,
    NoCredit,
    /// Even a probe is refused.
    BadOptions,
    /// The request exceeds the context, or another limit of its size.
    TooLong,
    Filtered,
    /// The cause is in this request, or in the options of the worker.
    Refused,
}

#[derive(Debug)]
pub struct Rejection {
    pub kind: Kind,
    /// The HTTP status, or `None` without a response.
    pub status: Option<u16>,
    /// One short line without the key.
    pub reason: String,
    pub pause: Option<Duration>,
}

impl Rejection {
    pub fn new(kind: Kind, reason: impl Into<String>) -> Self {
        Self { kind, status: None, reason: reason.into(), pause: None }
    }

    /// `body` is a string if the response is not JSON.
    pub fn read(status: u16, retry_after: Option<&str>, body: &Value, key: &str) -> Self {
        // Gemini wraps the error in a list.
        let body = body.get(0).unwrap_or(body);
        let error = body.get("error").filter(|error| !error.is_null()).unwrap_or(body);
        let mut reason = reason(error);
        if key.len() >= KEY_BYTES_MIN {
            reason = reason.replace(key, "***");
        }
        // New codes keep the type of the older ones.
        let lower = format!("{reason} {}", error["type"]).to_lowercase();
        let has = |words: &[&str]| words.iter().any(|word| lower.contains(word));
        let kind = match status {
            401 => Kind::BadKey,
            402 => Kind::NoCredit,
            400 | 403 | 429 if has(&NO_CREDIT) => Kind::NoCredit,
            413 => Kind::TooLong,
            // OpenAI's answer to one request that exceeds the tokens of a whole minute.
            429 if has(&["request too large"]) => Kind::TooLong,
            408 | 409 | 425 | 429 | 502.. => Kind::Outage,
            _ if has(&TOO_LONG) => Kind::TooLong,
            _ if has(&FILTERED) => Kind::Filtered,
            500.. => Kind::Outage,
            _ => Kind::Refused,
        };
        let mut details = error["details"].as_array().into_iter().flatten();
        let in_body = details.find_map(|detail| detail["retryDelay"].as_str()?.strip_suffix('s'));
        let seconds = retry_after.or(in_body).and_then(|seconds| seconds.trim().parse().ok());
        let pause = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let reason = shorten(&reason.split_whitespace().collect::<Vec<_>>().join(" "), REASON_CHARS);
        Self { kind, status: Some(status), reason, pause: pause.map(|pause| pause.min(PAUSE_MAX)) }
    }

    /// Whether the server tells its client to use the Responses API.
    pub fn advises_responses(&self) -> bool {
        self.reason.contains("/responses")
    }

    /// The feature of the request that the reason names.
    pub fn refused(&self, used: &[Feature]) -> Option<Feature> {
        // Local servers answer 500 to a part that they cannot read. Other errors of theirs can name any file.
        let lower = self.reason.to_lowercase();
        let is_unsupported = self.kind == Kind::Outage
            && matches!(self.status, Some(500 | 501))
            && ["support", "unknown", "image", "multimodal", "url format"].iter().any(|word| lower.contains(word));
        Dialect::refused(used, &self.reason).filter(|_| self.kind == Kind::Refused || is_unsupported)
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            Some(status) if self.reason.is_empty() => write!(f, "HTTP {status}"),
            Some(status) => write!(f, "HTTP {status}: {}", self.reason),
            None => f.write_str(&self.reason),
        }
    }
}

/// Extracts only the explaining fields of an error. Others can repeat the request, with the data of a run.
fn reason(error: &Value) -> String {
    if let Some(text) = error.as_str() {
        return if text.starts_with('<') { String::new() } else { text.to_owned() };
    }
    // Servers that validate with Pydantic, such as Mistral's, list the places.
    let lists = ["/detail", "/message/detail", "/message"];
    if let Some(issues) = lists.into_iter().find_map(|pointer| error.pointer(pointer)?.as_array()) {
        let describe = |issue: &Value| {
            let place: Vec<_> = issue["loc"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
            format!("{}: {}", place.join("."), issue["msg"].as_str().unwrap_or_default())
        };
        return issues.iter().map(describe).collect::<Vec<_>>().join("; ");
    }
    let mut text = error["message"].as_str().or(error["detail"].as_str()).unwrap_or_default().to_owned();
    // OpenRouter passes on the error of the provider behind it.
    if let Some(raw) = error["metadata"]["raw"].as_str() {
        let inner = serde_json::from_str(raw).unwrap_or_else(|_| Value::from(raw));
        let inner = inner.get(0).unwrap_or(&inner);
        text = format!("{text}: {}", reason(inner.get("error").unwrap_or(inner)));
    }
    for name in [&error["code"], &error["param"]].into_iter().filter_map(Value::as_str) {
        if !text.contains(name) {
            text = format!("{name}: {text}");
        }
    }
    text
}
