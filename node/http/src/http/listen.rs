//! `subscriptions/listen`: tells a client when resources have changed, in a response that stays open.
//!
//! It does not go through the SDK, which takes more memory for each client that waits.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderName};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, StreamExt as _};
use quorate_service::api::Subscription;
use rmcp::model::{JsonRpcMessage, RequestId, RequestMetaObject, SubscriptionsListenRequest};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::accept::accepted_version;

/// The interval of keep-alive events. Proxies close idle connections, and so does [`super::serve::ConnectionLimits::idle_timeout`].
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// Minimum time between two notifications. Changes in between are sent together.
const NOTIFICATION_INTERVAL: Duration = Duration::from_millis(40);
/// Maximum duration of a subscription. Then the client asks again, with a token that is still valid and its current groups.
const DURATION_MAX: Duration = Duration::from_mins(30);

/// A request that the SDK would accept.
pub struct ListenRequest {
    pub id: RequestId,
    pub uris: BTreeSet<String>,
}

impl ListenRequest {
    /// Returns `None` for another message, or if the SDK would refuse it.
    pub fn accept(headers: &HeaderMap, message: &[u8]) -> Option<Self> {
        let message: JsonRpcMessage<SubscriptionsListenRequest, (), ()> = serde_json::from_slice(message).ok()?;
        let (request, id) = message.into_request()?;
        let meta = request.extensions.get::<RequestMetaObject>().cloned().unwrap_or_default();
        let version = accepted_version(headers, &meta, "subscriptions/listen", None)?;
        let uris = request.params.notifications.resource_subscriptions.unwrap_or_default().into_iter().collect();
        (!version.has_initialize()).then_some(Self { id, uris })
    }
}

/// The stream of events that a subscribed client gets.
struct Events {
    subscription: Subscription,
    id: RequestId,
    /// Cancelled when the server stops.
    stopping: CancellationToken,
    /// When the next notification can be sent.
    next_notification: Instant,
    end: Instant,
}

/// The response: an acknowledgement, then notifications until the client leaves, the server stops, or the time is over.
pub fn response(subscription: Subscription, id: RequestId, stopping: CancellationToken) -> Response {
    let now = Instant::now();
    let events = Events { subscription, id, stopping, next_notification: now, end: now + DURATION_MAX };
    let first = events.acknowledgement();
    let rest = stream::unfold(Some(events), |events| async { events?.next().await });
    let events = stream::once(std::future::ready(first)).chain(rest).map(Ok::<_, Infallible>);
    // Otherwise nginx keeps the events until its buffer is full.
    let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
    let headers = [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-store"), unbuffered];
    (headers, Body::from_stream(events)).into_response()
}

impl Events {
    /// The next text to send, and `None` after the last one.
    async fn next(mut self) -> Option<(String, Option<Self>)> {
        let changed = async {
            sleep_until(self.next_notification).await;
            self.subscription.changed().await
        };
        tokio::select! {
            biased;
            () = self.stopping.cancelled() => Some((self.result(), None)),
            () = sleep_until(self.end) => Some((self.result(), None)),
            uris = changed => {
                let Some(uris) = uris else { return Some((self.result(), None)) };
                let updated = "notifications/resources/updated";
                let notices = uris.into_iter().map(|uri| self.notification(updated, "uri", &uri.into()));
                let notices = notices.collect();
                self.next_notification = Instant::now() + NOTIFICATION_INTERVAL;
                Some((notices, Some(self)))
            }
            () = tokio::time::sleep(KEEP_ALIVE) => Some((":\n\n".to_owned(), Some(self))),
        }
    }

    fn acknowledgement(&self) -> String {
        let uris = self.subscription.uris();
        let accepted = if uris.is_empty() { json!({}) } else { json!({ "resourceSubscriptions": uris }) };
        self.notification("notifications/subscriptions/acknowledged", "notifications", &accepted)
    }

    fn notification(&self, method: &str, name: &str, value: &Value) -> String {
        event(&json!({ "jsonrpc": "2.0", "method": method, "params": { "_meta": self.meta(), name: value } }))
    }

    fn result(&self) -> String {
        let result = json!({ "resultType": "complete", "_meta": self.meta() });
        event(&json!({ "jsonrpc": "2.0", "id": self.id.clone().into_json_value(), "result": result }))
    }

    fn meta(&self) -> Value {
        json!({ "io.modelcontextprotocol/subscriptionId": self.id.clone().into_json_value() })
    }
}

fn event(message: &Value) -> String {
    format!("data: {message}\n\n")
}
