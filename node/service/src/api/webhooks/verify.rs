//! Finds the webhook of a request, and checks its signature before anything reads the body.

use agentprocess::time::Timestamp;
use futures_util::future::BoxFuture;
use quorate_env::clock::system_time;
use quorate_env::webhook_signature::{is_plain, is_standard};
use quorate_proto::bindings::{InboundWebhook, Signature};
use quorate_proto::webhooks::WebhookId;
use quorate_proto::{Caller, Code, FeatureLevels, Refusal};

use super::{InboundError, InboundRequest, Verified};
use crate::api::Api;

/// How far `webhook-timestamp` may be from this node's clock.
const TOLERANCE_S: u64 = 300;

impl Api {
    pub fn verify_delivery(&self, request: InboundRequest) -> BoxFuture<'_, Result<Verified, InboundError>> {
        Box::pin(async move {
            let WebhookId { org, process, name } = &request.webhook;
            let mut inbound = self.bindings(org, process).await?.inbound;
            let bound = inbound.keys().cloned().collect();
            let Some(binding) = inbound.remove(name) else {
                let message = "No such webhook. Check the URL: /hooks/ORGANIZATION/PROCESS/NAME.";
                return Err(Refusal::new(Code::NotFound, message).into());
            };
            self.require_level(FeatureLevels::BINDINGS).await?;
            if let Err(error) = self.check_delivery(&request, &binding) {
                self.log_unverified(&request.webhook, bound, error.message()).await;
                return Err(error);
            }
            let mut caller = Caller::trigger(org, process, name);
            caller.client.address.clone_from(&request.address);
            Ok(Verified { request, binding, bound, caller })
        })
    }

    fn check_delivery(&self, request: &InboundRequest, binding: &InboundWebhook) -> Result<(), InboundError> {
        let body = request.body.as_deref().ok_or(InboundError::TooLarge)?;
        let Some(secret) = self.secret(&request.webhook.org, &request.webhook.process, &binding.secret) else {
            let message = "The secret of this webhook is missing on a node. An operator must add it to the settings.";
            return Err(Refusal::new(Code::Retry, message).into());
        };
        // Senders do not know a test clock.
        let now = if self.clock.is_test() { system_time() } else { self.clock.system_now() };
        let checked = match &binding.signature {
            Signature::Standard => check_standard(request, secret.as_bytes(), body, now),
            Signature::Hmac { header, .. } => check_plain(request, header, secret.as_bytes(), body),
        };
        checked.map_err(InboundError::Unverified)
    }
}

fn check_standard(request: &InboundRequest, secret: &[u8], body: &[u8], now: Timestamp) -> Result<(), String> {
    let signature = request.header("webhook-signature")?;
    let timestamp = request.header("webhook-timestamp")?;
    if !is_standard(signature, secret, request.header("webhook-id")?, timestamp, body) {
        return Err(
            "webhook-signature does not match. Check the secret, and sign ID.TIMESTAMP.BODY as sent.".to_owned()
        );
    }
    if timestamp.parse::<i64>().is_ok_and(|seconds| seconds.abs_diff(now.0 / 1000) <= TOLERANCE_S) {
        return Ok(());
    }
    Err(format!(
        "webhook-timestamp is not within {TOLERANCE_S} seconds of the server's clock. Send the present time in seconds since 1970."
    ))
}

fn check_plain(request: &InboundRequest, header: &str, secret: &[u8], body: &[u8]) -> Result<(), String> {
    if is_plain(request.header(header)?, secret, body) {
        return Ok(());
    }
    Err(format!("{header} does not match. Check the secret, and send the HMAC-SHA256 of the body in hex or base64."))
}
