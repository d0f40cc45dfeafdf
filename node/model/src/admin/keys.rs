//! Bodies of the API for signing keys.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SigningKeys {
    pub keys: Vec<SigningKey>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SigningKey {
    /// Number of the key.
    pub key: u32,
    pub state: SigningKeyState,
    /// When it was withdrawn (RFC 3339).
    pub withdrawn_at: Option<String>,
    /// The operator who withdrew it.
    pub withdrawn_by: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SigningKeyState {
    /// Signs new tokens and URLs.
    Signs,
    /// Older tokens and URLs are still valid.
    Verifies,
    /// Tokens and URLs signed with this key are refused.
    Withdrawn,
}
