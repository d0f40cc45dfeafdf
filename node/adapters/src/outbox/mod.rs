//! Delivers notifications to programs.

mod message;
mod receivers;
mod webhook;

use futures_util::future::BoxFuture;
use quorate_env::delivery::{NotificationSender, WebhookError};
use quorate_proto::shard::Notification;

pub use receivers::Receivers;
pub use webhook::Webhook;

/// Where notifications go.
#[derive(Clone, Debug)]
pub enum Destination {
    Log,
    Webhook(Webhook),
}

impl NotificationSender for Destination {
    fn send<'a>(&'a self, id: &'a str, notification: &'a Notification) -> BoxFuture<'a, Result<(), WebhookError>> {
        Box::pin(deliver(self, id, notification))
    }
}

async fn deliver(destination: &Destination, id: &str, notification: &Notification) -> Result<(), WebhookError> {
    match destination {
        Destination::Log => {
            let Notification { kind, at, org, run, process, step, groups, .. } = notification;
            tracing::info!(id, kind, %at, org, %run, process, step, ?groups, "notification");
            Ok(())
        }
        Destination::Webhook(webhook) => webhook.post(id, message::body(id, notification)).await,
    }
}
