//! Paths and queries of the administration API.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// Maximum number of pages that one command reads.
pub(crate) const PAGES_MAX: usize = 1000;

pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

pub fn with_query(path: &str, parameters: &[(&str, String)]) -> String {
    let parts = parameters.iter().map(|(name, value)| format!("{name}={}", encode(value)));
    format!("{path}?{}", parts.collect::<Vec<_>>().join("&"))
}
