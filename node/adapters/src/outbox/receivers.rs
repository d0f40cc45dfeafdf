//! Sends the messages of outbound webhooks, through the address guard.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use futures_util::future::BoxFuture;
use quorate_env::delivery::{Credentials, WebhookError, WebhookSender};
use reqwest::Url;

use super::webhook::{TIMEOUT, Webhook};
use crate::http_client::{PRIVATE_ADDRESS_FIX, ServiceClient};

/// Maximum number of cached clients. A full cache is emptied.
const CLIENTS_MAX: usize = 256;
const FIX: &str = "a private host must be in the setting notifications.private_receivers";

#[derive(Default)]
pub struct Receivers {
    /// The hosts that may have private addresses. Owners of processes choose the URLs, so there is no switch for all hosts.
    private_hosts: Vec<String>,
    /// The HTTP clients, by origin. A client keeps its connections, and takes long to make.
    clients: Mutex<BTreeMap<String, ServiceClient>>,
}

impl Receivers {
    pub fn new(private_hosts: Vec<String>) -> Self {
        Self { private_hosts, clients: Mutex::default() }
    }

    /// Returns receivers that may also be on this machine.
    pub fn with_loopback() -> Self {
        Self::new(["localhost", "127.0.0.1", "[::1]"].map(str::to_owned).into())
    }

    fn client(&self, url: &str) -> Result<ServiceClient, String> {
        let parsed = Url::parse(url).map_err(|error| format!("the URL is not valid: {error}"))?;
        let origin = parsed.origin().ascii_serialization();
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = clients.get(&origin) {
            return Ok(client.clone());
        }
        let host = parsed.host_str().unwrap_or_default();
        let may_be_private = self.private_hosts.iter().any(|allowed| allowed.eq_ignore_ascii_case(host));
        let client = ServiceClient::new(url, TIMEOUT, may_be_private).map_err(|e| e.without_url().to_string())?;
        if clients.len() >= CLIENTS_MAX {
            clients.clear();
        }
        clients.insert(origin, client.clone());
        Ok(client)
    }
}

impl WebhookSender for Receivers {
    fn post<'a>(
        &'a self,
        url: &'a str,
        credentials: &'a Credentials,
        id: &'a str,
        body: String,
    ) -> BoxFuture<'a, Result<(), WebhookError>> {
        Box::pin(async move {
            let client = self.client(url).map_err(WebhookError::NoResponse)?;
            let webhook = Webhook::with_client(url, credentials.secret.as_bytes(), client);
            webhook.post_with(id, body, credentials).await.map_err(|error| match error {
                WebhookError::NoResponse(why) => WebhookError::NoResponse(why.replace(PRIVATE_ADDRESS_FIX, FIX)),
                WebhookError::Refused(_) => error,
            })
        })
    }
}
