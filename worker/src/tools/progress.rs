//! Brings the progress notifications of a tool server to the call that they are about.
//!
//! rmcp gives each request its own progress token, and `call_tool` does not tell which. So a call names its token in `_meta`, and the
//! transport puts that one in place. The transport also delivers the notifications, so that they keep their order.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rmcp::model::{
    ClientJsonRpcMessage, ClientRequest, GetMeta as _, JsonRpcMessage, NumberOrString, ProgressNotificationParam,
    ProgressToken, ServerJsonRpcMessage, ServerNotification,
};
use serde_json::{Map, Value};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::secrets::Secrets;
use crate::log::shorten;

/// The key in `_meta` that routes progress inside the worker. No tool server gets it.
const TOKEN_KEY: &str = "quorate/progressToken";
const MESSAGE_CHARS: usize = 1000;

pub struct Progress {
    pub done: f64,
    pub total: Option<f64>,
    pub message: Option<String>,
}

/// A full channel loses notifications, so that a slow agent delays no tool server.
pub type ProgressSender = mpsc::Sender<Progress>;

struct Listener {
    sender: ProgressSender,
    secrets: Secrets,
}

#[derive(Default)]
pub struct ProgressRouter(Mutex<HashMap<ProgressToken, Listener>>);

/// Dropping it ends the delivery.
pub struct Subscription<'a> {
    router: &'a ProgressRouter,
    token: ProgressToken,
}

impl Drop for Subscription<'_> {
    fn drop(&mut self) {
        self.router.listeners().remove(&self.token);
    }
}

fn token_of(text: &str) -> ProgressToken {
    ProgressToken(NumberOrString::String(text.into()))
}

/// Returns whether the message is a call with a subscription.
pub fn set_token(message: &mut ClientJsonRpcMessage) -> bool {
    if let JsonRpcMessage::Request(sent) = message
        && let ClientRequest::CallToolRequest(call) = &mut sent.request
        && let Some(Value::String(text)) = call.params.meta.as_mut().and_then(|meta| meta.remove(TOKEN_KEY))
    {
        sent.request.get_meta_mut().set_progress_token(token_of(&text));
        return true;
    }
    false
}

impl ProgressRouter {
    fn listeners(&self) -> MutexGuard<'_, HashMap<ProgressToken, Listener>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Subscribes to the progress of the call that is sent with `meta`.
    pub fn subscribe(
        &self,
        meta: &mut Map<String, Value>,
        sender: ProgressSender,
        secrets: Secrets,
    ) -> Subscription<'_> {
        let text = Uuid::new_v4().simple().to_string();
        let token = token_of(&text);
        meta.insert(TOKEN_KEY.to_owned(), text.into());
        self.listeners().insert(token.clone(), Listener { sender, secrets });
        Subscription { router: self, token }
    }

    /// Passes a progress notification to its subscriber, and ignores all other messages.
    pub fn deliver(&self, received: &ServerJsonRpcMessage) {
        let JsonRpcMessage::Notification(received) = received else { return };
        let ServerNotification::ProgressNotification(notification) = &received.notification else { return };
        let ProgressNotificationParam { progress_token, progress, total, message, .. } = &notification.params;
        if let Some(Listener { sender, secrets }) = self.listeners().get(progress_token) {
            let message = message.as_ref().map(|text| shorten(&secrets.hide(text), MESSAGE_CHARS));
            drop(sender.try_send(Progress { done: *progress, total: *total, message }));
        }
    }
}
