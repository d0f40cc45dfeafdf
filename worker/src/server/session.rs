//! Tool calls and subscriptions through rmcp, which negotiates the revision of MCP, and keeps a session if the server needs one.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use rmcp::model::SubscriptionFilter;
use rmcp::service::Subscription;
use rmcp::transport::streamable_http_client::StreamableHttpClientTransportConfig;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{Attempt, CALL_TIMEOUT, Server, open_envelope, too_large};
use crate::exact::{ExactClient, RESPONSE_BYTES};
use crate::transport::{self, HttpError, Mcp};

/// A subscription at a node that has vanished can stay silent, so silence also counts as an update.
const SILENCE: Duration = Duration::from_secs(30);

/// rmcp binds a client to one URL and one token.
pub(super) struct Session {
    node: usize,
    token: String,
    mcp: Mcp,
}

/// An open subscription.
pub struct Changes {
    subscription: Subscription,
    session: Arc<Session>,
}

impl Changes {
    /// Waits until a resource may have changed. `false`: the subscription has ended.
    pub async fn next(&mut self) -> bool {
        !matches!(timeout(SILENCE, self.subscription.next()).await, Ok(Ok(None) | Err(_)))
    }
}

impl Server {
    pub(super) async fn call_in_session(&self, node: usize, tool: &str, arguments: &Value) -> Attempt {
        let token = self.credentials.token().await?;
        let result =
            async { transport::call_tool(&self.session(node, &token).await?.mcp, tool, arguments).await }.await;
        if result.as_ref().is_err_and(is_unauthorized) {
            self.credentials.discard(&token).await;
        }
        if result.as_ref().is_err_and(|error| has_status(error, 413)) {
            return Ok(Err(too_large()));
        }
        // An error page can repeat the request, with its tokens.
        let result = result.map_err(|error| match transport::http_error(&error) {
            Some(HttpError::UnexpectedServerResponse(text)) => {
                let tokens = arguments["token"].as_str().into_iter().chain([token.as_str()]);
                let text = tokens
                    .filter(|token| !token.is_empty())
                    .fold(text.to_string(), |text, token| text.replace(token, "[token]"));
                HttpError::UnexpectedServerResponse(text.into()).into()
            }
            Some(_) | None => error,
        });
        // `ExactClient` has turned the structured content into a block of text.
        let envelope = result?.content.iter().find_map(|block| open_envelope(&block.as_text()?.text));
        envelope.context("the result is not one of the Agent Process protocol")
    }

    /// Connects without holding the lock, so that a node that hangs does not delay calls to the next one.
    async fn session(&self, node: usize, token: &str) -> anyhow::Result<Arc<Session>> {
        let current = self.session.lock().await.clone();
        if let Some(session) = current.filter(|session| session.node == node && session.token == token) {
            return Ok(session);
        }
        let config = StreamableHttpClientTransportConfig::with_uri(self.url(node))
            .custom_headers(self.headers.iter().map(|(name, value)| (name.clone(), value.clone())).collect())
            .auth_header(token)
            // Renewals must not queue behind uploads. `--concurrency` bounds the requests.
            .max_concurrent_requests(usize::from(u16::MAX))
            .max_json_response_size(RESPONSE_BYTES)
            .max_sse_event_size(RESPONSE_BYTES);
        let mcp = transport::connect(&ExactClient(self.http.clone()), config).await?;
        let session = Arc::new(Session { node, token: token.to_owned(), mcp });
        *self.session.lock().await = Some(session.clone());
        Ok(session)
    }

    /// Notifies whenever a resource may have changed: by subscription, or else at each polling interval. Subscribes to the first list
    /// of resources that the server accepts completely.
    pub async fn watch(&self, choices: &[Vec<String>], poll: Duration, changed: &Notify) -> Infallible {
        loop {
            let next_poll = sleep(poll);
            for uris in choices {
                match Box::pin(self.subscribe(uris)).await {
                    Ok(None) => continue,
                    Ok(Some(mut updates)) => {
                        changed.notify_one();
                        while updates.next().await && self.node.load(Ordering::Relaxed) == updates.session.node {
                            changed.notify_one();
                        }
                    }
                    // The read that follows the notification reports errors, and moves on to another node.
                    Err(_) => (),
                }
                break;
            }
            changed.notify_one();
            next_poll.await;
        }
    }

    /// Returns once the server listens: read the resources then. `None` if it does not accept all of them.
    pub async fn subscribe(&self, uris: &[String]) -> anyhow::Result<Option<Changes>> {
        let (node, token) = (self.node.load(Ordering::Relaxed), self.credentials.token().await?);
        let session = timeout(CALL_TIMEOUT, self.session(node, &token)).await??;
        let mut filter = SubscriptionFilter::new();
        filter.resource_subscriptions = Some(uris.to_vec());
        let subscription = timeout(CALL_TIMEOUT, session.mcp.listen(filter)).await??;
        let accepted = subscription.acknowledged().resource_subscriptions.clone().unwrap_or_default();
        Ok(uris.iter().all(|uri| accepted.contains(uri)).then_some(Changes { subscription, session }))
    }
}

pub(super) fn is_unauthorized(error: &anyhow::Error) -> bool {
    has_status(error, 401) || has_status(error, 403)
}

fn has_status(error: &anyhow::Error, status: u16) -> bool {
    transport::http_error(error).and_then(transport::status) == Some(status)
}
