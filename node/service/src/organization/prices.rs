//! What an organization pays for the tokens of models.

use std::collections::BTreeMap;

use serde::Deserialize;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prices {
    /// Such as `EUR`.
    pub currency: String,
    /// By the start of a model's name. The longest start counts, since providers add a date to the name.
    pub models: BTreeMap<String, Price>,
}

/// For a million tokens.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Price {
    pub input: f64,
    pub output: f64,
}

impl Prices {
    /// Returns the cost of these tokens, in millionths of the currency.
    #[expect(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "an estimate"
    )]
    pub fn cost(&self, model: &str, input_tokens: u64, output_tokens: u64) -> Option<u64> {
        let (_, price) = self.models.iter().rfind(|(start, _)| model.starts_with(*start))?;
        Some((price.input * input_tokens as f64 + price.output * output_tokens as f64).round() as u64)
    }
}
