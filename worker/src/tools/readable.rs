//! Prepares a message of a tool server for rmcp, which would round its numbers, and drop a message that it cannot parse.
//!
//! The numbers of structured content, schemas, `_meta` and the data of errors become [exact]. A JavaScript server can cut a text within an emoji, and send
//! `\ud83d`. That becomes U+FFFD. A part that is nested too deeply becomes a string with its JSON. Any other broken answer becomes an
//! error for its request, whose call would otherwise wait until the time-out.

use std::borrow::Cow;
use std::collections::BTreeMap;

use rmcp::model::ServerJsonRpcMessage;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::{exact, transport};

/// Maximum nesting depth of a message, well below the limits of `serde_json` and of the cluster.
const DEPTH_MAX: usize = 32;
/// The length of `\ud83d`.
const ESCAPE_BYTES: usize = 6;

type Members<'a> = BTreeMap<String, &'a RawValue>;

fn is_message(text: &str) -> bool {
    serde_json::from_str::<ServerJsonRpcMessage>(text).is_ok()
}

/// Text that is no JSON stays as it is.
pub fn readable(text: &str) -> Cow<'_, str> {
    let paired = without_lone_surrogates(text);
    let paired = with_exact_data(&paired).unwrap_or(paired);
    if is_message(&paired) {
        return paired.into();
    }
    let Ok(raw) = serde_json::from_str::<&RawValue>(&paired) else { return text.into() };
    let message = within_limits(raw, DEPTH_MAX);
    let is_answer = !message["id"].is_null() && (message.get("result").is_some() || message.get("error").is_some());
    let rewritten = message.to_string();
    if is_message(&rewritten) || !is_answer {
        return rewritten.into();
    }
    transport::lost_answer(&message["id"], "the answer of the tool server is invalid").into()
}

/// Marks the exact numbers in a message's data, or returns `None` if it has none. Other numbers stay, since rmcp has types for them.
fn with_exact_data(text: &str) -> Option<String> {
    let marked = exact::mark(text).ok().filter(|marked| marked.trim_end() != text.trim_end())?;
    let marked: Value = serde_json::from_str(&marked).ok()?;
    let in_each = |list: &str, field: &str| -> Vec<_> {
        let indexes = 0..marked["result"][list].as_array().map_or(0, Vec::len);
        indexes.map(|index| format!("/result/{list}/{index}/{field}")).collect()
    };
    let pointers = [
        ["/result/structuredContent", "/result/_meta", "/error/data"].map(str::to_owned).to_vec(),
        in_each("tools", "inputSchema"),
        in_each("tools", "outputSchema"),
        in_each("content", "_meta"),
        in_each("contents", "_meta"),
    ];
    let mut message = exact::rounded(&marked);
    for pointer in pointers.concat() {
        if let Some((rounded, whole)) = message.pointer_mut(&pointer).zip(marked.pointer(&pointer)) {
            rounded.clone_from(whole);
        }
    }
    Some(message.to_string())
}

fn within_limits(raw: &RawValue, depth_left: usize) -> Value {
    let text = raw.get();
    let parsed = match text.as_bytes().first() {
        Some(b'{' | b'[') if depth_left == 0 => return text.into(),
        Some(b'{') => serde_json::from_str::<Members>(text).map(|members| {
            members.into_iter().map(|(name, part)| (name, within_limits(part, depth_left - 1))).collect()
        }),
        Some(b'[') => serde_json::from_str::<Vec<&RawValue>>(text)
            .map(|items| items.into_iter().map(|item| within_limits(item, depth_left - 1)).collect()),
        _ => serde_json::from_str::<Value>(text),
    };
    parsed.unwrap_or_else(|_| text.into())
}

/// The UTF-16 code unit of the escape at the start of `text`.
fn code_unit(text: &str) -> Option<u16> {
    u16::from_str_radix(text.get(..ESCAPE_BYTES)?.strip_prefix("\\u")?, 16).ok()
}

fn without_lone_surrogates(mut rest: &str) -> String {
    let mut text = String::with_capacity(rest.len());
    while let Some(start) = rest.find('\\') {
        text.push_str(&rest[..start]);
        rest = &rest[start..];
        let kept = match (code_unit(rest), rest.get(ESCAPE_BYTES..).and_then(code_unit)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => 2 * ESCAPE_BYTES,
            (Some(0xD800..=0xDFFF), _) => {
                text.push(char::REPLACEMENT_CHARACTER);
                rest = &rest[ESCAPE_BYTES..];
                continue;
            }
            _ if rest.starts_with(r"\\") => 2,
            _ => 1,
        };
        text.push_str(&rest[..kept]);
        rest = &rest[kept..];
    }
    text + rest
}
