//! The envelope around the answer of each tool (§4, ERR-ENVELOPE).

use serde::Deserialize;

use crate::View;

/// The key of [`EnvelopeView::data`], for a client that passes the data on without reading it again.
pub const DATA: &str = "data";

/// Clients read it with serde, so that `data` can stay the text that the server has sent.
#[derive(Debug, Deserialize)]
pub struct EnvelopeView<D> {
    #[serde(default)]
    pub ok: bool,
    pub data: Option<D>,
    pub error: Option<RefusalView>,
}

/// Why a call was refused.
#[derive(Debug, Deserialize, View)]
pub struct RefusalView {
    pub code: String,
    pub message: String,
    #[serde(default)]
    #[view(optional)]
    pub issues: Vec<String>,
}

impl RefusalView {
    pub fn new(code: &str, message: impl Into<String>) -> Self {
        Self { code: code.to_owned(), message: message.into(), issues: Vec::new() }
    }
}
