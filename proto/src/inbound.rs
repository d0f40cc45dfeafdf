//! How an inbound webhook verifies and chooses deliveries.

use serde::{Deserialize, Serialize};

use crate::condition::Condition;

/// The options of an inbound webhook. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboundOptions {
    /// A second secret that is also valid, during a rotation.
    pub second_secret: Option<String>,
    /// A header's name or a pointer. It replaces the sender's usual place of the delivery id.
    pub id: Option<String>,
    /// A pointer to a list. Each element is a delivery.
    pub each: Option<String>,
    /// Deliveries for which it does not hold are ignored. Its paths are pointers, or `headers.NAME`.
    pub filter: Condition,
    /// Whether a delivery is ignored if no open run takes its event, or if an open run has the key of its start.
    pub ignores_conflicts: bool,
    /// A pointer to a text that the sender wants echoed, or the name of such a parameter of a GET request.
    pub challenge: Option<String>,
}

/// Whether deliveries reach live runs or test runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboundModes {
    /// The mode of all deliveries. With `None`, the URL decides.
    pub fixed: Option<InboundMode>,
    /// Whether a delivery that its sender marks as a test may move live runs.
    pub tests_are_live: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InboundMode {
    Live,
    Test,
}

/// The parts of a signature.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scheme {
    pub signature: HeaderPart,
    /// The text whose HMAC-SHA256 is the signature, with `{body}`, `{timestamp}` and `{id}` in it. `None`: the header has the secret
    /// itself.
    pub signed: Option<String>,
    pub timestamp: Option<HeaderPart>,
    /// The signature's encoding. `None` accepts either.
    pub encoding: Option<Encoding>,
}

/// A header, or the items of its list that start with `prefix`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderPart {
    pub header: String,
    pub prefix: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Encoding {
    Hex,
    Base64,
}

impl Encoding {
    pub const ALL: [Self; 2] = [Self::Hex, Self::Base64];

    pub fn name(self) -> &'static str {
        match self {
            Self::Hex => "hex",
            Self::Base64 => "base64",
        }
    }
}
