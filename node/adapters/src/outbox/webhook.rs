//! Sends notifications to a webhook as signed POST requests.
//!
//! `X-Quorate-Signature: sha256=HEX` is the HMAC-SHA256 of `TIMESTAMP.BODY`. `X-Quorate-Timestamp` holds `TIMESTAMP`,
//! in seconds since 1970. The headers of Standard Webhooks have a second signature, which also covers the id. To prevent replays,
//! receivers should refuse old timestamps and repeated ids.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate_env::delivery::{Credentials, WebhookError};
use quorate_env::webhook_signature;
use quorate_statemachine::shard::data::hex;

use crate::http_client::{ServiceClient, rejection};

pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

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
        Ok(Self::with_client(url, secret, ServiceClient::new(url, TIMEOUT, private_addresses)?))
    }

    pub(super) fn with_client(url: &str, secret: &[u8], client: ServiceClient) -> Self {
        Self { url: url.into(), secret: secret.into(), client }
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
        self.post_with(id, body, &Credentials::default()).await
    }

    /// Posts a signed webhook, using also the second secret and the headers of `more`.
    pub(super) async fn post_with(&self, id: &str, body: String, more: &Credentials) -> Result<(), WebhookError> {
        let seconds = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let signature = hex(&webhook_signature::plain(&self.secret, format!("{seconds}.{body}").as_bytes()));
        // Standard Webhooks allows no dot in an id, since dots separate the signed parts.
        let standard_id = id.replace('.', "_");
        let secrets = [&*self.secret].into_iter().chain(more.second_secret.as_deref().map(str::as_bytes));
        let sign = |secret| webhook_signature::standard(secret, &standard_id, &seconds.to_string(), body.as_bytes());
        let standard_signature = secrets.map(sign).collect::<Vec<_>>().join(" ");
        let request = self
            .client
            .post_json(&self.url, body)
            .header("x-quorate-id", id)
            .header("x-quorate-timestamp", seconds)
            .header("x-quorate-signature", format!("sha256={signature}"))
            .header("webhook-id", standard_id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", standard_signature);
        let request =
            more.headers.iter().fold(request, |request, (name, value)| request.header(name, value.as_bytes()));
        let response = self.client.send(request).await.map_err(WebhookError::NoResponse)?;
        if response.status().is_success() {
            return Ok(());
        }
        let mut rejection = rejection(response, None).await;
        // A gateway can repeat a part of a credential in its error, and the owners of the process read that.
        if !more.headers.is_empty() {
            rejection.reason.clear();
        }
        Err(WebhookError::Refused(rejection))
    }
}
