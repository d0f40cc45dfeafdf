//! Reads why a service did not accept a request.

use std::time::{Duration, SystemTime};

use quorate_env::rejection::Rejection;
use reqwest::header::RETRY_AFTER;
use reqwest::{Response, Url};
use serde_json::Value;

const BODY_BYTES_MAX: usize = 16 << 10;
const REASON_CHARS_MAX: usize = 400;
/// The longest `Retry-After` that is obeyed. A wrong header must not stop messages for days.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);
/// Minimum length of a secret. Shorter parts of a URL, and shorter keys, are ordinary words.
const URL_SECRET_BYTES_MIN: usize = 12;
const KEY_BYTES_MIN: usize = 6;
/// Where services put their message. The rest of a body can repeat the data of a run, which must not reach the log.
const MESSAGES: [&str; 8] = [
    "/error/message",
    "/0/error/message",
    "/error_description",
    "/message",
    "/detail",
    "/detail/0/msg",
    "/message/detail/0/msg",
    "/error",
];
/// The JSON pointers at which services name the field that they refuse.
const FIELDS: [&str; 3] = ["/error/param", "/detail/0/loc/1", "/message/detail/0/loc/1"];

/// `key`: a secret of the request. The reason contains neither it nor the secrets in the URL.
pub async fn rejection(mut response: Response, key: Option<&str>) -> Rejection {
    let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    let retry_after = header.and_then(|text| parse_retry_after(text, SystemTime::now()));
    let mut body = Vec::new();
    while body.len() < BODY_BYTES_MAX
        && let Ok(Some(part)) = response.chunk().await
    {
        body.extend_from_slice(&part);
    }
    let reason = reason(&String::from_utf8_lossy(&body), response.url(), key);
    Rejection { status: response.status(), reason, retry_after }
}

/// Seconds or a date (RFC 9110).
pub(super) fn parse_retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    let until_date = || httpdate::parse_http_date(text).ok()?.duration_since(now).ok();
    Some(text.parse().ok().map(Duration::from_secs).or_else(until_date)?.min(RETRY_AFTER_MAX))
}

pub(super) fn reason(body: &str, url: &Url, key: Option<&str>) -> String {
    let written = url.path().split('/').chain(url.query().unwrap_or_default().split(['&', '='])).map(str::to_owned);
    let in_url = written.chain(url.query_pairs().map(|(_, value)| value.into_owned()));
    printable(message(body.trim()), key, in_url.filter(|part| part.len() >= URL_SECRET_BYTES_MIN))
}

/// The start of a service's message on one line, without the key and the other secrets.
pub(super) fn printable(mut message: String, key: Option<&str>, secrets: impl IntoIterator<Item = String>) -> String {
    for secret in key.filter(|key| key.len() >= KEY_BYTES_MIN).map(str::to_owned).into_iter().chain(secrets) {
        message = message.replace(&secret, "***");
    }
    let words: Vec<_> =
        message.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty()).collect();
    words.join(" ").chars().take(REASON_CHARS_MAX).collect()
}

fn message(body: &str) -> String {
    if !body.starts_with(['{', '[', '<']) {
        return body.lines().next().unwrap_or_default().to_owned();
    }
    let json: Value = serde_json::from_str(body).unwrap_or_default();
    let find =
        |pointers: &[&str]| pointers.iter().find_map(|pointer| json.pointer(pointer)?.as_str().map(str::to_owned));
    let message = find(&MESSAGES).unwrap_or_default();
    match find(&FIELDS) {
        Some(field) if !message.contains(&field) => format!("{field}: {message}"),
        Some(_) | None => message,
    }
}
