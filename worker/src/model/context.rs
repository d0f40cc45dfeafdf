//! Notices when a server has silently dropped a part of a conversation that exceeds its context.
//!
//! A server reports how many tokens of a request it has read. Each word is at least one token, and a conversation only grows.
//! For example, if the last request had 3,000 tokens, and tools have added 1,000 words, then 3,500 tokens are too few.

use serde_json::Value;

use super::files::Files;
use super::reply;

/// The smallest plausible size of a model's context. Some gateways report made-up counts.
const TOKENS_MIN: u64 = 256;
/// A smaller difference can come from another chat template, as when a gateway changes its provider.
const MARGIN_TOKENS: u64 = 100;
const MARGIN_PERCENT: u64 = 5;

/// The least number of tokens that a request with these messages has. `previous` is the count of the request before it.
pub fn least_tokens(messages: &[Value], files: &Files, previous: u64) -> u64 {
    let count = |message: &Value| words(&reply::text(message));
    // Chat templates can leave out earlier reasoning, but not while the model is calling tools.
    let given: u64 = messages.iter().filter(|message| message["role"] != "assistant").map(count).sum();
    let added: u64 = messages.iter().rev().take_while(|message| message["role"] == "tool").map(count).sum();
    let grown = if added > 2 * MARGIN_TOKENS { previous.saturating_add(added) } else { 0 };
    grown.max(given + files.texts().map(words).sum::<u64>())
}

pub fn is_truncated(reported: u64, least: u64) -> bool {
    reported >= TOKENS_MIN && least.saturating_sub(reported) > MARGIN_TOKENS + reported / 100 * MARGIN_PERCENT
}

fn words(text: &str) -> u64 {
    text.split_whitespace().count() as u64
}
