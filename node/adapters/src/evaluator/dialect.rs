//! The parameters that a chat model accepts. Hosted models differ and change, so their refusals decide, not their names.

use agentprocess::json::Object;

/// The alternatives to request for a token: the most that any server allows, and the limit of some Azure deployments.
const TOP_LOGPROBS: u64 = 20;
const TOP_LOGPROBS_FEW: u64 = 5;
/// For a JSON answer and the reasoning before it.
const JSON_TOKENS_MAX: u64 = 4096;

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// One token, with the probabilities of its alternatives.
    Label,
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TokenLimit {
    MaxTokens,
    MaxCompletionTokens,
    /// The server's own limit applies.
    Omitted,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Dialect {
    token_limit: TokenLimit,
    has_temperature: bool,
    top_logprobs: u64,
}

impl Default for Dialect {
    fn default() -> Self {
        // Older servers silently ignore `max_completion_tokens`, so it is the second choice.
        Self { token_limit: TokenLimit::MaxTokens, has_temperature: true, top_logprobs: TOP_LOGPROBS }
    }
}

impl Dialect {
    pub(super) fn write(self, form: Form, request: &mut Object) {
        let tokens_max = if form == Form::Label { 1 } else { JSON_TOKENS_MAX };
        let field = match self.token_limit {
            TokenLimit::MaxTokens => Some("max_tokens"),
            TokenLimit::MaxCompletionTokens => Some("max_completion_tokens"),
            TokenLimit::Omitted => None,
        };
        if let Some(field) = field {
            request.set(field, tokens_max);
        }
        if self.has_temperature {
            request.set("temperature", 0u64);
        }
        if form == Form::Label {
            request.set("logprobs", true).set("top_logprobs", self.top_logprobs);
        }
    }

    /// What to try after a refusal with this reason. Each step gives up something, so there are at most four.
    pub(super) fn after_refusal(self, form: Form, reason: &str) -> Option<Self> {
        let reason = reason.to_ascii_lowercase();
        let names_limit = reason.contains("max_tokens") || reason.contains("max_completion_tokens");
        if self.has_temperature && reason.contains("temperature") {
            Some(Self { has_temperature: false, ..self })
        } else if form == Form::Label && self.top_logprobs == TOP_LOGPROBS && reason.contains("top_logprobs") {
            Some(Self { top_logprobs: TOP_LOGPROBS_FEW, ..self })
        } else if names_limit && self.token_limit == TokenLimit::MaxTokens {
            Some(Self { token_limit: TokenLimit::MaxCompletionTokens, ..self })
        } else if names_limit && self.token_limit == TokenLimit::MaxCompletionTokens && form == Form::Json {
            // The material and the limit together exceed a small context.
            Some(Self { token_limit: TokenLimit::Omitted, ..self })
        } else {
            None
        }
    }

    /// Whether other checks should start with it. A missing limit was needed for one material only.
    pub(super) fn is_reusable(self) -> bool {
        self.token_limit != TokenLimit::Omitted
    }
}
