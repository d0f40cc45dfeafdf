//! The parameters of a question, as far as the model accepts them.

use agentprocess::json::Object;
use quorate_views::chat::{Dialect, Feature};

/// The alternatives to request for a token: the most that any server allows, and the limit of some Azure deployments.
const TOP_LOGPROBS: u64 = 20;
const TOP_LOGPROBS_FEW: u64 = 5;
/// Maximum number of tokens for a JSON answer and the reasoning before it.
const JSON_TOKENS_MAX: u64 = 4096;

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AnswerFormat {
    /// One token, with the probabilities of its alternatives.
    Label,
    Json,
}

/// Returns the features that the request can do without.
pub(super) fn write(dialect: Dialect, form: AnswerFormat, request: &mut Object) -> Vec<Feature> {
    let mut used = Vec::new();
    if dialect.takes(Feature::Temperature) {
        request.set("temperature", 0u64);
        used.push(Feature::Temperature);
    }
    if form == AnswerFormat::Label {
        let many = dialect.choose(&[Feature::ManyLogprobs]);
        request.set("logprobs", true).set("top_logprobs", many.map_or(TOP_LOGPROBS_FEW, |_| TOP_LOGPROBS));
        used.extend(many);
    }
    // Older servers silently ignore `max_completion_tokens`, so it is the second choice.
    if dialect.takes(Feature::MaxTokens) {
        request.set("max_tokens", if form == AnswerFormat::Label { 1 } else { JSON_TOKENS_MAX });
        used.push(Feature::MaxTokens);
    } else if form == AnswerFormat::Label {
        request.set("max_completion_tokens", 1u64);
    } else if dialect.takes(Feature::MaxCompletionTokens) {
        // It is left out if the material and the limit together exceed a small context.
        request.set("max_completion_tokens", JSON_TOKENS_MAX);
        used.push(Feature::MaxCompletionTokens);
    }
    used
}
