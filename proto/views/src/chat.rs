//! What the evaluator and the worker know about chat APIs that are compatible with `OpenAI`'s.
//!
//! Servers and models differ and change, so their refusals decide what a request has, not their names. A client builds its
//! request from a [`Dialect`], and notes the [`Feature`]s that it has used. For example, it sends `max_tokens`, and the server
//! answers that `max_tokens` is not supported. The next dialect lacks that feature, so the client sends
//! `max_completion_tokens`. Each refusal removes a feature, so the tries end. [`LearnedDialect`] keeps the result for later requests.

use std::sync::atomic::{AtomicU16, Ordering};

/// A part of a request that some servers refuse.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    Temperature,
    /// A request for more than five `top_logprobs`.
    ManyLogprobs,
    MaxTokens,
    MaxCompletionTokens,
    /// Tools while `reasoning_effort` is not `none`.
    ToolsWithReasoning,
    /// The response format `json_schema` without `strict`.
    LooseSchema,
    StrictSchema,
    /// The response format `json_object`.
    JsonMode,
    /// A PDF as a part of the type `file`.
    PdfAsFile,
    /// A PDF as a part of the type `document_url`.
    PdfAsDocument,
    /// A PDF as a part of the type `image_url`.
    PdfAsImage,
    Images,
}

impl Feature {
    /// Whether a refusal, in lower case, is about this feature.
    fn is_named_in(self, reason: &str) -> bool {
        let has = |words: &[&str]| words.iter().any(|word| reason.contains(word));
        let about_files =
            || has(&["file", "pdf", "document", "part type", "content[].type", "message format", "values are: 'text'"]);
        // `image_url` is also in the lists of the types that a server does take.
        let about_images =
            || reason.replace("image_url", "").contains("image") || has(&["multimodal", "multi-modal", "url format"]);
        match self {
            Self::Temperature => has(&["temperature"]),
            Self::ManyLogprobs => has(&["top_logprobs"]),
            Self::MaxTokens | Self::MaxCompletionTokens => has(&["max_tokens", "max_completion_tokens"]),
            Self::ToolsWithReasoning => has(&["reasoning_effort"]) && has(&["tools"]),
            Self::LooseSchema | Self::StrictSchema | Self::JsonMode => {
                has(&["response_format", "json_schema", "json_object", "json mode", "response mime type"])
            }
            Self::PdfAsFile | Self::PdfAsDocument => about_files(),
            Self::PdfAsImage => about_files() || about_images(),
            Self::Images => about_images(),
        }
    }

    const fn bit(self) -> u16 {
        1 << self as u16
    }
}

/// The features that a server has refused. By default there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dialect(u16);

impl Dialect {
    pub fn takes(self, feature: Feature) -> bool {
        self.0 & feature.bit() == 0
    }

    /// The first of several ways to say the same that the server has not refused.
    pub fn choose(self, ways: &[Feature]) -> Option<Feature> {
        ways.iter().copied().find(|way| self.takes(*way))
    }

    #[must_use]
    pub fn without(self, feature: Feature) -> Self {
        Self(self.0 | feature.bit())
    }

    /// The first of the features of a request that its refusal names.
    pub fn refused(used: &[Feature], reason: &str) -> Option<Feature> {
        let reason = reason.to_ascii_lowercase();
        used.iter().copied().find(|feature| feature.is_named_in(&reason))
    }
}

/// The dialect with which requests to a server start.
#[derive(Default)]
pub struct LearnedDialect(AtomicU16);

impl LearnedDialect {
    pub fn get(&self) -> Dialect {
        Dialect(self.0.load(Ordering::Relaxed))
    }

    /// Takes a dialect that the server has accepted, and returns whether it was new.
    ///
    /// Keeps only what holds for all requests. One damaged image, odd schema or long text must not change the later ones.
    pub fn keep(&self, accepted: Dialect) -> bool {
        let mut lasting = Feature::Temperature.bit() | Feature::ManyLogprobs.bit() | Feature::ToolsWithReasoning.bit();
        for (feature, replacement) in
            [(Feature::MaxTokens, Feature::MaxCompletionTokens), (Feature::LooseSchema, Feature::StrictSchema)]
        {
            if accepted.takes(replacement) {
                lasting |= feature.bit();
            }
        }
        let refused = accepted.0 & lasting;
        self.0.fetch_or(refused, Ordering::Relaxed) & refused != refused
    }
}

/// The URL of a route, such as `models`. The base URL may have a query, and may end with `/chat/completions`.
pub fn url(base_url: &str, route: &str) -> String {
    let (base, query) = base_url.split_at(base_url.find('?').unwrap_or(base_url.len()));
    format!("{}/{route}{query}", base.trim_end_matches('/').trim_end_matches("/chat/completions"))
}

/// Azure's URLs with a version take the key in the header `api-key`.
pub fn needs_api_key_header(url: &str) -> bool {
    url.contains("api-version=")
}
