//! Webhooks of processes (BINDINGS): turns signed requests into runs and events, and shows deliveries and waiting messages.
//!
//! [`Api::verify_delivery`] checks the signature of a request. [`Api::accept_delivery`] then calls `start_run` or `send_event`, with
//! a request id that is made of the delivery id. So a delivery takes effect once, at whichever nodes it arrives.

mod accept;
mod log;
mod status;
mod verify;

use std::collections::BTreeMap;

use quorate_model::inbound::senders::wants_empty_answer;
use quorate_proto::bindings::InboundWebhook;
use quorate_proto::inbound::InboundMode;
use quorate_proto::webhooks::WebhookId;
use quorate_proto::{Caller, Refusal, RunId};

pub(super) use log::LogLimits;
pub use verify::check_signature;

/// The largest body of a delivery.
pub const BODY_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct InboundRequest {
    pub webhook: WebhookId,
    /// The HTTP headers, by lower-case name.
    pub headers: BTreeMap<String, String>,
    /// The body as it was sent. `None` if it has more than [`BODY_BYTES_MAX`] bytes.
    pub body: Option<Vec<u8>>,
    /// The sender's IP address, for the audit log.
    pub address: Option<String>,
    /// Whether its URL has `mode=test`. No signature covers that.
    pub test: bool,
}

/// A request with a valid signature.
pub struct VerifiedRequest {
    request: InboundRequest,
    binding: InboundWebhook,
    /// The names of all inbound webhooks of the process.
    bound: Vec<String>,
    pub caller: Caller,
}

impl VerifiedRequest {
    pub fn body(&self) -> &[u8] {
        self.request.body.as_deref().unwrap_or_default()
    }

    /// Whether the answer to an accepted delivery must have no body.
    pub fn wants_empty_answer(&self) -> bool {
        wants_empty_answer(&self.binding, self.body())
    }

    /// Returns the delivery's mode, or `None` if neither the bindings nor the URL choose one.
    fn mode(&self) -> Option<InboundMode> {
        self.binding.modes.fixed.or(self.request.test.then_some(InboundMode::Test))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Accepted {
    /// This run was started or got the event, now or by an equal delivery.
    Run(RunId),
    /// A delivery with this id has taken effect, but it was not the same call. For example, the bindings have changed since.
    Repeated,
    /// The bindings ask for no action, for this reason.
    Ignored(String),
    /// The sender checks the URL, and wants this text back.
    Challenge(String),
    /// One result for each element of a list in the body.
    Several(Vec<Accepted>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InboundError {
    TooLarge,
    /// Says what is wrong with the signature.
    Unverified(String),
    Refused(Refusal),
}

impl InboundError {
    pub fn message(&self) -> String {
        match self {
            Self::TooLarge => format!("The body has more than {BODY_BYTES_MAX} bytes. Send a smaller one."),
            Self::Unverified(message) | Self::Refused(Refusal { message, .. }) => message.clone(),
        }
    }
}

impl From<Refusal> for InboundError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
