//! Sends notifications to a webhook as signed POST requests.
//!
//! `X-Quorate-Signature: sha256=HEX` is the HMAC-SHA256 of `TIMESTAMP.BODY`. `X-Quorate-Timestamp` holds `TIMESTAMP`,
//! in seconds since 1970. The headers of Standard Webhooks have a second signature, which also covers the id. To prevent replays,
//! receivers should refuse old timestamps and repeated ids.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use quorate_env::delivery::WebhookError;
use quorate_statemachine::shard::data::hex;
use sha2::Sha256;

use crate::http_client::{ServiceClient, rejection};

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Webhook {
    url: Arc<str>,
    secret: Arc<[u8]>,
    client: ServiceClient,
}

// Keeps the secret and the URL, which can contain one, out of logs.
impl std::fmt::Debug for Webhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Webhook").finish_non_exhaustive()
    }
}

impl Webhook {
    /// `private_addresses`: whether the receiver may be in the private network.
    pub fn new(url: &str, secret: &[u8], private_addresses: bool) -> Result<Self, reqwest::Error> {
        let client = ServiceClient::new(url, TIMEOUT, private_addresses)?;
        Ok(Self { url: url.into(), secret: secret.into(), client })
    }

    /// Connects as a notification does, but sends only `OPTIONS /`: any request for the URL itself could trigger the receiver.
    pub async fn try_connection(&self) -> Result<(), WebhookError> {
        let (client, request) = self.client.post_json(&self.url, String::new()).build_split();
        let mut request = request.map_err(|error| WebhookError::NoResponse(error.without_url().to_string()))?;
        *request.method_mut() = reqwest::Method::OPTIONS;
        request.url_mut().set_path("/");
        request.url_mut().set_query(None);
        let response = self.client.send(reqwest::RequestBuilder::from_parts(client, request)).await;
        let response = response.map_err(WebhookError::NoResponse)?;
        // A proxy gives these answers in place of the receiver.
        if matches!(response.status().as_u16(), 407 | 502..=504) {
            return Err(WebhookError::Refused(rejection(response, None).await));
        }
        Ok(())
    }

    /// Makes one attempt. A 2xx status means success.
    pub(crate) async fn post(&self, id: &str, body: String) -> Result<(), WebhookError> {
        let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let signature = hex(&sign(&self.secret, &format!("{seconds}.{body}")));
        // Standard Webhooks allows no dot in an id, since dots separate the signed parts.
        let standard_id = id.replace('.', "_");
        let standard_signature = standard_signature(&self.secret, &standard_id, seconds, &body);
        let request = self
            .client
            .post_json(&self.url, body)
            .header("x-quorate-id", id)
            .header("x-quorate-timestamp", seconds)
            .header("x-quorate-signature", format!("sha256={signature}"))
            .header("webhook-id", standard_id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", standard_signature);
        let response = self.client.send(request).await.map_err(WebhookError::NoResponse)?;
        if response.status().is_success() {
            Ok(())
        } else {
            Err(WebhookError::Refused(rejection(response, None).await))
        }
    }
}

/// The key of a secret in the form `whsec_BASE64` is the decoded part. Any other secret is the key itself.
fn standard_signature(secret: &[u8], id: &str, seconds: u64, body: &str) -> String {
    let decoded = secret.strip_prefix(b"whsec_").and_then(|encoded| STANDARD.decode(encoded).ok());
    let signature = sign(decoded.as_deref().unwrap_or(secret), &format!("{id}.{seconds}.{body}"));
    format!("v1,{}", STANDARD.encode(signature))
}

fn sign(key: &[u8], text: &str) -> Vec<u8> {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("any length");
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_secret_give_the_standard_signature() {
        for secret in ["0123456789abcdef", "whsec_MDEyMzQ1Njc4OWFiY2RlZg=="] {
            let signature = standard_signature(secret.as_bytes(), "n_0_1", 1_800_000_000, "{}");
            assert_eq!(signature, "v1,e3jgWwaZNley/JTjJmNzCQmpxUWjp7ndE35XXSmUiIs=");
        }
    }
}
